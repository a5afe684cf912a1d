/** Tracks the work on this node that runs stand-ins, so that none of them ever shares a volume with a task. */
import type { StandIn, StandInRequest } from '../../agent/index.ts';
import type { Random } from '../../base/index.ts';
import type { Engine } from '../../engine/index.ts';
import { NODE_ID_LABEL, newId, type TaskId } from '../../model/index.ts';
import { failed } from '../errors.ts';
import { STAND_IN_LABEL, STOP_GRACE_MS } from './stand-ins.ts';

export interface StandInJobsOptions {
  readonly engine: Pick<Engine, 'listContainers' | 'stopContainer' | 'removeContainer'>;
  readonly startStandIn: (request: StandInRequest, signal: AbortSignal) => Promise<StandIn>;
  readonly random: Random;
}

export interface JobSubject {
  /** A job replaces the earlier ones with the same key. */
  readonly key: string;
  /** The volumes and host paths with a service's data that the job's stand-ins open. */
  readonly volumes: readonly string[];
}

export interface JobContext {
  readonly signal: AbortSignal;
  /** Starts a stand-in. Its container is removed before the job ends. */
  start(request: Omit<StandInRequest, 'id'>): Promise<StandIn>;
}

/** Disposing of a job cancels it. */
export interface Job<Result> extends Disposable {
  readonly result: Promise<Result>;
  /** Aborts when the job is canceled or has ended. */
  readonly signal: AbortSignal;
}

interface ActiveJob extends JobSubject {
  readonly canceled: AbortController;
  /** Settles once the containers of the job are removed. */
  readonly ended: Promise<unknown>;
}

export class StandInJobs {
  readonly #options: StandInJobsOptions;
  readonly #jobs = new Set<ActiveJob>();
  #recovery: Promise<void> | undefined;

  constructor(options: StandInJobsOptions) {
    this.#options = options;
  }

  /** Starts `work` in the background. `fence` applies to the job as soon as this method returns. */
  run<Result>(subject: JobSubject, outer: AbortSignal, work: (context: JobContext) => Promise<Result>): Job<Result> {
    const { startStandIn, random } = this.#options;
    const canceled = new AbortController();
    const signal = AbortSignal.any([outer, canceled.signal]);
    const result = this.cancel(subject.key).then(async () => {
      signal.throwIfAborted();
      await using standIns = new AsyncDisposableStack();
      const start: JobContext['start'] = async (request) =>
        standIns.use(await startStandIn({ ...request, id: newId(random) as TaskId }, signal));
      try {
        return await work({ signal, start });
      } catch (error) {
        // The reason for a cancellation explains more than the error that it has caused.
        signal.throwIfAborted();
        throw error;
      }
    });
    const job = { ...subject, canceled, ended: Promise.allSettled([result]) };
    this.#jobs.add(job);
    const abort = () => canceled.abort(failed('the request has ended'));
    void job.ended.then(() => {
      this.#jobs.delete(job);
      abort();
    });
    return { result, signal, [Symbol.dispose]: abort };
  }

  /** Cancels the jobs with a key, and removes their containers. */
  cancel(key: string): Promise<void> {
    return this.#stop((job) => job.key === key, 'the request was canceled');
  }

  /**
   * Call this before a task gets a volume or a host path. Two servers in different containers do not see each other's
   * lock file, and would corrupt the data.
   */
  fence(volume: string): Promise<void> {
    return this.#stop((job) => job.volumes.includes(volume), `a task has started with ${volume}`);
  }

  async #stop(isAffected: (job: ActiveJob) => boolean, reason: string): Promise<void> {
    const affected = [...this.#jobs].filter(isAffected);
    for (const { canceled } of affected) canceled.abort(failed(reason));
    await Promise.all(affected.map(({ ended }) => ended));
    this.#recovery ??= this.#removeLeftovers().catch((error: unknown) => {
      this.#recovery = undefined;
      throw error;
    });
    await this.#recovery;
  }

  /** Containers outlive a daemon that is killed. */
  async #removeLeftovers(): Promise<void> {
    const { engine } = this.#options;
    const signal = AbortSignal.timeout(3 * STOP_GRACE_MS);
    const labeled = await engine.listContainers(STAND_IN_LABEL, signal);
    // A task can inherit the label from its image, but it has the ID of its node.
    for (const { Id, State } of labeled.filter(({ Config }) => Config.Labels?.[NODE_ID_LABEL] === '')) {
      if (State.Running) await engine.stopContainer(Id, STOP_GRACE_MS, signal);
      await engine.removeContainer(Id, signal);
    }
  }
}
