import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type ExecResult, findByArguments, isBeforeExec, killNow, osError } from '../../../os/index.ts';
import type { Launcher } from '../host/launcher.ts';
import { isUnknownContainerMessage, RUNTIME_TRAITS, type RuntimeProgram, type RuntimeTraits } from './differences.ts';
import { releaseInitProcess } from './exec-fifo.ts';

/**
 * Reports whether a command line belongs to the container's monitor (including the wrappers that start it) or to a runtime
 * call for the container. Both mention the container ID and the runtime's root. A client such as `docker start ID` mentions
 * only the ID.
 */
export function isHelperProcess(args: readonly string[], id: string, root: string): boolean {
  return args.includes(id) && args.some((arg) => arg === root || arg.endsWith(`--root=${root}`));
}

/** Runs the commands of runc or crun on existing containers. Each command takes 3 to 6 ms. */
export class Runtime {
  readonly program: RuntimeProgram;
  readonly root: string;
  readonly traits: RuntimeTraits;
  readonly #launcher: Launcher;

  constructor(program: RuntimeProgram, launcher: Launcher) {
    this.program = program;
    this.root = program.root;
    this.traits = RUNTIME_TRAITS[program.name];
    this.#launcher = launcher;
  }

  #run(args: readonly string[]): Promise<ExecResult> {
    return this.#launcher.run(this.program.path, ['--root', this.root, ...args]);
  }

  #failure(command: string, stderr: string): Error {
    const tool = `${this.program.name} ${command}`;
    return osError('engine-tool-failed', { tool, reason: this.traits.errorMessage(stderr) });
  }

  /** Returns the command line that thaws a container. */
  resumeCommand(id: string): readonly string[] {
    return [this.program.path, '--root', this.root, 'resume', id];
  }

  /** Kills the container's monitor and runtime processes. This scans all of /proc, so use it only for recovery. */
  async killHelperProcesses(id: string): Promise<void> {
    for (const pid of await findByArguments((args) => isHelperProcess(args, id, this.root))) killNow(pid);
  }

  /** Starts a created container. On failure, returns the runtime's error message. */
  async start(id: string, pid: number): Promise<{ readonly error?: string }> {
    if (await releaseInitProcess(join(this.root, id, 'exec.fifo'), this.traits.execFifo, pid)) return {};
    const { code, stderr } = await this.#run(['start', id]);
    return code === 0 ? {} : { error: this.traits.errorMessage(stderr) };
  }

  /** Sends a signal, or returns false if the container has exited. A runtime never signals a PID that was reused. */
  async kill(id: string, signal: number): Promise<boolean> {
    const { code, stderr } = await this.#run(['kill', id, String(signal)]);
    if (code === 0) return true;
    if (isUnknownContainerMessage(stderr) || /not running|already finished|no such process/i.test(stderr)) return false;
    throw this.#failure('kill', stderr);
  }

  /** Changes the limits of a running container. `resources` has the OCI format, and omitted limits are unchanged. */
  async update(id: string, resources: object): Promise<void> {
    const path = join(this.root, id, 'update.json');
    await writeFile(path, JSON.stringify(resources));
    const { code, stderr } = await this.#run(['update', '--resources', path, id]);
    if (code !== 0) throw this.#failure('update', stderr);
  }

  /** Deletes a container's process, cgroup and state. If this runtime does not know the container, only the state is deleted. */
  async delete(id: string): Promise<void> {
    const { code, stderr } = await this.#run(['delete', '--force', id]);
    if (code !== 0 && !isUnknownContainerMessage(stderr)) throw this.#failure('delete', stderr);
    // If runc was killed during a create, it leaves a directory that it does not recognize as a container.
    await this.removeState(id);
  }

  /** Removes a container's state directory. For an exited container without cgroups, this equals `delete` and saves 10 ms. */
  async removeState(id: string): Promise<void> {
    await rm(join(this.root, id), { recursive: true, force: true });
  }

  /** Discards the compiled seccomp filters if an error mentions one. On a full file system, crun can keep a truncated filter. */
  async discardBadFilters(errorMessage: string): Promise<void> {
    const { seccompCache } = this.traits;
    if (seccompCache !== undefined && /seccomp/i.test(errorMessage)) await this.removeState(seccompCache);
  }

  /** Returns `undefined` if the runtime does not know the container. */
  async status(id: string): Promise<{ readonly status: string; readonly pid: number } | undefined> {
    const { code, stdout, stderr } = await this.#run(['state', id]);
    if (code !== 0) {
      if (isUnknownContainerMessage(stderr)) return undefined;
      throw this.#failure('state', stderr);
    }
    const { status, pid } = JSON.parse(stdout) as { status: string; pid: number }; // Trusted output from the runtime.
    // A runtime reports "created" whenever the exec FIFO exists, but a daemon that was killed while starting the container
    // leaves the FIFO behind.
    const hasStarted = status === 'created' && !(await isBeforeExec(pid));
    return { status: hasStarted ? 'running' : status, pid };
  }
}
