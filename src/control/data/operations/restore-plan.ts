/**
 * Plans the restore of backups or local snapshots: the node that gets the data, and the tasks that must stop for it.
 *
 * A replica claims the records of the volumes that it writes to. A dump is a backup that a command of the service has
 * written, such as `pg_dump`.
 */

import { formatList } from '../../../base/index.ts';
import {
  advise,
  areOfOneBackup,
  type BackupSnapshot,
  COMMAND,
  type CopySource,
  describeVolumes,
  isJob,
  isSetAside,
  isTerminal,
  MAX_ADOPTED_GENERATION,
  MAX_OPERATION_VOLUMES,
  type Mount,
  matchesConstraints,
  type Node,
  nameOf,
  parsePreviewStack,
  projectDirectories,
  type ReplicaHostname,
  rebuildsVolumes,
  type SavedState,
  type Service,
  STACK_LABEL,
  stackOfClone,
  type Task,
  VOLUME_NAME,
  type VolumeRecord,
  type VolumeSource,
  volumeAffinityOf,
  writtenBefore,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { findGroup, servicesTiedTo } from '../../placement/groups/index.ts';
import { jobWarnings } from '../../replicas/state/index.ts';
import { constraintsOf, isLive } from '../../replicas/tasks/index.ts';
import { type Warning, warning, warningsAbout } from '../../runtime/write-context.ts';
import {
  adviseOnOwner,
  dataMountsOn,
  findClaim,
  findVolumeLocations,
  highestGeneration,
  hostnameOfData,
  isLeftBehind,
  localMountsOn,
  mountsOfReplica,
  nameOfReplica,
  placeOf,
  type Replica,
  referenceOfSlot,
  replicasWithVolumes,
  volumeMountsOn,
  writersOfRecord,
} from '../../volumes/records/index.ts';
import { poolHealthOf } from '../standby/index.ts';
import { arrivalObstacle } from './capacity.ts';
import { chooseEmptiedVolumes, dumpWarnings, findLoader, findNamesake, membersOf } from './dump-plan.ts';
import { impossible } from './errors.ts';
import { rejectForeignPasswords } from './foreign-passwords.ts';
import { rejectFilesBeforeUpgrade } from './restored-databases.ts';
import type { OperationPlan } from './steps.ts';

/**
 * The most slots that one restore may stop. Each is one change in the restore's last transaction, and a transaction has
 * a limited size.
 */
const MAX_HELD_SLOTS = 100;

export interface RestoreRequest {
  readonly snapshots: readonly BackupSnapshot[];
  /**
   * The node to restore to. By default, it is the node that has the volume now, or else the one that the snapshot came
   * from.
   */
  readonly node: Node | undefined;
  /** Restores a single snapshot into a volume of this name, instead of the original one. */
  readonly name: string | undefined;
  /**
   * Restores the volumes into this stack, instead of the original one. Its name replaces the original stack's name at
   * the start of the volumes' names.
   */
  readonly stack?: string | undefined;
  /** The volumes that a dump replaces. It is needed only if the replica has other data on the node too. */
  readonly volumes?: readonly string[] | undefined;
  /**
   * The local snapshots and copies that all nodes have. They are needed only if `knowsLastGeneration` is false for
   * the record of a snapshot.
   */
  readonly copies?: readonly BackupSnapshot[] | undefined;
  /** The names of the volumes that other steps of the same request bring to the node. */
  readonly companions?: readonly string[] | undefined;
}

export interface RestorePlan extends OperationPlan {
  /** The names of the replicas that restart where they are, and of those that come from another node. */
  readonly restarted: readonly string[];
  readonly moved: readonly string[];
}

const sourcesOf = (mounts: readonly Mount[]) => mounts.map(({ Source = '' }) => Source);

/**
 * Decides where snapshots are restored, and which tasks that affects. It refuses files that a database could not use,
 * whoever asks for them. It does not authorize.
 *
 * Every task that mounts a volume on the node stops for the swap. The replica that writes to the restored volume follows its data to the node,
 * and so do the replicas that share the volume with it, even if they only read it.
 *
 * @throws {RucheError} `volume-operation-impossible`
 */
export function planRestore(view: View, request: RestoreRequest): RestorePlan {
  const plan = planSnapshots(view, request);
  rejectFilesBeforeUpgrade(view, plan.spec, request.snapshots);
  if (request.snapshots.some((snapshot) => hasOtherSecrets(snapshot, request.stack)))
    rejectForeignPasswords(view, plan.spec, request.snapshots);
  const times = request.snapshots.map((snapshot) =>
    writtenBefore(snapshot, view.get('volumeRecord', snapshot.VolumeIDs?.[0] ?? '')),
  );
  const data = request.snapshots.some((snapshot) => isForeign(view, snapshot, request)) ? 'foreign' : times;
  const warnings = [...plan.warnings, ...groupWarnings(view, plan), ...jobWarnings(view, plan.services, data)];
  return { ...plan, warnings };
}

/** Reports whether a snapshot is not from the history of the volume that it replaces. One of another cluster can have the same name. */
function isForeign(view: View, snapshot: BackupSnapshot, { name, stack }: RestoreRequest): boolean {
  const { Volume, Stack, VolumeIDs: [id] = [] } = snapshot;
  if ((name ?? Volume) !== Volume || (stack ?? Stack) !== Stack) return true;
  const replaced = findOriginal(view, Volume ?? '', id, Stack);
  return id !== undefined && replaced !== undefined && replaced.ID !== id;
}

/** Names the other services of the group, whose data would no longer match the restored volumes. */
function groupWarnings(view: View, { spec, node }: RestorePlan): Warning[] {
  const names = spec.Volumes.map(({ Volume }) => Volume.Name);
  const writerIds = new Set(spec.MovedSlots.map(({ ServiceID }) => ServiceID));
  const replaced = [...writerIds]
    .flatMap((id) => [...view.find('volumeRecord', 'service', id)])
    // `separationWarnings` names the services that a restore on another node leaves behind.
    .filter(({ Name, NodeID }) => names.includes(Name) && NodeID === node.ID);
  const ofGroup = new Set(replaced.flatMap((record) => findGroup(view, record).records));
  const kept = [...ofGroup].flatMap((record) => {
    const writers = writersOfRecord(view, record);
    // `warningsFor` names the other volumes of the restored services.
    const isNamed = names.includes(record.Name) || writers.some(({ ID }) => writerIds.has(ID));
    return isNamed || writers[0] === undefined ? [] : { service: nameOf('service', writers[0]), volume: record.Name };
  });
  return Array.from(
    Map.groupBy(kept, ({ service }) => service),
    ([service, entries]) => {
      const volumes = formatList([...new Set(entries.map(({ volume }) => volume))]);
      const message = `${service} keeps its current data in ${volumes}, which may not match the restored data afterward`;
      return warning('data-not-restored', service, message);
    },
  );
}

function planSnapshots(view: View, request: RestoreRequest): RestorePlan {
  const { snapshots } = request;
  const [first] = snapshots;
  if (first === undefined) throw impossible('name at least one snapshot');
  for (const other of snapshots) requireOneOrigin(first, other);

  const replicas = replicasWithVolumes(view);
  if (first.Kind === 'dump') return planDump(view, replicas, first, request);
  const names = restoredNames(request);
  const [name = ''] = names;
  const { original, record, users, origin } = findDestination(view, replicas, first, name, request.node);
  // The services of a group may have moved apart since their snapshots. Each must follow its data to the one node.
  const origins = snapshots.flatMap(
    (snapshot, at) => findDestination(view, replicas, snapshot, names[at] ?? '', request.node).origin ?? [],
  );
  const node = request.node ?? defaultNode(view, origin, record ?? original ?? first);
  const stack = record?.Stack ?? request.stack ?? first.Stack;
  const volumes = snapshots.map((snapshot, at) => ({
    name: names[at] ?? '',
    isOwned: request.stack !== undefined || wasOwned(view, snapshot, names[at] ?? '', stack),
    ...(snapshot.Volume === names[at] && continuationOf(view, snapshot, request.copies)),
    isOutsidePool: snapshot.Local?.IsOutsidePool === true,
    ...(snapshot.Hostnames !== undefined && { Hostnames: snapshot.Hostnames }),
    ...copySourceOf(snapshot, stack, names[at]),
  }));
  const source = sourceOf(view, first, snapshots);
  requireOwner(name, stack, request.stack);
  const plan = planReplacement(view, replicas, {
    source,
    node,
    origins,
    stack,
    volumes,
    companions: request.companions,
  });

  const nodesOfUsers = new Set(users.flatMap(({ nodeId }) => view.get('node', nodeId ?? '') ?? []));
  if (plan.services.length > 0 || nodesOfUsers.size === 0) return plan;
  const hostnames = formatList(Array.from(nodesOfUsers, (other) => nameOf('node', other)).sort());
  const miss = `the tasks that use ${name} are on ${hostnames}, so they would not get the data on ${nameOf('node', node)}`;
  if (request.node === undefined) throw impossible(`${miss}; choose a node with --node`);
  return { ...plan, warnings: [...plan.warnings, warning('placement', name, miss)] };
}

function copySourceOf(
  { Stack, Volume }: BackupSnapshot,
  stack: string | undefined,
  volume: string | undefined,
): { CopiedFrom?: CopySource } {
  if (Stack === undefined || Volume === undefined) return {};
  return Stack === stack && Volume === volume ? {} : { CopiedFrom: { Stack, Volume } };
}

/** Reports whether a restored volume has belonged to a stack. A backup names the stack of its service instead, even for an external volume. */
function wasOwned(view: View, snapshot: BackupSnapshot, name: string, stack: string | undefined): boolean {
  if (snapshot.Local !== undefined && snapshot.Volume === name) return snapshot.Stack === stack;
  return [...view.find('volumeRecord', 'volume', name)].some(({ Stack }) => Stack === stack);
}

/** Throws if a request names another stack than the one that owns a volume. */
export function requireOwner(name: string, owner: string | undefined, requested: string | undefined): void {
  if (requested === undefined || requested === owner) return;
  const problem = owner === undefined ? `no stack; ${adviseOnOwner(requested)}` : `a stack other than ${requested}`;
  throw impossible(`volume ${name} already exists, and it belongs to ${problem}`);
}

/** Finds the volume with the given name into which a snapshot is restored, its users, and the replica that owns the data. */
function findDestination(
  view: View,
  replicas: readonly Replica[],
  snapshot: BackupSnapshot,
  name: string,
  node: Node | undefined,
) {
  const isRenamed = name !== snapshot.Volume;
  const original = findOriginal(view, snapshot.Volume ?? '', snapshot.VolumeIDs?.[0], snapshot.Stack);
  const record = isRenamed ? chooseRecord(view, name, node) : original;
  const users = replicas
    .filter(({ rejectedVolumes }) => !rejectedVolumes?.includes(name))
    .filter(({ service, slot, nodeId }) =>
      mountsOfReplica(service, slot, view.get('node', nodeId ?? '')).some((use) => use.name === name),
    );
  // The service may have been renamed since the backup.
  const claimant = record && replicas.find(({ key, slot }) => slot !== undefined && findClaim(record, key));
  const namesake = findNamesake(users, snapshot);
  const origin = record?.ID === snapshot.VolumeIDs?.[0] || isRenamed ? (claimant ?? namesake) : (namesake ?? claimant);
  return { original, record, users, origin };
}

/**
 * Returns the volume record to which a restored snapshot belongs, and the snapshot's place in that record's history.
 */
function continuationOf(view: View, snapshot: BackupSnapshot, copies: readonly BackupSnapshot[] = []) {
  const { Time, Local, VolumeIDs: [RecordID] = [] } = snapshot;
  if (RecordID === undefined) return {};

  const SavedState = { Time, ...(Local?.Generation !== undefined && { Generation: Local.Generation }) };
  if (knowsLastGeneration(view, RecordID)) return { RecordID, SavedState };
  const ofRecord = [snapshot, ...copies].filter(({ VolumeIDs }) => VolumeIDs?.includes(RecordID));
  const highest = ofRecord.reduce((max, copy) => Math.max(max, copy.Local?.Generation ?? 0), 0);
  return { RecordID, SavedState, LastGeneration: Math.min(highest, MAX_ADOPTED_GENERATION) };
}

/**
 * Returns the generation above which an operation continues a record. The operation must carry it, because the record
 * can be removed before the swap. A generation that is used twice would let the retention take one history for another.
 */
function lastGenerationOf(
  view: View,
  { RecordID = '', LastGeneration = 0 }: { RecordID?: string; LastGeneration?: number },
) {
  if (RecordID === '') return {};
  return { LastGeneration: Math.max(highestGeneration(view, RecordID), LastGeneration) };
}

/**
 * Reports whether the store knows the highest generation of a record. One that has come back from the trash with its
 * stack is `missing`, and has the generation of that removal, although the stack may have run and been removed since.
 */
export function knowsLastGeneration(view: View, recordId: string): boolean {
  const record = view.get('volumeRecord', recordId);
  return record !== undefined && record.Problem !== 'missing';
}

function requireOneOrigin(first: BackupSnapshot, other: BackupSnapshot): void {
  if ((first.Local === undefined) !== (other.Local === undefined))
    throw impossible('local snapshots cannot be restored together with those in the backup repository');
  if (first.Local !== undefined) {
    // Local snapshots belong together if one node took them at the same instant. They cannot be matched by replica,
    // because services can share volumes. A node sets whole volumes aside one by one, after their tasks have stopped.
    const areSimultaneous = other.Time === first.Time || (isSetAside(first) && isSetAside(other));
    if (other.NodeID !== first.NodeID || !areSimultaneous)
      throw impossible('the snapshots were not taken together, so restore them one at a time');
    return;
  }
  const isSameReplica = other.Stack === first.Stack && other.Service === first.Service && other.Slot === first.Slot;
  if (!isSameReplica && !areOfOneBackup(first, other))
    throw impossible('the snapshots must come from the same replica of one service, or from one backup of a group');
}

function sourceOf(view: View, first: BackupSnapshot, snapshots: readonly BackupSnapshot[]): VolumeSource {
  const fileOf = ({ ID, Path, SizeBytes, Chain }: BackupSnapshot) => ({ ID, Path, SizeBytes, ...(Chain && { Chain }) });
  if (first.Local === undefined) return { Kind: 'snapshot', Snapshots: snapshots.map(fileOf) };
  const node = view.get('node', first.NodeID);
  if (node === undefined) throw impossible(`${first.Hostname}, which had the snapshot, was removed`);
  return { Kind: 'local-snapshot', NodeID: node.ID, SnapshotIDs: snapshots.map(({ ID }) => ID) };
}

function planDump(
  view: View,
  replicas: readonly Replica[],
  dump: BackupSnapshot,
  request: RestoreRequest,
): RestorePlan {
  if (request.snapshots.length > 1) throw impossible('a dump must be restored on its own');
  if (request.name !== undefined) throw impossible('--as does not work with a dump; save it to a file with --output');
  const snapshot = request.stack === undefined ? dump : dumpInStack(dump, request.stack);
  const origin = hasOtherSecrets(dump, request.stack) ? 'foreign' : 'own';
  const { replica, source } = findLoader(view, replicas, snapshot, request.node, origin);
  const node = request.node ?? defaultNode(view, replica, snapshot);
  const names = chooseEmptiedVolumes(replica, node, request.volumes);
  const { Stack: stack } = snapshot;
  const plan = planSwap(view, replicas, {
    source,
    node,
    origins: [replica],
    companions: request.companions,
    stack,
    volumes: names.map((name) => ({
      name,
      ...(isDumpOf(view, snapshot, name) && { SavedState: { Time: snapshot.Time } }),
    })),
  });
  // The task must be able to start even if it stays on its node.
  checkMove(replica, node, []);
  const ofStack = stack === undefined ? [] : [...view.find('service', 'stack', stack)];
  const HeldSlots = [...new Set([...plan.spec.HeldSlots, ...membersOf(replicas, replica).map(({ key }) => key)])];
  return {
    ...plan,
    spec: { ...plan.spec, HeldSlots },
    services: [...new Set([replica.service, ...plan.services, ...ofStack])],
    warnings: [
      ...plan.warnings,
      ...warningsAbout(nameOf('service', replica.service), { 'data-at-risk': dumpWarnings(view, replica, dump) }),
    ],
  };
}

/** Reports whether a snapshot goes to a stack with its own variables and secrets. A clone has those of its original. */
function hasOtherSecrets({ Stack }: BackupSnapshot, target: string | undefined): boolean {
  return target !== undefined && (stackOfClone(target) ?? target) !== Stack;
}

/** Reports whether a dump belongs to the history of a volume. */
function isDumpOf(view: View, { VolumeIDs = [] }: BackupSnapshot, name: string): boolean {
  return VolumeIDs.some((id) => view.get('volumeRecord', id)?.Name === name);
}

/** Describes a dump as if the service with the same key in another stack had written it, so that this service loads it. */
function dumpInStack(dump: BackupSnapshot, stack: string): BackupSnapshot {
  const { Service = '', Stack, ServiceID: _service, VolumeIDs: _volumes, ...rest } = dump;
  if (Stack === stack) return dump;
  if (Stack === undefined || !Service.startsWith(`${Stack}_`))
    throw impossible(`service ${Service} is not named after a stack; save the dump to a file with --output`);
  // The other stack may have fewer replicas.
  return { ...rest, Stack: stack, Service: stack + Service.slice(Stack.length), Slot: 1 };
}

interface Replacement {
  readonly source: VolumeSource;
  readonly node: Node;
  /** The replicas that the data belongs to. */
  readonly origins: readonly Replica[];
  readonly stack: string | undefined;
  readonly companions?: RestoreRequest['companions'];
  readonly volumes: ReadonlyArray<{
    readonly name: string;
    /** Whether it belongs to the stack, whatever its name is. */
    readonly isOwned?: boolean;
    readonly RecordID?: string;
    readonly SavedState?: SavedState;
    readonly LastGeneration?: number;
    readonly isOutsidePool?: boolean;
    readonly Hostnames?: readonly ReplicaHostname[];
    readonly CopiedFrom?: CopySource;
  }>;
}

/**
 * Decides which of the cluster's replicas stop or move when a restore or an import puts data on a node.
 *
 * @throws {RucheError} `volume-operation-impossible`
 */
export function planReplacement(view: View, replicas: readonly Replica[], replacement: Replacement): RestorePlan {
  const plan = planSwap(view, replicas, replacement);
  const isWriter = ({ ID }: Service) => plan.spec.MovedSlots.some(({ ServiceID }) => ServiceID === ID);
  const replicating = plan.services.find((service) => isWriter(service) && rebuildsVolumes(service.Spec));
  // Do not restore the files of one replica of a service that replicates itself. It would forget writes that it has
  // confirmed to its peers.
  if (replicating !== undefined)
    throw impossible(
      `${nameOf('service', replicating)} has the label ruche.volume.rebuild, so the files of one replica cannot be replaced; restore a dump, or use a volume with another name; to undo the restore of a dump, run "${COMMAND.stackRm}", restore the copy of each replica, and run "${COMMAND.restore} STACK --from-trash"`,
    );
  return plan;
}

/**
 * Returns the node on which a replica has some volumes. A replica that has not run yet, as after a rename, has no node
 * of its own, but it has already claimed the records of the volumes that it will get.
 */
function nodeOfData(view: View, { key, nodeId }: Replica, names: readonly string[]): string | undefined {
  return nodeId ?? [...view.find('volumeRecord', 'slot', key)].find(({ Name }) => names.includes(Name))?.NodeID;
}

function planSwap(
  view: View,
  replicas: readonly Replica[],
  { source, node, origins, stack, volumes, companions = [] }: Replacement,
): RestorePlan {
  const names = volumes.map(({ name }) => name);
  if (node.Status.State !== 'ready')
    throw impossible(`${nameOf('node', node)} is not ready; choose a node with --node`);
  if (names.length > MAX_OPERATION_VOLUMES)
    throw impossible(
      `one restore can replace at most ${MAX_OPERATION_VOLUMES} volumes, and this one has ${names.length}; restore them in parts with "${COMMAND.volumeRestore} --snapshot"`,
    );

  const isRestored = ({ Source = '' }: Mount) => names.includes(Source);
  const local = replicas.filter(
    (replica) => replica.nodeId === node.ID && volumeMountsOn(replica, node).some(isRestored),
  );
  const writes = (replica: Replica) => replica.slot !== undefined && dataMountsOn(replica, node).some(isRestored);
  const arriving = origins.filter((origin) => origin.nodeId !== node.ID && writes(origin));
  const sourceIds = new Set(arriving.flatMap((origin) => nodeOfData(view, origin, names) ?? []));
  sourceIds.delete(node.ID);
  const sharesData = (replica: Replica) => sourceIds.has(nodeOfData(view, replica, names) ?? '');
  const writers = replicas.filter((replica) => arriving.includes(replica) || (sharesData(replica) && writes(replica)));
  for (const replica of writers) checkMove(replica, node, local);
  const readers = replicas.filter((replica) => sharesData(replica) && readsOnly(view, replica, names));
  const moved = [...writers, ...readers.filter((reader) => canFollow(view, reader, node))];
  const movedKeys = moved.map(({ key }) => key);
  const obstacle = arrivalObstacle(view, node, movedKeys);
  if (obstacle !== undefined) throw impossible(`${obstacle}; choose another node with --node`);

  checkGroupStaysTogether(
    view,
    writers.filter((writer) => !local.includes(writer)),
    node,
    [...names, ...companions],
  );

  const users = [...local, ...moved];
  if (users.length > MAX_HELD_SLOTS)
    throw impossible(`more than ${MAX_HELD_SLOTS} tasks use the volume; scale them down`);
  const mounts = users.flatMap((replica) => volumeMountsOn(replica, node));
  // A volume that no service writes to can stay in the btrfs pool, which saves a copy. A preview is the exception,
  // because its services would take the volume out of the pool again. Those of a clone do not.
  const isOnNode = source.Kind === 'local-snapshot' && source.NodeID === node.ID;
  const staysInPool = isOnNode && !users.some(writes) && parsePreviewStack(stack) === undefined;
  const Volumes = volumes.map(({ name, isOwned, isOutsidePool, ...record }) => ({
    ...record,
    ...lastGenerationOf(view, record),
    Volume: {
      ...referenceOf(name, stack, mounts, isOwned),
      ...(staysInPool && !isOutsidePool && { IsPooled: true as const }),
    },
  }));
  const spec = {
    Source: source,
    Target: placeOf(node),
    ...(stack !== undefined && { Stack: stack }),
    Volumes,
    HeldSlots: users.filter(({ service }) => !isJob(service.Spec)).map(({ key }) => key),
    // List every writing replica, even one that stays on its node. A replica that has not run yet has no volume record,
    // and needs one to start with the restored data.
    MovedSlots: users.filter(writes).map(referenceOfSlot),
  };
  return {
    spec,
    node,
    services: [...new Set(users.map(({ service }) => service))],
    restarted: local.filter((replica) => !isIdleJob(view, replica)).map(nameOfReplica),
    moved: moved.map(nameOfReplica),
    warnings: [
      ...users.filter(writes).flatMap((replica) => warningsFor(replica, node, names, source)),
      ...readers.filter((reader) => !moved.includes(reader)).map((reader) => staleReaderWarning(view, reader)),
      ...separationWarnings(view, moved, node),
    ],
  };
}

function isIdleJob(view: View, { service }: Replica): boolean {
  const isActive = (task: Task) => isLive(task) && !isTerminal(task.Status.State);
  return isJob(service.Spec) && ![...view.tasksOfService(service.ID)].some(isActive);
}

/** Reports whether a replica has a running task that mounts some of these volumes, and writes to none of them. */
function readsOnly(view: View, replica: Replica, names: readonly string[]): boolean {
  const node = view.get('node', replica.runningTask?.NodeID ?? '');
  if (node === undefined || isJob(replica.service.Spec)) return false;
  const isNamed = ({ Source = '' }: Mount) => names.includes(Source);
  return localMountsOn(replica, node).some(isNamed) && !dataMountsOn(replica, node).some(isNamed);
}

/**
 * Reports whether a restore can take along a replica that only reads the volume. One that cannot follow does not
 * prevent the restore, because the data of the writers matters more.
 */
function canFollow(view: View, reader: Replica, node: Node): boolean {
  const hasOwnData = dataMountsOn(reader, node).length > 0;
  if (reader.slot === undefined || hasOwnData) return false;
  return (
    matchesConstraints(constraintsOf(reader.service.Spec.TaskTemplate), node) &&
    arrivalObstacle(view, node, [reader.key]) === undefined
  );
}

function staleReaderWarning(view: View, reader: Replica): Warning {
  const node = view.get('node', reader.nodeId ?? '');
  const place = node === undefined ? 'its node' : nameOf('node', node);
  const message = `${nameOfReplica(reader)} cannot follow the data, and keeps reading the old copy on ${place}`;
  return warning('data-left-behind', nameOf('service', reader.service), message);
}

/**
 * Throws if replicas would leave working data of their group behind. Data that is unreachable or damaged does not count,
 * because a group then has to be restored piece by piece, and it does not work until that is done anyway.
 *
 * @param arriving The names of the volumes that come to the node.
 */
function checkGroupStaysTogether(view: View, moved: readonly Replica[], node: Node, arriving: readonly string[]): void {
  const isWorking = ({ NodeID, Problem }: VolumeRecord) => {
    const owner = view.get('node', NodeID);
    return Problem === undefined && owner?.Status.State === 'ready' && poolHealthOf(owner) === undefined;
  };
  for (const replica of moved) {
    const own = [...view.find('volumeRecord', 'slot', replica.key)].filter(({ NodeID }) => NodeID !== node.ID);
    const group = new Set(own.flatMap((record) => findGroup(view, record).records));
    const left = [...group].filter((record) => !arriving.includes(record.Name) && isWorking(record));
    const [first] = left;
    if (first === undefined) continue;
    const name = nameOfReplica(replica);
    const problem = `${name} would leave ${describeVolumes(left.map(({ Name }) => Name))} of its group on ${hostnameOfData(view, first)}`;
    throw impossible(
      advise`${problem}; keep the data on that node, restore the whole group, or move it first: ${{ Kind: 'move-data', Replica: name, Node: nameOf('node', node) }}`,
    );
  }
}

/**
 * Warns about services of the group whose data is still to be restored, because its node or its disk has failed.
 */
function separationWarnings(view: View, moved: readonly Replica[], node: Node): Warning[] {
  const services = moved.map(({ service }) => service);
  const hasDataElsewhere = ({ ID }: Service) => {
    const locations = findVolumeLocations(view, ID);
    return locations.length > 0 && locations.every(({ NodeID }) => NodeID !== node.ID);
  };
  const separated = servicesTiedTo(view, services).filter(
    (other) => !services.includes(other) && hasDataElsewhere(other),
  );
  return separated.map((service) => {
    const name = nameOf('service', service);
    const message = `${name} must run on the same node, but stays with its own data; move or restore that to ${nameOf('node', node)} too`;
    return warning('placement', name, message);
  });
}

/** Finds the record of a snapshot by its ID, or else by its name if there is only one such volume. */
export function findOriginal(
  view: View,
  name: string,
  id: string | undefined,
  stack: string | undefined,
): VolumeRecord | undefined {
  const isCurrent = (record: VolumeRecord) => !isLeftBehind(record) && (record.Stack ?? stack) === stack;
  const copies = [...view.find('volumeRecord', 'volume', name)].filter(isCurrent);
  return copies.length === 1 ? copies[0] : copies.find(({ ID }) => ID === id);
}

/**
 * Finds the volume record whose data an import or a foreign snapshot replaces. If several nodes have a volume of that
 * name, the user must choose the node.
 */
export function chooseRecord(view: View, name: string, node: Node | undefined): VolumeRecord | undefined {
  const copies = [...view.find('volumeRecord', 'volume', name)].filter((record) => !isLeftBehind(record));
  if (copies.length <= 1) return copies[0];
  const chosen = copies.find(({ NodeID }) => NodeID === node?.ID);
  if (chosen !== undefined) return chosen;
  const hostnames = copies.map((copy) => hostnameOfData(view, copy)).sort();
  throw impossible(`${name} is on ${formatList(hostnames)}; choose one of them with --node`);
}

function nameInStack({ Volume = '', Stack }: BackupSnapshot, stack: string | undefined): string {
  if (stack === undefined) return Volume;
  if (Stack === undefined || !Volume.startsWith(`${Stack}_`))
    throw impossible(`volume ${Volume} is not named after a stack; choose its new name with --as`);
  return stack + Volume.slice(Stack.length);
}

/**
 * Returns the volume into which each snapshot of files is restored.
 *
 * @throws {RucheError} `volume-operation-impossible`
 */
export function restoredNames({ snapshots, name, stack, volumes }: RestoreRequest): string[] {
  if (volumes !== undefined) throw impossible('--volume applies only to a dump');
  const other = snapshots.find(({ Kind }) => Kind !== 'files');
  if (other !== undefined)
    throw impossible(
      `snapshot ${other.ID.slice(0, 8)} is not the archive of a volume; save it to a file with --output`,
    );
  if (name !== undefined && snapshots.length > 1) throw impossible('--as needs exactly one snapshot');
  const names = snapshots.map((snapshot) => name ?? nameInStack(snapshot, stack));
  if (!names.every((target) => VOLUME_NAME.test(target)))
    throw impossible('a volume name must match [a-zA-Z0-9][a-zA-Z0-9_.-]+');
  if (new Set(names).size < names.length) throw impossible('two of the snapshots are of the same volume');
  return names;
}

function defaultNode(
  view: View,
  origin: Replica | undefined,
  { NodeID, Hostname }: Pick<BackupSnapshot, 'NodeID' | 'Hostname'>,
): Node {
  const node = view.get('node', origin?.nodeId ?? NodeID);
  if (node !== undefined) return node;
  const which = origin?.nodeId === undefined ? Hostname : 'the node that had the data';
  throw impossible(`${which} is not in this swarm; choose a node with --node`);
}

/** Throws if the scheduler would not start the replica with its data. */
function checkMove(replica: Replica, node: Node, local: readonly Replica[]): void {
  const { service } = replica;
  const refuse = (reason: string) =>
    impossible(`${nameOfReplica(replica)} cannot follow its data to ${nameOf('node', node)}, because ${reason}`);
  const { Availability = 'active' } = node.Spec;
  if (Availability !== 'active') throw refuse(`the node's availability is ${Availability}`);
  if (!matchesConstraints(constraintsOf(service.Spec.TaskTemplate), node))
    throw refuse('the node does not satisfy its constraints');
  if (volumeAffinityOf(service.Spec) === 'none') throw refuse('it has the label ruche.volume.affinity=none');
  const sibling = local.find((other) => other.service === service);
  if (sibling !== undefined) throw refuse(`${nameOfReplica(sibling)} has its own data in that volume`);
}

/**
 * Returns the reference with which the node creates a restored volume. It has the labels that a task's mount would have
 * given a new volume.
 */
function referenceOf(Name: string, stack: string | undefined, mounts: readonly Mount[], isOwned = false) {
  const own = mounts.filter(({ Source }) => Source === Name);
  const hasDriver = ({ VolumeOptions: { DriverConfig: driver = {} } = {} }: Mount) =>
    (driver.Name || 'local') !== 'local' || Object.keys(driver.Options ?? {}).length > 0;
  if (own.some(hasDriver))
    throw impossible(
      `volume ${Name} has a driver or driver options; put the data in a volume with another name (in a restore, with --as)`,
    );
  const ofStack = own.find(({ VolumeOptions }) => VolumeOptions?.Labels?.[STACK_LABEL] === stack);
  const byName = stack !== undefined && (isOwned || Name.startsWith(`${stack}_`)) ? { [STACK_LABEL]: stack } : {};
  return { Name, Labels: ofStack === undefined ? byName : (ofStack.VolumeOptions?.Labels ?? {}) };
}

function warningsFor(replica: Replica, node: Node, names: readonly string[], { Kind }: VolumeSource): Warning[] {
  const name = nameOfReplica(replica);
  const others = sourcesOf(dataMountsOn(replica, node)).filter((source) => !names.includes(source));
  const subject = nameOf('service', replica.service);
  const warnings: Warning[] = [];
  if (others.length > 0) {
    const effect = replica.nodeId === node.ID ? 'keeps the current data in' : 'moves without the data in';
    warnings.push(warning('data-not-restored', subject, `${name} ${effect} ${describeVolumes(others)}`));
  }
  const afterward =
    Kind !== 'upload'
      ? 'later releases are applied again, except to files that the application had changed'
      : 'a deployment sends such a file again only after you change it';
  for (const { Path, Volume, Image } of projectDirectories(replica.service.Spec.TaskTemplate))
    if (Kind !== 'dump' && Image !== undefined && names.includes(Volume))
      warnings.push(
        warning('file-conflict', subject, `this also replaces the project's files in ${Path} of ${name}; ${afterward}`),
      );
  if (volumeAffinityOf(replica.service.Spec) === 'none')
    warnings.push(
      warning(
        'placement',
        subject,
        `${name} has the label ruche.volume.affinity=none, so it may restart on another node`,
      ),
    );
  return warnings;
}
