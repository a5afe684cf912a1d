import { mkdir, open, rm, writeFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { poll } from '../../base/index.ts';
import { callApi } from '../../client/index.ts';
import { findByArguments, killNow, spawn, systemClock } from '../../os/index.ts';
import { labError } from '../errors.ts';
import { lastLogLine } from '../hosts.ts';
import type { Lab } from '../plan/lab.ts';
import { type Pool, planPools, poolPaths } from '../plan/simulated.ts';
import { fetchWorkerToken, managerAddresses } from '../swarm.ts';
import type { PoolConfiguration, PoolStatus } from './pool.ts';

/** The hidden subcommand of `ruche lab` that runs a pool. Its argument is the pool's directory. */
export const POOL_COMMAND = 'simulate-workers';

const POLL_INTERVAL_MS = 250;
/** The start fails if no further worker connects for this long. */
const STALL_TIMEOUT_MS = 60_000;
/** How long a killed pool may take to exit, in milliseconds. */
const KILL_TIMEOUT_MS = 30_000;

export interface PoolLaunchOptions {
  /** The command that runs the current Ruche binary, without arguments. */
  readonly program: readonly string[];
  readonly signal: AbortSignal;
  readonly onProgress: (step: 'simulated workers', count: number, total: number) => void;
}

/** Starts the lab's pools that are not running, and resolves when all simulated workers have connected. */
export async function ensureSimulatedWorkers(lab: Lab, options: PoolLaunchOptions): Promise<void> {
  const { simulatedWorkers: total = 0 } = lab;
  const pools = planPools(lab);
  const exited: Pool[] = [];
  for (const pool of pools)
    if ((await findPoolProcesses([pool])).length === 0) await startPool(lab, pool, options, () => exited.push(pool));
  let count = 0;
  let progressAt = performance.now();
  while (count < total) {
    await delay(POLL_INTERVAL_MS);
    options.signal.throwIfAborted();
    const [failed] = exited;
    if (failed !== undefined)
      throw labError('lab-simulated-failed', { reason: await lastLogLine(poolPaths(failed).log) });
    const ready = (await fetchPoolStatuses(lab)).reduce((sum, { connected, removed }) => sum + connected + removed, 0);
    if (ready > count) {
      count = ready;
      progressAt = performance.now();
      options.onProgress('simulated workers', count, total);
    } else if (performance.now() - progressAt > STALL_TIMEOUT_MS)
      throw labError('lab-simulated-failed', { reason: `only ${count} of ${total} connected to a manager` });
  }
}

async function startPool(lab: Lab, pool: Pool, launch: PoolLaunchOptions, onExit: () => void): Promise<void> {
  const paths = poolPaths(pool);
  const { first, count, directory } = pool;
  const { cpus, memoryBytes } = lab;
  const token = await fetchWorkerToken(lab, launch.signal);
  const configuration: PoolConfiguration = { first, count, managers: managerAddresses(lab), token, cpus, memoryBytes };
  await mkdir(directory, { recursive: true, mode: 0o700 });
  await writeFile(paths.configuration, JSON.stringify(configuration));
  await rm(paths.socket, { force: true });
  const log = await open(paths.log, 'a', 0o600);
  const [program = '', ...args] = [...launch.program, 'lab', POOL_COMMAND, directory];
  const child = spawn(program, args, { cwd: '/', detached: true, stdio: ['ignore', log.fd, log.fd] });
  child.on('exit', onExit).on('error', onExit).unref();
  await log.close();
}

/** Returns the status of each of the lab's pools that responds. */
export async function fetchPoolStatuses(lab: Lab): Promise<PoolStatus[]> {
  const responses = await Promise.allSettled(planPools(lab).map((pool) => callApi(poolPaths(pool).socket, '/')));
  // `runPool` defines the response shape.
  return responses.flatMap((one) => (one.status === 'fulfilled' && one.value.ok ? [one.value.body as PoolStatus] : []));
}

/** Kills the lab's pools and waits for them to exit, so that they write no more files. */
export async function stopSimulatedWorkers(lab: Lab): Promise<void> {
  const pools = planPools(lab);
  if (pools.length === 0) return;
  const haveExited = await poll(
    systemClock(),
    { timeoutMs: KILL_TIMEOUT_MS, intervalMs: POLL_INTERVAL_MS },
    async () => {
      const pids = await findPoolProcesses(pools);
      for (const pid of pids) killNow(pid);
      return pids.length === 0;
    },
  );
  if (!haveExited)
    throw labError('lab-command-failed', { command: 'kill', reason: 'simulated workers are still running' });
}

function findPoolProcesses(pools: readonly Pool[]): Promise<number[]> {
  return findByArguments((args) =>
    pools.some(({ directory }) => args.some((arg, at) => arg === POOL_COMMAND && args[at + 1] === directory)),
  );
}
