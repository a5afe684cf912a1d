/**
 * Tells the scheduler which node has the data of a task, and updates the volume records when the task gets a node.
 * Several nodes can have a volume of the same name. Each of these copies has its own record and its own data.
 */

import { compareText } from '../../../base/index.ts';
import {
  claimKey,
  commandOf,
  copyHolderOf,
  declaredAffinityOf,
  type ExpectedVolume,
  expectedVolumeOf,
  hasSnapshots,
  isHostPath,
  isOverlappingData,
  matchesConstraints,
  type Node,
  type NodeId,
  rebuildsVolumes,
  type ServiceId,
  type ServiceSpec,
  STACK_LABEL,
  type Task,
  type VolumeClaim,
  type VolumeRecord,
  volumeAffinityOf,
} from '../../../model/index.ts';
import type { Precondition, Transaction, View } from '../../../store/index.ts';
import {
  constraintsOf,
  isLive,
  parseSlotKey,
  type SlotKey,
  slotKey,
  slotKeyOf,
  slotRefOf,
} from '../../replicas/tasks/index.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import { allOf, unchanged } from '../../runtime/writes.ts';
import { assignHostname } from './hostnames.ts';
import { type ExpandedMount, effectiveSpec, isForeign, mountsOfReplica, mountsOfTask, namedAfter } from './mounts.ts';
import { isAwaitingDump } from './operations.ts';
import {
  describeVolumeRecord,
  findClaim,
  findVolumeRecord,
  hostnameOfData,
  isLeftBehind,
  isOnClaimingNode,
  placeOf,
  RecordWrites,
  recordsOfSlot,
  requiresData,
  tasksOfRecord,
} from './records.ts';
import { isPooledByStack } from './storage.ts';

export type DataPlacement =
  | { readonly kind: 'anywhere' }
  | { readonly kind: 'node'; readonly records: readonly VolumeRecord[] }
  /** No node has all of the data. `elsewhere` is not on the node of `records`. */
  | { readonly kind: 'split'; readonly records: readonly VolumeRecord[]; readonly elsewhere: VolumeRecord };

/** A replica that needs a node. */
export interface DataQuery {
  readonly spec: ServiceSpec;
  readonly key: SlotKey;
  readonly mountsOn: (node: Node | undefined) => readonly ExpandedMount[];
}

export function dataQueryOf(view: View, task: Task): DataQuery {
  return { spec: effectiveSpec(view, task), key: slotKeyOf(task), mountsOn: (node) => mountsOfTask(view, task, node) };
}

/**
 * Finds the data of a replica. The records that already list the replica in their claims decide the node. For any other
 * volume that it mounts, it takes an existing copy if one is available.
 */
export function locateData(view: View, query: DataQuery): DataPlacement {
  const isMounted = ({ NodeID, Name }: VolumeRecord) => {
    const node = view.get('node', NodeID);
    // A volume's name can be a template that depends on the node, which cannot be expanded for a removed node.
    return node === undefined || query.mountsOn(node).some(({ name }) => name === Name);
  };
  const claimed = recordsOfSlot(view, query.key).filter(isMounted);
  const own = claimed.filter((record) => attracts(query.spec, record));
  const unclaimed = query.mountsOn(undefined).filter(({ name }) => !claimed.some(({ Name }) => Name === name));
  const copies = unclaimed.map((mount) => availableCopies(view, query, mount)).filter((list) => list.length > 0);
  const missingOn = (nodeId: NodeId) =>
    copies.find((list) => !list.some((copy) => copy.NodeID === nodeId || hasUsedCopy(view, nodeId, copy.Name)))?.[0];
  const ranked = rankCopies(view, query, copies.flat());
  const first = own[0] ?? ranked.find(({ NodeID }) => missingOn(NodeID) === undefined) ?? ranked[0];
  if (first === undefined) return { kind: 'anywhere' };

  const records = [...new Set([...own, ...ranked])].filter(({ NodeID }) => NodeID === first.NodeID);
  const elsewhere = own.find(({ NodeID }) => NodeID !== first.NodeID) ?? missingOn(first.NodeID);
  const isSplit = elsewhere !== undefined && volumeAffinityOf(query.spec) === 'require';
  return isSplit ? { kind: 'split', records, elsewhere } : { kind: 'node', records };
}

/** Every node can reach network storage, so only a label ties a task to the node on which it has used that. */
function attracts(spec: ServiceSpec, { IsShared }: VolumeRecord): boolean {
  return !IsShared || declaredAffinityOf(spec) !== undefined;
}

/** Finds the data that the next task of a slot would require. A service that is yet to be created has no ID. */
export function locateReplica(
  view: View,
  { ID, Spec }: { readonly ID: ServiceId | undefined; readonly Spec: ServiceSpec },
  slot: number,
): DataPlacement {
  const spec = { ...Spec, Labels: { ...Spec.Labels, 'ruche.volume.affinity': 'require' } };
  const key = slotKey(ID ?? ('new' as ServiceId), { kind: 'slot', slot });
  return locateData(view, { spec, key, mountsOn: (node) => mountsOfReplica({ ID, Spec }, slot, node) });
}

/** Says why a replica whose data is on two nodes cannot run, and what to do. */
export function describeSplit(view: View, { records, elsewhere }: Extract<DataPlacement, { kind: 'split' }>): string {
  const [first = elsewhere] = records;
  const [moved, staying] = isOnClaimingNode(elsewhere) ? [elsewhere, first] : [first, elsewhere];
  const [owner] = moved.Claims.flatMap(({ ServiceID }) => view.get('service', ServiceID) ?? []);
  const command = commandOf({
    Kind: 'move-data',
    Replica: owner?.Spec.Name ?? 'SERVICE',
    Node: hostnameOfData(view, staying),
  });
  const removal = isOnClaimingNode(moved)
    ? `; the cluster did not create ${moved.Name}, so if you do not know it, run: ${commandOf({ Kind: 'remove-copy', Volumes: [moved.Name], Node: moved.NodeID })}`
    : '';
  return `it needs ${describeVolumeRecord(view, first)} and ${describeVolumeRecord(view, elsewhere)}; while each is mounted by a service of its own, bring them together: ${command}${removal}`;
}

function hasUsedCopy(view: View, nodeId: NodeId, name: string): boolean {
  return (findVolumeRecord(view, nodeId, name)?.Claims.length ?? 0) > 0;
}

function availableCopies(view: View, query: DataQuery, mount: ExpandedMount): VolumeRecord[] {
  const { spec, key } = query;
  const { serviceId } = parseSlotKey(key);
  const isRequired = declaredAffinityOf(spec) === 'require';
  return copiesOf(view, mount).filter((record) => {
    if (isLeftBehind(record) || isForeign(record, mount) || !attracts(spec, record)) return false;
    const isActiveSibling = (claim: VolumeClaim) =>
      claim.ServiceID === serviceId &&
      claimKey(record, claim) !== key &&
      [...view.tasksOfSlot(serviceId, claim.Slot ?? 0)].some(isLive);
    // Replicas of one service do not follow each other to a volume, unless that volume is external.
    if (!record.IsExternal && record.Claims.some(isActiveSibling)) return false;
    const sharers = record.Claims.filter(
      ({ ServiceID }) => ServiceID !== serviceId && view.get('service', ServiceID) !== undefined,
    );
    if (!isRequired && !satisfiesConstraints(view, spec, record)) return false;
    // As in Swarm, services that merely use the same name do not attract each other. Within a stack, that name means the same
    // data, and a service that keeps the only copy may be the renamed successor of the other.
    const isOfStack = mount.stack !== undefined && record.Stack === mount.stack && volumeAffinityOf(spec) === 'require';
    if (!isRequired && !(isOfStack && sharers.length > 0)) return sharers.length === 0 && record.State !== 'new';
    // A global service has a copy on each of its nodes, so its copies give no reason to prefer one node.
    if (sharers.length > 0 && sharers.every(({ Slot }) => Slot === undefined)) return false;
    // Services that are kept on different nodes can use the same path for different data.
    const isOfOthers = sharers.length > 0 || record.Stack !== mount.stack;
    if (isHostPath(mount.name) && isOfOthers && !satisfiesConstraints(view, spec, record)) return false;
    return mayHaveData(view, record);
  });
}

/**
 * Returns the records, on any node, that may have the data of a mount. For a host path, it prefers the same path in the
 * same stack, then the paths above and below it in that stack, and then the same path in other stacks.
 */
export function copiesOf(view: View, { name, stack }: ExpandedMount): VolumeRecord[] {
  const namesakes = [...view.find('volumeRecord', 'volume', name)];
  if (!isHostPath(name)) return namesakes;
  const own = namesakes.filter(({ Stack }) => Stack === stack);
  const ofStack = stack === undefined ? [] : [...view.find('volumeRecord', 'stack', stack)];
  const nested = ofStack.filter(({ Name }) => isOverlappingData(name, Name));
  return [own, nested].find((records) => records.length > 0) ?? namesakes;
}

/**
 * Reports whether a task may have written to a volume. A task that has not ended counts, because it may be running. One
 * that ended without running does not, because it would tie its replica to a node on which it may be unable to start.
 */
export function mayHaveData(view: View, record: VolumeRecord): boolean {
  return record.State !== 'new' || record.Replaces !== undefined || tasksOfRecord(view, record).length > 0;
}

export function satisfiesConstraints(view: View, spec: ServiceSpec, { NodeID }: Pick<VolumeRecord, 'NodeID'>): boolean {
  const node = view.get('node', NodeID);
  return node !== undefined && matchesConstraints(constraintsOf(spec.TaskTemplate), node);
}

/** Sorts the best copy first. Whether its node is up plays no part, because another copy has other data. */
function rankCopies(view: View, { spec, key }: DataQuery, copies: readonly VolumeRecord[]): VolumeRecord[] {
  const { serviceId, slotRef } = parseSlotKey(key);
  // Replicas that only read an external volume claim nothing, so their slots spread them over its copies.
  const externalNodes = [...new Set(copies.filter(({ IsExternal }) => IsExternal).map(({ NodeID }) => NodeID))].sort();
  const externalTurn = slotRef.kind === 'slot' ? externalNodes[slotRef.slot % externalNodes.length] : undefined;
  const isOwnSlot = (entry?: { readonly Slot?: number }) => slotRef.kind === 'slot' && entry?.Slot === slotRef.slot;
  const preferences: ReadonlyArray<(record: VolumeRecord) => boolean> = [
    (record) => findClaim(record, key) !== undefined,
    ({ Released }) => Released?.Reason !== 'surplus',
    (record) => satisfiesConstraints(view, spec, record),
    ({ Claims, IsExternal }) => !IsExternal || !Claims.some(({ ServiceID }) => ServiceID === serviceId),
    ({ Released, Claims }) => isOwnSlot(Released) || Claims.some(isOwnSlot),
    ({ NodeID }) => NodeID === externalTurn,
  ];
  return copies.toSorted((a, b) => {
    const deciding = preferences.find((prefers) => prefers(a) !== prefers(b));
    if (deciding !== undefined) return deciding(a) ? -1 : 1;
    const oldestFirst = Date.parse(a.CreatedAt) - Date.parse(b.CreatedAt) || compareText(a.ID, b.ID);
    // A slot gets a second surplus copy if it has continued without the first, so the later one has its data.
    return a.Released?.Reason === 'surplus' ? -oldestFirst : oldestFirst;
  });
}

/**
 * Returns a task on the node that still writes to one of the records although its service was removed, or has given the
 * volume up.
 */
export function findFormerWriter(view: View, successor: Task, records: readonly VolumeRecord[]): Task | undefined {
  for (const record of records) {
    const node = view.get('node', record.NodeID);
    const writes = (mounts: readonly ExpandedMount[]) =>
      mounts.some(({ name, isWritable }) => isWritable && name === record.Name);
    const former = tasksOfRecord(view, record).find((task) => {
      if (task.ServiceID === successor.ServiceID || !writes(mountsOfTask(view, task, node))) return false;
      const service = view.get('service', task.ServiceID);
      if (service === undefined) return true;
      const slot = slotRefOf(task).kind === 'slot' ? task.Slot : undefined;
      // A service that has been sharing the volume with that task is not its successor.
      const isSharer = recordsOfSlot(view, slotKeyOf(successor)).includes(record);
      return !isSharer && service.Internal.Run === undefined && !writes(mountsOfReplica(service, slot, node));
    });
    if (former !== undefined) return former;
  }
  return undefined;
}

/**
 * Returns a task with its hostname and the volumes that it expects on `node`, and the writes that must commit with its
 * assignment. They create the missing records of its writable mounts, and add the task's pending claims.
 */
export function claimVolumes(
  view: View,
  task: Task,
  node: Node,
  context: WriteContext,
): { readonly task: Task; readonly transaction: Transaction } {
  const writes = new RecordWrites(view, context);
  const key = slotKeyOf(task);
  const spec = effectiveSpec(view, task);
  const isRebuilt =
    rebuildsVolumes(spec) && recordsOfSlot(view, key).some(({ NodeID }) => view.get('node', NodeID) === undefined);
  const AwaitsDump = rebuildsVolumes(spec) && isAwaitingDump(view, task);
  for (const record of [...view.find('volumeRecord', 'slot', key)])
    if (record.NodeID !== node.ID && findClaim(record, key)?.IsPending) writes.release(record, key, 'left-behind');
  const Volumes: ExpectedVolume[] = [];
  const written: VolumeRecord[] = [];
  const preconditions: Precondition[] = [];
  for (const mount of mountsOfTask(view, task, node)) {
    const existing = findVolumeRecord(view, node.ID, mount.name);
    if (existing === undefined ? !mount.isWritable : isForeign(existing, mount)) continue;
    const IsRequired = requiresData(spec, existing);
    if (existing !== undefined) preconditions.push(unchanged('volumeRecord', existing));
    // An earlier task got this record but never ran. The user may have deleted its volume since, and the node would
    // report that as missing data under the old ID, so the record is replaced.
    const isAbandoned = mount.isWritable && existing?.Claims.length === 0 && !mayHaveData(view, existing);
    // With `ruche.volume.rebuild`, a replica that has lost its node copies the data from the other replicas. Whatever
    // this node has kept from an earlier replica is outdated.
    const StartsEmpty = isRebuilt && mount.isWritable && !isHostPath(mount.name) && !existing?.Claims.length;
    const reused = isAbandoned || StartsEmpty ? undefined : existing;
    const fields = { ...namedAfter(mount), ...placeOf(node), IsRequired, ...(StartsEmpty && { StartsEmpty }) };
    const storage = storageOf(view, task, node, mount);
    const record = reused ?? writes.create({ ...fields, ...storage, State: 'new' });
    if (mount.isWritable) {
      writes.claim(record, key, 'pending');
      written.push(record);
    }
    Volumes.push({
      ...expectedVolumeOf(record),
      IsRequired,
      ...storage,
      ...proofOf(record),
      ...(AwaitsDump && { AwaitsDump }),
      ...sharingOf(view, task, node, mount),
    });
  }
  const Hostname = assignHostname(writes, task, written, context.random);
  const transaction = allOf([...writes.transactions(), { preconditions, changes: [] }]);
  return { task: { ...task, Internal: { ...task.Internal, Volumes, ...(Hostname && { Hostname }) } }, transaction };
}

/** A node compares only a pooled volume with its standby's copy. That must happen even if the task's spec asks for neither. */
function proofOf(record: VolumeRecord): Pick<ExpectedVolume, 'IsPooled'> {
  return copyHolderOf(record) === undefined ? {} : { IsPooled: true };
}

/** Makes a node require network storage for a mount, if the task's slot has last used that on another node. */
function sharingOf(view: View, task: Task, node: Node, { name }: ExpandedMount): Pick<ExpectedVolume, 'IsShared'> {
  const spec = effectiveSpec(view, task);
  const elsewhere = recordsOfSlot(view, slotKeyOf(task)).filter(({ NodeID }) => NodeID !== node.ID);
  return elsewhere.some((record) => record.Name === name && !attracts(spec, record)) ? { IsShared: true } : {};
}

/** Returns where a node creates the volume of a mount. If the volume exists already, the node's next check corrects the record. */
function storageOf(
  view: View,
  task: Task,
  node: Node,
  { name, isWritable }: ExpandedMount,
): Pick<ExpectedVolume, 'IsPooled'> {
  if (!isWritable || isHostPath(name)) return {};
  const spec = effectiveSpec(view, task);
  if (hasSnapshots(spec)) return { IsPooled: true };
  // A task without snapshots can run on a node without a pool, and a global one has a separate copy on each node.
  const isGlobal = (spec.Mode?.Global ?? spec.Mode?.GlobalJob) !== undefined;
  if (isGlobal || node.Description?.Internal?.PoolUnsupported) return {};
  return isPooledByStack(view, spec.Labels?.[STACK_LABEL], { name, node, slots: [task.Slot] })
    ? { IsPooled: true }
    : {};
}
