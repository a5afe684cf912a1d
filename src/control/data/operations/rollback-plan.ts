/** Plans the restore with which a rollback also brings back the data from before a release. */
import { COMMAND, describeVolumes, STACK_LABEL, type TakenSnapshot, volumesOfSnapshot } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { timeOfDay } from '../../runtime/write-context.ts';
import { isLeftBehind, replicasWithVolumes } from '../../volumes/records/index.ts';
import { impossible } from './errors.ts';
import { planReplacement, type RestorePlan } from './restore-plan.ts';

/**
 * Plans the restore of a release's snapshot on the node that has its volumes now. The plan affects nothing outside the stack, because a
 * deployment has no caller who could be authorized for that.
 *
 * @throws {RucheError} `volume-operation-impossible`
 */
export function planDataRollback(view: View, stack: string, snapshot: TakenSnapshot): RestorePlan {
  const subject = describeVolumes(volumesOfSnapshot(snapshot));
  const nodeIds = snapshot.Volumes.map(({ Name, RecordID }) => {
    const record = view.get('volumeRecord', RecordID);
    if (record?.Stack !== stack || isLeftBehind(record))
      throw impossible(`volume ${Name} has been removed or replaced since its snapshot`);
    return record.NodeID;
  });
  if (new Set(nodeIds).size > 1) throw impossible(`${subject} are no longer on one node`);
  const node = view.get('node', nodeIds[0] ?? '');
  if (node?.Status.State !== 'ready') throw impossible(`the node of ${subject} is not ready`);
  const source = { Kind: 'local-snapshot', NodeID: snapshot.NodeID, SnapshotIDs: snapshot.IDs } as const;
  const Time = timeOfDay(view, snapshot.At);
  const volumes = snapshot.Volumes.map(({ Name, RecordID, Generation }) => ({
    name: Name,
    RecordID,
    SavedState: { Time, Generation },
  }));
  const plan = planReplacement(view, replicasWithVolumes(view), { source, node, origins: [], stack, volumes });
  if (plan.services.some(({ Spec }) => Spec.Labels?.[STACK_LABEL] !== stack))
    throw impossible(`a service outside the stack uses ${subject}; see "${COMMAND.volumeRestore} --help"`);
  return plan;
}
