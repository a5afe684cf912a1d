import { once } from 'node:events';
import { chmod, open, rename, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { constants } from 'node:os';
import { join } from 'node:path';
import { type Clock, poll } from '../../base/index.ts';
import { identify, isAlive, killNow, type ProcessIdentity, readIfExists, sendSignal, spawn } from '../../os/index.ts';
import { ingressError } from '../errors.ts';

const STOP_TIMING = { timeoutMs: 3_000, intervalMs: 20 };

/** A program that exits within this time has failed to start, and it is started again only after this time. */
const RESTART_INTERVAL_MS = 5_000;

/** The log is kept in memory. */
const MAX_LOG_BYTES = 256 * 1024;

/** Replaces a file atomically, unless it already has this content. Returns whether it has changed. */
export async function updateFile(path: string, content: string, mode = 0o600): Promise<boolean> {
  if ((await readIfExists(path)) === content) return false;
  await writeFile(`${path}.tmp`, content, { mode });
  // The umask may have removed permissions.
  await chmod(`${path}.tmp`, mode);
  await rename(`${path}.tmp`, path);
  return true;
}

/** A program that outlives the daemon. The next daemon finds it through a file in a directory that only root can write. */
export class DetachedProcess {
  readonly #name: string;
  readonly #directory: string;
  readonly #identityFile: string;
  readonly #logFile: string;
  readonly #clock: Clock;
  #nextStartAt = Number.NEGATIVE_INFINITY;

  constructor(name: string, directory: string, clock: Clock) {
    this.#name = name;
    this.#directory = directory;
    this.#identityFile = join(directory, `${name}.json`);
    this.#logFile = join(directory, `${name}.log`);
    this.#clock = clock;
  }

  async isRunning(): Promise<boolean> {
    const identity = await this.#readIdentity();
    return identity !== undefined && (await isAlive(identity));
  }

  /**
   * Starts the program. If an earlier process is still running, the new one must make it exit.
   *
   * @throws {RucheError} `ingress-program-exited` if the previous process has exited, and was started only a moment ago.
   */
  async start(program: string, args: readonly string[]): Promise<void> {
    if (this.#clock.now() < this.#nextStartAt && !(await this.isRunning())) throw this.#exitError();
    const log = await open(this.#logFile, 'a', 0o600);
    let pid: number | undefined;
    try {
      await this.limitLog();
      const env = { PATH: process.env.PATH, HOME: process.env.HOME ?? '/root' };
      const child = spawn(program, args, {
        cwd: this.#directory,
        env,
        detached: true,
        stdio: ['ignore', log.fd, log.fd],
      });
      child.unref();
      await once(child, 'spawn');
      pid = child.pid;
    } finally {
      await log.close();
    }
    this.#nextStartAt = this.#clock.now() + RESTART_INTERVAL_MS;
    const identity = pid === undefined ? undefined : await identify(pid);
    if (identity === undefined) throw this.#exitError();
    try {
      await updateFile(this.#identityFile, JSON.stringify(identity));
    } catch (error) {
      // No later daemon could find a process that is missing from the file.
      killNow(-identity.pid);
      throw error;
    }
  }

  async reload(): Promise<void> {
    const identity = await this.#readIdentity();
    if (identity !== undefined) await sendSignal(identity, constants.signals.SIGHUP);
  }

  async stop(): Promise<void> {
    this.#nextStartAt = Number.NEGATIVE_INFINITY;
    const identity = await this.#readIdentity();
    if (identity === undefined || !(await sendSignal(identity, constants.signals.SIGTERM))) return;
    if (!(await poll(this.#clock, STOP_TIMING, async () => !(await isAlive(identity))))) killNow(-identity.pid);
    await rm(this.#identityFile, { force: true });
  }

  async readLog(): Promise<string> {
    return (await readIfExists(this.#logFile)) ?? '';
  }

  async limitLog(): Promise<void> {
    if ((await stat(this.#logFile)).size > MAX_LOG_BYTES) await truncate(this.#logFile);
  }

  async #readIdentity(): Promise<ProcessIdentity | undefined> {
    const text = await readIfExists(this.#identityFile);
    // Only `start` writes this file.
    return text === undefined ? undefined : (JSON.parse(text) as ProcessIdentity);
  }

  #exitError(): Error {
    return ingressError('ingress-program-exited', { program: this.#name, log: this.#logFile });
  }
}
