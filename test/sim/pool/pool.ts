import { availableParallelism } from 'node:os';
import { extname } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { Worker } from 'node:worker_threads';
import type { Plan } from '../plan/index.ts';
import type { Job, Played } from './job.ts';

/** Jobs that may be ahead of the one whose result is awaited, for each thread: one slow seed holds nobody up. */
const AHEAD = 8;

/** Half of the room for young objects, MB: events leave many, and with less of it the collector copies what would die soon. */
const SEMI_SPACE_MB = 32;

/** Old objects before the collector looks at them for the first time, MB: a run leaves 20, and all of it is garbage once it is over. */
const OLD_MB = 300;

/** Beside this file among the sources, and beside the bundle that holds it. */
const PLAYER = new URL(`./worker${extname(import.meta.url)}`, import.meta.url);

export interface CrewOptions {
  readonly plan: Plan;
  /** Threads; one for each processor unless given. */
  readonly threads?: number | undefined;
  readonly signal: AbortSignal;
}

/**
 * Does jobs on several threads and gives what came of them in the order of the jobs, so that it does not depend on who was faster. A
 * signal that fires ends the threads and the list.
 */
export async function* playAll(jobs: Iterable<Job>, options: CrewOptions): AsyncGenerator<Played> {
  const { plan, threads = availableParallelism(), signal } = options;
  // Read by V8 when a thread begins: one that grows to these sizes by itself takes a tenth more time, or two.
  setFlagsFromString(`--min-semi-space-size=${SEMI_SPACE_MB}`);
  setFlagsFromString(`--initial-old-space-size=${OLD_MB}`);
  const players = Array.from({ length: threads }, () => new Player(plan));
  const idle = [...players];
  const wanted: ((player: Player) => void)[] = [];
  const begin = async (job: Job): Promise<Played | undefined> => {
    const player = idle.pop() ?? (await new Promise<Player>((resolve) => wanted.push(resolve)));
    try {
      return await player.play(job);
    } finally {
      const next = wanted.shift();
      if (next === undefined) idle.push(player);
      else next(player);
    }
  };
  const end = () => Promise.all(players.map((player) => player.end()));
  signal.addEventListener('abort', end, { once: true });
  const ahead: Promise<Played | undefined>[] = [];
  try {
    for (const job of jobs) {
      if (signal.aborted) return;
      const played = begin(job);
      // Awaited in its turn; until then an error is nobody's.
      played.catch(() => undefined);
      ahead.push(played);
      if (ahead.length < threads * AHEAD) continue;
      const first = await ahead.shift();
      if (first === undefined) return;
      yield first;
    }
    for (const rest of ahead) {
      const played = await rest;
      if (played === undefined) return;
      yield played;
    }
  } finally {
    signal.removeEventListener('abort', end);
    await end();
  }
}

/** A thread that plays one job at a time. */
class Player {
  readonly #worker: Worker;
  #underWay: { resolve: (played: Played | undefined) => void; reject: (error: unknown) => void } | undefined;
  #hasEnded = false;

  constructor(plan: Plan) {
    this.#worker = new Worker(PLAYER, {
      workerData: { plan },
      // V8 counts the room for young objects as three half spaces.
      resourceLimits: { maxYoungGenerationSizeMb: 3 * SEMI_SPACE_MB },
    });
    this.#worker.on('message', (played: Played) => this.#underWay?.resolve(played));
    this.#worker.on('error', (error) => this.#underWay?.reject(error));
    this.#worker.on('exit', () => {
      this.#hasEnded = true;
      this.#underWay?.resolve(undefined);
    });
  }

  /** `undefined` when the thread was ended. */
  play(job: Job): Promise<Played | undefined> {
    if (this.#hasEnded) return Promise.resolve(undefined);
    return new Promise((resolve, reject) => {
      this.#underWay = { resolve, reject };
      this.#worker.postMessage(job);
    });
  }

  async end(): Promise<void> {
    await this.#worker.terminate();
  }
}
