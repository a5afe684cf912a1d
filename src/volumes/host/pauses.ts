import { rm } from 'node:fs/promises';
import { type Log, messageOf, Semaphore } from '../../base/index.ts';
import type { ContainerId } from '../../model/index.ts';
import { readIfExists, replaceFile, runOnExit, TOOL_ENVIRONMENT } from '../../os/index.ts';
import { failed } from '../errors.ts';
import type { HostEngines } from './directories.ts';

const INSPECT_TIMEOUT_MS = 30_000;
const RETRY_MS = 5_000;

/**
 * Pauses containers for copies, which may overlap. A container that someone else has paused is left alone.
 *
 * If this daemon is killed, a guard process resumes each container at once. A file also lists them before they are paused, so that
 * the next daemon resumes them if the guard was killed too.
 */
export class Pauses {
  readonly #engines: HostEngines;
  readonly #file: string;
  readonly #log: Pick<Log, 'error'>;
  readonly #lock = new Semaphore(1);
  /** The containers that this daemon must resume, with the copies that still need each of them paused. */
  readonly #holders = new Map<ContainerId, Set<object>>();
  /** For each paused container, the function that cancels its guard process. */
  readonly #guards = new Map<ContainerId, () => void>();
  #retry: NodeJS.Timeout | undefined;

  constructor(engines: HostEngines, file: string, log: Pick<Log, 'error'>) {
    this.#engines = engines;
    this.#file = file;
    this.#log = log;
  }

  /** Resumes the containers that an earlier daemon has left paused. It keeps trying in the background. */
  async recover(): Promise<void> {
    const ids = (await readIfExists(this.#file))?.split('\n').filter((id) => id !== '');
    if (ids === undefined) return;
    for (const id of ids) this.#holders.set(id as ContainerId, new Set()); // `#save` has written the file.
    this.#resumeInBackground();
  }

  /** Pauses those of the containers that run. The caller must call `release`, even if this rejects. */
  pause(holder: object, ids: readonly ContainerId[]): Promise<void> {
    return this.#lock.run(async () => {
      for (const id of ids) {
        const state = await this.#stateOf(id);
        if (!state?.Running || (state.Paused && !this.#holders.has(id))) continue;
        this.#holders.set(id, (this.#holders.get(id) ?? new Set()).add(holder));
        if (state.Paused) continue;
        await this.#save();
        await this.#guard(id);
        await this.#engines.volumes.pause(id);
      }
    });
  }

  /** Resumes the containers that only this holder has needed. After a failure, it rejects and keeps trying in the background. */
  release(holder: object): Promise<void> {
    return this.#lock.run(async () => {
      for (const holders of this.#holders.values()) holders.delete(holder);
      await this.#resumeUnheld();
    });
  }

  /** Resumes all containers. Those for which that fails are left to the next daemon. */
  async close(): Promise<void> {
    const resumed = this.#lock.run(async () => {
      if (this.#holders.size === 0) return;
      for (const holders of this.#holders.values()) holders.clear();
      await this.#resumeUnheld();
    });
    await resumed.finally(() => clearTimeout(this.#retry));
  }

  async #guard(id: ContainerId): Promise<void> {
    const command = this.#engines.volumes.resumeCommand(id);
    if (command !== undefined && !this.#guards.has(id))
      this.#guards.set(id, await runOnExit(command, TOOL_ENVIRONMENT));
  }

  #resumeInBackground(): void {
    this.#lock
      .run(() => this.#resumeUnheld())
      .catch((error: unknown) =>
        this.#log.error({ error: messageOf(error) }, 'a container is still paused for a backup'),
      );
  }

  async #resumeUnheld(): Promise<void> {
    clearTimeout(this.#retry);
    const problems: string[] = [];
    for (const [id, holders] of this.#holders) {
      if (holders.size > 0) continue;
      try {
        if ((await this.#stateOf(id))?.Paused) await this.#engines.volumes.unpause(id);
        this.#holders.delete(id);
        this.#guards.get(id)?.();
        this.#guards.delete(id);
      } catch (error) {
        problems.push(`container ${id.slice(0, 12)} could not be resumed: ${messageOf(error)}`);
      }
    }
    if (problems.length === 0) return await this.#save();
    this.#retry = setTimeout(() => this.#resumeInBackground(), RETRY_MS).unref();
    throw failed(problems.join('; '));
  }

  async #stateOf(id: ContainerId) {
    return (await this.#engines.engine.inspectContainer(id, AbortSignal.timeout(INSPECT_TIMEOUT_MS)))?.State;
  }

  #save(): Promise<void> {
    if (this.#holders.size === 0) return rm(this.#file, { force: true });
    return replaceFile(this.#file, [...this.#holders.keys()].join('\n'));
  }
}
