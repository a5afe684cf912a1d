import { type Bug, bugs, seamsWith, withOften } from '../bugs/index.ts';
import { atItsLargest, clusterPlan, drawScenario, type Plan, type Scenario } from '../plan/index.ts';
import { type RunResult, runScenario } from '../run.ts';

/** A bug that so many seeds do not find is not found. */
export const MAX_BUG_SEEDS = 100;

/** What one player does: play a seed, or play seeds with a bug put in until one finds it. Passes between threads. */
export type Job =
  | { readonly kind: 'seed'; readonly seed: number }
  | { readonly kind: 'bug'; readonly name: string; readonly from: number };

export type Played =
  | { readonly kind: 'seed'; readonly result: RunResult; readonly elapsedMs: number }
  | { readonly kind: 'bug'; readonly search: BugSearch; readonly elapsedMs: number };

export interface BugSearch {
  readonly name: string;
  /** The first run in which an invariant failed that holds without the bug. */
  readonly found: RunResult | undefined;
  /** Runs of seeds that fail without any bug, and no later: they say nothing of it. */
  readonly broken: readonly RunResult[];
}

/** Does the jobs of one plan on this thread, and remembers what the plan's seeds come to without any bug. */
export class Playing {
  readonly #plan: Plan;
  /** By seed, length and emphasis. */
  readonly #withoutBug = new Map<string, { readonly result: RunResult; readonly untilMs: number }>();

  constructor(plan: Plan) {
    this.#plan = plan;
  }

  async play(job: Job): Promise<Played> {
    const began = performance.now();
    const done =
      job.kind === 'seed'
        ? { kind: job.kind, result: await runScenario({ scenario: drawScenario(this.#plan, job.seed) }) }
        : { kind: job.kind, search: await this.#searchFor(job) };
    return { ...done, elapsedMs: performance.now() - began };
  }

  async #searchFor({ name, from }: Extract<Job, { kind: 'bug' }>): Promise<BugSearch> {
    const bug = bugs.find((one) => one.name === name);
    const broken: RunResult[] = [];
    if (bug === undefined) return { name, found: undefined, broken };
    const usual = bug.managers === undefined ? this.#plan : clusterPlan(bug.managers);
    const { turmoilMs = usual.turmoilMs } = bug;
    const plan = withOften(atItsLargest({ ...usual, turmoilMs }), bug.often);
    for (const seed of seedsFor(bug, from)) {
      const scenario = drawScenario(plan, seed);
      const result = await runScenario({ scenario, seams: seamsWith(bug, seed) });
      if (result.failure === undefined) continue;
      const key = `${seed} ${turmoilMs} ${bug.managers ?? ''} ${bug.often?.join(' ') ?? ''}`;
      const without = await this.#playWithoutBug(key, scenario, result.failure.atMs);
      if (without === undefined) return { name, found: result, broken };
      broken.push(without);
    }
    return { name, found: undefined, broken };
  }

  /** The run of the scenario as it is, where it fails up to this time; most is known, and no later than the bug's own failure matters. */
  async #playWithoutBug(key: string, scenario: Scenario, untilMs: number): Promise<RunResult | undefined> {
    let known = this.#withoutBug.get(key);
    if (known === undefined || (known.result.failure === undefined && known.untilMs < untilMs)) {
      known = { result: await runScenario({ scenario, untilMs }), untilMs };
      this.#withoutBug.set(key, known);
    }
    const { failure } = known.result;
    return failure !== undefined && failure.atMs <= untilMs ? known.result : undefined;
  }
}

function* seedsFor({ seed: known }: Bug, from: number): Generator<number> {
  if (known !== undefined) yield known;
  for (let seed = from; seed < from + MAX_BUG_SEEDS; seed++) if (seed !== known) yield seed;
}
