import { chmod, chown, mkdir, open, rename, rm, truncate, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { constants } from 'node:os';
import { dirname, join } from 'node:path';
import { type Clock, poll, sleep } from '../base/index.ts';
import {
  ExecError,
  errorCode,
  exec,
  findProgram,
  identify,
  isAlive,
  killNow,
  localProgramHost,
  type ProcessIdentity,
  readIfExists,
  requireProgram,
  sendSignal,
  spawn,
  withoutOomProtection,
} from '../os/index.ts';
import { paths, renderCertificateCheck } from './configuration.ts';
import { ingressError } from './errors.ts';
import { type Processes, parseProcesses, sendCommand } from './runtime-api.ts';
import { findSystemUser, type SystemUser, unprivileged } from './system-user.ts';

/** The system user that the packages of HAProxy create. */
const USER = 'haproxy';

/** These files belong to the daemon, so HAProxy cannot make it signal another process. */
const MASTER_FILE = 'master.json';
const LOG_FILE = 'haproxy.log';

/** Three times `MAX_PROXY_LOAD_MS`. */
const LOAD_TIMEOUT_MS = 30_000;
const STOP_TIMEOUT_MS = 2_000;
const POLL_MS = 10;

/**
 * Returns the directory of a daemon's proxy. It holds private keys, so it must not be on a disk. HAProxy's user must be
 * able to enter the run directory.
 */
export function proxyDirectory(runDirectory: string, owner: string): string {
  return join(runDirectory, `${owner}-proxy`);
}

/** Stops the HAProxy of a directory, if one runs, and removes the directory. Open connections are closed. */
export async function stopHaproxy(directory: string, clock: Clock): Promise<void> {
  await stopProcesses(directory, clock);
  await rm(directory, { recursive: true, force: true });
}

async function stopProcesses(directory: string, clock: Clock): Promise<void> {
  const master = await readMaster(directory);
  if (master === undefined || !(await sendSignal(master, constants.signals.SIGTERM))) return;
  const timing = { timeoutMs: STOP_TIMEOUT_MS, intervalMs: POLL_MS };
  const hasExited = await poll(clock, timing, async () => !(await isAlive(master)));
  // The master leads the process group of its workers.
  if (!hasExited) killNow(-master.pid);
}

interface Master extends ProcessIdentity {
  /** Set if it has the capability to connect from the addresses of its clients. */
  readonly isTransparent?: boolean;
}

async function readMaster(directory: string): Promise<Master | undefined> {
  const text = await readIfExists(join(directory, MASTER_FILE));
  // Only `Haproxy` writes this file, and it does so atomically.
  return text === undefined ? undefined : (JSON.parse(text) as Master);
}

interface Installation extends SystemUser {
  readonly program: string;
}

/**
 * HAProxy in master-worker mode, and its directory. The processes outlive the daemon, and the next daemon takes them
 * over. They run as an unprivileged user that can read the directory and bind low ports.
 */
export class Haproxy {
  readonly #directory: string;
  readonly #clock: Clock;
  readonly #program: string | undefined;
  #installation: Installation | undefined;

  /** @param program The path of another HAProxy than the machine's. */
  constructor(directory: string, clock: Clock, program?: string) {
    this.#program = program;
    this.#directory = directory;
    this.#clock = clock;
  }

  async isRunning(): Promise<boolean> {
    const master = await readMaster(this.#directory);
    return master !== undefined && (await isAlive(master));
  }

  /** Whether the running HAProxy can connect from the addresses of its clients. */
  async isTransparent(): Promise<boolean> {
    return (await readMaster(this.#directory))?.isTransparent === true;
  }

  /** Sends a command to the current worker. See `sendCommand`. */
  command(command: string, payload?: string): Promise<string> {
    return sendCommand(join(this.#directory, paths.workerSocket), command, payload);
  }

  /** Sends a command to a worker that still serves the connections from before a reload. */
  commandOldWorker(pid: number, command: string): Promise<string> {
    return this.#commandMaster(`@!${pid} ${command}`);
  }

  async processes(): Promise<Processes> {
    return parseProcesses(await this.#commandMaster('show proc'));
  }

  read(path: string): Promise<string | undefined> {
    return readIfExists(join(this.#directory, path));
  }

  /** Replaces a file atomically. Only root and HAProxy can read it. */
  async write(path: string, content: string): Promise<void> {
    const { gid } = await this.#findInstallation();
    const temporary = join(this.#directory, `${path}.new`);
    await writeFile(temporary, content, { mode: 0o600 });
    await chown(temporary, 0, gid);
    await chmod(temporary, 0o640);
    await rename(temporary, join(this.#directory, path));
  }

  remove(path: string): Promise<void> {
    return rm(join(this.#directory, path), { force: true });
  }

  /** Discards HAProxy's messages. It prints one for each change of a server, and the log is kept in memory. */
  clearLog(): Promise<void> {
    return truncate(join(this.#directory, LOG_FILE));
  }

  /**
   * Starts HAProxy with these configuration files, and with the certificates of its previous run. Resolves when it listens.
   *
   * @throws {RucheError} If HAProxy is not installed, a port is in use, or HAProxy exits.
   */
  async start(
    files: ReadonlyMap<string, string>,
    ports: readonly number[],
    { isTransparent = false } = {},
  ): Promise<void> {
    this.#installation = undefined;
    await requireFreePorts(ports);
    await this.#createDirectories();
    for (const [path, content] of files) await this.write(path, content);
    await this.#startMaster([], isTransparent);
  }

  /**
   * Replaces the running HAProxy with one for which `isTransparent` is true, because a process cannot gain a capability. The new one
   * takes over the listening sockets, so no connection is refused. The old one exits when its last connection has ended.
   */
  async replaceWithTransparent(): Promise<void> {
    const previous = await readMaster(this.#directory);
    if (previous === undefined) return;
    // Only the new master must respond at this path.
    await this.remove(paths.masterSocket);
    try {
      await this.#startMaster(['-x', paths.workerSocket], true);
    } catch (error) {
      // No later pass could find the old processes, which would keep the ports.
      killNow(-previous.pid);
      throw error;
    }
    await sendSignal(previous, constants.signals.SIGUSR1);
  }

  async #startMaster(options: readonly string[], isTransparent: boolean): Promise<void> {
    const masterOptions = ['-W', '-S', `unix@${paths.masterSocket},mode,600`, ...options];
    const [program, args] = await this.#commandLine(masterOptions, isTransparent ? ['net_raw'] : []);
    const log = await open(join(this.#directory, LOG_FILE), 'a', 0o600);
    await log.truncate();
    const child = spawn(program, args, { ...this.#environment(), detached: true, stdio: ['ignore', log.fd, log.fd] });
    child.unref();
    try {
      await new Promise((resolve, reject) => child.once('spawn', resolve).on('error', reject));
    } finally {
      await log.close();
    }
    const master = child.pid === undefined ? undefined : await identify(child.pid);
    if (master === undefined) throw await this.#failure('start');
    try {
      await this.write(MASTER_FILE, JSON.stringify({ ...master, isTransparent }));
      await this.#waitForMaster('start', ({ worker }) => worker !== undefined);
    } catch (error) {
      // No later daemon could find a process that is missing from the file.
      killNow(-master.pid);
      throw error;
    }
  }

  /**
   * Starts a new worker with these configuration files. It takes over the listening sockets, so no connection is refused.
   *
   * @param newPorts The ports on which the current worker does not listen.
   * @throws {RucheError} If the configuration is invalid or a port is in use. The current worker then keeps running.
   */
  async reload(files: ReadonlyMap<string, string>, newPorts: readonly number[]): Promise<void> {
    // If HAProxy cannot bind a port, it pauses the listeners of the current worker while it tries again.
    await requireFreePorts(newPorts);
    for (const [path, content] of files) await this.write(path, content);
    const reason = await this.#check(this.#directory);
    if (reason !== undefined) throw ingressError('haproxy-failed', { action: 'accept its configuration', reason });
    const before = await this.processes();
    const master = await readMaster(this.#directory);
    await this.clearLog();
    if (master !== undefined) await sendSignal(master, constants.signals.SIGUSR2);
    const after = await this.#waitForMaster('reload', ({ reloads }) => reloads > before.reloads);
    if (after.worker === undefined || after.worker === before.worker) throw await this.#failure('reload');
  }

  /** Loads certificates with their keys in a separate process. Returns the reason if HAProxy rejects any of them. */
  async checkCertificates(pems: readonly string[]): Promise<string | undefined> {
    const files = new Map(pems.map((pem, index) => [`${index}.pem`, `${pem}\n`]));
    const reason = await this.#checkCandidate(
      files.set(paths.configuration, renderCertificateCheck([...files.keys()])),
    );
    // The alert starts with the line of the configuration, and it names the file. Users know neither.
    return reason?.replace(/^.*' : /, '').replace(/ (from file )?'[^' ]*\.pem'/g, '');
  }

  /** Returns the reason if HAProxy rejects these configuration files, or takes too long for them. It loads no certificate of a route. */
  async checkConfiguration(files: ReadonlyMap<string, string>): Promise<string | undefined> {
    try {
      const reason = await this.#checkCandidate(new Map([...files, [paths.certificateList, '']]));
      return reason?.replace(/^.*\[haproxy\.cfg:\d+\] ?: /, '');
    } catch (error) {
      if (error instanceof ExecError) return error.reason;
      throw error;
    }
  }

  /** Stops the processes, but keeps the certificates for the next start. */
  kill(): Promise<void> {
    return stopProcesses(this.#directory, this.#clock);
  }

  stop(): Promise<void> {
    return stopHaproxy(this.#directory, this.#clock);
  }

  #commandMaster(command: string): Promise<string> {
    return sendCommand(join(this.#directory, paths.masterSocket), command);
  }

  /** Checks a configuration in a directory of its own, so that the files of the running proxy stay as they are. */
  async #checkCandidate(files: ReadonlyMap<string, string>): Promise<string | undefined> {
    const directory = join(this.#directory, paths.candidates);
    await this.#createDirectory(paths.candidates, 0);
    try {
      for (const [path, content] of files) await this.write(`${paths.candidates}/${path}`, content);
      return await this.#check(directory);
    } finally {
      await rm(directory, { recursive: true });
    }
  }

  /** Returns the reason if HAProxy rejects the configuration in a directory. */
  async #check(cwd: string): Promise<string | undefined> {
    const [program, args] = await this.#commandLine(['-c']);
    const { code, stderr } = await exec(program, args, { ...this.#environment(), cwd, timeoutMs: LOAD_TIMEOUT_MS });
    return code === 0 ? undefined : firstAlert(stderr);
  }

  async #waitForMaster(action: string, isDone: (processes: Processes) => boolean): Promise<Processes> {
    const deadline = this.#clock.now() + LOAD_TIMEOUT_MS;
    while ((await this.isRunning()) && this.#clock.now() < deadline) {
      // The master does not respond while it loads a configuration.
      const [listed] = await Promise.allSettled([this.processes()]);
      if (listed.status === 'fulfilled' && isDone(listed.value)) return listed.value;
      await sleep(this.#clock, POLL_MS);
    }
    throw await this.#failure(action);
  }

  async #failure(action: string): Promise<Error> {
    return failureOf(action, (await this.read(LOG_FILE)) ?? '', this.#directory);
  }

  async #createDirectories(): Promise<void> {
    const { uid } = await this.#findInstallation();
    const owners = { '.': 0, [paths.certificates]: 0, [paths.sockets]: uid };
    for (const [name, owner] of Object.entries(owners)) await this.#createDirectory(name, owner);
  }

  async #createDirectory(name: string, owner: number): Promise<void> {
    const { gid } = await this.#findInstallation();
    const path = join(this.#directory, name);
    await mkdir(path, { recursive: true, mode: 0o700 });
    await chown(path, owner, gid);
    await chmod(path, 0o750);
  }

  #environment() {
    return { cwd: this.#directory, env: { PATH: process.env.PATH } };
  }

  async #commandLine(options: readonly string[], capabilities: readonly string[] = []): Promise<[string, string[]]> {
    const { program, ...user } = await this.#findInstallation();
    return withoutOomProtection('setpriv', [
      ...unprivileged(user, capabilities),
      program,
      '-f',
      paths.configuration,
      ...options,
    ]);
  }

  async #findInstallation(): Promise<Installation> {
    this.#installation ??= await findInstallation(this.#program);
    return this.#installation;
  }
}

async function findInstallation(path = findProgram('haproxy')): Promise<Installation> {
  const program = await requireProgram('haproxy', { ...localProgramHost(), find: () => path });
  return { program, ...(await findSystemUser(USER)) };
}

async function requireFreePorts(ports: readonly number[]): Promise<void> {
  for (const port of ports) {
    const server = createServer((connection) => connection.destroy());
    try {
      await new Promise<void>((resolve, reject) => server.once('error', reject).listen(port, resolve));
    } catch (error) {
      throw errorCode(error) === 'EADDRINUSE' ? ingressError('proxy-port-in-use', { port }) : error;
    }
    await new Promise((resolve) => server.close(resolve));
  }
}

/** Returns the first error in HAProxy's output. Its process ID is removed, so that the same error has the same text. */
function firstAlert(output: string): string {
  // HAProxy 3 continues some alerts on indented lines, and only those name the certificate that it cannot load.
  const alert = /^\[ALERT\][^:]*: (.*(?:\n +.*)*)/m.exec(output)?.[1]?.replace(/ *\n +/g, ' ');
  return alert ?? (output.trim().split('\n').at(-1) || 'it gave no reason');
}

/** Returns the error for an action that has failed, from the log of the HAProxy that runs in `directory`. */
export function failureOf(action: string, log: string, directory: string): Error {
  const reason = firstAlert(log);
  if (/initial directory .*Permission denied/.test(reason))
    return ingressError('haproxy-directory-private', { user: USER, directory: dirname(directory) });
  return ingressError('haproxy-failed', { action, reason });
}
