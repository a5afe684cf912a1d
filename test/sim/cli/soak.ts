import { hash } from 'node:crypto';
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { messageOf } from '../../../src/base/index.ts';
import type { Plan } from '../plan/index.ts';
import { playAll } from '../pool/pool.ts';
import type { RunResult } from '../run.ts';
import type { Arguments } from './arguments.ts';
import { coverageText } from './report.ts';
import type { Shell } from './shell.ts';
import { seedJobs, showFailure } from './simulate.ts';

/** A line about the state of things so often, ms of real time. */
const TOLD_EVERY_MS = 10_000;

/** What the progress file holds. */
interface Progress {
  readonly version: 1;
  readonly plan: string;
  readonly turmoilMs: number;
  /** Of all that the plan says: under another one a seed is another run. */
  readonly digest: string;
  /** The next seed to play. */
  next: number;
  runs: number;
  events: number;
  virtualMs: number;
  elapsedMs: number;
  /** Seeds that failed, with what did not hold. */
  readonly failed: Record<string, string>;
  readonly counts: Record<string, number>;
}

/**
 * `npm run soak`: plays seed after seed and writes after each where it is, so that it goes on there when it is started again. 0 when
 * all seeds are done and held, 1 when some failed.
 */
export async function soak(given: Arguments, file: string, shell: Shell): Promise<number> {
  const { plan, signal, write } = shell;
  const [from, to] = given.seeds;
  let progress: Progress;
  try {
    progress = readProgress(file, plan, from);
  } catch (error) {
    write(`${messageOf(error)}\n`);
    return 2;
  }
  if (progress.next > from) write(`going on with seed ${progress.next}, as ${file} says\n`);
  let toldAt = performance.now();
  let countedUntil = toldAt;
  const { threads } = given;
  for await (const played of playAll(seedJobs([progress.next, to]), { plan, threads, signal })) {
    if (played.kind !== 'seed') continue;
    const { result } = played;
    const now = performance.now();
    note(progress, result, now - countedUntil);
    countedUntil = now;
    writeProgress(file, progress);
    if (result.failure !== undefined) await showFailure(result, given, shell);
    if (performance.now() - toldAt < TOLD_EVERY_MS) continue;
    toldAt = performance.now();
    write(textOf(progress, to));
  }
  write(`${coverageText(new Map(Object.entries(progress.counts)))}${textOf(progress, to)}`);
  return Object.keys(progress.failed).length > 0 ? 1 : 0;
}

function readProgress(file: string, wanted: Plan, from: number): Progress {
  const { name: plan, turmoilMs } = wanted;
  const digest = hash('sha256', JSON.stringify(wanted));
  const fresh = {
    version: 1,
    plan,
    turmoilMs,
    digest,
    next: from,
    runs: 0,
    events: 0,
    virtualMs: 0,
    elapsedMs: 0,
  } as const;
  if (!existsSync(file)) return { ...fresh, failed: {}, counts: {} };
  // Written by this command; another version or plan is refused below.
  const read = JSON.parse(readFileSync(file, 'utf8')) as Progress;
  if (read.version !== 1 || read.digest !== digest)
    throw new Error(
      `${file} is of another soak (plan ${read.plan} as it was then, ${read.turmoilMs} ms): name another with --progress`,
    );
  return read;
}

function note(progress: Progress, { seed, failure, events, virtualMs, counts }: RunResult, elapsedMs: number): void {
  progress.next = seed + 1;
  progress.runs++;
  progress.events += events;
  progress.virtualMs += virtualMs;
  progress.elapsedMs += elapsedMs;
  if (failure !== undefined) progress.failed[seed] = `${failure.invariant}: ${failure.text}`;
  for (const [name, count] of counts) progress.counts[name] = (progress.counts[name] ?? 0) + count;
}

/** Whole or not at all: an interrupted write must not cost hours. */
function writeProgress(file: string, progress: Progress): void {
  writeFileSync(`${file}.tmp`, `${JSON.stringify(progress, undefined, 2)}\n`);
  renameSync(`${file}.tmp`, file);
}

function textOf({ next, runs, events, virtualMs, elapsedMs, failed }: Progress, to: number): string {
  const seeds = Object.keys(failed);
  const rate = Math.round(events / Math.max(0.001, elapsedMs / 1000));
  const failures = seeds.length === 0 ? 'none failed' : `${seeds.length} failed: ${seeds.slice(0, 20).join(', ')}`;
  return `seed ${next - 1} of ${to}: ${runs} runs, ${(virtualMs / 3_600_000).toFixed(1)} virtual hours, ${rate} events/s, ${failures}\n`;
}
