import { isOfRelease, type Service, STACK_LABEL, stackId, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** Reports whether a new task must not start yet, because its deployment has yet to take a snapshot of what the old one left. */
export function awaitsCheckpoint(view: View, service: Service, task: Task): boolean {
  const deployment = view.get('stack', stackId(service.Spec.Labels?.[STACK_LABEL] ?? ''))?.Deployment;
  if (deployment?.Phase !== 'rollout') return false;
  const checkpoint = deployment.Checkpoints?.find(({ ServiceID }) => ServiceID === service.ID);
  if (checkpoint?.Snapshot.State !== 'requested' || !isOfRelease(task, checkpoint)) return false;
  if (deployment.Rollback === undefined) return true;
  // A rollback takes no snapshots. The task of the failed release waits until it is replaced.
  const isUnwritten = deployment.Rollback.some(({ Name, State }) => Name === checkpoint.Service && State === 'waiting');
  return isUnwritten || task.Internal.SpecVersion !== service.Internal.SpecVersion;
}
