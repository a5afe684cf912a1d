import type { Instant } from '../../../src/base/index.ts';
import { COMMIT_ALLOWANCE_MS, FENCING_DELAY_MS, isExclusive, isTerminal, type Task } from '../../../src/model/index.ts';
import type { Commit, View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';
import { isFenced, slotName } from './slots.ts';

/** How late a delayed task may start, in milliseconds. The loop sets a timer for the deadline. */
const MAX_LATENESS_MS = 2_000;

/** The time of a commit. The loop recomputes its deadlines after each commit. */
interface CommitTime {
  readonly at: Micros;
  readonly storeTime: Instant;
}

/**
 * Checks that a delayed replacement starts on time: not before its delay has passed, not while its predecessor may
 * still run, and not late.
 */
export const startDelaysHonored: Invariant = {
  name: 'start-delays-honored',
  description:
    'a delayed replacement starts as soon as its delay has passed and its predecessor has terminated, and no earlier',
  observe: (world) => {
    const commitTimes: CommitTime[] = [];
    const checkStart = (view: View, { changes, storeTime }: Commit, after: Task) => {
      world.count('branch delayed replacement started');
      const { StartAt = 0, StartAfter, StartBy = StartAt } = after.Internal;
      const slot = slotName(view, after);
      if (storeTime < StartAt)
        world.fail('start-delays-honored', `${slot} started ${StartAt - storeTime} ms before its delay had passed`);
      // A task also waits for the exclusive tasks of its slot. `no-stuck-task` limits its delay after that.
      const templates = Array.from(view.tasksOfService(after.ServiceID), ({ ServiceID, Internal }) =>
        view.template(ServiceID, Internal.SpecVersion),
      );
      const mayWait = isFenced(view, after) || templates.some((template) => isExclusive(template?.ServiceLabels));
      const due = mayWait ? undefined : earliestStart(view, after);
      if (due !== undefined && isLate(world, due, storeTime, commitTimes))
        world.fail('start-delays-honored', `${slot} started ${storeTime - due} ms late`);
      const predecessor = StartAfter === undefined ? undefined : view.get('task', StartAfter);
      if (predecessor === undefined || isTerminal(predecessor.Status.State) || storeTime >= StartBy) return;
      const node = view.get('node', predecessor.NodeID ?? '');
      // `one-writer-per-slot` checks that a predecessor with a revoked lease has really exited by now.
      const revocation = node?.Internal.RevokedLeases?.find(({ TaskID }) => TaskID === predecessor.ID);
      if (revocation !== undefined && storeTime >= revocation.At + COMMIT_ALLOWANCE_MS + FENCING_DELAY_MS) return;
      // A node that came back in the same entry was still down when the start was decided.
      const isBack = changes.some((change) => change.id === node?.ID && isDown(change.before));
      if (node !== undefined && !isDown(node) && !isBack)
        world.fail('start-delays-honored', `${slot} started while its predecessor was ${predecessor.Status.State}`);
    };
    return {
      onCommit: (commit, view) => {
        const { changes, storeTime } = commit;
        for (const changed of changes) {
          if (changed.table !== 'task') continue;
          const { before, after } = changed;
          const isStarted = after?.DesiredState === 'running' || after?.DesiredState === 'complete';
          if (before?.DesiredState !== 'ready' || after === undefined || !isStarted) continue;
          checkStart(view, commit, after);
        }
        commitTimes.push({ at: world.timeline.now, storeTime });
      },
    };
  },
};

function isDown(object: Commit['changes'][number]['before']): boolean {
  return object !== undefined && 'Status' in object && 'State' in object.Status && object.Status.State === 'down';
}

/** Returns the earliest store time at which the task could have started. */
function earliestStart(
  view: View,
  { Internal: { StartAt = 0, StartAfter, StartBy = StartAt } }: Task,
): Instant | undefined {
  if (StartAfter === undefined) return StartAt;
  const predecessor = view.get('task', StartAfter);
  // The termination time of a deleted predecessor is unknown.
  if (predecessor === undefined) return undefined;
  return isTerminal(predecessor.Status.State) ? Math.max(StartAt, predecessor.Internal.AppliedAt) : StartBy;
}

/**
 * Returns whether the start was late without a fault to explain it. A longer delay requires a longer fault-free period.
 */
function isLate(world: World, due: Instant, storeTime: Instant, commitTimes: readonly CommitTime[]): boolean {
  const latenessMs = storeTime - due;
  const { now } = world.timeline;
  const faultFreeSince = world.faultFreeSince();
  if (latenessMs <= MAX_LATENESS_MS || now - faultFreeSince <= ms(2 * latenessMs)) return false;
  return now - latestWakeTime(commitTimes, due, faultFreeSince) > ms(MAX_LATENESS_MS);
}

/**
 * Returns the latest time at which the loop must have woken for a deadline. The loop sleeps on the real clock for the
 * store time that remained at its last pass. It can therefore wake after the deadline, because store time runs faster
 * than the clock while it catches up.
 */
function latestWakeTime(commitTimes: readonly CommitTime[], due: Instant, faultFreeSince: Micros): Micros {
  let latest = Number.POSITIVE_INFINITY;
  for (const { at, storeTime } of commitTimes)
    latest = Math.min(latest, Math.max(at, faultFreeSince) + ms(Math.max(0, due - storeTime)));
  return latest;
}
