import type { ChildProcess } from 'node:child_process';
import { ByHand } from '../dataplane/baseline.ts';
import { BusyNode } from '../dataplane/change.ts';
import { type Load, latency, requests, reusePorts, serve, throughput, untilServed } from '../dataplane/load.ts';
import { type FirstAnswers, Newcomer } from '../dataplane/new-node.ts';
import { THROUGHPUT_PORT, type Ways } from '../dataplane/paths.ts';
import { Product } from '../dataplane/product.ts';
import { alternate, type Bench, type BenchOptions, timed } from '../runner/bench.ts';
import { type Result, summarise } from '../runner/statistics.ts';

const ROUNDS = 15;
const QUICK_ROUNDS = 2;
/** Many and short: a shared processor changes its speed within seconds, and both of a pair are to meet the same. */
const WAY_ROUNDS = 45;
const SECONDS = 1;

interface WayCase {
  readonly name: string;
  readonly way: keyof Ways;
  /** None: how many bytes a connection carries. */
  readonly load?: Omit<Load, 'seconds'>;
  /** How long a request takes, and not how many there are. */
  readonly isLatency?: boolean;
}

const wayCases: readonly WayCase[] = [
  { name: 'overlay throughput', way: 'overlay' },
  { name: 'vip throughput', way: 'vip' },
  { name: 'mesh local throughput', way: 'meshLocal' },
  { name: 'mesh remote throughput', way: 'meshRemote' },
  { name: 'overlay requests', way: 'overlay', load: {} },
  { name: 'vip requests', way: 'vip', load: {} },
  { name: 'vip connections', way: 'vip', load: { isEachNew: true } },
  { name: 'mesh local requests', way: 'meshLocal', load: {} },
  { name: 'mesh local connections', way: 'meshLocal', load: { isEachNew: true } },
  { name: 'mesh remote requests', way: 'meshRemote', load: {} },
  { name: 'mesh remote connections', way: 'meshRemote', load: { isEachNew: true } },
  { name: 'overlay latency', way: 'overlay', load: { connections: 1 }, isLatency: true },
  { name: 'vip latency', way: 'vip', load: { connections: 1 }, isLatency: true },
  { name: 'mesh local latency', way: 'meshLocal', load: { connections: 1 }, isLatency: true },
  { name: 'mesh remote latency', way: 'meshRemote', load: { connections: 1 }, isLatency: true },
];

/** What a stray hand does on a machine. */
const damages = [
  ['repair of all rules', 'nft flush ruleset'],
  ['repair of a link', 'ip link delete ruche.portsofth'],
] as const;

const SERVICES = [10, 100, 1_000];

/** The cases of a quick run, unless --only selects others. Each traffic case takes 6 s even in a quick run. */
const QUICK_CASES: readonly string[] = [
  'overlay throughput',
  'vip requests',
  'vip connections',
  'mesh remote requests',
  'vip latency',
  'one change, 10 services',
  'one change, 100 services',
];

function isSelected(name: string, { only, quick }: BenchOptions): boolean {
  return only === undefined ? !quick || QUICK_CASES.includes(name) : name.includes(only);
}

/** What networks cost: each way beside the same devices and namespaces made by hand, with no more than one translation of an address. */
export const bench: Bench = {
  name: 'dataplane',
  about:
    'requests and bytes through networks, beside the same way built by hand; how soon damage is mended; what a change costs; how soon a new task is found',
  async *run(options) {
    if (options.host !== undefined) return;
    yield* measureWays(options);
    yield* measureRepairs(options);
    yield* measureChanges(options);
    yield* measureNewcomer(options);
  },
};

async function* measureWays(options: BenchOptions): AsyncIterable<Result> {
  const { quick, signal, progress } = options;
  const wanted = wayCases.filter(({ name }) => isSelected(name, options));
  if (wanted.length === 0) return;
  const [product, floor] = [new Product(), new ByHand()];
  const servers: ChildProcess[] = [];
  try {
    for (const one of [product, floor]) await one.begin();
    servers.push(...serve(product.stations.task, floor.stations.task));
    for (const one of [product, floor]) {
      for (const way of Object.values(one.ways)) await reusePorts(way);
      for (const way of [...Object.values(one.ways), { ...one.ways.overlay, port: THROUGHPUT_PORT }])
        await untilServed(way);
    }
    for (const { name, way, load, isLatency } of wanted) {
      progress(name);
      const measure = ({ ways }: { readonly ways: Ways }) =>
        load === undefined
          ? throughput(ways[way], SECONDS)
          : (isLatency ? latency : requests)(ways[way], { ...load, seconds: SECONDS });
      const pair = { measure: () => measure(product), floor: () => measure(floor) };
      const { samples, floor: limits } = await alternate(quick ? QUICK_ROUNDS : WAY_ROUNDS, pair, signal);
      if (signal.aborted) return;
      yield summarise(
        { bench: 'dataplane', case: name, unit: load === undefined ? 'MB/s' : isLatency ? 'ms' : '1/s' },
        samples,
        limits,
      );
    }
  } finally {
    for (const server of servers) server.kill('SIGKILL');
    await product.end();
    await floor.end();
  }
}

async function* measureRepairs({ only = '', quick, signal, progress }: BenchOptions): AsyncIterable<Result> {
  const wanted = damages.filter(([name]) => name.includes(only));
  if (wanted.length === 0 || signal.aborted) return;
  const product = new Product();
  let servers: readonly ChildProcess[] = [];
  try {
    await product.begin();
    servers = serve(product.stations.task);
    await untilServed(product.ways.meshLocal);
    for (const [name, command] of wanted) {
      progress(name);
      const samples: number[] = [];
      for (let round = 0; round < (quick ? QUICK_ROUNDS : ROUNDS) && !signal.aborted; round++)
        samples.push(await product.repair(command));
      if (!signal.aborted) yield summarise({ bench: 'dataplane', case: name, unit: 'ms' }, samples);
    }
  } finally {
    for (const server of servers) server.kill('SIGKILL');
    await product.end();
  }
}

async function* measureChanges(options: BenchOptions): AsyncIterable<Result> {
  const { quick, signal, progress } = options;
  for (const services of SERVICES) {
    const name = `one change, ${services} services`;
    if (!isSelected(name, options) || signal.aborted) continue;
    progress(name);
    const node = new BusyNode(services);
    try {
      await node.begin();
      const samples: number[] = [];
      for (let round = 0; round < (quick ? QUICK_ROUNDS : ROUNDS) && !signal.aborted; round++)
        samples.push(await timed(() => node.change(round % 2 === 0 ? 9 : 10)));
      if (!signal.aborted) yield summarise({ bench: 'dataplane', case: name, unit: 'ms' }, samples);
    } finally {
      await node.end();
    }
  }
}

async function* measureNewcomer({ only = '', quick, signal, progress }: BenchOptions): AsyncIterable<Result> {
  const names = { dns: 'first answer by name', vip: 'first answer by vip', mesh: 'first answer by mesh' };
  if (!Object.values(names).some((name) => name.includes(only)) || signal.aborted) return;
  progress('first answer');
  const newcomer = await Newcomer.begin();
  try {
    const found: FirstAnswers[] = [];
    for (let round = 0; round < (quick ? QUICK_ROUNDS : ROUNDS) && !signal.aborted; round++)
      found.push(await newcomer.comes());
    if (signal.aborted) return;
    for (const way of ['dns', 'vip', 'mesh'] as const) {
      const samples = found.map((one) => one[way]);
      yield summarise({ bench: 'dataplane', case: names[way], unit: 'ms' }, samples);
    }
  } finally {
    await newcomer.end();
  }
}
