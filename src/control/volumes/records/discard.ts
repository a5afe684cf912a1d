/** The two commands by which a user gives up data: `ruche volume rm` and `ruche volume reset`. */

import { formatList, type Instant } from '../../../base/index.ts';
import {
  advise,
  copyHolderOf,
  type Explanation,
  type Node,
  type NodeId,
  nameOf,
  nextGenerationOf,
  type Service,
  stackId,
  type VolumeRecord,
  volumeLock,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { hasSuccessor } from '../../replicas/restart/index.ts';
import {
  isLive,
  newestOf,
  slotKeyOf,
  slotRefOf,
  specUnchanged,
  startDelayFor,
  stopAndReplace,
  taskUnchanged,
} from '../../replicas/tasks/index.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import { allOf } from '../../runtime/writes.ts';
import { namedAfter } from './mounts.ts';
import { requireUnlocked } from './operations.ts';
import { describeVolumeRecord, findVolumeRecord, placeOf, RecordWrites, tasksOfRecord } from './records.ts';
import { findRejoinedNode } from './rejoined.ts';
import { standbyAfter } from './relocation.ts';
import { recordTrashing } from './removed-records.ts';

const refused = (reason: Explanation) => controlError('volume-refused', { reason });

/** Returns the services that claim a record, or whose tasks use it. */
export function servicesOfRecord(view: View, record: VolumeRecord): Service[] {
  const ids = new Set([...record.Claims, ...tasksOfRecord(view, record)].map(({ ServiceID }) => ServiceID));
  return [...ids].flatMap((id) => view.get('service', id) ?? []);
}

/** @throws {RucheError} `volume-operation-conflict` if a move or a restore is working on the volume. */
export function requireNoOperation(view: View, nodeId: NodeId, name: string): void {
  requireUnlocked(view, [volumeLock(nodeId, name)]);
}

/**
 * Returns the transaction that forgets a record.
 *
 * @throws {RucheError} `volume-refused` if a service uses it, or if its stack is being deployed, which can hand it to a
 *   service.
 */
export function recordRemoval(view: View, record: VolumeRecord, now: Instant): Transaction {
  const what = describeVolumeRecord(view, record);
  const users = servicesOfRecord(view, record).map((service) => nameOf('service', service));
  if (users.length > 0)
    throw refused(
      advise`${what} is used by ${formatList(users)}; remove the service or its mount first, or, if the data is lost, run: ${{ Kind: 'accept-volume', Volume: record.Name }}`,
    );
  if (view.get('stack', stackId(record.Stack ?? ''))?.Deployment.Phase === 'rollout')
    throw refused(`${what} belongs to the stack ${record.Stack}, which is being deployed; try again afterward`);
  return recordTrashing(view, record, now);
}

/**
 * Returns the transaction that lets the users of a record continue without its data, and replaces their tasks. It
 * deletes no files: they get whatever `target` has under that name, or an empty volume. That volume has another ID, so
 * its backups stay apart.
 *
 * @param target Without it, the scheduler chooses a node.
 */
export function volumeReset(
  view: View,
  record: VolumeRecord,
  target: Node | undefined,
  context: WriteContext,
): Transaction {
  const { ID, Name, NodeID, Claims, IsRequired } = record;
  checkReset(view, record, target);
  const writes = new RecordWrites(view, context);
  const staysOnNode = target?.ID === NodeID;
  // A host that has joined again has one volume of this name, so nothing stays behind.
  const isSameHost = target !== undefined && findRejoinedNode(view, view.get('node', NodeID))?.ID === target.ID;
  if (isSameHost) writes.remove(record);
  else if (!staysOnNode) writes.update(record, { Claims: [], Released: { Reason: 'left-behind' } });
  if (target !== undefined) {
    const existing = staysOnNode ? undefined : findVolumeRecord(view, target.ID, Name);
    const fields = { ...namedAfter({ name: Name, stack: record.Stack }), ...placeOf(target), Claims, IsRequired };
    // The caller has made the target node forget which record its volume belongs to. If the store has an intact record
    // for that volume, it is reused, because backups are found by the record's ID.
    const isKnown = existing !== undefined && existing.State !== 'new' && existing.Problem === undefined;
    if (isKnown)
      writes.update(
        existing,
        { ...nextGeneration(existing, target), Claims, IsRequired, Released: undefined },
        { kind: 'invalidated' },
      );
    else
      writes.create({
        ...fields,
        State: 'new',
        Replaces: ID,
        // Otherwise, a needless conversion could start before the node's first check.
        ...(record.IsPooled && { IsPooled: true }),
        ...(record.Origin && { Origin: record.Origin }),
        ...(record.Hostnames && { Hostnames: record.Hostnames }),
        ...(record.IsExternal && { IsExternal: true }),
      });
  }
  replaceTasks(view, record, writes, context);
  return allOf(writes.transactions());
}

/** Reports whether the node of a record may be keeping its tasks from starting, because the standby is silent. */
export function awaitsStandby(view: View, record: VolumeRecord): boolean {
  const tasks = tasksOfRecord(view, record);
  const isWaiting = tasks.length > 0 && tasks.every(({ Status }) => Status.State !== 'running');
  return isWaiting && copyHolderOf(record) !== undefined && record.Problem === undefined;
}

/**
 * Returns the transaction that moves a record to the new node of its host, and replaces the tasks of its users. The
 * record keeps its ID, so its backups and snapshots still belong to it.
 *
 * @param target A node that a user has chosen, for which `mayBeSameHost` holds, and that has the record's very volume. With
 *   the record's own node, this only gives up the copy on the standby.
 */
export function recordReassignment(view: View, record: VolumeRecord, target: Node, context: WriteContext): Transaction {
  checkReset(view, record, target);
  const writes = new RecordWrites(view, context);
  writes.update(
    record,
    { ...placeOf(target), ...nextGeneration(record, target), Problem: undefined },
    { kind: 'invalidated' },
  );
  replaceTasks(view, record, writes, context);
  return allOf(writes.transactions());
}

/** @throws {RucheError} `volume-refused` or `volume-operation-conflict` if the users of a record cannot continue on `target`. */
export function checkReset(view: View, record: VolumeRecord, target: Node | undefined): void {
  const { Name, NodeID, Claims } = record;
  for (const nodeId of [NodeID, target?.ID ?? NodeID]) requireNoOperation(view, nodeId, Name);
  const isAbandoned = target === undefined && view.get('node', NodeID) === undefined;
  if (target?.ID === NodeID || isAbandoned) return;
  if (Claims.some(({ Slot }) => Slot === undefined))
    throw refused(`a global service uses ${describeVolumeRecord(view, record)}, so it can be reset only on that node`);
  const existing = target && findVolumeRecord(view, target.ID, Name);
  if (existing !== undefined && existing.Claims.length > 0)
    throw refused(`${describeVolumeRecord(view, existing)} has the data of another replica; choose another node`);
}

/**
 * Returns the fields with which a record accepts whatever its node has now. That can be older than the standby's copy,
 * as after the restore of a disk image. A sync of the same generation would overwrite that copy instead of keeping it.
 */
function nextGeneration(record: VolumeRecord, node: Node) {
  return { State: 'unmarked', Generation: nextGenerationOf(record), Standby: standbyAfter(record, node) } as const;
}

/** Shuts down the tasks that use a volume, and creates their replacements. */
function replaceTasks(view: View, record: VolumeRecord, writes: RecordWrites, context: WriteContext): void {
  for (const tasks of Map.groupBy(tasksOfRecord(view, record).filter(isLive), slotKeyOf).values()) {
    const newest = newestOf(tasks);
    const service = newest && view.get('service', newest.ServiceID);
    if (newest === undefined || service === undefined) continue;
    const startDelay = startDelayFor(view, newest, context.now, 0);
    const needsSuccessor = !hasSuccessor(view, newest) && service.Internal.Run === undefined;
    const successor = needsSuccessor ? { slotRef: slotRefOf(newest), startDelay } : undefined;
    const changes = stopAndReplace(view, { service, cause: 'choice', replaced: tasks, successor }, context);
    writes.add({ preconditions: [specUnchanged(service), ...tasks.map(taskUnchanged)], changes });
  }
}
