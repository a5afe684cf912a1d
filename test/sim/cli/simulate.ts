import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { missingCoverage } from '../coverage.ts';
import { drawScenario } from '../plan/index.ts';
import { playAll } from '../pool/pool.ts';
import { type RunResult, runScenario } from '../run.ts';
import { shrink } from '../shrink/shrink.ts';
import type { Arguments } from './arguments.ts';
import { coverageText, failureText, planText, shrunkText } from './report.ts';
import type { Shell } from './shell.ts';
import { Totals } from './totals.ts';

/** Where shrunk plans of failing seeds are written, below the working directory. */
const FAILURES = 'sim-failures';

/** `npm run sim`: plays the plan with each seed, shows what fails. 0 when all held, else 1. */
export async function simulate(given: Arguments, { plan, signal, write }: Shell): Promise<number> {
  const totals = new Totals();
  for await (const result of resultsOf(given, { plan, signal, write })) {
    totals.add(result);
    if (given.json) write(`${jsonOf(result)}\n`);
    if (result.failure !== undefined) await showFailure(result, given, { plan, signal, write });
  }
  if (!given.json) write(`${coverageText(totals.counts)}${totals.text()}`);
  const missing = given.requireCoverage ? missingCoverage(totals.counts, plan.cluster.managers) : [];
  if (missing.length > 0) write(`never reached: ${missing.join(', ')}\n`);
  return totals.failed > 0 || missing.length > 0 ? 1 : 0;
}

/** One run after the other; where each line is shown, on this thread. */
async function* resultsOf({ seeds, trace, threads }: Arguments, { plan, signal, write }: Shell) {
  if (!trace) {
    for await (const played of playAll(seedJobs(seeds), { plan, threads, signal }))
      if (played.kind === 'seed') yield played.result;
    return;
  }
  const onLine = (line: string) => write(`${line}\n`);
  for (const { seed } of seedJobs(seeds)) {
    const result = await runScenario({ scenario: drawScenario(plan, seed), signal, onLine });
    if (result.isAborted) return;
    yield result;
  }
}

/** The seeds from the first to the last, as jobs. */
export function* seedJobs([from, to]: readonly [number, number]) {
  for (let seed = from; seed <= to; seed++) yield { kind: 'seed', seed } as const;
}

/** Prints a failure, and its shortest form that is found; that one is kept as a plan file. */
export async function showFailure(result: RunResult, given: Arguments, { plan, signal, write }: Shell): Promise<void> {
  write(`${failureText(result, given)}\n`);
  if (!given.shrinks) return;
  const scenario = drawScenario(plan, result.seed);
  const shrunk = await shrink(scenario, result, { signal });
  const file = join(FAILURES, `seed-${scenario.seed}.json`);
  mkdirSync(FAILURES, { recursive: true });
  writeFileSync(file, planText(shrunk.scenario));
  write(`${shrunkText(shrunk, scenario)}\nAgain: npm run sim -- --seed ${scenario.seed} --plan ${file} --trace\n\n`);
}

function jsonOf({ seed, failure, digest, events, virtualMs, settledMs }: RunResult): string {
  return JSON.stringify({ seed, digest, events, virtualMs, settledMs, failure });
}
