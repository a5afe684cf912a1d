import { controlError } from '../../../control/index.ts';
import { type BackupSnapshot, copiesWithId } from '../../../model/index.ts';
import { invalid } from '../../http/errors.ts';

/**
 * Orders local snapshots for `findSnapshot`, with those on their volume's current node first. A node that once had the volume can report any
 * ID and time, so it could otherwise replace the content of a snapshot that the current node has taken.
 */
export function currentNodesFirst(
  snapshots: readonly BackupSnapshot[],
  records: Iterable<{ readonly ID: string; readonly NodeID: string }>,
): BackupSnapshot[] {
  const nodeOfVolume = new Map(Array.from(records, ({ ID, NodeID }) => [ID, NodeID]));
  const rankOf = ({ VolumeIDs = [], NodeID }: BackupSnapshot) =>
    VolumeIDs.some((id) => nodeOfVolume.get(id) === NodeID) ? 0 : 1;
  return snapshots.toSorted((a, b) => rankOf(a) - rankOf(b));
}

/**
 * Returns the snapshot with an ID prefix.
 *
 * A standby can keep a snapshot that it has received, so two nodes can have the same one. The earlier copy in `available` is chosen,
 * unless only another node also has all of `together`.
 *
 * @param together The ID prefixes of all snapshots of a restore, which reads them from one node.
 * @throws {RucheError} If no snapshot matches, or if different ones do.
 */
export function findSnapshot(
  available: readonly BackupSnapshot[],
  prefix: string,
  together: readonly string[] = [],
): BackupSnapshot {
  const matching = (start: string) => copiesWithId(available, start);
  const copies = matching(prefix);
  const [first] = copies;
  if (first === undefined) throw controlError('object-not-found', { object: 'snapshot', id: prefix });

  // Nodes choose the IDs, so the ID alone would let a node pass off another volume's snapshot as a copy.
  const isCopy = ({ ID, VolumeIDs }: BackupSnapshot) => ID === first.ID && VolumeIDs?.[0] === first.VolumeIDs?.[0];
  if (!copies.every(isCopy)) throw invalid(`several snapshots start with ${prefix}`);

  const hasAll = (nodeId: string) => together.every((other) => matching(other).some(({ NodeID }) => NodeID === nodeId));
  return copies.find(({ NodeID }) => hasAll(NodeID)) ?? first;
}
