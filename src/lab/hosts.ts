import { existsSync } from 'node:fs';
import { mkdir, open, readFile, rm, writeFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { callApi } from '../client/index.ts';
import { type ChildProcess, spawn } from '../os/index.ts';
import { labError } from './errors.ts';
import { hostCommand, hostConfiguration } from './plan/daemon.ts';
import type { Host, Lab } from './plan/lab.ts';
import { hostPaths } from './plan/names.ts';

/** A daemon needs about half a second of CPU time to start, but many daemons on a busy host take much longer. */
const START_TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 20;

export interface DaemonLaunchOptions {
  /** The command that runs the current Ruche binary, without arguments. */
  readonly program: readonly string[];
  /** Configuration settings shared by all daemons. */
  readonly common: Readonly<Record<string, unknown>>;
}

/** Starts a host's daemon and resolves when its API responds. The daemon is detached and outlives this process. */
export async function startDaemon(
  lab: Lab,
  host: Host,
  launch: DaemonLaunchOptions,
  signal?: AbortSignal,
): Promise<void> {
  const paths = hostPaths(lab, host);
  await mkdir(paths.directory, { recursive: true, mode: 0o755 });
  await writeFile(paths.configuration, hostConfiguration(lab, host, launch.common));
  // Remove the stale socket that a killed daemon may have left behind.
  await rm(paths.socket, { force: true });
  const log = await open(paths.log, 'a', 0o600);
  signal?.throwIfAborted();
  const [program = '', ...args] = hostCommand(lab, host, [
    ...launch.program,
    'daemon',
    '--config',
    paths.configuration,
  ]);
  const child = spawn(program, args, { cwd: '/', detached: true, stdio: ['ignore', log.fd, log.fd] });
  child.unref();
  await log.close();
  await waitForDaemon(child, { name: host.name, ...paths, signal });
}

interface DaemonWaitOptions {
  readonly name: string;
  readonly socket: string;
  readonly log: string;
  readonly signal: AbortSignal | undefined;
}

async function waitForDaemon(child: ChildProcess, { name, socket, log, signal }: DaemonWaitOptions): Promise<void> {
  let spawnError: string | undefined;
  child.on('error', (error) => {
    spawnError = error.message;
  });
  const deadline = performance.now() + START_TIMEOUT_MS;
  for (;;) {
    signal?.throwIfAborted();
    if (existsSync(socket) && (await isUp(socket))) return;
    if (spawnError !== undefined || child.exitCode !== null || child.signalCode !== null)
      throw labError('lab-daemon-exited', { name, reason: spawnError ?? (await lastLogLine(log)) });
    if (performance.now() > deadline)
      throw labError('lab-daemon-timeout', { name, timeoutMs: START_TIMEOUT_MS, reason: await lastLogLine(log) });
    await delay(POLL_INTERVAL_MS);
  }
}

/** Returns whether a daemon responds on this socket. */
export async function isUp(socket: string): Promise<boolean> {
  const response = await callApi(socket, '/version').catch(() => undefined);
  return response?.ok === true;
}

/** Returns the last relevant line of a log. Errors include it because a failed lab's logs are deleted. */
export async function lastLogLine(log: string): Promise<string> {
  const lines = (await readFile(log, 'utf8')).trim().split('\n');
  return lines.findLast((line) => !line.startsWith('{')) ?? lines.at(-1) ?? 'no log output';
}
