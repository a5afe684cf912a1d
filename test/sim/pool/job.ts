import { type Bug, bugs, emphasizeFaults, seamsWith } from '../bugs/index.ts';
import { clusterPlan, generateScenario, type Plan, type Scenario, withMaxSizes } from '../plan/index.ts';
import { type RunResult, runScenario } from '../run.ts';

/** Number of seeds to try before an injected bug counts as undetected. */
const MAX_BUG_SEEDS = 100;

/** A unit of work for a worker thread: run one seed, or run seeds with an injected bug until one detects it. */
export type Job =
  | { readonly kind: 'seed'; readonly seed: number }
  | { readonly kind: 'bug'; readonly name: string; readonly from: number };

export type JobResult =
  | { readonly kind: 'seed'; readonly result: RunResult; readonly elapsedMs: number }
  | { readonly kind: 'bug'; readonly search: BugSearch; readonly elapsedMs: number };

export interface BugSearch {
  readonly name: string;
  /** The first run that violated an invariant which holds without the bug. */
  readonly found: RunResult | undefined;
  /**
   * Runs that also fail without the bug, at the same time or earlier. They are not evidence that the bug was detected.
   */
  readonly baselineFailures: readonly RunResult[];
}

/** Runs the jobs of one plan on the current thread and caches the baseline (bug-free) result of each seed. */
export class JobRunner {
  readonly #plan: Plan;
  /** Keyed by seed, duration, plan name and emphasized faults. */
  readonly #baselines = new Map<string, { readonly result: RunResult; readonly untilMs: number }>();

  constructor(plan: Plan) {
    this.#plan = plan;
  }

  async run(job: Job): Promise<JobResult> {
    const startedAt = performance.now();
    const done =
      job.kind === 'seed'
        ? { kind: job.kind, result: await runScenario({ scenario: generateScenario(this.#plan, job.seed) }) }
        : { kind: job.kind, search: await this.#searchForBug(job) };
    return { ...done, elapsedMs: performance.now() - startedAt };
  }

  async #searchForBug({ name, from }: Extract<Job, { kind: 'bug' }>): Promise<BugSearch> {
    const bug = bugs.find((candidate) => candidate.name === name);
    const baselineFailures: RunResult[] = [];
    if (bug === undefined) return { name, found: undefined, baselineFailures };
    const basePlan = bug.plan ?? (bug.managers === undefined ? this.#plan : clusterPlan(bug.managers));
    const { faultPhaseMs = basePlan.faultPhaseMs } = bug;
    const plan = emphasizeFaults(withMaxSizes({ ...basePlan, faultPhaseMs }), bug.emphasizedFaults);
    for (const seed of seedsFor(bug, from)) {
      const scenario = generateScenario(plan, seed);
      const result = await runScenario({ scenario, seams: seamsWith(bug, seed) });
      if (!result.failure?.text.includes(bug.symptom ?? '')) continue;
      const key = `${seed} ${faultPhaseMs} ${plan.name} ${bug.emphasizedFaults?.join(' ') ?? ''}`;
      const baseline = await this.#runBaseline(key, scenario, result.failure.atMs);
      if (baseline === undefined) return { name, found: result, baselineFailures };
      baselineFailures.push(baseline);
    }
    return { name, found: undefined, baselineFailures };
  }

  /**
   * Returns the bug-free run of the scenario if it fails by `untilMs`. Failures later than the one caused by the bug
   * are irrelevant.
   */
  async #runBaseline(key: string, scenario: Scenario, untilMs: number): Promise<RunResult | undefined> {
    let cached = this.#baselines.get(key);
    if (cached === undefined || (cached.result.failure === undefined && cached.untilMs < untilMs)) {
      cached = { result: await runScenario({ scenario, untilMs }), untilMs };
      this.#baselines.set(key, cached);
    }
    const { failure } = cached.result;
    return failure !== undefined && failure.atMs <= untilMs ? cached.result : undefined;
  }
}

function* seedsFor({ seed: knownSeed }: Bug, from: number): Generator<number> {
  if (knownSeed !== undefined) yield knownSeed;
  for (let seed = from; seed < from + MAX_BUG_SEEDS; seed++) if (seed !== knownSeed) yield seed;
}
