import { existsSync } from 'node:fs';
import { mkdir, open, readFile, rm, writeFile } from 'node:fs/promises';
import { poll } from '../base/index.ts';
import { callApi } from '../client/index.ts';
import { ALLOCATOR_ENVIRONMENT, type ChildProcess, findByArgument, spawn, systemClock } from '../os/index.ts';
import { labError } from './errors.ts';
import { dockerEngineConfiguration, hostCommand, hostConfiguration } from './plan/daemon.ts';
import type { Host, Lab } from './plan/lab.ts';
import { hostPaths } from './plan/names.ts';
import { ownerPrefixes } from './processes.ts';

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
  await mkdir(paths.srv, { recursive: true, mode: 0o755 });
  await writeFile(paths.configuration, hostConfiguration(lab, host, launch.common));
  // Remove the stale socket that a killed daemon may have left behind.
  await rm(paths.socket, { force: true });
  signal?.throwIfAborted();
  const needsEngine = lab.engine === 'docker' && !(await isUp(paths.dockerSocket));
  const engine = needsEngine ? await spawnDockerEngine(lab, host, launch) : undefined;
  // The two start together, because an engine with cluster networks waits for the daemon's network driver.
  const child = await spawnOn(lab, host, [...launch.program, 'daemon', '--config', paths.configuration], paths.log);
  await Promise.all([
    waitForDaemon(child, { name: host.name, ...paths, signal }),
    engine &&
      waitForDaemon(engine, {
        name: host.name,
        socket: paths.dockerSocket,
        log: `${paths.docker}/dockerd.log`,
        signal,
      }),
  ]);
}

/** Starts a host's Docker Engine, and its containerd unless that is still running. Returns the engine's process. */
async function spawnDockerEngine(lab: Lab, host: Host, { common }: DaemonLaunchOptions): Promise<ChildProcess> {
  const { docker, run, state } = hostPaths(lab, host);
  for (const directory of [docker, state]) await mkdir(directory, { recursive: true, mode: 0o700 });
  await mkdir(run, { recursive: true, mode: 0o755 });
  const [owner = ''] = await ownerPrefixes(lab, [host]);
  const { containerd, dockerd } = dockerEngineConfiguration(lab, host, owner, common);
  const [containerdFile, dockerdFile] = [`${docker}/containerd.toml`, `${docker}/daemon.json`];
  await writeFile(containerdFile, containerd);
  await writeFile(dockerdFile, dockerd);
  // After a reboot of the machine, the PID in this file may belong to another process.
  if ((await findByArgument(dockerdFile)).length === 0) await rm(`${run}/docker.pid`, { force: true });
  if ((await findByArgument(containerdFile)).length === 0)
    await spawnOn(lab, host, ['containerd', '--config', containerdFile], `${docker}/containerd.log`);
  return spawnOn(lab, host, ['dockerd', '--config-file', dockerdFile], `${docker}/dockerd.log`);
}

async function spawnOn(lab: Lab, host: Host, command: readonly string[], logFile: string): Promise<ChildProcess> {
  const log = await open(logFile, 'a', 0o600);
  const [program = '', ...args] = hostCommand(lab, host, command);
  const env = { ...ALLOCATOR_ENVIRONMENT, ...process.env };
  const child = spawn(program, args, { cwd: '/', env, detached: true, stdio: ['ignore', log.fd, log.fd] });
  child.unref();
  await log.close();
  return child;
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
  const timing = { timeoutMs: START_TIMEOUT_MS, intervalMs: POLL_INTERVAL_MS, signal };
  const hasStarted = await poll(systemClock(), timing, async () => {
    if (existsSync(socket) && (await isUp(socket))) return true;
    if (spawnError !== undefined || child.exitCode !== null || child.signalCode !== null)
      throw labError('lab-daemon-exited', { name, reason: spawnError ?? (await lastLogLine(log)) });
    return false;
  });
  if (!hasStarted)
    throw labError('lab-daemon-timeout', { name, timeoutMs: START_TIMEOUT_MS, reason: await lastLogLine(log) });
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
