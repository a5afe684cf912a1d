import { isJob, isTerminal, type Node, restartPolicy, type Task } from '../../../src/model/index.ts';
import type { Commit, View } from '../../../src/store/index.ts';
import type { World } from '../world/world.ts';
import { isWanted, templateOf } from './capacity.ts';
import type { Invariant } from './invariant.ts';
import { placeText } from './slots.ts';

/** A task that ended is followed by another only if its policy asks for that, not too soon, and not too often. */
export const restartsAsAsked: Invariant = {
  name: 'restarts-as-asked',
  about: 'a task that ended is restarted as its condition says, after the delay, and no more than MaxAttempts times',
  observe: (world) => {
    /** Restarts of a slot since its service's spec was accepted, by both. */
    const restarts = new Map<string, number>();
    /** The entry with which a node that was given up came into service again. */
    const backAt = new Map<string, number>();
    return {
      committed: ({ changes, index, storeTime }, view) => {
        for (const changed of changes) {
          if (changed.table === 'node' && isGivenUp(changed.before) && !isGivenUp(changed.after))
            backAt.set(changed.id, index);
          if (changed.table !== 'task' || changed.before !== undefined || changed.after === undefined) continue;
          // One that is withdrawn in the entry that creates it never starts: its place had another.
          if (!isWanted(changed.after)) continue;
          const predecessor = restartedBy(changes, changed.after);
          if (predecessor === undefined) continue;
          // It had ended while its node was given up, which the leader may have decided by.
          if (predecessor.Internal.Revision < (backAt.get(predecessor.NodeID ?? '') ?? 0)) continue;
          const task = changed.after;
          check(world, view, { predecessor, task, spec: specBefore(changes, view, task), storeTime, restarts });
        }
      },
      // What was not acknowledged may be undone by a crash, and is done anew.
      served: () => restarts.clear(),
    };
  },
};

interface Restart {
  readonly predecessor: Task;
  readonly task: Task;
  /** The service's version as the task was made. */
  readonly spec: number | undefined;
  readonly storeTime: number;
  readonly restarts: Map<string, number>;
}

/** The version that the service got with the last spec before this entry: one that came in it, as by a roll-back, came after the restart. */
function specBefore(changes: Commit['changes'], view: View, { ServiceID }: Task): number | undefined {
  for (const changed of changes)
    if (changed.table === 'service' && changed.id === ServiceID) return changed.before?.Version.Index;
  return view.get('service', ServiceID)?.Version.Index;
}

/** The ended task of the same place that the commit stops wanting as this one is created. */
function restartedBy(changes: Commit['changes'], task: Task): Task | undefined {
  if (task.Internal.ByUpdate === true) return undefined;
  for (const { table, before, after } of changes) {
    if (table !== 'task' || before === undefined || after === undefined || !isSamePlace(after, task)) continue;
    // The task of a job's new run is no restart.
    if (after.JobIteration?.Index !== task.JobIteration?.Index) continue;
    const isFollowed = isWanted(before) && !isWanted(after) && isTerminal(before.Status.State);
    // Of two that ended in a hand-over the first is replaced, by its own policy; the other has a successor then.
    if (isFollowed) return after.Internal.SpecVersion === task.Internal.SpecVersion ? before : undefined;
  }
  return undefined;
}

function isSamePlace(a: Task, b: Task): boolean {
  return a.ServiceID === b.ServiceID && a.Slot === b.Slot && (a.Slot > 0 || a.NodeID === b.NodeID);
}

function isGivenUp(node: Node | undefined): boolean {
  return node?.Status.State !== 'ready' || (node.Spec.Availability ?? 'active') !== 'active';
}

function check(world: World, view: View, { predecessor, task, spec, storeTime, restarts }: Restart): void {
  const service = view.get('service', task.ServiceID);
  // From a node that is given up tasks are moved at once.
  if (service === undefined || isGivenUp(view.get('node', predecessor.NodeID ?? ''))) return;
  const { condition, delayMs, maxAttempts } = restartPolicy(templateOf(view, predecessor)?.Spec ?? {});
  const fail = (text: string) => world.fail('restarts-as-asked', `${placeText(view, task)} ${text}`);
  const isDone = predecessor.Status.State === 'complete' && (condition === 'on-failure' || isJob(service.Spec));
  if (condition === 'none' || isDone) fail(`is restarted after ${predecessor.Status.State}, on condition ${condition}`);
  const startAt = task.DesiredState === 'ready' ? (task.Internal.StartAt ?? storeTime) : storeTime;
  const waits = startAt - predecessor.Internal.AppliedAt;
  if (waits < delayMs) fail(`is restarted ${waits} ms after its end, not ${delayMs}`);
  // Stopped in a time that a restore undid: in a global service only what ended by itself counts.
  if (task.Slot === 0 && predecessor.Status.State === 'shutdown' && view.cluster()?.Internal.Epoch !== 1) return;
  const key = `${placeText(view, task)} ${task.Internal.SpecVersion} ${spec}`;
  const count = (restarts.get(key) ?? 0) + 1;
  restarts.set(key, count);
  if (maxAttempts > 0 && count > maxAttempts) fail(`is restarted for the ${count}th time of at most ${maxAttempts}`);
}
