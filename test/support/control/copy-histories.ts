/** Generates volume records by random sequences of the changes that the managers make. */
import * as fc from 'fast-check';
import { type CopyEvent, type NodeId, nextGenerationOf, type VolumeRecord } from '../../../src/model/index.ts';
import { changedRecord } from './copies.ts';

const CreatedAt = '2026-01-01T00:00:00Z';

export const firstRecord: VolumeRecord = {
  ID: 'record',
  Version: { Index: 1 },
  CreatedAt,
  UpdatedAt: CreatedAt,
  Name: 'data',
  NodeID: 'a' as NodeId,
  Hostname: 'a',
  Generation: 1,
  State: 'marked',
  Claims: [],
  IsRequired: true,
  Internal: { Revision: 1 },
};

function relocate(record: VolumeRecord, NodeID: NodeId, ...events: CopyEvent[]): VolumeRecord {
  const standby = record.Standby?.NodeID === NodeID ? record.NodeID : record.Standby?.NodeID;
  const change = { NodeID, Generation: nextGenerationOf(record), Standby: standby && { NodeID: standby } };
  return changedRecord(record, change, { kind: 'invalidated' }, ...events);
}

const onNode = (kind: CopyEvent['kind']) => (record: VolumeRecord, nodeId: NodeId) =>
  changedRecord(record, {}, { kind, nodeId });

/** Each gets a node other than the record's own. */
const changes: Record<string, (record: VolumeRecord, nodeId: NodeId) => VolumeRecord> = {
  move: (record, nodeId) => relocate(record, nodeId, { kind: 'moved-away', nodeId: record.NodeID }),
  rejoin: (record, nodeId) => relocate(record, nodeId),
  restore: (record) => relocate(record, record.NodeID),
  assign: (record, NodeID) => changedRecord(record, { Standby: { NodeID } }),
  unassign: (record) => changedRecord(record, { Standby: undefined }),
  sync: (record) => changedRecord(record, {}, { kind: 'synced' }),
  reportNewer: (record, nodeId) =>
    changedRecord(record, { SkippedGeneration: record.Generation + 1 }, { kind: 'reported-newer', nodeId }),
  reportOlder: onNode('reported-older'),
  mark: onNode('marked'),
  trash: onNode('trashed'),
  putBack: onNode('put-back'),
  removeNode: onNode('abandoned'),
};

const anyStep = fc.tuple(
  fc.constantFrom(...Object.keys(changes)),
  fc.constantFrom(...(['a', 'b', 'c', 'd'] as NodeId[])),
);

/** Every state of a record in one history, oldest first. */
export const anyHistory = fc
  .tuple(fc.boolean(), fc.array(anyStep, { maxLength: 40, size: 'max' }))
  .map(([isAdopted, steps]) => {
    let record = isAdopted ? onNode('adopted')(firstRecord, firstRecord.NodeID) : firstRecord;
    const history = [record];
    for (const [name, nodeId] of steps) {
      if (nodeId !== record.NodeID) record = changes[name]?.(record, nodeId) ?? record;
      history.push(record);
    }
    return history;
  });

export const anyRecord = anyHistory.map((history) => history.at(-1) ?? firstRecord);
