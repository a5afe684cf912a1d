import { assert } from '../../../base/index.ts';
import {
  type Branch,
  type CopyEvent,
  formerPrimariesOf,
  type Node,
  type NodeId,
  nextGenerationOf,
  type OldCopy,
  type ReplicaHostname,
  STACK_LABEL,
  type StandbyAssignment,
  type Timestamp,
  unmarkedNodesOf,
  type VolumeOperation,
  type VolumeRecord,
  type VolumeReference,
  withBranch,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { slotKey } from '../../replicas/tasks/index.ts';
import { timeOfDay, type WriteContext } from '../../runtime/write-context.ts';
import { allOf } from '../../runtime/writes.ts';
import { followRestoredHostname, hasHostnames } from './hostnames.ts';
import { mountsOfReplica, namedAfter } from './mounts.ts';
import { findVolumeRecord, hostnameOfData, isInRecovery, placeOf, RecordWrites } from './records.ts';

/** Data that a move or a restore has put on a node. */
export interface RelocatedVolume {
  readonly volume: VolumeReference;
  /** The record that the data had before the move or the restore. Without one, it gets a new record. */
  readonly record: VolumeRecord | undefined;
  /** The ID for a new record, if the data has had one before. */
  readonly formerId?: string | undefined;
  /** The highest generation that the data had under `formerId`. A node that still has it would fence any lower one. */
  readonly formerGeneration?: number | undefined;
  /** It is set if the data does not continue all writes of the record. */
  readonly branch?: Pick<Branch, 'From' | 'IsUpgrade'>;
  /** The hostnames under which restored data was written, if they are known. They replace those of the record. */
  readonly hostnames?: readonly ReplicaHostname[] | undefined;
  readonly copiedFrom?: VolumeRecord['CopiedFrom'];
}

interface Relocation {
  readonly nodeId: NodeId;
  readonly relocated: readonly RelocatedVolume[];
  /**
   * The slots that start on the node afterward. The caller must keep their tasks stopped until the transaction commits.
   */
  readonly slots: VolumeOperation['Spec']['MovedSlots'];
}

/**
 * Returns the transaction that records where data is after a move or a restore. A record keeps its ID, and gets the
 * next generation.
 */
export function dataRelocation(
  view: View,
  { nodeId, relocated, slots }: Relocation,
  context: WriteContext,
): Transaction {
  const node = view.get('node', nodeId);
  assert(node !== undefined, 'data arrives only on a node of the cluster', { nodeId });
  const writes = new RecordWrites(view, context);
  for (const one of relocated) recordRelocation(writes, one, node, timeOfDay(view, context.now));
  const withHostnames = relocated.filter(({ hostnames }) => hostnames !== undefined).map(({ volume }) => volume.Name);
  for (const { ServiceID, Slot: slot } of slots) {
    const service = view.get('service', ServiceID);
    if (service === undefined) continue;
    const key = slotKey(service.ID, { kind: 'slot', slot });
    const isWritten = (name: string) =>
      mountsOfReplica(service, slot, node).some((mount) => mount.isWritable && mount.name === name);
    const names = relocated.map(({ volume }) => volume.Name).filter(isWritten);
    const records = names.flatMap((name) => findVolumeRecord(writes.view, node.ID, name) ?? []);
    writes.settle(key, records);
    const restored = records.filter(({ Name }) => withHostnames.includes(Name));
    followRestoredHostname(writes, key, service.Spec, restored);
  }
  return allOf(writes.transactions());
}

function recordRelocation(
  writes: RecordWrites,
  { volume, record, formerId, formerGeneration = 0, branch, hostnames, copiedFrom }: RelocatedVolume,
  node: Node,
  time: Timestamp,
): void {
  const Generation = Math.max(record === undefined ? 1 : nextGenerationOf(record), formerGeneration + 1);
  const arrived = {
    ...placeOf(node),
    State: 'unmarked',
    Generation,
    ...(branch && { Branches: withBranch(record?.Branches, { Generation, At: time, ...branch }) }),
    ...(copiedFrom && { CopiedFrom: copiedFrom }),
    ...(volume.IsPooled && { IsPooled: volume.IsPooled }),
    ...(hostnames && !hasHostnames(record, hostnames) && { Hostnames: hostnames }),
  } as const;
  if (record === undefined) {
    const isIdFree = formerId !== undefined && writes.view.get('volumeRecord', formerId) === undefined;
    const names = namedAfter({ name: volume.Name, stack: volume.Labels[STACK_LABEL] });
    writes.create({ ...names, ...arrived, IsRequired: true, ...(isIdFree && { ID: formerId }) });
    return;
  }
  const change = {
    ...arrived,
    Problem: undefined,
    CopiedFrom: branch === undefined ? record.CopiedFrom : copiedFrom,
    IsPooled: volume.IsPooled,
    Standby: standbyAfter(record, node),
    // Disaster recovery also restores the volumes of replicas that were scaled away. They stay released, so that the
    // scheduler prefers the data that was in use.
    Released: isInRecovery(writes.view, record) ? record.Released : undefined,
  };
  const events: CopyEvent[] = [{ kind: 'invalidated' }];
  if (record.NodeID !== node.ID) events.push({ kind: 'moved-away', nodeId: record.NodeID });
  for (const nodeId of [record.NodeID, ...formerPrimariesOf(record), ...unmarkedNodesOf(record)])
    if (writes.view.get('node', nodeId) === undefined) events.push({ kind: 'abandoned', nodeId });
  writes.update(record, change, ...events);
}

/** Describes the volume that stays on a node when its record moves away or starts empty. */
export function oldCopyOf(view: View, record: Pick<VolumeRecord, 'Name' | 'NodeID' | 'Hostname'>): OldCopy {
  return {
    Name: record.Name,
    Hostname: hostnameOfData(view, record),
    IsTrashed: true,
  };
}

/** Returns the standby of a new generation. If the data has gone to its standby, the two nodes exchange their roles. */
export function standbyAfter({ NodeID, Standby }: VolumeRecord, target: Node): StandbyAssignment | undefined {
  if (Standby?.NodeID === undefined) return undefined;
  return { NodeID: Standby.NodeID === target.ID ? NodeID : Standby.NodeID };
}
