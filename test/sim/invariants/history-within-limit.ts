import {
  ADDRESS_REST_MS,
  isTerminal,
  restartPolicy,
  runningSince,
  type Service,
  type Task,
  taskHistoryLimit,
} from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { ms } from '../virtual/index.ts';
import type { Invariant } from './invariant.ts';
import { hasSlot } from './slots.ts';

/** How long a slot may keep more than the limit: the reaper acts on the next commit. */
const REAPED_WITHIN = ms(10_000);

/** Ended tasks beyond the history limit are deleted, and all of a service that is gone. */
export const historyWithinLimit: Invariant = {
  name: 'history-within-limit',
  about: 'ended tasks beyond the history limit of a slot, or of a removed service, are deleted',
  observe: (world) => {
    const since = new Map<string, number>();
    return {
      looked: (view) => {
        if (view === undefined) return;
        const now = world.timeline.now;
        const over = placesOverLimit(view);
        for (const place of since.keys()) if (!over.has(place)) since.delete(place);
        for (const [place, text] of over) {
          const first = since.get(place) ?? now;
          since.set(place, first);
          if (now - Math.max(first, world.calmSince()) > REAPED_WITHIN) world.fail('history-within-limit', text);
        }
      },
    };
  },
};

function placesOverLimit(view: View): ReadonlyMap<string, string> {
  const places = new Map<string, Task[]>();
  for (const task of view.list('task')) {
    if (mayRest(view, task)) continue;
    const place = `${task.ServiceID} ${hasSlot(task) ? task.Slot : task.NodeID}`;
    const tasks = places.get(place) ?? [];
    tasks.push(task);
    places.set(place, tasks);
  }
  const over = new Map<string, string>();
  for (const [place, tasks] of places) {
    const [{ ServiceID } = { ServiceID: '' }] = tasks;
    const service = view.get('service', ServiceID);
    const ended = tasks.filter(isPast).length;
    if (service === undefined) {
      const left = tasks.filter(({ Status }) => isTerminal(Status.State)).length;
      if (left > 0) over.set(place, `${left} ended tasks of a removed service are still there: ${place}`);
      continue;
    }
    const { maxAttempts } = restartPolicy(service.Spec.TaskTemplate ?? {});
    // Restarts that count stay with the task that each followed: in a slot they are a row with one before it; on a node others lie between.
    // Where none is live the last one stays in its stead.
    const live = Math.max(1, tasks.length - ended);
    const rows = 1 + Math.min(maxAttempts, triedAgain(service, tasks));
    const counted = tasks.some(hasSlot) ? maxAttempts + rows + live : 2 * maxAttempts + live;
    const limit = maxAttempts > 0 ? counted : taskHistoryLimit(view.cluster()?.Spec ?? {});
    // The last task of a slot that has finished stays, whatever the limit.
    if (tasks.length > limit && ended > (hasGivenUpTry(service, tasks) ? 2 : 1))
      over.set(place, `${service.Spec.Name}: ${tasks.length} tasks in a slot, ${ended} of them over, limit ${limit}`);
  }
  return over;
}

/** Whether a roll-out is under way whose task here was given up before it ran: that stays, with the one that is judged in its stead. */
function hasGivenUpTry({ UpdateStatus, Internal: { SpecVersion } }: Service, tasks: readonly Task[]): boolean {
  if (UpdateStatus?.State !== 'updating' && UpdateStatus?.State !== 'rollback_started') return false;
  const tries = tasks.filter(({ Internal }) => Internal.ByUpdate === true && Internal.SpecVersion === SpecVersion);
  return tries.some((task) => task.Status.State === 'shutdown' && runningSince(task) === undefined);
}

/** How often a roll-out that was resumed has tried the spec in vain after earlier tasks of it: each such try begins a row of its own. */
function triedAgain(service: Service, tasks: readonly Task[]): number {
  const ended = tasks.filter((task) => isPast(task) && task.Internal.SpecVersion === service.Internal.SpecVersion);
  const first = Math.min(...ended.map(({ Version }) => Version.Index));
  return ended.filter(({ Internal, Version }) => Internal.ByUpdate === true && Version.Index > first).length;
}

/** One whose addresses rest stays until they have. */
function mayRest(view: View, { Status, Internal, NetworksAttachments = [] }: Task): boolean {
  if (NetworksAttachments.length === 0 || !isTerminal(Status.State)) return false;
  return view.storeTime < Internal.AppliedAt + 2 * ADDRESS_REST_MS;
}

function isPast({ DesiredState, Status }: Task): boolean {
  return DesiredState !== 'running' && DesiredState !== 'ready' && isTerminal(Status.State);
}
