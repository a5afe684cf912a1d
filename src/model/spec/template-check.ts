import { RucheError } from '../../base/index.ts';
import { expandTemplate, goTemplateError, TemplateBudget, type TemplateContext } from '../../go-template/index.ts';
import type { ContainerSpec, Mount } from './container-spec.ts';
import type { ServiceSpec } from './service-spec.ts';

/**
 * The work that the templates of one task may take, in the characters of a `TemplateBudget`. Every manager expands the hostname
 * and the mounts for all tasks of a service in one step, whereas only a task's node expands its environment.
 */
const HOSTNAME_BUDGET = 8 * 1024;
const MOUNTS_BUDGET = 32 * 1024;
const ENV_BUDGET = 2 * 1024 * 1024;

/** A placeholder for the future task. It has no labels, so templates must use `index` to read a label. */
const placeholderContext: TemplateContext = {
  Service: { ID: 'serviceid', Name: 'servicename' },
  Node: { ID: 'nodeid', Hostname: 'node-hostname', Platform: { Architecture: 'x86_64', OS: 'linux' } },
  Task: { ID: 'taskid', Name: 'taskname', Slot: '1' },
};

/** Returns the mounts of a service's first task on an arbitrary node. Throws if a template cannot be expanded. */
export function sampleMounts({ Name = 'servicename', Labels = {}, TaskTemplate }: ServiceSpec): readonly Mount[] {
  const { Mounts = [] } = TaskTemplate?.ContainerSpec ?? {};
  const context = { ...placeholderContext, Service: { ID: 'serviceid', Name, Labels } };
  return expandContainer({ Mounts }, context).Mounts ?? [];
}

/** Throws if a template cannot be expanded, like Swarm's best-effort check at service creation. */
export function checkTemplates(container: ContainerSpec): void {
  expandContainer(container, placeholderContext);
}

/**
 * Expands the templates in a container's mounts, environment and hostname, in the same order as Swarm. An error names
 * the value that failed.
 */
export function expandContainer(container: ContainerSpec, context: TemplateContext): ContainerSpec {
  const { Mounts, Env, Hostname } = container;
  const inMounts = expander(context, MOUNTS_BUDGET);
  const inEnv = expander(context, ENV_BUDGET);
  const inHostname = expander(context, HOSTNAME_BUDGET);
  return {
    ...container,
    ...(Mounts && { Mounts: withSectionContext('mounts', () => Mounts.map((mount) => expandMount(mount, inMounts))) }),
    ...(Env && { Env: withSectionContext('env', () => Env.map((entry) => expandEntry(entry, inEnv))) }),
    ...(Hostname !== undefined && { Hostname: withSectionContext('hostname', () => inHostname(Hostname)) }),
  };
}

/** Returns a function that expands templates, all of which share one budget. */
function expander(context: TemplateContext, characters: number): (text: string) => string {
  const budget = new TemplateBudget(characters);
  return (text) => {
    if (!text.includes('{{')) return text;
    budget.spend(text.length);
    return expandTemplate(text, context, {}, budget);
  };
}

function expandEntry(entry: string, expand: (text: string) => string): string {
  const separator = entry.indexOf('=');
  if (separator === -1) return entry;
  return entry.slice(0, separator + 1) + withValueContext('env', entry, () => expand(entry.slice(separator + 1)));
}

function expandMount(mount: Mount, expand: (text: string) => string): Mount {
  const { Source, Target, VolumeOptions } = mount;
  const expandAll = (field: string, texts: Readonly<Record<string, string>>) =>
    Object.fromEntries(
      Object.entries(texts).map(([key, text]) => [key, withValueContext(field, text, () => expand(text))]),
    );
  const { Labels, DriverConfig } = VolumeOptions ?? {};
  const Options = DriverConfig?.Options;
  return {
    ...mount,
    ...(Source !== undefined && { Source: withValueContext('mount source', Source, () => expand(Source)) }),
    ...(Target !== undefined && { Target: withValueContext('mount target', Target, () => expand(Target)) }),
    ...(VolumeOptions && {
      VolumeOptions: {
        ...VolumeOptions,
        ...(Labels && { Labels: expandAll('volume label', Labels) }),
        ...(Options && { DriverConfig: { ...DriverConfig, Options: expandAll('volume driver option', Options) } }),
      },
    }),
  };
}

function withValueContext<T>(field: string, text: string, expand: () => T): T {
  return withErrorPrefix(`expanding ${field} ${JSON.stringify(text)}`, expand);
}

function withSectionContext<T>(field: string, expand: () => T): T {
  return withErrorPrefix(`expanding ${field} failed`, expand);
}

function withErrorPrefix<T>(prefix: string, expand: () => T): T {
  try {
    return expand();
  } catch (cause) {
    if (!(cause instanceof RucheError) || cause.code !== 'template-invalid') throw cause;
    throw goTemplateError('template-invalid', { reason: `${prefix}: ${cause.params.reason}`, cause });
  }
}
