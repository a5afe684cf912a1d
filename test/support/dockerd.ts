import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { access, mkdtemp, open, readdir, readFile, rm, rmdir, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Client } from 'undici';
import { killNow } from '../../src/os/index.ts';
import { importBusybox } from './busybox.ts';
import { waitForNoLeftovers } from './leftovers.ts';
import type { NetworkNamespace } from './network-namespace.ts';
import { skipUnless } from './skip.ts';
import { suspendProcess } from './suspend.ts';

const run = promisify(execFile);

const START_TIMEOUT_MS = 30_000;
/** dockerd first stops all of its containers in parallel, with a grace period of 10 s. */
const STOP_TIMEOUT_MS = 25_000;
const PROBE_INTERVAL_MS = 20;

/** Debian's dockerd. */
export const DOCKERD = '/usr/sbin/dockerd';
export const hasDockerd = existsSync(DOCKERD) && process.getuid?.() === 0;
/** Options for a test that needs a Docker Engine. */
export const requiresDockerd = skipUnless(hasDockerd, `requires root and ${DOCKERD}`);

/** Selects the machine's own engine, which is 20.10 on Debian 12. The full tier puts a current one first in the search path. */
export const SYSTEM_DOCKER = { programs: '/usr/sbin:/usr/bin' } as const;

function searchPath({ programs }: DockerdOptions): string {
  return [programs, process.env.PATH, SYSTEM_DOCKER.programs].filter(Boolean).join(':');
}

/** Returns the major version of the engine that `startDockerd` starts with these options, or 0 if there is none. */
export async function dockerdMajor(options: DockerdOptions = {}): Promise<number> {
  if (!hasDockerd) return 0;
  const { stdout } = await run('dockerd', ['--version'], { env: { PATH: searchPath(options) } });
  return Number(/\d+/.exec(stdout));
}

/** A private Docker Engine for a test, with its own isolated network namespace, state, containerd and cgroups. */
export interface Dockerd {
  /** Path of the Unix socket. */
  readonly socket: string;
  /** The engine's directory, which tests can use for their own files. `stop` removes it. */
  readonly directory: string;
  readonly pid: number;
  /** Kills only the daemon with SIGKILL to simulate a crash. Its containers keep running. */
  crash(): Promise<void>;
  /** Stops the daemon and its containers gracefully, as an init system would, and keeps their state. */
  shutDown(): Promise<void>;
  /** Restarts the daemon with the same state. */
  restart(): Promise<void>;
  /** Suspends the daemon to simulate a hang. Resolves when it is suspended. */
  halt(): Promise<void>;
  /** Resumes the daemon if it is suspended. */
  resume(): void;
  /** Stops the daemon and its containers and removes everything that they left behind. Safe to call twice. */
  stop(): Promise<void>;
}

interface DockerdOptions {
  /** Runs before the engine starts, for example to mount a small file system. `stop` unmounts it. */
  readonly prepareDataRoot?: (path: string) => Promise<void>;
  /** The engine's own hostname, for a Swarm of several engines. */
  readonly hostname?: string;
  /** The search path for another version of dockerd and containerd. */
  readonly programs?: string;
}

/**
 * Starts a Docker Engine and imports `busybox:latest`, built from Debian's busybox-static.
 *
 * @param name A short name that is unique on this host.
 * @param network The namespace of the Ruche daemon that uses this engine, for tests with cluster networks. Defaults to
 *   a private one.
 */
export async function startDockerd(
  name = 'e2e',
  network?: NetworkNamespace,
  options: DockerdOptions = {},
): Promise<Dockerd> {
  const directory = await mkdtemp(join(tmpdir(), `ruche-docker-${name}-`));
  const dockerd = new DockerdProcess(directory, `ruche-docker-${name}-${directory.slice(-6)}`, network, options);
  try {
    await options.prepareDataRoot?.(join(directory, 'data'));
    await dockerd.start();
    return dockerd;
  } catch (error) {
    const log = await readFile(join(directory, 'dockerd.log'), 'utf8').catch(() => '');
    await dockerd.stop();
    throw new Error(`failed to start dockerd: ${String(error)}\n${log.slice(-4000)}`);
  }
}

class DockerdProcess implements Dockerd {
  readonly socket: string;
  readonly directory: string;
  /** Name of the parent cgroup, and of the network namespace if it is private. */
  readonly #namespace: string;
  readonly #network: NetworkNamespace | undefined;
  readonly #wrapper: readonly string[];
  readonly #command: readonly string[];
  #process: ChildProcess | undefined;
  #stopped: Promise<void> | undefined;

  constructor(directory: string, namespace: string, network: NetworkNamespace | undefined, options: DockerdOptions) {
    const { hostname } = options;
    this.#command = ['env', `PATH=${searchPath(options)}`, 'dockerd'];
    this.#network = network;
    this.#wrapper =
      hostname === undefined ? [] : ['unshare', '--uts', 'sh', '-c', 'hostname "$0" && exec "$@"', hostname];
    this.directory = directory;
    this.socket = join(directory, 'docker.sock');
    this.#namespace = namespace;
  }

  get pid(): number {
    const pid = this.#process?.pid;
    if (pid === undefined) throw new Error('dockerd is not running');
    return pid;
  }

  async start(): Promise<void> {
    // dockerd fails to start if the specified config file does not exist.
    await writeFile(join(this.directory, 'daemon.json'), '{}');
    // Without a default route, DNS lookups fail immediately instead of hanging.
    if (this.#network === undefined) {
      await run('ip', ['netns', 'add', this.#namespace]);
      await run('ip', ['-n', this.#namespace, 'link', 'set', 'lo', 'up']);
    }
    await this.restart();
    await importBusybox(this);
  }

  async restart(): Promise<void> {
    const log = await open(join(this.directory, 'dockerd.log'), 'a');
    // Use nsenter, because `ip netns exec` would hide the cgroup mounts from dockerd.
    const inNamespace = [
      `--net=/run/netns/${this.#network?.name ?? this.#namespace}`,
      ...this.#wrapper,
      ...this.#command,
      ...this.#arguments(),
    ];
    this.#process = spawn('nsenter', inNamespace, { stdio: ['ignore', log.fd, log.fd], detached: true });
    await log.close();
    await this.#waitUntilServing();
  }

  shutDown(): Promise<void> {
    return terminate(this.#process, 'SIGTERM');
  }

  async crash(): Promise<void> {
    await terminate(this.#process, 'SIGKILL');
    this.#process = undefined;
    // containerd dies with dockerd. If it is not reaped, its stale PID file makes the next dockerd wait for it.
    const containerdPid = join(this.directory, 'run/containerd/containerd.pid');
    killNow(Number(await readFile(containerdPid, 'utf8')));
    await rm(containerdPid, { force: true });
    await rm(join(this.directory, 'docker.pid'), { force: true });
  }

  halt(): Promise<void> {
    return suspendProcess(this.pid);
  }

  resume(): void {
    this.#process?.kill('SIGCONT');
  }

  stop(): Promise<void> {
    this.#stopped ??= this.#clean();
    return this.#stopped;
  }

  #arguments(): string[] {
    const pathOf = (name: string) => join(this.directory, name);
    return [
      ...['--data-root', pathOf('data'), '--exec-root', pathOf('run'), '--pidfile', pathOf('docker.pid')],
      ...['--host', `unix://${this.socket}`, '--config-file', pathOf('daemon.json')],
      ...['--cgroup-parent', `/${this.#namespace}`, '--log-level', 'warn'],
    ];
  }

  async #waitUntilServing(): Promise<void> {
    const deadline = Date.now() + START_TIMEOUT_MS;
    for (;;) {
      if (this.#process?.exitCode !== null) throw new Error(`dockerd exited with code ${this.#process?.exitCode}`);
      if (await isServing(this.socket)) return;
      if (Date.now() > deadline) throw new Error(`dockerd did not respond within ${START_TIMEOUT_MS} ms`);
      await delay(PROBE_INTERVAL_MS);
    }
  }

  async #clean(): Promise<void> {
    this.resume();
    // Kill the containers first, because dockerd would wait for their grace period.
    for (const pid of await findProcesses(this.directory, this.#namespace, 'containers')) killNow(pid);
    await terminate(this.#process, 'SIGTERM');
    // After a crash, containers, shims and containerd are still running. All of them were started from this engine's
    // directory.
    for (const pid of await findProcesses(this.directory, this.#namespace)) killNow(pid);
    await waitForExit(() => findProcesses(this.directory, this.#namespace));
    await unmountBelow(this.directory);
    await removeCgroups(this.#namespace);
    await rm(this.directory, { recursive: true, force: true, maxRetries: 5 });
    if (this.#network === undefined) await run('ip', ['netns', 'delete', this.#namespace]).catch(ignoreMissing);
    await waitForNoLeftovers([this.directory, this.#namespace]);
  }
}

async function isServing(socket: string): Promise<boolean> {
  try {
    await access(socket);
    const client = new Client('http://docker', { socketPath: socket });
    const { statusCode, body } = await client.request({ method: 'GET', path: '/_ping' });
    await body.dump();
    await client.close();
    return statusCode === 200;
  } catch {
    // The socket is missing or not ready. The caller retries until its deadline.
    return false;
  }
}

async function terminate(child: ChildProcess | undefined, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
  if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
  const exited = new Promise<void>((resolve) => child.once('exit', () => resolve()));
  child.kill(signal);
  const killTimeout = new AbortController();
  const timer = delay(STOP_TIMEOUT_MS, undefined, { signal: killTimeout.signal }).then(
    () => child.kill('SIGKILL'),
    () => false,
  );
  await exited;
  killTimeout.abort();
  await timer;
}

/** Returns the processes of this engine: those whose command line contains its directory, and those in its cgroups. */
async function findProcesses(
  directory: string,
  cgroup: string,
  which: 'all' | 'containers' = 'all',
): Promise<number[]> {
  const found: number[] = [];
  for (const name of await readdir('/proc')) {
    if (!/^[0-9]+$/.test(name) || Number(name) === process.pid) continue;
    const command = await readFile(`/proc/${name}/cmdline`, 'utf8').catch(() => '');
    const groups = await readFile(`/proc/${name}/cgroup`, 'utf8').catch(() => '');
    const isDaemon =
      command.includes(`${directory}/`) && /^[^\0]*(dockerd|containerd|containerd-shim[^\0]*)\0/.test(command);
    if ((isDaemon && which === 'all') || groups.includes(`/${cgroup}/`)) found.push(Number(name));
  }
  return found;
}

async function waitForExit(list: () => Promise<readonly number[]>): Promise<void> {
  const deadline = Date.now() + STOP_TIMEOUT_MS;
  for (let remaining = await list(); remaining.length > 0; remaining = await list()) {
    if (Date.now() > deadline) throw new Error(`processes ${remaining.join(', ')} did not exit`);
    await delay(PROBE_INTERVAL_MS);
  }
}

async function unmountBelow(directory: string): Promise<void> {
  const mounts = (await readFile('/proc/self/mounts', 'utf8'))
    .split('\n')
    .map((line) => line.split(' ')[1] ?? '')
    .filter((path) => path.startsWith(`${directory}/`));
  for (const path of mounts.reverse()) await run('umount', ['--lazy', path]);
}

async function removeCgroups(name: string): Promise<void> {
  for (const hierarchy of await readdir('/sys/fs/cgroup').catch(() => [])) {
    const top = join('/sys/fs/cgroup', hierarchy, name);
    if (existsSync(top)) await removeTree(top);
  }
  const unified = join('/sys/fs/cgroup', name);
  if (existsSync(unified)) await removeTree(unified);
}

/** Cgroups must be removed bottom-up with rmdir, because their control files cannot be deleted. */
async function removeTree(path: string): Promise<void> {
  for (const entry of await readdir(path, { withFileTypes: true })) {
    if (entry.isDirectory()) await removeTree(join(path, entry.name));
  }
  await rmdir(path);
}

function ignoreMissing(error: unknown): void {
  if (!String(error).includes('No such file')) throw error;
}
