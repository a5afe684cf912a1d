import { endedOnItsOwn, isJob, isTerminal, type Node, restartPolicy, type Task } from '../../../src/model/index.ts';
import type { Commit, View } from '../../../src/store/index.ts';
import type { World } from '../world/world.ts';
import { isDesired, templateOf } from './capacity.ts';
import type { Invariant } from './invariant.ts';
import { slotName } from './slots.ts';

/** Checks that restarts follow the restart policy's condition, delay and attempt limit. */
export const restartsMatchPolicy: Invariant = {
  name: 'restarts-match-policy',
  description:
    'a terminated task is restarted according to its condition, after the delay, and at most MaxAttempts times',
  observe: (world) => {
    /** Restart counts by slot, spec version and job iteration. */
    const restarts = new Map<string, number>();
    /** Index of the entry in which each unavailable node became available again. */
    const availableAtIndex = new Map<string, number>();
    return {
      onCommit: ({ changes, index, storeTime }, view) => {
        for (const changed of changes) {
          if (changed.table === 'node' && isUnavailable(changed.before) && !isUnavailable(changed.after))
            availableAtIndex.set(changed.id, index);
          if (changed.table !== 'task' || changed.before !== undefined || changed.after === undefined) continue;
          // A task that is shut down in the entry that creates it never starts, because its slot already had another
          // task.
          if (!isDesired(changed.after)) continue;
          const predecessor = findPredecessor(changes, changed.after);
          if (predecessor === undefined) continue;
          // The task terminated while its node was unavailable, and the leader may have based its decision on that
          // state.
          if (predecessor.Internal.Revision < (availableAtIndex.get(predecessor.NodeID ?? '') ?? 0)) continue;
          const task = changed.after;
          checkRestart(world, view, {
            predecessor,
            task,
            serviceVersion: serviceVersionBefore(changes, view, task),
            storeTime,
            restarts,
          });
        }
      },
      // A crash may undo unacknowledged restarts, which the new leader then repeats.
      onLeaderServing: () => restarts.clear(),
    };
  },
};

interface Restart {
  readonly predecessor: Task;
  readonly task: Task;
  /** The service's version when the task was created. */
  readonly serviceVersion: number | undefined;
  readonly storeTime: number;
  readonly restarts: Map<string, number>;
}

/**
 * Returns the service's version before this entry. A spec change in the same entry, such as a rollback, happened after
 * the restart.
 */
function serviceVersionBefore(changes: Commit['changes'], view: View, { ServiceID }: Task): number | undefined {
  for (const changed of changes)
    if (changed.table === 'service' && changed.id === ServiceID) return changed.before?.Version.Index;
  return view.get('service', ServiceID)?.Version.Index;
}

/** Returns the terminated task in the same slot that this commit replaces with `task`, if any. */
function findPredecessor(changes: Commit['changes'], task: Task): Task | undefined {
  if (task.Internal.ByUpdate === true) return undefined;
  for (const { table, before, after } of changes) {
    if (table !== 'task' || before === undefined || after === undefined || !isSameSlot(after, task)) continue;
    // A task of a new job iteration is not a restart.
    if (after.JobIteration?.Index !== task.JobIteration?.Index) continue;
    const isReplaced = isDesired(before) && !isDesired(after) && isTerminal(before.Status.State);
    // If both tasks of a start-first replacement terminate, the first is restarted under its own policy. The second
    // then already has a successor.
    if (isReplaced) return after.Internal.SpecVersion === task.Internal.SpecVersion ? before : undefined;
  }
  return undefined;
}

function isSameSlot(a: Task, b: Task): boolean {
  return a.ServiceID === b.ServiceID && a.Slot === b.Slot && (a.Slot > 0 || a.NodeID === b.NodeID);
}

function isUnavailable(node: Node | undefined): boolean {
  return node?.Status.State !== 'ready' || (node.Spec.Availability ?? 'active') !== 'active';
}

function checkRestart(
  world: World,
  view: View,
  { predecessor, task, serviceVersion, storeTime, restarts }: Restart,
): void {
  const service = view.get('service', task.ServiceID);
  // Tasks on an unavailable node are replaced immediately, regardless of the policy.
  if (service === undefined || isUnavailable(view.get('node', predecessor.NodeID ?? ''))) return;
  const { condition, delayMs, maxAttempts } = restartPolicy(templateOf(view, predecessor)?.Spec ?? {});
  const fail = (text: string) => world.fail('restarts-match-policy', `${slotName(view, task)} ${text}`);
  const isDone = predecessor.Status.State === 'complete' && (condition === 'on-failure' || isJob(service.Spec));
  if (condition === 'none' || isDone)
    fail(`was restarted from state ${predecessor.Status.State} despite restart condition ${condition}`);
  const startAt = task.DesiredState === 'ready' ? (task.Internal.StartAt ?? storeTime) : storeTime;
  const actualDelayMs = startAt - predecessor.Internal.AppliedAt;
  if (actualDelayMs < delayMs)
    fail(`was restarted ${actualDelayMs} ms after it terminated, but the delay is ${delayMs} ms`);
  if (!endedOnItsOwn(predecessor)) return;
  // Each run of a scheduled job has its own attempts, and starting a run does not change the service's version.
  const run = task.JobIteration?.Index;
  const key = `${slotName(view, task)} ${task.Internal.SpecVersion} ${serviceVersion} ${run}`;
  const count = (restarts.get(key) ?? 0) + 1;
  restarts.set(key, count);
  if (maxAttempts > 0 && count > maxAttempts) fail(`was restarted ${count} times, but the limit is ${maxAttempts}`);
}
