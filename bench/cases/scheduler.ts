import { assert } from '../../src/base/index.ts';
import { createLoops } from '../../src/control/index.ts';
import { pipeline } from '../../src/control/runtime/pipeline.ts';
import { scheduleLoop } from '../../src/control/scheduler/index.ts';
import type { ServiceSpec } from '../../src/model/index.ts';
import type { Transaction } from '../../src/store/index.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import type { Bench } from '../runner/bench.ts';
import { collectGarbage } from '../runner/garbage.ts';
import { type Result, summarise } from '../runner/statistics.ts';
import type { CodecLog } from '../scheduler/codec-log.ts';
import { filled, type Population } from '../scheduler/fill.ts';
import { replay, settle, type Took, took } from '../scheduler/schedule.ts';

/** Tasks up to which a case is measured five times; a million take half a minute to write, and are measured twice. */
const MANY = 200_000;
const ROUNDS = 5;
const ROUNDS_OF_MANY = 2;
/** The cases of a quick run, unless --only selects others. Every case fills four stores, which takes most of the time. */
const QUICK_CASES = /^1k x 10k |^1k x 100k hundred$/;

/** From tasks in the store to assignments committed through the log's codec, beside committing the same assignments ready-made. */
export const bench: Bench = {
  name: 'scheduler',
  about: 'placing pending tasks on nodes, committed through the codec of the log in memory, ms; floor: only committing',
  async *run({ quick, host, only, progress, signal }) {
    if (host !== undefined) return;
    for (const [name, population] of cases()) {
      if (signal.aborted) return;
      if (only !== undefined && !name.includes(only)) continue;
      if (quick && (only === undefined ? !QUICK_CASES.test(name) : population.tasks > MANY)) continue;
      progress(name);
      const rounds = quick ? 1 : population.tasks > MANY ? ROUNDS_OF_MANY : ROUNDS;
      yield* measured(name, rounds, population);
    }
    if (signal.aborted || (only !== undefined && !'cold start'.includes(only))) return;
    progress('cold start');
    yield* coldStart(quick ? 1_000 : 10_000, quick ? 100_000 : 1_000_000);
  },
};

type Placement = NonNullable<NonNullable<ServiceSpec['TaskTemplate']>['Placement']>;

const placing = (Placement: Placement): Partial<ServiceSpec> => ({
  TaskTemplate: { Placement },
});
const spread = (SpreadDescriptor: string) => ({ Spread: { SpreadDescriptor } });

const variants: Readonly<Record<string, Partial<ServiceSpec>>> = {
  '': {},
  ', constraint': placing({ Constraints: ['node.labels.zone==zone1'] }),
  ', spread': placing({ Preferences: [spread('node.labels.zone'), spread('node.labels.rack')] }),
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
    const services = { one: 1, hundred: 100, single: tasks };
    for (const [kind, count] of Object.entries(services))
      for (const [variant, spec] of Object.entries(variants))
        yield [`${size} ${kind}${variant}`, { nodes, tasks, services: count, spec, state: 'pending' }];
  }
}

/** Each round on stores of its own, made in the same way; which of the two comes first alternates. */
function measured(name: string, rounds: number, population: Population): readonly Result[] {
  const acts: (readonly Transaction[])[] = [];
  const measure = (keep?: (decided: readonly Transaction[]) => void) =>
    onFreshStore(population, (log) => {
      // As the leader runs it: in a pipeline, which collects what its loops decide into one log entry.
      const loop = pipeline('services', [scheduleLoop()]);
      loop.start(log.store);
      settle(loop, log, keep);
    });
  const floor = () => onFreshStore(population, (log) => replay(acts, log));
  const samples: Took[] = [];
  const floors: Took[] = [];
  // Not counted: the engine compiles what is hot. What is decided is the same each time.
  measure((decided) => acts.push(decided));
  floor();
  for (let round = 0; round < rounds; round++) {
    if (round % 2 === 0) floors.push(floor());
    samples.push(measure());
    if (round % 2 === 1) floors.push(floor());
  }
  return [
    summarise({ bench: 'scheduler', case: name, unit: 'ms' }, samples.map(realMs), floors.map(realMs)),
    summarise(
      { bench: 'scheduler', case: `${name}: processor`, unit: 'ms' },
      samples.map(processorMs),
      floors.map(processorMs),
    ),
  ];
}

const realMs = (took: Took) => took.realMs;
const processorMs = (took: Took) => took.processorMs;

function onFreshStore(population: Population, work: (log: CodecLog) => void): Took {
  const log = filled(population);
  collectGarbage();
  const taken = took(() => work(log));
  for (const task of log.store.list('task')) assert(task.NodeID !== undefined, 'every task has its place');
  return taken;
}

/** A new leader: all its loops read what there is until they rest. Nothing is to be done. The longest step is one act of theirs. */
function coldStart(nodes: number, tasks: number): readonly Result[] {
  const log = filled({ nodes, tasks, services: 100, state: 'running' });
  const random = new SeededRandom(1);
  const samples: Took[] = [];
  const longest: number[] = [];
  for (let round = 0; round < 3; round++) {
    collectGarbage();
    const steps: Took[] = [];
    for (const loop of createLoops()) {
      steps.push(took(() => loop.start(log.store)));
      do {
        const step = () => {
          const decided = loop.act(log.store, { now: log.storeTime, random });
          assert(decided.length === 0, 'there is nothing to do');
        };
        steps.push(took(step));
      } while (loop.nextDeadline() === Number.NEGATIVE_INFINITY);
    }
    samples.push({ realMs: sum(steps.map(realMs)), processorMs: sum(steps.map(processorMs)) });
    longest.push(Math.max(...steps.map(processorMs)));
  }
  const name = `cold start ${nodes / 1_000}k x ${tasks / 1_000}k`;
  const of = (what: string) => ({ bench: 'scheduler', case: `${name}${what}`, unit: 'ms' }) as const;
  return [
    summarise(of(''), samples.map(realMs)),
    summarise(of(': processor'), samples.map(processorMs)),
    summarise(of(': longest step'), longest),
  ];
}

const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0);
