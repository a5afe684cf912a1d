import { isOfRelease, type Service, STACK_LABEL, stackId, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isOutdated } from '../tasks/index.ts';

/** Reports whether a new task must not start yet, because its deployment has yet to take a snapshot of what the old one left. */
export function awaitsPreReleaseSnapshot(view: View, service: Service, task: Task): boolean {
  const deployment = view.get('stack', stackId(service.Spec.Labels?.[STACK_LABEL] ?? ''))?.Deployment;
  if (deployment?.Phase !== 'rollout') return false;
  const preRelease = deployment.Checkpoints?.find(({ ServiceID }) => ServiceID === service.ID);
  if (preRelease?.Snapshot.State !== 'requested' || !isOfRelease(task, preRelease)) return false;
  if (deployment.Rollback === undefined) return true;
  // A rollback takes no snapshots. The task of the failed release waits until it is replaced, unless the rollback keeps it.
  const isUnwritten = deployment.Rollback.some(({ Name, State }) => Name === preRelease.Service && State === 'waiting');
  return isUnwritten || isOutdated(view, service, task);
}
