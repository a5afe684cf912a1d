import { existsSync } from 'node:fs';
import { mkdir, open, readFile, rm, writeFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { askApi } from '../client/index.ts';
import { type ChildProcess, spawn } from '../os/index.ts';
import { labError } from './errors.ts';
import { hostCommand, hostConfiguration } from './plan/daemon.ts';
import type { Host, Lab } from './plan/lab.ts';
import { pathsOf } from './plan/names.ts';

/** A daemon starts within half a second of processor time; many of them on a busy machine take longer. */
const START_TIMEOUT_MS = 60_000;
const LOOK_MS = 20;

/** How daemons are started on this machine. */
export interface DaemonSource {
  /** Runs this very program again, without its arguments. */
  readonly program: readonly string[];
  /** What the configurations of all daemons hold. */
  readonly common: Readonly<Record<string, unknown>>;
}

/** Starts the daemon of a host and resolves when it answers. It runs on when this process ends. */
export async function startDaemon(lab: Lab, host: Host, source: DaemonSource, signal?: AbortSignal): Promise<void> {
  const paths = pathsOf(lab, host);
  await mkdir(paths.directory, { recursive: true, mode: 0o755 });
  await writeFile(paths.configuration, hostConfiguration(lab, host, source.common));
  // Of a daemon that was killed; nobody answers there.
  await rm(paths.socket, { force: true });
  const log = await open(paths.log, 'a', 0o600);
  signal?.throwIfAborted();
  const [program = '', ...args] = hostCommand(lab, host, [
    ...source.program,
    'daemon',
    '--config',
    paths.configuration,
  ]);
  const child = spawn(program, args, { cwd: '/', detached: true, stdio: ['ignore', log.fd, log.fd] });
  child.unref();
  await log.close();
  await untilAnswers(child, { name: host.name, ...paths, signal });
}

interface Awaited {
  readonly name: string;
  readonly socket: string;
  readonly log: string;
  readonly signal: AbortSignal | undefined;
}

async function untilAnswers(child: ChildProcess, { name, socket, log, signal }: Awaited): Promise<void> {
  let ended: string | undefined;
  child.on('error', (error) => {
    ended = error.message;
  });
  const deadline = performance.now() + START_TIMEOUT_MS;
  for (;;) {
    signal?.throwIfAborted();
    if (existsSync(socket) && (await isUp(socket))) return;
    if (ended !== undefined || child.exitCode !== null || child.signalCode !== null)
      throw labError('lab-daemon-ended', { name, why: ended ?? (await lastWords(log)) });
    if (performance.now() > deadline)
      throw labError('lab-daemon-silent', { name, timeoutMs: START_TIMEOUT_MS, why: await lastWords(log) });
    await delay(LOOK_MS);
  }
}

/** Whether a daemon answers at this socket. */
export async function isUp(socket: string): Promise<boolean> {
  const answer = await askApi(socket, '/version').catch(() => undefined);
  return answer?.ok === true;
}

/** The end of a daemon's log, which goes with the lab. */
async function lastWords(log: string): Promise<string> {
  const lines = (await readFile(log, 'utf8')).trim().split('\n');
  return lines.findLast((line) => !line.startsWith('{')) ?? lines.at(-1) ?? 'it said nothing';
}
