import { existsSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { poll } from '../../../base/index.ts';
import { isAlive, type ProcessIdentity, parseSignal, sendSignal, systemClock } from '../../../os/index.ts';
import { readJournal } from './journal.ts';
import type { ContainerRecord } from './record.ts';

/** Docker's default for containers and tasks. */
const DEFAULT_GRACE_SECONDS = 10;
/** A killed process still writes its cached data to network file systems. */
const KILL_WAIT_SECONDS = 5;
const POLL_INTERVAL_MS = 100;

/**
 * Stops all containers of an engine whose daemon has exited, each with its own stop signal and grace period. The records
 * stay unchanged, so restart policies apply after the next boot.
 *
 * @param bootId The kernel's boot ID. The PIDs in records from other boots belong to other processes.
 */
export async function stopForHostShutdown(stateDirectory: string, bootId: string): Promise<void> {
  const directory = join(stateDirectory, 'containers');
  if (!existsSync(directory)) return;
  await Promise.all((await readJournal(directory)).map(({ record }) => record && stop(record, bootId)));
}

async function stop({ state, stopSignal, create }: ContainerRecord, bootId: string): Promise<void> {
  if (state.kind !== 'running' || state.bootId !== bootId || state.startTicks === undefined) return;
  const init = { pid: state.pid, startTicks: state.startTicks };
  await signalAndWait(init, parseSignal(stopSignal), create.StopTimeout ?? DEFAULT_GRACE_SECONDS);
  await signalAndWait(init, constants.signals.SIGKILL, KILL_WAIT_SECONDS);
}

/** A negative timeout means no limit. */
async function signalAndWait(init: ProcessIdentity, signal: number, timeoutSeconds: number): Promise<void> {
  const timeoutMs = timeoutSeconds < 0 ? Number.POSITIVE_INFINITY : timeoutSeconds * 1000;
  await sendSignal(init, signal);
  await poll(systemClock(), { timeoutMs, intervalMs: POLL_INTERVAL_MS }, async () => !(await isAlive(init)));
}
