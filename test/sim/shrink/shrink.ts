import type { Scenario } from '../plan/index.ts';
import { type RunResult, runScenario } from '../run.ts';
import type { Seams } from '../world/seams.ts';
import { minimize } from './minimize.ts';

/** Maximum number of runs per shrink. No run takes longer than the original failing one. */
const MAX_RUNS = 250;

export interface ShrinkResult {
  readonly scenario: Scenario;
  readonly result: RunResult;
  readonly runs: number;
}

/**
 * Minimizes a failing scenario by removing faults and requests while the same invariant still fails. Events after the
 * failure are removed first.
 */
export async function shrink(
  scenario: Scenario,
  failed: RunResult,
  { seams, signal }: { readonly seams?: Seams; readonly signal?: AbortSignal } = {},
): Promise<ShrinkResult> {
  let runs = 0;
  let best = { scenario, result: failed };
  const stillFails = async (events: Scenario['events']) => {
    if (runs >= MAX_RUNS || signal?.aborted === true) return false;
    runs++;
    const candidate = { ...scenario, events };
    const options = { scenario: candidate, ...(seams && { seams }), ...(signal && { signal }) };
    const result = await runScenario(options);
    const isSameFailure = result.failure !== undefined && result.failure.invariant === failed.failure?.invariant;
    if (isSameFailure) best = { scenario: candidate, result };
    return isSameFailure;
  };
  const before = scenario.events.filter(({ atMs }) => atMs <= (failed.failure?.atMs ?? Number.POSITIVE_INFINITY));
  const start = (await stillFails(before)) ? before : scenario.events;
  await minimize(start, stillFails);
  return { ...best, runs };
}
