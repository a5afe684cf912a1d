import { formatBytes, formatList } from '../../../base/index.ts';
import {
  advise,
  archivedMounts,
  changedLogins,
  classifyContainerLabels,
  DUMP_ONLY_LABEL,
  dataMounts,
  dataNameOf,
  declaredAffinityOf,
  describeChangedLogins,
  describeVolumes,
  desiredReplicas,
  type Explanation,
  hasBackupSchedule,
  hasDump,
  hasRequiredData,
  hasSnapshots,
  hasStandby,
  isEquivalentSpec,
  isIgnoredMount,
  isJob,
  isPredefinedNetwork,
  labelsKeepTasks,
  limits,
  mountsWithoutBackup,
  payloadReader,
  potentialDataMounts,
  recordedMounts,
  replicatesItself,
  reservations,
  rollbackPolicy,
  type ServiceSpec,
  serviceModeKind,
  snapshotMounts,
  targetsWithoutBackup,
  taskNetworks,
  taskSpecOf,
  unsharedData,
  updatePolicy,
  volumeAffinityOf,
  writtenDataNames,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/**
 * Returns the warnings that depend only on the spec.
 *
 * @param suggestsSnapshots False if the service's nodes do not support them.
 */
export function serviceWarnings(spec: ServiceSpec, suggestsSnapshots = true): readonly string[] {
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
    ...volumeAffinityWarnings(spec),
    ...backupWarnings(spec),
    ...pauseWarnings(spec, suggestsSnapshots),
    ...snapshotWarnings(spec),
    ...standbyWarnings(spec),
    ...restoreWarnings(spec),
    ...attachmentWarnings(spec),
    ...logWarnings(spec),
  ];
}

/**
 * Returns the warnings that the previous spec did not already have. The warning about shared volumes is repeated for
 * each change that replaces tasks, because that is when the data is at risk.
 */
export function updateWarnings(
  before: ServiceSpec,
  after: ServiceSpec,
  kind: 'update' | 'rollback',
  suggestsSnapshots = true,
): readonly string[] {
  const existing = new Set(serviceWarnings(before, suggestsSnapshots));
  const added = serviceWarnings(after, suggestsSnapshots).filter((warning) => !existing.has(warning));
  const tasksOf = (spec: ServiceSpec) => ({ TaskTemplate: taskSpecOf(spec), EndpointSpec: spec.EndpointSpec ?? {} });
  if (isEquivalentSpec(tasksOf(before), tasksOf(after)) && labelsKeepTasks(before.Labels, after.Labels)) return added;
  return [...new Set([...added, ...sharedVolumeWarnings(after, kind)])];
}

/** Warns about the risks to required data in an update that has no plan, such as one from the docker CLI. */
export function manualUpdateWarnings(before: ServiceSpec, after: ServiceSpec): readonly Explanation[] {
  const names = hasRequiredData(before) ? potentialDataMounts(after).map(dataNameOf) : [];
  if (names.length === 0) return [];
  const warnings: Explanation[] = [];
  const unrequired = names.filter(
    (name) => !hasRequiredData(after) || !dataMounts(after).map(dataNameOf).includes(name),
  );
  if (declaredAffinityOf(before) !== undefined && declaredAffinityOf(after) === undefined && unrequired.length > 0)
    warnings.push(
      advise`without the label ruche.volume.affinity=require, a task can move away from the data in ${describeVolumes(unrequired)}: add the label, or use "${{ Kind: 'deploy' }}"`,
    );
  const common = names.filter((name) => !name.includes('{{'));
  const isOnePerNode = after.TaskTemplate?.Placement?.MaxReplicas === 1;
  const split = unsharedData(after).length > 0 ? 'each node has its own copy, and ' : '';
  if (desiredReplicas(before) === 1 && desiredReplicas(after) > 1 && common.length > 0 && !isOnePerNode)
    warnings.push(
      `${describeVolumes(common)}: ${split}replicas on one node write to the same files, which can corrupt a database`,
    );
  return warnings;
}

/** The docker CLI has no plan that could try the new login. */
export function changedLoginWarnings(view: View, before: ServiceSpec, after: ServiceSpec): readonly string[] {
  const variables = changedLogins(before, after, payloadReader(view)).flatMap((login) => login.variables);
  return variables.length === 0 || replicatesItself(after) ? [] : [describeChangedLogins(variables)];
}

/** These warnings are repeated on every update, because the client may have sent the label in order to use it. */
export function ignoredLabelWarnings(spec: ServiceSpec): readonly string[] {
  return classifyContainerLabels(spec, spec).ignored.map(
    (label) =>
      `the container label ${label} has no effect, because it was stored when Ruche ignored it: remove it with --container-label-rm, and add it again if you need it`,
  );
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

function volumeAffinityWarnings(spec: ServiceSpec): readonly string[] {
  const hasSlotData = recordedMounts(spec).length > 0 && serviceModeKind(spec).startsWith('replicated');
  if (spec.Labels?.['ruche.volume.nodes'] !== undefined && !hasSlotData)
    return [
      'ruche.volume.nodes has no effect, because it needs a replicated service with a writable, named local volume',
    ];
  if (volumeAffinityOf(spec) !== 'require' || recordedMounts(spec).length > 0) return [];
  // Global tasks never move.
  if (serviceModeKind(spec).startsWith('global')) return [];
  return [
    'ruche.volume.affinity=require has no effect, because the service has no named local volume and no host path with data',
  ];
}

/** By default, psql exits with 0 even if every statement has failed. */
function restoreWarnings({ Labels = {} }: ServiceSpec): readonly string[] {
  const command = Labels['ruche.backup.restore-command'] ?? '';
  if (!/\bpsql\b/.test(command) || command.includes('ON_ERROR_STOP')) return [];
  return ['ruche.backup.restore-command can report success after an error: add "-v ON_ERROR_STOP=1" to psql'];
}

/** Names the writable mounts that scheduled backups leave out. */
function backupWarnings(spec: ServiceSpec): readonly string[] {
  if (!hasBackupSchedule(spec)) return [];
  const omitted = hasDump(spec)
    ? mountsWithoutBackup(spec).map(({ Target = '' }) => Target)
    : targetsWithoutBackup(spec.TaskTemplate);
  if (omitted.length === 0) return [];
  const advice = hasDump(spec)
    ? `if the dump has that data, add the label ${DUMP_ONLY_LABEL}=true`
    : 'use ruche.backup.command for other data';
  return [`backups do not include ${formatList(omitted)}, because they copy only named local volumes: ${advice}`];
}

/** Announces that scheduled backups pause the tasks for as long as they read a volume without snapshots. */
function pauseWarnings(spec: ServiceSpec, suggestsSnapshots: boolean): readonly string[] {
  if (!hasBackupSchedule(spec)) return [];
  const pooled = snapshotMounts(spec);
  const plain = archivedMounts(spec).filter((mount) => !pooled.includes(mount));
  if (plain.length === 0) return [];
  const pause = `each backup pauses the tasks while it copies ${formatList(plain.map(({ Target = '' }) => Target))}`;
  if (hasSnapshots(spec)) return [`${pause}, because ruche.volume.ignore excludes that from the snapshots`];
  const dumpOnly = `the label ${DUMP_ONLY_LABEL}=true`;
  const remedies = [
    ...(suggestsSnapshots && spec.Mode?.Global === undefined ? ['add the label ruche.volume.snapshots=24h'] : []),
    ...(hasDump(spec) ? [`add ${dumpOnly} if the dump has all of the data`] : []),
  ];
  return [`${pause}: to avoid that, ${remedies.join(', or ') || `add ruche.backup.command and ${dumpOnly}`}`];
}

/** Names the data that the snapshots of a service leave out. */
function snapshotWarnings(spec: ServiceSpec): readonly string[] {
  if (!hasSnapshots(spec)) return [];
  const [pooled, recorded] = [snapshotMounts(spec), recordedMounts(spec)];
  const omitted = (spec.TaskTemplate?.ContainerSpec?.Mounts ?? [])
    .filter((mount) => mount.Type === 'volume' || recorded.includes(mount))
    .filter((mount) => mount.ReadOnly !== true && !pooled.includes(mount) && !isIgnoredMount(spec, mount))
    .map(({ Target = '' }) => Target);
  if (omitted.length === 0) return [];
  return [`snapshots do not include ${formatList(omitted)}, because only named local volumes can have them`];
}

function standbyWarnings(spec: ServiceSpec): readonly string[] {
  if (!hasStandby(spec) || isJob(spec) || spec.Labels?.['ruche.unreachable.action'] !== undefined) return [];
  return [
    'a failover loses the writes since the last sync; the standby takes over by itself only with three managers, and the tasks then stop if those lose their quorum; with fewer, the cluster is degraded; to fail over only by hand, set the service label ruche.unreachable.action=keep',
  ];
}

function volumeWarnings(spec: ServiceSpec): readonly string[] {
  return [...sharedVolumeWarnings(spec, 'update'), ...sharedVolumeWarnings(spec, 'rollback')];
}

/** Warns if the old and the new task write to the same data during an update or a rollback. */
function sharedVolumeWarnings(spec: ServiceSpec, kind: 'update' | 'rollback'): readonly string[] {
  const names = writtenDataNames(spec);
  const { order } = kind === 'update' ? updatePolicy(spec) : rollbackPolicy(spec);
  if (names.length === 0 || isJob(spec) || order !== 'start-first') return [];
  return [
    `with --${kind}-order start-first, the old and the new task write to ${describeVolumes(names)} at the same time, which can corrupt a database: use --${kind}-order stop-first unless the application supports this`,
  ];
}
