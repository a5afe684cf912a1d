import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type ExecResult, findByArguments, killNow, osError, processName } from '../../../os/index.ts';
import type { Launcher } from '../host/launcher.ts';
import { releaseInitProcess } from './exec-fifo.ts';
import { runcMessage } from './runc-message.ts';

export interface RuncOptions {
  readonly path: string;
  /** runc's state directory. The engine treats it as empty after a reboot. */
  readonly root: string;
  readonly launcher: Launcher;
}

/**
 * Reports whether a command line belongs to the container's monitor (including the wrappers that start it) or to a runc
 * call for the container. Both mention the container ID and runc's root. A client such as `docker start ID` mentions
 * only the ID.
 */
export function isHelperProcess(args: readonly string[], id: string, runcRoot: string): boolean {
  return args.includes(id) && args.some((arg) => arg === runcRoot || arg.endsWith(`--root=${runcRoot}`));
}

/** Runs runc commands on existing containers. Each command takes 3 to 6 ms. */
export class Runc {
  readonly path: string;
  readonly root: string;
  readonly #launcher: Launcher;

  constructor(options: RuncOptions) {
    this.path = options.path;
    this.root = options.root;
    this.#launcher = options.launcher;
  }

  #run(args: readonly string[]): Promise<ExecResult> {
    return this.#launcher.run(this.path, ['--root', this.root, ...args]);
  }

  /** Returns the command line that thaws a container. */
  resumeCommand(id: string): readonly string[] {
    return [this.path, '--root', this.root, 'resume', id];
  }

  /** Kills the container's monitor and runc processes. This scans all of /proc, so use it only for recovery. */
  async killHelperProcesses(id: string): Promise<void> {
    for (const pid of await findByArguments((args) => isHelperProcess(args, id, this.root))) killNow(pid);
  }

  /** Starts a created container. On failure, returns runc's error message. */
  async start(id: string, pid: number): Promise<{ readonly error?: string }> {
    if (await releaseInitProcess(join(this.root, id, 'exec.fifo'), pid)) return {};
    const { code, stderr } = await this.#run(['start', id]);
    return code === 0 ? {} : { error: runcMessage(stderr) };
  }

  /** Sends a signal, or returns false if the container has exited. runc never signals a PID that was reused. */
  async kill(id: string, signal: number): Promise<boolean> {
    const { code, stderr } = await this.#run(['kill', id, String(signal)]);
    if (code === 0) return true;
    const reason = runcMessage(stderr);
    if (/not running|already finished|does not exist|no such process/i.test(reason)) return false;
    throw osError('engine-tool-failed', { tool: 'runc kill', reason });
  }

  /** Changes the limits of a running container. `resources` has the OCI format, and omitted limits are unchanged. */
  async update(id: string, resources: object): Promise<void> {
    const args = ['--root', this.root, 'update', '--resources', '-', id];
    const { code, stderr } = await this.#launcher.run(this.path, args, undefined, { input: JSON.stringify(resources) });
    if (code !== 0) throw osError('engine-tool-failed', { tool: 'runc update', reason: runcMessage(stderr) });
  }

  /** Deletes a container's process, cgroup and state. Succeeds if runc does not know the container. */
  async delete(id: string): Promise<void> {
    const { code, stderr } = await this.#run(['delete', '--force', id]);
    if (code !== 0 && !/does not exist/.test(stderr))
      throw osError('engine-tool-failed', { tool: 'runc delete', reason: runcMessage(stderr) });
    // If runc was killed during a create, it leaves a directory that it does not recognize as a container.
    await this.removeState(id);
  }

  /** Removes runc's state directory. For an exited container without cgroups, this equals `delete` and saves 10 ms. */
  async removeState(id: string): Promise<void> {
    await rm(join(this.root, id), { recursive: true, force: true });
  }

  /** Returns `undefined` if runc does not know the container. */
  async status(id: string): Promise<{ readonly status: string; readonly pid: number } | undefined> {
    const { code, stdout, stderr } = await this.#run(['state', id]);
    if (code !== 0) {
      if (/does not exist/.test(stderr)) return undefined;
      throw osError('engine-tool-failed', { tool: 'runc state', reason: runcMessage(stderr) });
    }
    const { status, pid } = JSON.parse(stdout) as { status: string; pid: number }; // Trusted output from runc.
    // runc reports "created" whenever the exec FIFO exists, but a daemon that was killed while starting the container
    // leaves the FIFO behind. The process name is reliable, because it starts with "runc:" until the exec.
    const hasStarted = status === 'created' && (await processName(pid))?.startsWith('runc:') !== true;
    return { status: hasStarted ? 'running' : status, pid };
  }
}
