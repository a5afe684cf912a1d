import { chmod, chown, mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../base/index.ts';
import type { DnsChallenge } from '../../model/index.ts';
import {
  execOutput,
  findProgram,
  readIfExists,
  requireProgram,
  TOOL_ENVIRONMENT,
  withoutOomProtection,
} from '../../os/index.ts';
import { ingressError } from '../errors.ts';
import { DetachedProcess, updateFile } from '../failover/detached-process.ts';
import { findSystemUser, type SystemUser, unprivileged } from '../system-user.ts';
import { renderGdnsd, renderZone, type ZonePlan } from './plan.ts';

/** The system user that the packages of gdnsd create. */
const USER = 'gdnsd';

/** Has the settings with which the last process was started. */
const STARTED_FILE = 'gdnsd.started';

const CONTROL_TIMEOUT_MS = 10_000;

/** The gdnsd of a node. It runs as an unprivileged user, and shares no file with one that the host runs for other purposes. */
export class Gdnsd {
  /** gdnsd can read this directory, so it is not inside the one with the private keys of the proxy. */
  readonly #directory: string;
  readonly #startedFile: string;
  readonly #process: DetachedProcess;
  #user: SystemUser | undefined;
  /** The content of `STARTED_FILE`, once this daemon has started the process or has found it running. */
  #started: string | undefined;

  /** @param privateDirectory An existing directory that only root can write. */
  constructor(directory: string, privateDirectory: string, clock: Clock) {
    this.#directory = directory;
    this.#startedFile = join(privateDirectory, STARTED_FILE);
    this.#process = new DetachedProcess('gdnsd', privateDirectory, clock);
  }

  /** The file in which the monitor overrides the results of health checks. */
  get overridesFile(): string {
    return join(this.#directory, 'state/admin_state');
  }

  /**
   * Starts gdnsd if it does not run with this plan. A new process takes the sockets and the ACME challenges over from the
   * old one, so no query is lost. If it fails to start, the old one keeps running.
   *
   * @returns False if it has only just started the process, which may still fail.
   * @throws {RucheError} If gdnsd is not installed, or keeps exiting.
   */
  async apply(plan: ZonePlan, listen: readonly string[]): Promise<boolean> {
    const [configuration, zone] = [renderGdnsd(plan, listen, this.#directory), renderZone(plan)];
    const desired = configuration + zone;
    if (await this.#process.isRunning()) {
      this.#started ??= await readIfExists(this.#startedFile);
      await this.#process.limitLog();
      if (this.#started === desired) return true;
    }
    const program = await requireProgram('gdnsd');
    const user = await this.#findUser();
    await this.#createDirectories(user);
    const zones = join(this.#directory, 'zones');
    // The name of a file is the name of its zone, so that of an earlier zone must go.
    for (const name of await readdir(zones)) if (name !== plan.Name) await rm(join(zones, name));
    await updateFile(join(this.#directory, 'config'), configuration, 0o644);
    await updateFile(join(zones, plan.Name), zone, 0o644);
    const command = [...unprivileged(user), program, '-c', this.#directory, '-R', 'start'];
    await this.#start(command);
    await updateFile(this.#startedFile, desired);
    this.#started = desired;
    return false;
  }

  /** Returns the addresses whose health checks fail. Rejects if gdnsd does not respond. */
  async unhealthyAddresses(): Promise<readonly string[]> {
    // The keys have the form `ADDRESS/proxy`. See gdnsdctl(8).
    const states: Record<string, { real_state: string }> = JSON.parse(await this.#control('states'));
    return Object.entries(states).flatMap(([key, { real_state }]) => (real_state === 'UP' ? [] : key.split('/', 1)));
  }

  /** Serves the response to a DNS-01 challenge for ten minutes. */
  async publish({ name, payload }: DnsChallenge): Promise<void> {
    await this.#control('acme-dns-01', name, payload);
  }

  /** Stops gdnsd. The directory stays, because the monitor may still write to it. */
  async stop(): Promise<void> {
    if ((await readIfExists(this.#startedFile)) === undefined) return;
    await this.#process.stop();
    // An old process is still running if its successor has failed to start.
    if (findProgram('gdnsd') !== undefined) await this.#control('-i', 'stop');
    await rm(this.#startedFile);
    this.#started = undefined;
  }

  removeFiles(): Promise<void> {
    return rm(this.#directory, { recursive: true, force: true });
  }

  async #start(command: readonly string[]): Promise<void> {
    try {
      await this.#process.start(...withoutOomProtection('setpriv', command));
    } catch (error) {
      const reason = [...(await this.#process.readLog()).matchAll(/^fatal: (.*)/gm)].at(-1)?.[1];
      throw reason === undefined ? error : ingressError('gdnsd-failed', { reason });
    }
  }

  async #control(...args: readonly string[]): Promise<string> {
    const command = [...unprivileged(await this.#findUser()), 'gdnsdctl', '-c', this.#directory, ...args];
    return execOutput('setpriv', command, { env: TOOL_ENVIRONMENT, timeoutMs: CONTROL_TIMEOUT_MS });
  }

  /** gdnsd can write only to `run`, and root never opens a path in it. */
  async #createDirectories({ uid, gid }: SystemUser): Promise<void> {
    for (const name of ['.', 'zones', 'state', 'run']) {
      const path = join(this.#directory, name);
      await mkdir(path, { recursive: true });
      await chown(path, name === 'run' ? uid : 0, gid);
      await chmod(path, 0o750);
    }
  }

  async #findUser(): Promise<SystemUser> {
    this.#user ??= await findSystemUser(USER);
    return this.#user;
  }
}
