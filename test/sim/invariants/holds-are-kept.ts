import type { Instant } from '../../../src/base/index.ts';
import { isTerminal, type Task } from '../../../src/model/index.ts';
import type { Commit, View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';
import { placeText } from './slots.ts';

/** How late a hold may end, ms: a loop wakes by itself at its deadline. */
const LATE_MS = 2_000;

/** A commit, after which the loop looks at its deadlines. */
interface Look {
  readonly at: Micros;
  readonly storeTime: Instant;
}

/** A replacement that is held starts when its time has come: neither before, nor while the task before it may still run, nor later. */
export const holdsAreKept: Invariant = {
  name: 'holds-are-kept',
  about: 'a held replacement starts when its delay is over and its predecessor has ended, neither before nor later',
  observe: (world) => {
    const looks: Look[] = [];
    return {
      committed: ({ changes, storeTime }, view) => {
        for (const changed of changes) {
          if (changed.table !== 'task') continue;
          const { before, after } = changed;
          const isStarted = after?.DesiredState === 'running' || after?.DesiredState === 'complete';
          if (before?.DesiredState !== 'ready' || after === undefined || !isStarted) continue;
          world.count('branch held replacement started');
          const { StartAt = 0, StartAfter, StartBy = StartAt } = after.Internal;
          const place = placeText(view, after);
          if (storeTime < StartAt)
            world.fail('holds-are-kept', `${place} starts ${StartAt - storeTime} ms before its delay is over`);
          const due = dueOf(view, after);
          if (due !== undefined && isLate(world, due, storeTime, looks))
            world.fail('holds-are-kept', `${place} starts ${storeTime - due} ms after it might have`);
          const predecessor = StartAfter === undefined ? undefined : view.get('task', StartAfter);
          if (predecessor === undefined || isTerminal(predecessor.Status.State) || storeTime >= StartBy) continue;
          const node = view.get('node', predecessor.NodeID ?? '');
          // One that is back in the same entry was down when the replacement was let go.
          const isBack = changes.some((one) => one.id === node?.ID && isDown(one.before));
          if (node !== undefined && !isDown(node) && !isBack)
            world.fail('holds-are-kept', `${place} starts while the task before it is ${predecessor.Status.State}`);
        }
        looks.push({ at: world.timeline.now, storeTime });
      },
    };
  },
};

function isDown(object: Commit['changes'][number]['before']): boolean {
  return object !== undefined && 'Status' in object && object.Status.State === 'down';
}

/** Store time from which the task might have been started. */
function dueOf(view: View, { Internal: { StartAt = 0, StartAfter, StartBy = StartAt } }: Task): Instant | undefined {
  if (StartAfter === undefined) return StartAt;
  const predecessor = view.get('task', StartAfter);
  // When a task that is gone had ended nobody knows any more.
  if (predecessor === undefined) return undefined;
  return isTerminal(predecessor.Status.State) ? Math.max(StartAt, predecessor.Internal.AppliedAt) : StartBy;
}

/** Only what nobody hindered can be late; the longer it was, the longer nobody may have. */
function isLate(world: World, due: Instant, storeTime: Instant, looks: readonly Look[]): boolean {
  const late = storeTime - due;
  const { now } = world.timeline;
  const calmSince = world.calmSince();
  if (late <= LATE_MS || now - calmSince <= ms(2 * late)) return false;
  return now - wokenBy(looks, due, calmSince) > ms(LATE_MS);
}

/**
 * When the loop has woken for a deadline at the latest: it sleeps by the clock for what was left in store time when it looked. That may be after
 * the deadline, for store time runs faster than the clock while it catches up with it.
 */
function wokenBy(looks: readonly Look[], due: Instant, calmSince: Micros): Micros {
  let latest = Number.POSITIVE_INFINITY;
  for (const { at, storeTime } of looks)
    latest = Math.min(latest, Math.max(at, calmSince) + ms(Math.max(0, due - storeTime)));
  return latest;
}
