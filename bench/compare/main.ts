import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync } from 'node:fs';
import { copyFile, mkdtemp, rm } from 'node:fs/promises';
import { availableParallelism, cpus, release, tmpdir, totalmem } from 'node:os';
import { join } from 'node:path';
import { messageOf } from '../../src/base/index.ts';
import { Testbed } from './hosts.ts';
import { type Options, parseOptions, USAGE } from './options.ts';
import { publishResults, readResults, saveResults } from './output.ts';
import {
  formatValue,
  type Machine,
  mergeResults,
  type Outcome,
  type Results,
  type SystemId,
  systemNames,
  type Trial,
  unsupportedReason,
} from './results.ts';
import { describeRows, type WorkloadId } from './rows.ts';
import type { System } from './system.ts';
import { findSystem } from './systems.ts';
import { renderTable } from './table.ts';
import { type WorkloadContext, workloads } from './workloads.ts';

/** Ends a trial in which a request never gets a response. The workloads have shorter timeouts for everything else. */
const TRIAL_TIMEOUT_MS = 720_000;

/** Runs `npm run bench -- compare` and returns the exit status. */
export async function main(args: readonly string[]): Promise<number> {
  let options: Options;
  try {
    options = parseOptions(args);
  } catch (error) {
    log(`${messageOf(error)}\n\n${USAGE}`);
    return 2;
  }
  const interrupted = new AbortController();
  // The handlers stay installed, so that a repeated signal does not cut the cleanup short.
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(name, () => interrupted.abort());
  const { signal } = interrupted;
  const timestamp = new Date().toISOString().slice(0, 19).replaceAll(':', '');
  const output = options.output ?? join('bench-results', `compare-${timestamp}`);
  try {
    const results = options.render === undefined ? await measure(options, output, signal) : readResults(options.render);
    if (results.trials.length === 0) throw new Error('nothing was measured');
    saveResults(results, output);
    process.stdout.write(`${renderTable(results)}\n`);
    log(`\nThe results are in ${output}. The run took ${process.uptime().toFixed(0)} s.`);
    if (signal.aborted) return 130;
    if (options.write) {
      publishResults(results, '.');
      log('Updated README.md, docs/benchmarks.md, docs/images/compare.svg and docs/images/compare.json.');
    }
    return results.trials.some(({ status }) => status === 'failed') ? 1 : 0;
  } catch (error) {
    log(`compare: ${messageOf(error)}`);
    return signal.aborted ? 130 : 1;
  }
}

/** Runs the trials and saves the results after each one. After an interrupt, it returns the finished trials. */
async function measure(options: Options, output: string, signal: AbortSignal): Promise<Results> {
  if (process.getuid?.() !== 0) throw new Error('the benchmark creates namespaces, so it must run as root');
  const { sizes } = options;
  const earlier = options.merge === undefined ? undefined : readResults(options.merge);
  const missing: Partial<Record<SystemId, string>> = {};
  const trials: Trial[] = [];
  const hasIpvs = supportsIpvs();
  const collect = () => {
    const results = { machine: describeMachine(), hasIpvs, sizes, missing, trials };
    return earlier === undefined ? results : mergeResults(earlier, results);
  };
  // This call rejects results that cannot be merged before any time is spent on measuring.
  collect();
  const directory = await mkdtemp(join(tmpdir(), 'ruche-compare-'));
  try {
    const systems: { readonly id: SystemId; readonly system: System }[] = [];
    for (const id of options.systems) {
      const system = await findSystem(id, directory, options.runtime);
      if ('reason' in system) missing[id] = system.reason;
      else systems.push({ id, system });
      log(`${systemNames[id]}${'reason' in system ? ` is left out: ${system.reason}` : `: ${system.version}`}`);
    }
    const plan = planTrials(options, systems).filter(
      ({ workload, id }) => unsupportedReason(workload, id, hasIpvs) === undefined,
    );
    for (const [index, { workload, id, system }] of plan.entries()) {
      if (signal.aborted) break;
      const startedAt = new Date();
      process.stderr.write(`[${index + 1}/${plan.length}] ${workload} on ${systemNames[id]}: `);
      const testbed = new Testbed(join(directory, `ruche-compare-${randomBytes(4).toString('hex')}`));
      const logs = join(output, `logs-${index + 1}-${workload}-${id}`);
      const outcome = await runTrial(workload, { system, testbed, sizes, signal }, logs);
      if (outcome === undefined) break;
      trials.push({ workload, system: id, version: system.version, startedAt: startedAt.toISOString(), ...outcome });
      saveResults(collect(), output);
      log(`${describeOutcome(outcome, options)} (${Math.round((Date.now() - startedAt.getTime()) / 1000)} s in total)`);
    }
    return collect();
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/**
 * Runs each workload on all systems before the next workload, so that a slow period of the machine affects all of them.
 * The system that goes first rotates.
 */
function planTrials<T>({ rounds, workloads: selected }: Options, systems: readonly T[]) {
  return Array.from({ length: rounds }).flatMap((_, round) =>
    selected.flatMap((workload, index) => {
      const first = (round + index) % systems.length;
      return [...systems.slice(first), ...systems.slice(0, first)].map((system) => ({ workload, ...system }));
    }),
  );
}

/**
 * Runs a workload and removes its testbed. If the workload fails, the daemons' logs are copied to `logDirectory`.
 *
 * @returns Undefined if the benchmark was interrupted.
 */
async function runTrial(
  workload: WorkloadId,
  context: WorkloadContext,
  logDirectory: string,
): Promise<Outcome | undefined> {
  const { testbed } = context;
  const ended = new AbortController();
  const signal = AbortSignal.any([context.signal, ended.signal]);
  const timer = setTimeout(() => ended.abort(new Error(`timed out after ${TRIAL_TIMEOUT_MS} ms`)), TRIAL_TIMEOUT_MS);
  const aborted = new Promise<never>((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
  try {
    return { status: 'ok', values: await Promise.race([workloads[workload]({ ...context, signal }), aborted]) };
  } catch (error) {
    if (context.signal.aborted) {
      log('interrupted, cleaning up');
      return undefined;
    }
    await copyLogs(testbed.directory, logDirectory);
    return { status: 'failed', reason: messageOf(error) };
  } finally {
    clearTimeout(timer);
    ended.abort();
    await testbed.dispose();
  }
}

async function copyLogs(testbedDirectory: string, target: string): Promise<void> {
  mkdirSync(target, { recursive: true });
  for (const host of readdirSync(testbedDirectory))
    for (const file of readdirSync(join(testbedDirectory, host)).filter((name) => name.endsWith('.log')))
      await copyFile(join(testbedDirectory, host, file), join(target, `${host}-${file}`));
}

function describeOutcome(outcome: Outcome, { sizes }: Options): string {
  if (outcome.status === 'failed') return `FAILED: ${outcome.reason}`;
  return describeRows(sizes, { hasSwarm: false, hasNomad: false, hasIpvs: false })
    .flatMap(({ metric, unit }) => {
      const value = outcome.values[metric];
      return value === undefined ? [] : `${metric} ${formatValue(value, unit)}`;
    })
    .join(', ');
}

/** The file exists only while the kernel module is loaded, which Swarm does on demand. */
function supportsIpvs(): boolean {
  return existsSync('/proc/net/ip_vs') || spawnSync('modprobe', ['--dry-run', 'ip_vs']).status === 0;
}

function describeMachine(): Machine {
  return {
    cpus: availableParallelism(),
    cpuModel: cpus()[0]?.model.trim() ?? 'unknown model',
    memoryGib: Math.round(totalmem() / 2 ** 30),
    kernel: /^\d+\.\d+/.exec(release())?.[0] ?? release(),
  };
}

function log(line: string): void {
  process.stderr.write(`${line}\n`);
}
