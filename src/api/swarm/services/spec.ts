import { baseError, formatBytes } from '../../../base/index.ts';
import {
  checkReferencesExist,
  configReferences,
  describeVolumes,
  findUnsupportedField,
  isJob,
  isPredefinedNetwork,
  limits,
  localVolumeMounts,
  type Permissions,
  type PullCredentials,
  reservations,
  rollbackPolicy,
  type ServiceId,
  type ServiceSpec,
  secretReferences,
  serviceModeKind,
  serviceSpecSchema,
  taskNetworks,
  updatePolicy,
  volumeAffinityOf,
} from '../../../model/index.ts';
import type { Precondition, View } from '../../../store/index.ts';
import { visibleView } from '../../access/visibility.ts';
import { MAX_SPEC_BYTES, readDocument } from '../../http/body.ts';
import type { Exchange } from '../../http/exchange.ts';
import { checkPorts, networkPreconditions, withNetworkIds } from './networks.ts';

export function readServiceSpec(exchange: Exchange): Promise<ServiceSpec> {
  return readDocument(exchange, serviceSpecSchema, MAX_SPEC_BYTES);
}

/**
 * Validates a spec against the store and returns it with network names resolved to IDs.
 *
 * Throws if a network, secret or config is missing, or if a port is in use. Unsupported fields are checked last, so
 * that an invalid spec is reported as invalid.
 *
 * @param permissions The caller's permissions, if it is a user. Only the networks that they cover can be named.
 */
export function resolveSpec(
  view: View,
  requested: ServiceSpec,
  permissions: Permissions | undefined,
  serviceId?: ServiceId,
): ServiceSpec {
  const spec = withNetworkIds(visibleView(view, permissions), requested);
  for (const [table, references] of referencesOf(spec))
    checkReferencesExist(table, references, ({ id, name }) => view.get(table, id)?.Spec.Name === name);
  checkPorts(view, spec, serviceId);
  const field = findUnsupportedField(spec);
  if (field !== undefined) throw baseError('not-implemented', { what: field });
  return spec;
}

/** Returns preconditions that keep the checks of `resolveSpec` valid until the commit. */
export function specPreconditions(spec: ServiceSpec, serviceId?: ServiceId): readonly Precondition[] {
  const exist = referencesOf(spec).flatMap(([table, references]) =>
    references.map(({ id }): Precondition => ({ kind: 'exists', table, id })),
  );
  return [...networkPreconditions(spec, serviceId), ...exist];
}

function referencesOf({ TaskTemplate }: ServiceSpec) {
  const container = TaskTemplate?.ContainerSpec ?? {};
  return [
    ['secret', secretReferences(container)],
    ['config', configReferences(container)],
  ] as const;
}

/** Returns the registry credentials from the request. They are stored unparsed, because only the agent decodes them. */
export function registryCredentials(exchange: Exchange): PullCredentials | undefined {
  const header = exchange.header('x-registry-auth');
  return header === undefined || header === '' ? undefined : { RegistryAuth: header };
}

/** Returns the warnings to include in the response to a service create or update. */
export function serviceWarnings(spec: ServiceSpec): readonly string[] {
  const { TaskTemplate = {} } = spec;
  const limit = limits(TaskTemplate);
  const reserved = reservations(TaskTemplate);
  const warnings: string[] = [];
  if (limit.nanoCpus > 0 && reserved.nanoCpus > limit.nanoCpus)
    warnings.push(
      `--reserve-cpu (${reserved.nanoCpus / 1e9}) is above --limit-cpu (${limit.nanoCpus / 1e9}): nodes will reserve CPU that the task cannot use`,
    );
  if (limit.memoryBytes > 0 && reserved.memoryBytes > limit.memoryBytes)
    warnings.push(
      `--reserve-memory (${formatBytes(reserved.memoryBytes)}) is above --limit-memory (${formatBytes(limit.memoryBytes)}): nodes will reserve memory that the task cannot use`,
    );
  return [
    ...warnings,
    ...volumeWarnings(spec),
    ...affinityWarnings(spec),
    ...attachmentWarnings(spec),
    ...logWarnings(spec),
  ];
}

/** These limits are not errors, because they apply on nodes with a Docker Engine. */
function logWarnings({ TaskTemplate }: ServiceSpec): readonly string[] {
  const names = Object.keys(TaskTemplate?.LogDriver?.Options ?? {});
  return names
    .filter((name) =>
      /^(fluentd-(buffer-limit|max-retries|async-reconnect-interval)|gelf-tcp-max-reconnect)$/.test(name),
    )
    .map(
      (name) =>
        `the log option ${name} has no effect on the embedded engine, which buffers on disk and always reconnects: cache-max-size and cache-max-file limit its buffer`,
    );
}

/** Docker accepts and ignores these settings, and existing stack files contain them, so they are not errors. */
function attachmentWarnings(spec: ServiceSpec): readonly string[] {
  const warnings = new Set<string>();
  for (const { Target = '', Aliases = [], DriverOpts = {} } of taskNetworks(spec)) {
    if (isPredefinedNetwork(Target) && Aliases.length > 0)
      warnings.add(`aliases have no effect on the ${Target} network: use an overlay network for service discovery`);
    for (const name of Object.keys(DriverOpts))
      warnings.add(`the network attachment option ${name} has no effect: remove it from driver-opt`);
  }
  return [...warnings];
}

function affinityWarnings(spec: ServiceSpec): readonly string[] {
  const hasSlotData = localVolumeMounts(spec.TaskTemplate).length > 0 && serviceModeKind(spec).startsWith('replicated');
  if (spec.Labels?.['ruche.volume.nodes'] !== undefined && !hasSlotData)
    return [
      'ruche.volume.nodes has no effect, because it needs a replicated service with a writable, named local volume',
    ];
  if (volumeAffinityOf(spec) !== 'require' || localVolumeMounts(spec.TaskTemplate).length > 0) return [];
  // Global tasks never move.
  if (serviceModeKind(spec).startsWith('global')) return [];
  return [
    'ruche.volume.affinity=require has no effect, because the service has no writable, named local volume: use a constraint to keep a task with the data of a bind mount',
  ];
}

function volumeWarnings(spec: ServiceSpec): readonly string[] {
  return [...sharedVolumeWarnings(spec, 'update'), ...sharedVolumeWarnings(spec, 'rollback')];
}

/** Warns if the old and the new task write to the same local volumes during an update or a rollback. */
export function sharedVolumeWarnings(spec: ServiceSpec, kind: 'update' | 'rollback'): readonly string[] {
  const names = localVolumeMounts(spec.TaskTemplate).map(({ Source = '' }) => Source);
  const { order } = kind === 'update' ? updatePolicy(spec) : rollbackPolicy(spec);
  if (names.length === 0 || isJob(spec) || order !== 'start-first') return [];
  return [
    `with --${kind}-order start-first, the old and the new task write to ${describeVolumes(names)} at the same time, which can corrupt a database: use --${kind}-order stop-first unless the application supports this`,
  ];
}
