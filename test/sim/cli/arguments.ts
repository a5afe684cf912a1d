import { parseArgs } from 'node:util';
import { namedPlans } from '../plan/index.ts';

export interface Arguments {
  readonly seeds: readonly [from: number, to: number];
  /** Length of the fault phase, in virtual minutes. Defaults to the plan's value. */
  readonly minutes: number | undefined;
  readonly plan: string | undefined;
  /** Number of managers. Used only when no plan is specified. */
  readonly managers: number;
  readonly trace: boolean;
  readonly selfTest: boolean;
  /** Restricts the self-test to these bugs. */
  readonly bugs: readonly string[];
  readonly shouldShrink: boolean;
  readonly requireCoverage: boolean;
  /** Path of the progress file with `--soak`, and undefined otherwise. */
  readonly soak: string | undefined;
  readonly json: boolean;
  readonly help: boolean;
  /** Number of worker threads. Defaults to one per CPU. */
  readonly threads: number | undefined;
}

export const usage = `npm run sim -- [--seed N | --seeds N | --seeds FROM-TO] [--minutes M] [--plan NAME | --plan FILE | --managers N] [--trace] [--no-shrink]
               [--require-coverage] [--json] [--threads N] | --self-test [--bug NAME …] [--threads N]
npm run sim -- --soak [--seeds N] [--minutes M] [--plan NAME | --plan FILE | --managers N] [--progress FILE] [--threads N]
Named plans: ${namedPlans.map(({ name }) => name).join(', ')}.
Exit codes: 0 success; 1 an invariant failed or coverage is incomplete; 2 invalid arguments or plan; 130 interrupted.
`;

const DEFAULT_SEEDS = 20;
const DEFAULT_SOAK_SEEDS = 10_000;

/**
 * Parses the command line.
 *
 * @throws {Error} If an argument is invalid.
 */
export function parseArguments(argv: readonly string[]): Arguments {
  const { values } = parseArgs({
    args: [...argv],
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
  if (values.seed !== undefined && values.seeds !== undefined)
    throw new Error('--seed and --seeds cannot be used together');
  const managers = Number(values.managers);
  if (!Number.isInteger(managers) || managers < 1 || managers > 7)
    throw new Error(`--managers must be an integer from 1 to 7, got ${values.managers}`);
  const minutes = values.minutes === undefined ? undefined : Number(values.minutes);
  if (minutes !== undefined && !(minutes > 0))
    throw new Error(`--minutes must be a positive number, got ${values.minutes}`);
  return {
    seeds:
      values.seed === undefined
        ? parseSeedRange(values.seeds, values.soak)
        : [parseSeed(values.seed), parseSeed(values.seed)],
    minutes,
    plan: values.plan,
    managers,
    trace: values.trace,
    selfTest: values['self-test'] || values.bug.length > 0,
    bugs: values.bug,
    shouldShrink: !values['no-shrink'],
    requireCoverage: values['require-coverage'],
    soak: values.soak ? values.progress : undefined,
    json: values.json,
    help: values.help,
    threads: values.threads === undefined ? undefined : parseThreads(values.threads),
  };
}

function parseSeedRange(text: string | undefined, isSoak: boolean): readonly [number, number] {
  if (text === undefined) return [1, isSoak ? DEFAULT_SOAK_SEEDS : DEFAULT_SEEDS];
  const [first = '', last] = text.split('-');
  const [from, to] = last === undefined ? [1, parseSeed(first)] : [parseSeed(first), parseSeed(last)];
  if (from > to) throw new Error(`--seeds ${text} is an empty range`);
  return [from, to];
}

function parseSeed(text: string): number {
  const value = Number(text);
  if (text === '' || !Number.isInteger(value) || value < 0)
    throw new Error(`a seed must be a non-negative integer, got ${text}`);
  return value;
}

function parseThreads(text: string): number {
  const threads = Number(text);
  if (!Number.isInteger(threads) || threads < 1) throw new Error(`--threads must be a positive integer, got ${text}`);
  return threads;
}
