import { availableParallelism } from 'node:os';
import { extname } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { Worker } from 'node:worker_threads';
import type { Plan } from '../plan/index.ts';
import type { Job, JobResult } from './job.ts';

/**
 * Jobs per thread that may be queued beyond the one being awaited, so that one slow seed does not leave threads idle.
 */
const LOOKAHEAD_PER_THREAD = 8;

/**
 * V8 semi-space size in MB. Events allocate many short-lived objects, which the collector would copy needlessly in a
 * smaller space.
 */
const SEMI_SPACE_MB = 32;

/** Initial V8 old-space size in MB. A run leaves about 20 MB, all of which is garbage when the run ends. */
const OLD_SPACE_MB = 300;

/**
 * The real time that one job may take, in addition to the simulated duration of its fault phase. A run detects a
 * livelock between events by itself, but not a loop that never yields.
 */
const JOB_TIMEOUT_MS = 10 * 60_000;

/** The worker script is next to this file, both in the source tree and in the bundle. */
const WORKER_URL = new URL(`./worker${extname(import.meta.url)}`, import.meta.url);

export interface PoolOptions {
  readonly plan: Plan;
  /** Number of worker threads. Defaults to one per CPU. */
  readonly threads?: number | undefined;
  readonly signal: AbortSignal;
  /** The iteration throws if one job takes longer than this. */
  readonly jobTimeoutMs?: number;
}

/**
 * Runs jobs on a pool of worker threads. Results are yielded in job order, so the output does not depend on thread
 * timing. Aborting the signal terminates the threads and ends the iteration.
 */
export async function* runJobs(jobs: Iterable<Job>, options: PoolOptions): AsyncGenerator<JobResult> {
  const { plan, threads = availableParallelism(), signal, jobTimeoutMs = JOB_TIMEOUT_MS + plan.faultPhaseMs } = options;
  // V8 reads these flags when a thread starts. Letting the heap grow to these sizes by itself is 10-20% slower.
  setFlagsFromString(`--min-semi-space-size=${SEMI_SPACE_MB}`);
  setFlagsFromString(`--initial-old-space-size=${OLD_SPACE_MB}`);
  const workers = Array.from({ length: threads }, () => new PoolWorker(plan));
  const idle = [...workers];
  const waiters: ((worker: PoolWorker) => void)[] = [];
  const dispatch = async (job: Job): Promise<JobResult | undefined> => {
    const worker = idle.pop() ?? (await new Promise<PoolWorker>((resolve) => waiters.push(resolve)));
    try {
      return await worker.run(job, jobTimeoutMs);
    } finally {
      const next = waiters.shift();
      if (next === undefined) idle.push(worker);
      else next(worker);
    }
  };
  const terminate = () => Promise.all(workers.map((worker) => worker.terminate()));
  signal.addEventListener('abort', terminate, { once: true });
  const pending: Promise<JobResult | undefined>[] = [];
  try {
    for (const job of jobs) {
      if (signal.aborted) return;
      const result = dispatch(job);
      // The promise is awaited later, in job order. Avoid an unhandled rejection until then.
      result.catch(() => undefined);
      pending.push(result);
      if (pending.length < threads * LOOKAHEAD_PER_THREAD) continue;
      const first = await pending.shift();
      if (first === undefined) return;
      yield first;
    }
    for (const remaining of pending) {
      const result = await remaining;
      if (result === undefined) return;
      yield result;
    }
  } finally {
    signal.removeEventListener('abort', terminate);
    await terminate();
  }
}

/** A worker thread that runs one job at a time. */
class PoolWorker {
  readonly #worker: Worker;
  #inFlight: { resolve: (result: JobResult | undefined) => void; reject: (error: unknown) => void } | undefined;
  #hasExited = false;

  constructor(plan: Plan) {
    this.#worker = new Worker(WORKER_URL, {
      workerData: { plan },
      // V8 sizes the young generation as three semi-spaces.
      resourceLimits: { maxYoungGenerationSizeMb: 3 * SEMI_SPACE_MB },
    });
    this.#worker.on('message', (result: JobResult) => this.#inFlight?.resolve(result));
    this.#worker.on('error', (error) => this.#inFlight?.reject(error));
    this.#worker.on('exit', () => {
      this.#hasExited = true;
      this.#inFlight?.resolve(undefined);
    });
  }

  /** Resolves to `undefined` if the thread was terminated. After the timeout, it terminates the thread and rejects. */
  run(job: Job, timeoutMs: number): Promise<JobResult | undefined> {
    if (this.#hasExited) return Promise.resolve(undefined);
    const result = Promise.withResolvers<JobResult | undefined>();
    const timer = setTimeout(() => {
      const name = job.kind === 'seed' ? `seed ${job.seed}` : `the search for bug ${job.name}`;
      result.reject(new Error(`${name} did not finish within ${timeoutMs} ms`));
      void this.terminate();
    }, timeoutMs);
    this.#inFlight = result;
    this.#worker.postMessage(job);
    return result.promise.finally(() => clearTimeout(timer));
  }

  async terminate(): Promise<void> {
    await this.#worker.terminate();
  }
}
