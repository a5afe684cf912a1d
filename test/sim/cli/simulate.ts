import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { missingCoverage } from '../coverage.ts';
import { generateScenario } from '../plan/index.ts';
import { runJobs } from '../pool/pool.ts';
import { type RunResult, runScenario } from '../run.ts';
import { shrink } from '../shrink/shrink.ts';
import type { Arguments } from './arguments.ts';
import type { CommandContext } from './command-context.ts';
import { formatCoverage, formatFailure, formatPlan, formatShrunk } from './report.ts';
import { Totals } from './totals.ts';

/** Directory for the shrunk plans of failing seeds, relative to the working directory. */
const FAILURES_DIRECTORY = 'sim-failures';

/**
 * Implements `npm run sim`: runs the plan with each seed and prints the failures.
 *
 * @returns The exit code: 0 on success, and 1 if a run failed or required coverage is missing.
 */
export async function simulate(args: Arguments, { plan, signal, write }: CommandContext): Promise<number> {
  const totals = new Totals();
  for await (const result of runSeeds(args, { plan, signal, write })) {
    totals.add(result);
    if (args.json) write(`${formatJson(result)}\n`);
    if (result.failure !== undefined) await reportFailure(result, args, { plan, signal, write });
  }
  if (!args.json) write(`${formatCoverage(totals.counts)}${totals.format()}`);
  const missing = args.requireCoverage ? missingCoverage(totals.counts, plan.cluster.managers) : [];
  if (missing.length > 0) write(`missing coverage: ${missing.join(', ')}\n`);
  return totals.failed > 0 || missing.length > 0 ? 1 : 0;
}

/** Yields the result of each seed. With `--trace`, the seeds run on this thread so that the trace can be printed. */
async function* runSeeds({ seeds, trace, threads }: Arguments, { plan, signal, write }: CommandContext) {
  if (!trace) {
    for await (const outcome of runJobs(seedJobs(seeds), { plan, threads, signal }))
      if (outcome.kind === 'seed') yield outcome.result;
    return;
  }
  const onLine = (line: string) => write(`${line}\n`);
  for (const { seed } of seedJobs(seeds)) {
    const result = await runScenario({ scenario: generateScenario(plan, seed), signal, onLine });
    if (result.isAborted) return;
    yield result;
  }
}

/** Yields one job for each seed in the inclusive range. */
export function* seedJobs([from, to]: readonly [number, number]) {
  for (let seed = from; seed <= to; seed++) yield { kind: 'seed', seed } as const;
}

/** Prints a failure. Unless shrinking is disabled, also shrinks the scenario and saves it as a plan file. */
export async function reportFailure(
  result: RunResult,
  args: Arguments,
  { plan, signal, write }: CommandContext,
): Promise<void> {
  write(`${formatFailure(result, args)}\n`);
  if (!args.shouldShrink) return;
  const scenario = generateScenario(plan, result.seed);
  const shrunk = await shrink(scenario, result, { signal });
  const file = join(FAILURES_DIRECTORY, `seed-${scenario.seed}.json`);
  mkdirSync(FAILURES_DIRECTORY, { recursive: true });
  writeFileSync(file, formatPlan(shrunk.scenario));
  write(
    `${formatShrunk(shrunk, scenario)}\nTo reproduce: npm run sim -- --seed ${scenario.seed} --plan ${file} --trace\n\n`,
  );
}

function formatJson({ seed, failure, digest, events, virtualMs, settledMs }: RunResult): string {
  return JSON.stringify({ seed, digest, events, virtualMs, settledMs, failure });
}
