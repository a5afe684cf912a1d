import { alternate, type BenchOptions, timed } from '../runner/bench.ts';
import { type Result, summarize } from '../runner/statistics.ts';
import { ApiBaseline } from './api-baseline.ts';
import type { Client } from './client.ts';
import { serviceSpec, Workload } from './workload.ts';

/** Creates the same containers without the daemon, for comparison. */
export interface Baseline {
  /** Creates and starts `count` containers. */
  create(count: number): Promise<void>;
  /** Stops and removes all containers. */
  remove(): Promise<void>;
  /**
   * Replaces all containers, `parallelism` at a time. Each new container starts after the old one has stopped. The old
   * containers are removed later, outside the measurement.
   */
  update?(parallelism: number): Promise<void>;
}

interface Context {
  readonly client: Client;
  readonly workload: Workload;
  /** Prefix for case names that identifies the engine, such as `embedded `. */
  readonly prefix: string;
  readonly baseline: Baseline | undefined;
  readonly options: BenchOptions;
}

interface Case {
  /** The names of the case's results, without the prefix. */
  readonly names: readonly string[];
  readonly run: (context: Context) => AsyncGenerator<Result>;
}

/** Replica counts, and the number of rounds in full and quick runs. Slower cases run fewer rounds. */
const sizes = [
  { count: 1, rounds: 20, quickRounds: 5, slowQuickRounds: 3 },
  { count: 10, rounds: 8, quickRounds: 1, slowQuickRounds: 1 },
  { count: 50, rounds: 4, quickRounds: 2, slowQuickRounds: 0 },
  { count: 100, rounds: 4, quickRounds: 0, slowQuickRounds: 0 },
];

/**
 * Returns the service lifecycle cases. On a slow engine (about 0.1 s per container), a quick run skips the longest
 * cases.
 */
export function lifecycleCases({ isSlow }: { readonly isSlow: boolean }): readonly Case[] {
  return [
    ...sizes.map((size) => ({
      names: [`create ${size.count}`, `remove ${size.count}`],
      run: (context: Context) =>
        createAndRemove(context, isSlow ? { ...size, quickRounds: size.slowQuickRounds } : size),
    })),
    ...[
      { name: 'update 20, parallelism 1', parallelism: 1, isQuick: false },
      { name: 'update 20, parallelism 4', parallelism: 4, isQuick: true },
    ].map((plan) => ({ names: [plan.name], run: (context: Context) => rollingUpdate(context, plan) })),
    { names: ['replace'], run: (context: Context) => replace(context, isSlow ? 3 : 5) },
  ];
}

/** Cases that measure API latency, independent of the engine. */
export const apiCases: readonly Case[] = [
  { names: ['GET /services'], run: list },
  { names: ['POST /services/create'], run: create },
];

/** Returns whether the `only` filter selects any of these cases. */
export function isSelected(cases: ReadonlyArray<Pick<Case, 'names'>>, prefix: string, { only }: BenchOptions): boolean {
  return only === undefined || cases.some(({ names }) => names.some((name) => `${prefix}${name}`.includes(only)));
}

/** Runs the selected cases sequentially. */
export async function* runCases(
  cases: readonly Case[],
  client: Client,
  prefix: string,
  options: BenchOptions,
  baseline?: Baseline,
): AsyncGenerator<Result> {
  const context = { client, workload: new Workload(client), prefix, baseline, options };
  for (const benchCase of cases) {
    if (options.signal.aborted) return;
    if (isSelected([benchCase], prefix, options)) yield* benchCase.run(context);
  }
}

let serial = 0;
const nextName = () => `bench-${process.pid}-${serial++}`;

const result = (context: Context, name: string, samples: readonly number[], baseline?: readonly number[]): Result =>
  summarize({ bench: 'lifecycle', case: `${context.prefix}${name}`, unit: 'ms' }, samples, baseline);

async function* createAndRemove(
  context: Context,
  size: Omit<(typeof sizes)[number], 'slowQuickRounds'>,
): AsyncGenerator<Result> {
  const { prefix, workload, baseline, options } = context;
  const { count } = size;
  const total = options.quick ? size.quickRounds : size.rounds;
  if (total === 0) return;
  // Round -1 is an unmeasured warm-up for both the daemon and the baseline. In a quick run, only the smallest size has
  // one.
  const first = options.quick && count > 1 ? 0 : -1;
  const create = { samples: [] as number[], baseline: [] as number[] };
  const remove = { samples: [] as number[], baseline: [] as number[] };
  for (let round = first; round < total && !options.signal.aborted; round++) {
    options.progress(`${prefix}create ${count}: ${round + 1} of ${total}`);
    // Alternate the order, so that neither side always runs with warmer caches.
    const earlyBaseline = round % 2 !== 0 && baseline !== undefined ? await baselineRound(baseline, count) : undefined;
    const [created, removed] = await daemonRound(workload, count);
    const baselineTimes = earlyBaseline ?? (baseline === undefined ? undefined : await baselineRound(baseline, count));
    if (round < 0) continue;
    create.samples.push(created);
    remove.samples.push(removed);
    if (baselineTimes === undefined) continue;
    create.baseline.push(baselineTimes[0]);
    remove.baseline.push(baselineTimes[1]);
  }
  if (create.samples.length === 0) return;
  const baselineTimes = (kind: typeof create) => (baseline === undefined ? undefined : kind.baseline);
  yield result(context, `create ${count}`, create.samples, baselineTimes(create));
  yield result(context, `remove ${count}`, remove.samples, baselineTimes(remove));
}

async function daemonRound(workload: Workload, count: number): Promise<readonly [number, number]> {
  const name = nextName();
  const created = await timed(() => workload.createAndWait({ name, replicas: count }));
  return [created, await timed(() => workload.removeAndWait(name))];
}

async function baselineRound(baseline: Baseline, count: number): Promise<readonly [number, number]> {
  const created = await timed(() => baseline.create(count));
  return [created, await timed(() => baseline.remove())];
}

interface UpdatePlan {
  readonly name: string;
  readonly parallelism: number;
  readonly isQuick: boolean;
}

async function* rollingUpdate(context: Context, { name, parallelism, isQuick }: UpdatePlan): AsyncGenerator<Result> {
  const { prefix, workload, options } = context;
  if (options.quick && !isQuick) return;
  const replicas = 20;
  const service = nextName();
  const samples: number[] = [];
  // A quick run skips the baseline to save time.
  const baseline = options.quick ? undefined : await startUpdateBaseline(context.baseline, replicas, parallelism);
  const baselineTimes: number[] = [];
  await workload.createAndWait({ name: service, replicas, parallelism });
  try {
    for (let round = 0; round < (options.quick ? 1 : 3) && !options.signal.aborted; round++) {
      options.progress(`${prefix}${name}: ${round + 1}`);
      if (baseline !== undefined) baselineTimes.push(await timed(baseline.update));
      samples.push(
        await timed(() => workload.updateAndWait({ name: service, replicas, parallelism, env: [`ROUND=${round}`] })),
      );
    }
  } finally {
    await workload.removeAndWait(service);
    await baseline?.cleanUp();
  }
  if (samples.length > 0) yield result(context, name, samples, baseline && baselineTimes);
}

/** Starts the baseline containers for a rolling update. Returns undefined if the baseline does not support updates. */
async function startUpdateBaseline(baseline: Baseline | undefined, replicas: number, parallelism: number) {
  if (baseline?.update === undefined) return undefined;
  await baseline.create(replicas);
  return { update: () => baseline.update?.(parallelism) ?? Promise.resolve(), cleanUp: () => baseline.remove() };
}

async function* replace(context: Context, quickRounds: number): AsyncGenerator<Result> {
  const { prefix, workload, options } = context;
  const service = nextName();
  const samples: number[] = [];
  await workload.createAndWait({ name: service, replicas: 1, restartDelayNs: 0 });
  try {
    for (let round = -1; round < (options.quick ? quickRounds : 20) && !options.signal.aborted; round++) {
      options.progress(`${prefix}replace: ${round + 1}`);
      const sample = await timed(() => workload.killAndWait(service));
      if (round >= 0) samples.push(sample);
    }
  } finally {
    await workload.removeAndWait(service);
  }
  if (samples.length > 0) yield result(context, 'replace', samples);
}

/**
 * The number of measured requests. They are sent sequentially on a keep-alive connection, as a script would send them.
 */
const requestCount = ({ options }: Context) => (options.quick ? 200 : 1000);
/**
 * Unmeasured warm-up requests. The first requests take twice as long, until V8 has optimized the code after a few
 * hundred. A real daemon runs for months.
 */
const WARM_UP_CALLS = 500;

async function* list(context: Context): AsyncGenerator<Result> {
  const { client } = context;
  const service = nextName();
  await client.call('POST', '/services/create', serviceSpec({ name: service, replicas: 0 }));
  try {
    const responseBody = JSON.stringify(await client.call('GET', '/services'));
    yield* measureRequests(context, 'GET /services', responseBody, (target) => target.call('GET', '/services'));
  } finally {
    await client.status('DELETE', `/services/${service}`);
  }
}

async function* create(context: Context): AsyncGenerator<Result> {
  const { client } = context;
  const created: string[] = [];
  try {
    yield* measureRequests(context, 'POST /services/create', '', (target) => {
      const name = nextName();
      if (target === client) created.push(name);
      return target.call('POST', '/services/create', serviceSpec({ name, replicas: 0 }));
    });
  } finally {
    for (const name of created) await client.status('DELETE', `/services/${name}`);
  }
}

/**
 * Alternates a request to the daemon with the same request to a stub server. The stub returns `responseBody` for a GET.
 */
async function* measureRequests(
  context: Context,
  name: string,
  responseBody: string,
  call: (target: Client) => Promise<unknown>,
): AsyncGenerator<Result> {
  const { client, options } = context;
  options.progress(name);
  const baseline = await ApiBaseline.open(responseBody);
  try {
    const pair = { measure: () => timed(() => call(client)), baseline: () => timed(() => call(baseline.client)) };
    await alternate(WARM_UP_CALLS, pair, options.signal);
    const { samples, baseline: baselineTimes } = await alternate(requestCount(context), pair, options.signal);
    if (samples.length > 0) yield result(context, name, samples, baselineTimes);
  } finally {
    await baseline.close();
  }
}
