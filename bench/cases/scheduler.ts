import { assert } from '../../src/base/index.ts';
import { createLoops } from '../../src/control/index.ts';
import { scheduleLoop } from '../../src/control/placement/scheduler/index.ts';
import { pipeline } from '../../src/control/runtime/pipeline.ts';
import type { ServiceSpec } from '../../src/model/index.ts';
import type { Transaction } from '../../src/store/index.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import type { Bench } from '../runner/bench.ts';
import { collectGarbage } from '../runner/garbage.ts';
import { type Result, summarize } from '../runner/statistics.ts';
import type { CodecLog } from '../scheduler/codec-log.ts';
import { type Population, populateStore } from '../scheduler/fill.ts';
import { measureTiming, replay, settle, type Timing } from '../scheduler/schedule.ts';

/**
 * Cases with up to this many tasks run five rounds. Writing a million tasks takes half a minute, so larger cases run
 * two.
 */
const LARGE_TASK_COUNT = 200_000;
const ROUNDS = 5;
const LARGE_ROUNDS = 2;
/** The cases of a quick run, unless --only selects others. Every case fills four stores, which takes most of the time. */
const QUICK_CASES = /^1k x 10k |^1k x 100k 100 services$/;

/**
 * Measures the time from pending tasks in the store to assignments committed through the log codec. The baseline
 * commits the same assignments, precomputed.
 */
export const bench: Bench = {
  name: 'scheduler',
  description:
    'schedule pending tasks and commit them through the log codec in memory, in ms; baseline: the commits alone',
  async *run({ quick, only, progress, signal }) {
    for (const [name, population] of cases()) {
      if (signal.aborted) return;
      if (only !== undefined && !name.includes(only)) continue;
      if (quick && (only === undefined ? !QUICK_CASES.test(name) : population.tasks > LARGE_TASK_COUNT)) continue;
      progress(name);
      const rounds = quick ? 1 : population.tasks > LARGE_TASK_COUNT ? LARGE_ROUNDS : ROUNDS;
      yield* measureCase(name, rounds, population);
    }
    if (signal.aborted || (only !== undefined && !'cold start'.includes(only))) return;
    progress('cold start');
    yield* coldStart(quick ? 1_000 : 10_000, quick ? 100_000 : 1_000_000);
  },
};

type Placement = NonNullable<NonNullable<ServiceSpec['TaskTemplate']>['Placement']>;

const withPlacement = (Placement: Placement): Partial<ServiceSpec> => ({
  TaskTemplate: { Placement },
});
const spread = (SpreadDescriptor: string) => ({ Spread: { SpreadDescriptor } });

const variants: Readonly<Record<string, Partial<ServiceSpec>>> = {
  '': {},
  ', constraint': withPlacement({ Constraints: ['node.labels.zone==zone1'] }),
  ', spread': withPlacement({ Preferences: [spread('node.labels.zone'), spread('node.labels.rack')] }),
};

function* cases(): Iterable<readonly [string, Population]> {
  const sizes = [
    ['1k x 10k', 1_000, 10_000],
    ['1k x 100k', 1_000, 100_000],
    ['5k x 100k', 5_000, 100_000],
    ['100k x 1k', 100_000, 1_000],
    ['10k x 1M', 10_000, 1_000_000],
  ] as const;
  for (const [size, nodes, tasks] of sizes) {
    const services = { '1 service': 1, '100 services': 100, 'service per task': tasks };
    for (const [kind, count] of Object.entries(services))
      for (const [variant, spec] of Object.entries(variants))
        yield [`${size} ${kind}${variant}`, { nodes, tasks, services: count, spec, state: 'pending' }];
  }
}

/**
 * Measures one case. Every round uses fresh, identical stores, and the case and the baseline alternate in running
 * first.
 */
function measureCase(name: string, rounds: number, population: Population): readonly Result[] {
  const passes: (readonly Transaction[])[] = [];
  const measure = (onTransactions?: (transactions: readonly Transaction[]) => void) =>
    onFreshStore(population, (log) => {
      // The leader runs the scheduler in a pipeline, which combines the decisions of its loops into one log entry.
      const loop = pipeline('services', [scheduleLoop()]);
      loop.start(log.store);
      settle(loop, log, onTransactions);
    });
  const baseline = () => onFreshStore(population, (log) => replay(passes, log));
  const samples: Timing[] = [];
  const baselines: Timing[] = [];
  // An unmeasured warm-up round lets V8 optimize the hot code. It also records the decisions, which are the same in
  // every round.
  measure((transactions) => passes.push(transactions));
  baseline();
  for (let round = 0; round < rounds; round++) {
    if (round % 2 === 0) baselines.push(baseline());
    samples.push(measure());
    if (round % 2 === 1) baselines.push(baseline());
  }
  return [
    summarize({ bench: 'scheduler', case: name, unit: 'ms' }, samples.map(wallMs), baselines.map(wallMs)),
    summarize({ bench: 'scheduler', case: `${name}: CPU`, unit: 'ms' }, samples.map(cpuMs), baselines.map(cpuMs)),
  ];
}

const wallMs = (timing: Timing) => timing.wallMs;
const cpuMs = (timing: Timing) => timing.cpuMs;

function onFreshStore(population: Population, work: (log: CodecLog) => void): Timing {
  const log = populateStore(population);
  collectGarbage();
  const timing = measureTiming(() => work(log));
  for (const task of log.store.list('task')) assert(task.NodeID !== undefined, 'every task is assigned to a node');
  return timing;
}

/**
 * Measures a new leader whose control loops scan an already converged store until they are idle. The longest step is
 * the slowest single start or reconcile pass.
 */
function coldStart(nodes: number, tasks: number): readonly Result[] {
  const log = populateStore({ nodes, tasks, services: 100, state: 'running' });
  const random = new SeededRandom(1);
  const samples: Timing[] = [];
  const longest: number[] = [];
  for (let round = 0; round < 3; round++) {
    collectGarbage();
    const steps: Timing[] = [];
    for (const loop of createLoops()) {
      steps.push(measureTiming(() => loop.start(log.store)));
      do {
        const step = () => {
          const transactions = loop.reconcile(log.store, { now: log.storeTime, random });
          assert(transactions.length === 0, 'the cluster is already converged');
        };
        steps.push(measureTiming(step));
      } while (loop.nextDeadline() === Number.NEGATIVE_INFINITY);
    }
    samples.push({ wallMs: sum(steps.map(wallMs)), cpuMs: sum(steps.map(cpuMs)) });
    longest.push(Math.max(...steps.map(cpuMs)));
  }
  const name = `cold start ${nodes / 1_000}k x ${tasks / 1_000}k`;
  const caseInfo = (suffix: string) => ({ bench: 'scheduler', case: `${name}${suffix}`, unit: 'ms' }) as const;
  return [
    summarize(caseInfo(''), samples.map(wallMs)),
    summarize(caseInfo(': CPU'), samples.map(cpuMs)),
    summarize(caseInfo(': longest step'), longest),
  ];
}

const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0);
