import type { Scenario } from '../plan/index.ts';
import { type RunResult, runScenario } from '../run.ts';
import type { Seams } from '../world/seams.ts';
import { minimise } from './minimize.ts';

/** Runs that a shrinking may take: each is as long as the failing one at most. */
const MAX_RUNS = 250;

export interface Shrunk {
  readonly scenario: Scenario;
  readonly result: RunResult;
  readonly runs: number;
}

/**
 * Cuts a failing scenario down: faults and requests are left out as long as the same invariant fails. What happens after the failure
 * is dropped first.
 */
export async function shrink(
  scenario: Scenario,
  failed: RunResult,
  { seams, signal }: { readonly seams?: Seams; readonly signal?: AbortSignal } = {},
): Promise<Shrunk> {
  let runs = 0;
  let best = { scenario, result: failed };
  const stillFails = async (events: Scenario['events']) => {
    if (runs >= MAX_RUNS || signal?.aborted === true) return false;
    runs++;
    const candidate = { ...scenario, events };
    const options = { scenario: candidate, ...(seams && { seams }), ...(signal && { signal }) };
    const result = await runScenario(options);
    const isSame = result.failure !== undefined && result.failure.invariant === failed.failure?.invariant;
    if (isSame) best = { scenario: candidate, result };
    return isSame;
  };
  const before = scenario.events.filter(({ atMs }) => atMs <= (failed.failure?.atMs ?? Number.POSITIVE_INFINITY));
  const start = (await stillFails(before)) ? before : scenario.events;
  await minimise(start, stillFails);
  return { ...best, runs };
}
