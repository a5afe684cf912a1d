import { parseArgs } from 'node:util';
import { namedPlans } from '../plan/index.ts';

export interface Arguments {
  readonly seeds: readonly [from: number, to: number];
  /** Virtual minutes of faults and requests; the plan's own unless given. */
  readonly minutes: number | undefined;
  readonly plan: string | undefined;
  /** Of the cluster, where no plan is given. */
  readonly managers: number;
  readonly trace: boolean;
  readonly selfTest: boolean;
  /** Only these bugs of the self-test. */
  readonly bugs: readonly string[];
  readonly shrinks: boolean;
  readonly requireCoverage: boolean;
  /** Where `npm run soak` keeps its progress; absent for `npm run sim`. */
  readonly soak: string | undefined;
  readonly json: boolean;
  readonly help: boolean;
  /** Threads that play; one for each processor unless given. */
  readonly threads: number | undefined;
}

export const usage = `npm run sim -- [--seed N | --seeds N | --seeds FROM-TO] [--minutes M] [--plan NAME | --plan FILE | --managers N] [--trace] [--no-shrink]
               [--require-coverage] [--json] [--threads N] | --self-test [--bug NAME …] [--threads N]
npm run soak -- [--seeds N] [--minutes M] [--plan NAME | --plan FILE | --managers N] [--progress FILE] [--threads N]
Plans with names: ${namedPlans.map(({ name }) => name).join(', ')}.
Exit code 0: all held; 1: something failed, or was never reached; 2: wrong arguments or plan; 130: interrupted.
`;

const DEFAULT_SEEDS = 20;
const DEFAULT_SOAK_SEEDS = 10_000;

/** Reads the command line; throws an `Error` that says what is wrong with it. */
export function parseArguments(given: readonly string[]): Arguments {
  const { values } = parseArgs({
    args: [...given],
    options: {
      seed: { type: 'string' },
      seeds: { type: 'string' },
      minutes: { type: 'string' },
      plan: { type: 'string' },
      managers: { type: 'string', default: '1' },
      trace: { type: 'boolean', default: false },
      'no-shrink': { type: 'boolean', default: false },
      'self-test': { type: 'boolean', default: false },
      bug: { type: 'string', multiple: true, default: [] },
      'require-coverage': { type: 'boolean', default: false },
      json: { type: 'boolean', default: false },
      help: { type: 'boolean', short: 'h', default: false },
      threads: { type: 'string' },
      soak: { type: 'boolean', default: false },
      progress: { type: 'string', default: 'soak-progress.json' },
    },
  });
  if (values.seed !== undefined && values.seeds !== undefined) throw new Error('--seed and --seeds exclude each other');
  const managers = Number(values.managers);
  if (!Number.isInteger(managers) || managers < 1 || managers > 7)
    throw new Error(`--managers takes a number from 1 to 7, not ${values.managers}`);
  const minutes = values.minutes === undefined ? undefined : Number(values.minutes);
  if (minutes !== undefined && !(minutes > 0))
    throw new Error(`--minutes takes a positive number, not ${values.minutes}`);
  return {
    seeds: values.seed === undefined ? seedsOf(values.seeds, values.soak) : [number(values.seed), number(values.seed)],
    minutes,
    plan: values.plan,
    managers,
    trace: values.trace,
    selfTest: values['self-test'] || values.bug.length > 0,
    bugs: values.bug,
    shrinks: !values['no-shrink'],
    requireCoverage: values['require-coverage'],
    soak: values.soak ? values.progress : undefined,
    json: values.json,
    help: values.help,
    threads: values.threads === undefined ? undefined : threadsOf(values.threads),
  };
}

function seedsOf(text: string | undefined, isSoak: boolean): readonly [number, number] {
  if (text === undefined) return [1, isSoak ? DEFAULT_SOAK_SEEDS : DEFAULT_SEEDS];
  const [first = '', last] = text.split('-');
  const [from, to] = last === undefined ? [1, number(first)] : [number(first), number(last)];
  if (from > to) throw new Error(`--seeds ${text} names no seed`);
  return [from, to];
}

function number(text: string): number {
  const value = Number(text);
  if (text === '' || !Number.isInteger(value) || value < 0) throw new Error(`a seed is a whole number, not ${text}`);
  return value;
}

function threadsOf(text: string): number {
  const threads = Number(text);
  if (!Number.isInteger(threads) || threads < 1) throw new Error(`--threads takes a number from 1 up, not ${text}`);
  return threads;
}
