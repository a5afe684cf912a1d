import { hash } from 'node:crypto';
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { messageOf } from '../../../src/base/index.ts';
import type { Plan } from '../plan/index.ts';
import { runJobs } from '../pool/pool.ts';
import type { RunResult } from '../run.ts';
import type { Arguments } from './arguments.ts';
import type { CommandContext } from './command-context.ts';
import { formatCoverage } from './report.ts';
import { reportFailure, seedJobs } from './simulate.ts';

/** Interval between progress lines, in milliseconds of real time. */
const REPORT_INTERVAL_MS = 10_000;

/** Contents of the progress file. */
interface Progress {
  readonly version: 1;
  readonly plan: string;
  readonly faultPhaseMs: number;
  /** Hash of the full plan. The same seed produces a different run under a different plan. */
  readonly digest: string;
  /** The next seed to run. */
  next: number;
  runs: number;
  events: number;
  virtualMs: number;
  elapsedMs: number;
  /** Maps each failed seed to its failure. */
  readonly failed: Record<string, string>;
  readonly counts: Record<string, number>;
}

/**
 * Implements `--soak`: runs many seeds and saves its progress after each one, so that it can resume after an
 * interruption.
 *
 * @returns The exit code: 0 if no seed failed, 1 if any failed, and 2 if the progress file is unusable.
 */
export async function soak(args: Arguments, file: string, context: CommandContext): Promise<number> {
  const { plan, signal, write } = context;
  const [from, to] = args.seeds;
  let progress: Progress;
  try {
    progress = readProgress(file, plan, from);
  } catch (error) {
    write(`${messageOf(error)}\n`);
    return 2;
  }
  if (progress.next > from) write(`resuming at seed ${progress.next} from ${file}\n`);
  let reportedAt = performance.now();
  let countedUntil = reportedAt;
  const { threads } = args;
  for await (const outcome of runJobs(seedJobs([progress.next, to]), { plan, threads, signal })) {
    if (outcome.kind !== 'seed') continue;
    const { result } = outcome;
    const now = performance.now();
    recordResult(progress, result, now - countedUntil);
    countedUntil = now;
    writeProgress(file, progress);
    if (result.failure !== undefined) await reportFailure(result, args, context);
    if (performance.now() - reportedAt < REPORT_INTERVAL_MS) continue;
    reportedAt = performance.now();
    write(formatProgress(progress, to));
  }
  write(`${formatCoverage(new Map(Object.entries(progress.counts)))}${formatProgress(progress, to)}`);
  return Object.keys(progress.failed).length > 0 ? 1 : 0;
}

function readProgress(file: string, currentPlan: Plan, from: number): Progress {
  const { name: plan, faultPhaseMs } = currentPlan;
  const digest = hash('sha256', JSON.stringify(currentPlan));
  const initial = {
    version: 1,
    plan,
    faultPhaseMs,
    digest,
    next: from,
    runs: 0,
    events: 0,
    virtualMs: 0,
    elapsedMs: 0,
  } as const;
  if (!existsSync(file)) return { ...initial, failed: {}, counts: {} };
  // This command wrote the file. A different version or plan is rejected below.
  const saved = JSON.parse(readFileSync(file, 'utf8')) as Progress;
  if (saved.version !== 1 || saved.digest !== digest)
    throw new Error(
      `${file} belongs to a different soak run (plan ${saved.plan}, fault phase ${saved.faultPhaseMs} ms): choose another file with --progress`,
    );
  return saved;
}

function recordResult(
  progress: Progress,
  { seed, failure, events, virtualMs, counts }: RunResult,
  elapsedMs: number,
): void {
  progress.next = seed + 1;
  progress.runs++;
  progress.events += events;
  progress.virtualMs += virtualMs;
  progress.elapsedMs += elapsedMs;
  if (failure !== undefined) progress.failed[seed] = `${failure.invariant}: ${failure.text}`;
  for (const [name, count] of counts) progress.counts[name] = (progress.counts[name] ?? 0) + count;
}

/** Writes the file atomically, so that an interrupted write cannot lose hours of progress. */
function writeProgress(file: string, progress: Progress): void {
  writeFileSync(`${file}.tmp`, `${JSON.stringify(progress, undefined, 2)}\n`);
  renameSync(`${file}.tmp`, file);
}

function formatProgress({ next, runs, events, virtualMs, elapsedMs, failed }: Progress, to: number): string {
  const seeds = Object.keys(failed);
  const rate = Math.round(events / Math.max(0.001, elapsedMs / 1000));
  const failures = seeds.length === 0 ? 'none failed' : `${seeds.length} failed: ${seeds.slice(0, 20).join(', ')}`;
  return `seed ${next - 1} of ${to}: ${runs} runs, ${(virtualMs / 3_600_000).toFixed(1)} virtual hours, ${rate} events/s, ${failures}\n`;
}
