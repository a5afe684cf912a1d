import { bugs } from '../bugs/index.ts';
import type { BugSearch } from '../pool/job.ts';
import { runJobs } from '../pool/pool.ts';
import type { Arguments } from './arguments.ts';
import type { CommandContext } from './command-context.ts';
import { formatSeconds } from './report.ts';

/**
 * Implements `--self-test`: injects each bug and runs seeds until an invariant fails.
 *
 * @returns The exit code: 0 if all bugs were detected, 1 if not, and 2 for an unknown bug name.
 */
export async function selfTest(
  { bugs: names, seeds: [from], threads }: Arguments,
  { plan, signal, write }: CommandContext,
): Promise<number> {
  const unknown = names.find((name) => !bugs.some((bug) => bug.name === name));
  if (unknown !== undefined) {
    write(`unknown bug ${unknown}; available bugs: ${bugs.map(({ name }) => name).join(', ')}\n`);
    return 2;
  }
  const selected = names.length === 0 ? bugs : bugs.filter(({ name }) => names.includes(name));
  const missed: string[] = [];
  const startedAt = performance.now();
  const jobs = selected.map(({ name }) => ({ kind: 'bug', name, from }) as const);
  for await (const outcome of runJobs(jobs, { plan, threads, signal })) {
    if (outcome.kind !== 'bug') continue;
    const { name, found, baselineFailures } = outcome.search;
    if (found === undefined) missed.push(name);
    for (const { seed, failure } of baselineFailures)
      write(`seed ${seed} fails even without an injected bug: ${failure?.invariant}\n`);
    write(`${name.padEnd(34)} ${formatSearchResult(outcome.search)} (${formatSeconds(outcome.elapsedMs)} s)\n`);
  }
  if (signal.aborted) return 1;
  const elapsed = formatSeconds(performance.now() - startedAt);
  write(missed.length === 0 ? `all ${selected.length} bugs were found` : `not found: ${missed.join(', ')}`);
  write(` in ${elapsed} s\n`);
  return missed.length === 0 ? 0 : 1;
}

function formatSearchResult({ found }: BugSearch): string {
  if (found?.failure === undefined) return 'NOT FOUND';
  return `seed ${found.seed}, ${formatSeconds(found.failure.atMs)} s: ${found.failure.invariant}`;
}
