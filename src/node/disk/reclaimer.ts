import { stat } from 'node:fs/promises';
import type { FinishedTask } from '../../agent/index.ts';
import { messageOf, Semaphore, wallTime, withTimeout } from '../../base/index.ts';
import type { ContainerInspect } from '../../engine/index.ts';
import type { ContainerId } from '../../model/index.ts';
import { measureDisk } from '../../os/index.ts';
import type { MemberContext } from '../member-context.ts';
import { removableContainers, tasksWithSparedLogs } from './finished-tasks.ts';

/** A step can wait for the engine or for a quorum of managers, and a build or the volume pool waits for the step. */
const STEP_TIMEOUT_MS = 60_000;

/** Frees space for as long as `needsSpace` resolves to true. */
export type Reclaim = (needsSpace: () => Promise<boolean>, signal: AbortSignal) => Promise<void>;

/** Resolves to a directory on the file system that lacks space, or to undefined once there is enough. */
type FindShortage = () => Promise<string | undefined>;

interface Step {
  /** What the step deletes, for the log. */
  readonly name: string;
  /** Where that is stored. Deleting it does not help if another file system is full. */
  readonly directories: readonly string[];
  readonly run: Reclaim | undefined;
}

export interface ReclaimerOptions {
  readonly finishedTasks: () => readonly FinishedTask[];
  readonly pulledImages: Reclaim | undefined;
  readonly builtImages: Reclaim | undefined;
  readonly previews: Reclaim | undefined;
  /** Removes the oldest revisions of stacks, with this manager's copies of their images. */
  readonly oldRevisions: Reclaim;
}

/** Frees disk space, and starts with what is easiest to replace. See docs/reference/nodes.md. */
export class Reclaimer {
  readonly #context: MemberContext;
  readonly #options: ReclaimerOptions;
  /** These steps delete only what can be built, fetched or run again. */
  readonly #garbage: readonly Step[];
  readonly #revisions: Step;
  readonly #logs: Step;
  readonly #trash: Step;
  /** Two callers that both see a shortage would otherwise delete twice as much as is necessary. */
  readonly #lock = new Semaphore(1);

  constructor(context: MemberContext, options: ReclaimerOptions) {
    this.#context = context;
    this.#options = options;
    const state = [context.configuration.stateDirectory];
    const images = context.node.storage?.directories ?? [];
    const engine = context.configuration.engine === 'docker' ? images : state;
    this.#garbage = [
      {
        name: 'unused space of the volume pool',
        directories: state,
        run: context.pool?.releaseSpace.bind(context.pool),
      },
      { name: 'stopped containers', directories: engine, run: (...args) => this.#removeContainers(...args) },
      { name: 'the build cache', directories: [...state, ...images], run: () => this.#evictBuildCache() },
      { name: 'pulled images', directories: images, run: options.pulledImages },
      { name: 'built images', directories: images, run: options.builtImages },
      { name: 'previews', directories: engine, run: options.previews },
    ];
    this.#revisions = {
      name: 'old revisions',
      directories: state,
      run: async (needsSpace, signal) => {
        await options.oldRevisions(needsSpace, signal);
        // The engine has kept the images of those revisions for which the managers had no room.
        await options.builtImages?.(needsSpace, signal);
      },
    };
    this.#logs = { name: 'logs', directories: state, run: (needsSpace) => this.#deleteLogs(needsSpace) };
    this.#trash = {
      name: 'the trash',
      directories: engine.slice(0, 1),
      run: (needsSpace) => this.#emptyTrash(needsSpace),
    };
  }

  /** Implements `ReclaimSpace`. */
  async reclaimSpace(directory: string, freeBytes: number, signal: AbortSignal): Promise<void> {
    const findShortage = async () => ((await measureDisk(directory)).freeBytes < freeBytes ? directory : undefined);
    await this.#collectGarbage(findShortage, signal);
  }

  /** Frees space under disk pressure. Unlike `reclaimSpace`, it goes on to logs and to the trash. It never rejects. */
  async relieve(findShortage: FindShortage, signal: AbortSignal): Promise<void> {
    const isGarbageGone = await this.#collectGarbage(findShortage, signal);
    // A build deletes its temporary files when it ends, which may be enough.
    const findLastingShortage = async () => (this.#context.node.storage?.builder?.isBusy ? undefined : findShortage());
    const areLogsGone = await this.#run(this.#logs, findLastingShortage, signal);
    // The trash can have the only copy of some data, so it is given up only if no garbage is left.
    if (isGarbageGone && areLogsGone) await this.#run(this.#trash, findLastingShortage, signal);
  }

  /** Returns whether all steps in `#garbage` have succeeded. A failed step does not keep the later ones from running. */
  #collectGarbage(findShortage: FindShortage, signal: AbortSignal): Promise<boolean> {
    return this.#lock.run(async () => {
      const results = await Array.fromAsync(this.#garbage, (step) => this.#run(step, findShortage, signal));
      // This step writes to the Raft log. If the disk is too full for that, only the trash may be able to help.
      await this.#run(this.#revisions, findShortage, signal);
      return results.every((hasSucceeded) => hasSucceeded);
    });
  }

  /** Runs a step if it can help, and returns false if it has failed. */
  async #run({ name, directories, run }: Step, findShortage: FindShortage, signal: AbortSignal): Promise<boolean> {
    const { clock, log } = this.#context;
    const limit = { what: `deleting ${name}`, timeoutMs: STEP_TIMEOUT_MS, signal };
    try {
      await withTimeout(clock, limit, async (inner) => {
        const needsSpace = async () => {
          inner.throwIfAborted();
          const full = await findShortage();
          return full !== undefined && (await sharesFileSystem(full, directories));
        };
        if (await needsSpace()) await run?.(needsSpace, inner);
      });
      return true;
    } catch (error) {
      if (!signal.aborted) log.warn({ step: name, reason: messageOf(error) }, 'failed to free disk space');
      return false;
    }
  }

  /** The engine moves the log of a container to the archive, and the agent treats the removal like a `docker rm`. */
  async #removeContainers(needsSpace: () => Promise<boolean>, signal: AbortSignal): Promise<void> {
    for (const id of removableContainers(this.#options.finishedTasks(), wallTime(this.#context.clock))) {
      if (!(await needsSpace())) return;
      await this.#removeContainer(id, signal);
    }
  }

  async #removeContainer(id: ContainerId, signal: AbortSignal): Promise<void> {
    const { node, log } = this.#context;
    const container = await node.engine.inspectContainer(id, signal);
    // A user may have started the container again to examine it.
    if (container === undefined || container.State.Running || hasAnonymousVolume(container)) return;
    await node.engine.removeContainer(id, signal);
    log.info({ container: container.Name }, 'removed the container of a stopped task to free disk space');
  }

  async #evictBuildCache(): Promise<void> {
    const { node, log } = this.#context;
    if (await node.storage?.builder?.evictCache()) log.info({}, 'deleted the build cache to free disk space');
  }

  async #deleteLogs(needsSpace: () => Promise<boolean>): Promise<void> {
    const { node, clock, log } = this.#context;
    const spared = tasksWithSparedLogs(this.#options.finishedTasks(), wallTime(clock));
    const freedBytes = (await node.taskLogs?.archive.reclaim(needsSpace, spared)) ?? 0;
    if (freedBytes > 0) log.warn({ freedBytes }, 'deleted logs of past tasks to free disk space');
  }

  async #emptyTrash(needsSpace: () => Promise<boolean>): Promise<void> {
    const { copies } = this.#context;
    while (copies?.hasTrashedVolumes && (await needsSpace())) if (!(await copies.freeDiskSpace())) return;
  }
}

async function sharesFileSystem(path: string, directories: readonly string[]): Promise<boolean> {
  const { dev } = await stat(path);
  for (const directory of directories) if ((await stat(directory)).dev === dev) return true;
  return false;
}

/** Removing the container would delete such a volume, which may have the only copy of some data. Its name is 64 random digits. */
function hasAnonymousVolume({ Mounts }: ContainerInspect): boolean {
  return Mounts?.some(({ Type, Name = '' }) => Type === 'volume' && /^[\da-f]{64}$/.test(Name)) === true;
}
