import { routeSecretNames } from '../../model/index.ts';
import { fail, type Location } from '../diagnostics.ts';
import { resolvePath } from '../files.ts';
import { compact, cut, mapValues, own, unlessEmpty } from '../records.ts';
import { parseDotenv, parseRawEnv, type TextFile } from './dotenv.ts';
import type { Reader } from './reader.ts';
import { expandPath } from './scalars.ts';
import type { ComposeDependency, ComposeFile, ComposeModel, ComposeService, ComposeVolume } from './schema.ts';
import { childOf, type KeyPath, locate, type Scope, scalarTree, type Tree, textOf } from './tree.ts';
import { requireTrusted, requireTrustedTree } from './trust.ts';
import {
  ObservedVariables,
  storedChanges,
  trustedVariable,
  type Variable,
  valuesOf,
  withFallback,
} from './variables.ts';

export interface Resolution {
  readonly reader: Reader;
  readonly scope: Scope;
  readonly source: Tree;
  /** The value of `source`. */
  readonly file: ComposeFile;
  readonly name: string;
  /** The profiles that the user has named. Without any, `COMPOSE_PROFILES` applies. */
  readonly profiles: readonly string[];
}

/** Selects the services of the enabled profiles, applies defaults, and drops the resources that no service uses. */
export function resolveModel(resolution: Resolution): ComposeModel {
  const { file, source, scope, name } = resolution;
  const { version, include, networks, volumes, secrets, configs, models, ...rest } = file;
  const note = (path: KeyPath, message: string) => scope.note('info', locate(source, path), message);
  if (version !== undefined) note(['version'], 'This key is obsolete and has no effect.');
  if (file.services === undefined) fail(source.at, 'the project has no services; add the key "services"');

  const selection = selectProfiles(resolution);
  const enabled = Object.entries(file.services).filter(([key, service]) => {
    const written = childOf(childOf(childOf(source, 'services'), key), 'profiles');
    requireTrustedTree(written, 'the profiles');
    const isEnabled = enables(selection.profiles, service);
    if (isEnabled !== enables(selection.trustedProfiles, service))
      requireTrusted(selection.changedBy, written?.at ?? source.at, 'the profiles');
    // The profiles that a change with `ruche env` has replaced are not known, and they may have left this service out.
    if (isEnabled && service.profiles?.length)
      requireTrusted(storedChanges(selection.changedBy), written?.at ?? source.at, 'the profiles');
    if (!isEnabled) note(['services', key, 'profiles'], 'The service is left out. To enable it, add --profile.');
    return isEnabled;
  });
  const services = mapValues(Object.fromEntries(enabled), (service, key) => resolveService(service, key, resolution));

  const project = { source, scope, services: Object.values(services) };
  const usedVolumes = withNames(name, usedResources(project, 'volumes', volumes));
  const resolveDevice = (volume: ComposeVolume, key: string) =>
    withAbsoluteDevice(volume, locate(source, ['volumes', key]), scope);
  const routeSecrets = new Set(
    project.services.flatMap(({ deploy }) => routeSecretNames({ Labels: deploy?.labels ?? {} })),
  );
  const routeSecretKeys = Object.entries(withNames(name, secrets ?? {}) ?? {}).flatMap(([key, secret]) =>
    routeSecrets.has(secret.name) ? key : [],
  );
  return compact<ComposeModel>({
    ...rest,
    name,
    services,
    networks: withNames(name, usedResources(project, 'networks', { default: null, ...networks })),
    volumes: usedVolumes && mapValues(usedVolumes, resolveDevice),
    secrets: withNames(name, usedResources(project, 'secrets', secrets, routeSecretKeys)),
    configs: withNames(name, usedResources(project, 'configs', configs)),
    models: unlessEmpty(usedResources(project, 'models', models)),
  });
}

/** Returns the enabled profiles, both with and without the untrusted values. */
function selectProfiles({ profiles, scope }: Resolution) {
  const variable = scope.variables.get('COMPOSE_PROFILES');
  // As in Compose, the empty profile is enabled by default. Files rely on that with `profiles: ["${NAME:-}"]`.
  const parse = (list = '') => new Set(profiles.length > 0 ? profiles : list.split(',').map((name) => name.trim()));
  return {
    profiles: parse(variable?.value),
    trustedProfiles: parse(variable?.trustedValue),
    changedBy: profiles.length > 0 ? [] : scope.causesOf('COMPOSE_PROFILES', variable),
  };
}

function enables(profiles: ReadonlySet<string>, service: ComposeService): boolean {
  return profiles.has('*') || (service.profiles?.some((profile) => profiles.has(profile)) ?? true);
}

const sourcesOf = (references: readonly { readonly source?: string }[] = []) => references.map(({ source }) => source);

/** For each top-level section, a function that returns the keys in it to which a service refers. */
const referencesBySection = {
  networks: (service: ComposeService) => Object.keys(service.networks ?? {}),
  volumes: (service: ComposeService) => sourcesOf(service.volumes?.filter(({ type }) => type === 'volume')),
  secrets: (service: ComposeService) => [...sourcesOf(service.secrets), ...sourcesOf(service.build?.secrets)],
  configs: (service: ComposeService) => sourcesOf(service.configs),
  models: (service: ComposeService) => Object.keys(service.models ?? {}),
};

/** Returns the resources of a section that the enabled services use. The others get a note if the user has written them. */
function usedResources<T>(
  { source, scope, services }: Pick<Resolution, 'source' | 'scope'> & { readonly services: readonly ComposeService[] },
  section: keyof typeof referencesBySection,
  resources: Readonly<Record<string, T>> | undefined,
  otherUsedKeys: readonly string[] = [],
): Record<string, T> {
  const references = new Set([
    ...otherUsedKeys,
    ...services.flatMap((service) => referencesBySection[section](service)),
  ]);
  const used: [string, T][] = [];
  for (const [key, resource] of Object.entries(resources ?? {})) {
    if (references.has(key)) used.push([key, resource]);
    else if (childOf(childOf(source, section), key) !== undefined)
      scope.note('info', locate(source, [section, key]), 'No service uses this, so it is not created.');
  }
  return Object.fromEntries(used);
}

/** Gives each resource its default name, which starts with that of the project unless the resource is external. */
function withNames<T extends { readonly external?: boolean }>(
  project: string,
  resources: Readonly<Record<string, T | null>>,
) {
  const named = mapValues(resources, (resource, key) => ({
    name: resource?.external ? key : `${project}_${key}`,
    ...resource,
  }));
  return unlessEmpty(named as Record<string, T & { readonly name: string }>);
}

/** Resolves the directory of a volume that is a bind mount, under the same narrow condition as Compose. */
function withAbsoluteDevice(volume: ComposeVolume, at: Location, scope: Scope): ComposeVolume {
  const { o, device } = volume.driver_opts ?? {};
  if (volume.driver !== 'local' || o !== 'bind' || device === undefined || device.startsWith('/')) return volume;
  const path = textOf(expandPath(scalarTree(at, device), scope)) ?? device;
  return { ...volume, driver_opts: { ...volume.driver_opts, device: path } };
}

function readEnvFiles(
  service: ComposeService,
  key: string,
  { reader, scope, source }: Resolution,
): Map<string, string> {
  const variables = new Map<string, Variable>();
  const ofService = (name: string) => {
    const written = own(service.environment, name);
    return typeof written === 'string' ? trustedVariable(written, { kind: 'project' }) : undefined;
  };
  const lookup = (name: string) => withFallback(scope.variables.get(name), ofService(name));
  const peek = (name: string) => ObservedVariables.peek(scope.variables, name) ?? ofService(name);
  for (const [index, { path, required = true, format }] of (service.env_file ?? []).entries()) {
    const at = locate(source, ['services', key, 'env_file', index]);
    const parse = (file: TextFile) =>
      format === 'raw' ? parseRawEnv(file, lookup, scope) : parseDotenv(file, variables, lookup, scope, peek);
    // The stored variables stand for the project's `.env` in this role too, so that file need not exist.
    const isDotenv = resolvePath('/', path) === resolvePath(scope.directory, '.env');
    const stored = isDotenv ? [...reader.readStoredVariables(at)] : [];
    const isRead = (required && stored.length === 0) || reader.hasVariableFile(path);
    const written = isRead ? reader.readVariables(path, 'service', parse, at) : [];
    for (const [name, value] of [...written, ...stored]) variables.set(name, value);
  }
  return valuesOf(variables);
}

function resolveService(service: ComposeService, key: string, resolution: Resolution): ComposeService {
  const { label_file, deploy, scale, image } = service;
  const { reader, scope, source } = resolution;
  const at = (...path: KeyPath) => locate(source, ['services', key, ...path]);

  const written = childOf(childOf(source, 'services'), key);
  requireTrustedTree(childOf(written, 'env_file'), 'a file on this machine');
  requireTrustedTree(childOf(written, 'label_file'), 'a file on this machine');
  const fileVariables = readEnvFiles(service, key, resolution);
  const fileLabels = new Map<string, Variable>();
  for (const [index, path] of (label_file ?? []).entries()) {
    const labels = parseDotenv(reader.text(path, at('label_file', index)), fileLabels, () => undefined, scope);
    for (const [name, value] of labels) fileLabels.set(name, value);
  }

  if (scale !== undefined && deploy?.replicas !== undefined && scale !== deploy.replicas)
    fail(at('scale'), 'this differs from deploy.replicas; remove one of them');
  const needsNetwork = service.network_mode === undefined && service.provider === undefined;
  return compact<ComposeService>({
    ...service,
    env_file: undefined,
    environment: unlessEmpty({ ...Object.fromEntries(fileVariables), ...service.environment }),
    labels: unlessEmpty({ ...Object.fromEntries(valuesOf(fileLabels)), ...service.labels }),
    networks: service.networks ?? (needsNetwork ? { default: null } : undefined),
    depends_on: unlessEmpty({ ...impliedDependencies(service), ...service.depends_on }),
    deploy: deploy !== undefined && scale !== undefined ? { ...deploy, replicas: scale } : deploy,
    pre_start: service.pre_start?.map((hook) => (image === undefined ? hook : { image, ...hook })),
  });
}

/** A service depends on those whose volumes or namespaces it uses, and on those that it links to. */
function impliedDependencies(service: ComposeService): Record<string, ComposeDependency> {
  const { volumes_from = [], links = [], network_mode, ipc, pid, uts } = service;
  const started = { condition: 'service_started', required: true } as const;
  const volumeOwners = volumes_from.filter((text) => !text.startsWith('container:')).map((text) => cut(text, ':')[0]);
  const namespaceOwners = [network_mode, ipc, pid, uts].flatMap((mode) => /^service:(.*)/.exec(mode ?? '')?.[1] ?? []);
  const linked = links.map((link) => cut(link, ':')[0]);
  return Object.fromEntries([
    ...volumeOwners.map((name) => [name, started]),
    ...[...namespaceOwners, ...linked].map((name) => [name, { ...started, restart: true }]),
  ]);
}
