/** A task that stops first stays on its drained node until another node has what its replacement needs. */
import type { Instant } from '../../../base/index.ts';
import { drainPolicy, type Service, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { Decision } from '../../runtime/worklist.ts';
import {
  currentPreparation,
  isBesideMove,
  isReplicated,
  isTiedToData,
  prepareReplacement,
  replaceTask,
  shouldRestart,
  withPreparation,
} from '../tasks/index.ts';
import { hasSuccessor } from './migration.ts';

const RETRY_MS = 10_000;

/** A task with a preparation is examined at this interval, because no change of its own shows that its drain or its update has been canceled. */
export const PREPARATION_POLL_MS = 5_000;

/** Returns what to do while a running task on a drained node must not stop yet. After the drain's timeout, it stops in any case. */
export function awaitDrainPreparation(view: View, service: Service, task: Task, now: Instant): Decision | undefined {
  if (!canWait(view, service, task)) return undefined;
  const preparation = currentPreparation(view, task);
  const deadline = (preparation?.Since ?? now) + drainPolicy(service.Spec).timeoutMs;
  const status = prepareReplacement(view, service, task, now);
  if (status.state === 'done' || now >= deadline) return undefined;

  const recheckAt = Math.min(deadline, now + PREPARATION_POLL_MS);
  if (status.state === 'waiting') return { transactions: status.writes, recheckAt };
  if (preparation?.State !== 'failed' || now < preparation.At + RETRY_MS) return { transactions: [], recheckAt };
  const { SpecVersion, Since } = preparation;
  const retry = withPreparation(task, { State: 'requested', SpecVersion, Since });
  return { transactions: [replaceTask(task, retry)], recheckAt };
}

/** A move has prepared its target already, and a host that shuts down does not wait for a download. */
function canWait(view: View, service: Service, task: Task): boolean {
  if (!isReplicated(service) || isTiedToData(view, service) || isBesideMove(view, service)) return false;
  if (view.get('node', task.NodeID ?? '')?.Description?.Internal?.IsShuttingDown) return false;
  return !hasSuccessor(view, task) && shouldRestart(view, service, task);
}
