import { bugs } from '../bugs/index.ts';
import type { BugSearch } from '../pool/job.ts';
import { playAll } from '../pool/pool.ts';
import type { Arguments } from './arguments.ts';
import { seconds } from './report.ts';
import type { Shell } from './shell.ts';

/** `--self-test`: puts each bug in and plays seeds until an invariant fails. 0 when all were found, else 1. */
export async function selfTest(
  { bugs: names, seeds: [from], threads }: Arguments,
  { plan, signal, write }: Shell,
): Promise<number> {
  const unknown = names.find((name) => !bugs.some((bug) => bug.name === name));
  if (unknown !== undefined) {
    write(`no bug is called ${unknown}; there are ${bugs.map(({ name }) => name).join(', ')}\n`);
    return 2;
  }
  const chosen = names.length === 0 ? bugs : bugs.filter(({ name }) => names.includes(name));
  const missed: string[] = [];
  const began = performance.now();
  const jobs = chosen.map(({ name }) => ({ kind: 'bug', name, from }) as const);
  for await (const played of playAll(jobs, { plan, threads, signal })) {
    if (played.kind !== 'bug') continue;
    const { name, found, broken } = played.search;
    if (found === undefined) missed.push(name);
    for (const { seed, failure } of broken) write(`seed ${seed} fails without any bug: ${failure?.invariant}\n`);
    write(`${name.padEnd(34)} ${foundText(played.search)} (${seconds(played.elapsedMs)} s)\n`);
  }
  if (signal.aborted) return 1;
  const elapsed = seconds(performance.now() - began);
  write(missed.length === 0 ? `all ${chosen.length} bugs were found` : `not found: ${missed.join(', ')}`);
  write(` in ${elapsed} s\n`);
  return missed.length === 0 ? 0 : 1;
}

function foundText({ found }: BugSearch): string {
  if (found?.failure === undefined) return 'NOT FOUND';
  return `seed ${found.seed}, ${seconds(found.failure.atMs)} s: ${found.failure.invariant}`;
}
