import { RucheError } from '../../base/index.ts';
import { modelError } from '../errors.ts';
import { TemplateBudget } from '../go-template/budget.ts';
import { expandTemplate, type TemplateContext } from '../go-template/expand.ts';
import type { ContainerSpec, Mount } from './container-spec.ts';

/** A placeholder for the future task. It has no labels, so templates must use `index` to read a label. */
const placeholderContext: TemplateContext = {
  Service: { ID: 'serviceid', Name: 'servicename' },
  Node: { ID: 'nodeid', Hostname: 'node-hostname', Platform: { Architecture: 'x86_64', OS: 'linux' } },
  Task: { ID: 'taskid', Name: 'taskname', Slot: '1' },
};

/** Throws if a template cannot be expanded, like Swarm's best-effort check at service creation. */
export function checkTemplates(container: ContainerSpec): void {
  expandContainer(container, placeholderContext);
}

/**
 * Expands the templates in a container's mounts, environment and hostname, in the same order as Swarm. An error names
 * the value that failed.
 */
export function expandContainer(container: ContainerSpec, context: TemplateContext): ContainerSpec {
  const budget = new TemplateBudget();
  const expand = (text: string) => expandTemplate(text, context, {}, budget);
  const { Mounts, Env, Hostname } = container;
  return {
    ...container,
    ...(Mounts && { Mounts: withSectionContext('mounts', () => Mounts.map((mount) => expandMount(mount, expand))) }),
    ...(Env && { Env: withSectionContext('env', () => Env.map((entry) => expandEntry(entry, expand))) }),
    ...(Hostname !== undefined && { Hostname: withSectionContext('hostname', () => expand(Hostname)) }),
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
    throw modelError('template-invalid', { reason: `${prefix}: ${cause.params.reason}`, cause });
  }
}
