import { nameOf, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** Explains the end of a task whose node was lost, drained or removed. The task's own status is outdated or has no cause. */
export function describeLostTask(view: View, task: Task): string {
  const node = view.get('node', task.NodeID ?? '');
  const place = node === undefined ? 'its node' : `node ${nameOf('node', node)}`;
  return `${place} became unavailable before the task ended`;
}

/** Reports whether a failover or a restore has taken one of a task's volumes to another node, so that it has an old copy. */
export function hasStaleVolume(view: View, { NodeID, Internal: { Volumes = [] } }: Task): boolean {
  return Volumes.some(({ ID }) => (view.get('volumeRecord', ID)?.NodeID ?? NodeID) !== NodeID);
}
