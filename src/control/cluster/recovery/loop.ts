import { newId } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { operationCreation } from '../../data/operations/index.ts';
import { keyedLoop } from '../../runtime/keyed-loop.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { type Decision, settled, Worklist } from '../../runtime/worklist.ts';
import { allOf, unchanged } from '../../runtime/writes.ts';
import { holdRelease } from '../../volumes/holds/index.ts';
import { activeRestores } from '../../volumes/records/index.ts';
import { missingVolumes } from './progress.ts';
import { attemptUpdate } from './writes.ts';

/** A recovery depends on nodes, services, tasks, records and restores, and it is rare. So it is examined at this interval. */
const STEP_INTERVAL_MS = 1_000;
/** Each restore has a restic process on the leader. */
const MAX_CONCURRENT_RESTORES = 4;

/** Creates the loop that starts the restores of each recovery, and releases its tasks when no data is missing. */
export function recoveryLoop(): Loop {
  const keys = new Worklist<string>('recovery');
  return keyedLoop({
    name: 'recovery',
    keys,
    start: (view) => eachInSteps(view.list('recovery'), ({ ID }) => keys.mark(ID)),
    mark({ table, id }) {
      if (table === 'recovery') keys.mark(id);
    },
    decide,
  });
}

function decide(view: View, id: string, { now, random }: LoopContext): Decision {
  const recovery = view.get('recovery', id);
  if (recovery === undefined) return settled;
  const recheckAt = now + STEP_INTERVAL_MS;
  const missing = missingVolumes(view, recovery);
  if (missing.length === 0) {
    const changes = [{ kind: 'remove', table: 'recovery', id } as const, ...holdRelease(view, id)];
    return { transactions: [{ preconditions: [unchanged('recovery', recovery)], changes }], recheckAt };
  }
  const next = missing.find((volume) => volume.state === 'ready');
  const active = activeRestores(view);
  if (next === undefined || active.length >= MAX_CONCURRENT_RESTORES) return { transactions: [], recheckAt };
  const attempt = { RestoreID: newId(random), Count: (next.volume.Attempt?.Count ?? 0) + 1 };
  // The creations of restores conflict with each other, so only one of a pass is applied.
  const creation = operationCreation(view, attempt.RestoreID, next.plan, now);
  return { transactions: [allOf([attemptUpdate(recovery, next.volume, attempt), creation])], recheckAt };
}
