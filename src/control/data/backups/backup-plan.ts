import {
  archivedMounts,
  commandOf,
  DUMP_LABEL,
  desiredReplicas,
  dumpCommandOf,
  hasBackupSchedule,
  hasInheritedDump,
  isJob,
  isTerminal,
  labelValue,
  type Mount,
  type Node,
  nameOf,
  networkVolumeMounts,
  type Service,
  type Task,
  UNTRACKED_FILES_LABEL,
  type VolumeRecord,
  type VolumeReference,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { findPrimary, isLive, isOutdated, mayStillRun, needsPrimary } from '../../replicas/tasks/index.ts';
import {
  dataMountsOn,
  findVolumeLocation,
  locateReplica,
  nameOfReplica,
  type Replica,
  recordsOfSlot,
  replicasOf,
  writersOfRecord,
} from '../../volumes/records/index.ts';

export const NO_BUILT_IN_DUMP =
  'no deployment has recognized PostgreSQL, MariaDB or MySQL in the service, so a dump needs the label ruche.backup.command';

/** Returns a service as a backup sees it for which a user has requested a dump. */
export function withDump(service: Service): Service {
  const Labels = { ...service.Spec.Labels, [DUMP_LABEL]: 'true' };
  return { ...service, Spec: { ...service.Spec, Labels } };
}

/** Returns whether a service is scaled to zero, and whether its last tasks have exited. */
export function stopStateOf(view: View, serviceId: string): 'active' | 'stopping' | 'stopped' {
  const service = view.get('service', serviceId);
  if (service?.Spec.Mode?.Replicated === undefined || desiredReplicas(service.Spec) > 0) return 'active';
  const tasks = [...view.tasksOfService(service.ID)];
  const mayRun = (task: Task) => mayStillRun(view, task) || (isLive(task) && !isTerminal(task.Status.State));
  return tasks.some(mayRun) ? 'stopping' : 'stopped';
}

/** What to save of one replica. */
export interface BackupTarget {
  readonly node: Node;
  /** The replica's slot, or 0 for a global service. */
  readonly slot: number;
  readonly volumes: readonly VolumeReference[];
  /** The names of the volumes into which a deployment has uploaded files that Git does not track. */
  readonly untracked?: readonly string[] | undefined;
  /** If set, the target is the output of a command, and not the files. */
  readonly dump?: {
    readonly command: string;
    /** A service that is scaled to zero has no container, so the node starts a stand-in. */
    readonly containerId: string | undefined;
    /** The records of the replica's volumes and host paths. */
    readonly opened: readonly VolumeRecord[];
  };
  /** The volumes to which the dump belongs, if they are not those of the dumped task. */
  readonly owners?: readonly VolumeRecord[];
}

interface BackupPlan {
  readonly targets: readonly BackupTarget[];
  readonly errors: readonly string[];
}

/** Returns the mounts whose files the backups of a service save, given the services with which it shares volumes. */
export function findArchivedMounts(view: View, service: Service): readonly Mount[] {
  const { ID, Spec } = service;
  const writers = [...view.find('volumeRecord', 'service', ID)].flatMap((record) => writersOfRecord(view, record));
  const others = writers.filter((writer) => writer.ID !== ID).map((writer) => writer.Spec);
  return archivedMounts(Spec, others, hasInheritedDump(view, service));
}

/**
 * Decides what a backup of a service saves now. A replica that cannot be backed up adds an error, and the others are still saved.
 * There is always a target or an error, except for a job or a service without replicas that has not run yet. A replica with a dump can have a second target for its files.
 *
 * @param copiesFiles Saves the files, and no dump.
 * @param dumpsStopped Also dumps a service that is scaled to zero. Only a user's request may start its server.
 */
export function planBackup(view: View, service: Service, copiesFiles: boolean, dumpsStopped = false): BackupPlan {
  const command = copiesFiles ? undefined : dumpCommandOf(service.Spec);
  const targets: BackupTarget[] = [];
  const errors: string[] = [];
  if (!copiesFiles && command === undefined && labelValue(service.Spec, DUMP_LABEL)) errors.push(NO_BUILT_IN_DUMP);
  /** The volumes that already have a target. Replicas on one node can share a volume, which is then saved once. */
  const planned = new Set<string>();
  const replicas = replicasOf(view, service).sort((a, b) => (a.slot ?? 0) - (b.slot ?? 0));
  if (command !== undefined && needsPrimary(service)) return planPrimaryDump(view, service, replicas, command);
  const archived = new Set(findArchivedMounts(view, service).map(({ Target }) => Target));
  for (const replica of replicas) {
    const addError = (phrase: string) =>
      errors.push(`${nameOf('service', service)}.${replica.slot ?? replica.nodeId} ${phrase}`);
    const files = targetOf(view, replica, undefined);
    if (typeof files === 'string') {
      addError(files);
      continue;
    }
    const mounts = dataMountsOn(replica, files.node).filter(({ Target }) => copiesFiles || archived.has(Target));
    const keyOf = ({ Name }: VolumeReference) => `${files.node.ID}/${Name}`;
    const volumes = files.volumes.filter(
      (volume) => mounts.some(({ Source }) => Source === volume.Name) && !planned.has(keyOf(volume)),
    );
    for (const volume of volumes) planned.add(keyOf(volume));
    if (volumes.length > 0) targets.push({ ...files, volumes });

    if (command === undefined) continue;
    const dump = targetOf(view, replica, command, dumpsStopped);
    if (typeof dump === 'string') addError(dump);
    else targets.push(dump);
  }
  if (replicas.length === 0 && (isJob(service.Spec) || hasNothingToSave(view, service))) return { targets, errors };
  if (replicas.length === 0) errors.push('the service has no task, and it has left no data on a node');
  else if (targets.length + errors.length === 0)
    errors.push('the service has no writable, named local volume; set the label ruche.backup.command');
  return { targets, errors };
}

/** Reports whether a service is scaled to zero, and the backups of other services have whatever data its volumes have. */
function hasNothingToSave(view: View, service: Service): boolean {
  if (stopStateOf(view, service.ID) !== 'stopped') return false;
  const data = locateReplica(view, service, 1);
  const isSaved = (record: VolumeRecord) => writersOfRecord(view, record).some(({ Spec }) => hasBackupSchedule(Spec));
  return data.kind === 'anywhere' || (data.kind === 'node' && data.records.every(isSaved));
}

/**
 * Plans the dump of a service that replicates itself. Only its primary is dumped, because the other members may lag.
 * The dump belongs to the lowest slot, whichever member it came from.
 * Otherwise, each failover would leave an outdated dump as the latest one of a volume.
 */
function planPrimaryDump(view: View, service: Service, replicas: readonly Replica[], command: string): BackupPlan {
  const primary = findPrimary(view, service.ID);
  const source = primary && replicas.find(({ runningTask }) => runningTask?.ID === primary.ID);
  if (source === undefined)
    return { targets: [], errors: ['the service has no primary, so the backup command cannot run'] };
  const target = targetOf(view, source, command);
  if (typeof target === 'string') return { targets: [], errors: [`${nameOfReplica(source)} ${target}`] };
  const [first = source] = replicas;
  if (first === source) return { targets: [target], errors: [] };
  const node = view.get('node', first.nodeId ?? '') ?? target.node;
  const names = dataMountsOn(first, node).map(({ Source }) => Source);
  const owners = [...view.find('volumeRecord', 'slot', first.key)].filter(({ Name }) => names.includes(Name));
  return { targets: [{ ...target, slot: first.slot ?? 0, ...(owners.length > 0 && { owners }) }], errors: [] };
}

/** Returns the target for a replica, or a phrase that says why it has none. */
function targetOf(
  view: View,
  replica: Replica,
  command: string | undefined,
  dumpsStopped = false,
): BackupTarget | string {
  const { service, slot = 0, nodeId, runningTask } = replica;
  if (nodeId === undefined) return 'has not run yet';
  const node = view.get('node', nodeId);
  if (node === undefined)
    return `has its data on ${findVolumeLocation(view, service.ID, slot)?.Hostname ?? nodeId}, which was removed`;
  if (node.Status.State === 'down') return `has its data on ${nameOf('node', node)}, which is down`;
  const volumes = dataMountsOn(replica, node).map(({ Source = '', VolumeOptions }) => ({
    Name: Source,
    Labels: VolumeOptions?.Labels ?? {},
  }));
  const untracked = labelValue(service.Spec, UNTRACKED_FILES_LABEL)?.split(',');
  if (command === undefined) return { node, slot, volumes, untracked };

  const opened = recordsOfSlot(view, replica.key).filter(({ NodeID }) => NodeID === node.ID);
  // A node stops a stand-in before a task gets its data, but another node would not.
  const hasNetworkData = networkVolumeMounts(service.Spec).length > 0 || opened.some(({ IsShared }) => IsShared);
  if (stopStateOf(view, service.ID) === 'stopped' && !hasNetworkData) {
    if (dumpsStopped) return { node, slot, volumes, dump: { command, containerId: undefined, opened } };
    const request = commandOf({ Kind: 'dump-database', Service: nameOf('service', service) });
    return `is not running, so the backup command cannot run; to start it only for a dump, run: ${request}`;
  }
  const containerId = runningTask?.Status.ContainerStatus?.ContainerID;
  if (runningTask === undefined || !containerId) return 'is not running, so the backup command cannot run';
  // The author of the command was authorized only for the current spec. A task of an earlier spec may have more
  // privileges, so the command runs there only if that spec had the same command.
  const Labels = view.template(service.ID, runningTask.Internal.SpecVersion)?.ServiceLabels ?? {};
  const earlier = dumpCommandOf({ Labels: { ...Labels, [DUMP_LABEL]: 'true' } });
  if (isOutdated(view, service, runningTask) && earlier !== command)
    return 'runs an earlier spec; the new backup command runs once it is updated';
  return { node, slot, volumes, dump: { command, containerId, opened } };
}
