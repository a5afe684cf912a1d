import type { ChildProcess } from 'node:child_process';
import { BaselineNetwork } from '../dataplane/baseline.ts';
import { BusyNode, type BusyNodeSize } from '../dataplane/change.ts';
import { type Load, latency, requestRate, reusePorts, serve, throughput, waitForServer } from '../dataplane/load.ts';
import { type FirstResponseTimes, NewTaskCluster } from '../dataplane/new-task.ts';
import { type NetworkPaths, THROUGHPUT_PORT } from '../dataplane/paths.ts';
import { RucheNetwork } from '../dataplane/product.ts';
import { alternate, type Bench, type BenchOptions, timed } from '../runner/bench.ts';
import { type Result, summarize } from '../runner/statistics.ts';

const ROUNDS = 15;
const QUICK_ROUNDS = 2;
/**
 * Rounds are short and numerous because the speed of a shared CPU changes within seconds, and a case and its baseline
 * must see the same speed.
 */
const PATH_ROUNDS = 45;
const SECONDS = 1;

interface PathCase {
  readonly name: string;
  readonly path: keyof NetworkPaths;
  /** The HTTP load. If omitted, the case measures the throughput of one connection. */
  readonly load?: Omit<Load, 'seconds'>;
  /** Measures request latency instead of the request rate. */
  readonly isLatency?: boolean;
}

const pathCases: readonly PathCase[] = [
  { name: 'overlay throughput', path: 'overlay' },
  { name: 'vip throughput', path: 'vip' },
  { name: 'mesh local throughput', path: 'meshLocal' },
  { name: 'mesh remote throughput', path: 'meshRemote' },
  { name: 'overlay requests', path: 'overlay', load: {} },
  { name: 'vip requests', path: 'vip', load: {} },
  { name: 'vip connections', path: 'vip', load: { disableKeepAlive: true } },
  { name: 'mesh local requests', path: 'meshLocal', load: {} },
  { name: 'mesh local connections', path: 'meshLocal', load: { disableKeepAlive: true } },
  { name: 'mesh remote requests', path: 'meshRemote', load: {} },
  { name: 'mesh remote connections', path: 'meshRemote', load: { disableKeepAlive: true } },
  { name: 'overlay latency', path: 'overlay', load: { connections: 1 }, isLatency: true },
  { name: 'vip latency', path: 'vip', load: { connections: 1 }, isLatency: true },
  { name: 'mesh local latency', path: 'meshLocal', load: { connections: 1 }, isLatency: true },
  { name: 'mesh remote latency', path: 'meshRemote', load: { connections: 1 }, isLatency: true },
];

/** Commands that break a host's network state, as an operator might by accident. */
const faults = [
  ['repair flushed ruleset', 'nft flush ruleset'],
  ['repair deleted link', 'ip link delete ruche.portsofth'],
] as const;

const BUSY_NODES: readonly BusyNodeSize[] = [
  { localTasks: 20, services: 10 },
  { localTasks: 200, services: 10 },
  { localTasks: 20, services: 100 },
  { localTasks: 20, services: 1_000 },
];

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

/**
 * Measures network overhead. The baseline for each path is a manual setup with the same devices and namespaces and at
 * most one NAT step.
 */
export const bench: Bench = {
  name: 'dataplane',
  description:
    'network request rate, throughput and latency against a manual setup; repair time; cost of a change; time until a new task is reachable',
  async *run(options) {
    yield* measurePaths(options);
    yield* measureRepairs(options);
    yield* measureChanges(options);
    yield* measureNewTask(options);
  },
};

async function* measurePaths(options: BenchOptions): AsyncIterable<Result> {
  const { quick, signal, progress } = options;
  const selected = pathCases.filter(({ name }) => isSelected(name, options));
  if (selected.length === 0) return;
  const [product, baseline] = [new RucheNetwork(), new BaselineNetwork()];
  const servers: ChildProcess[] = [];
  try {
    for (const network of [product, baseline]) await network.start();
    servers.push(...serve(product.serverNamespaces.task, baseline.serverNamespaces.task));
    for (const network of [product, baseline]) {
      for (const path of Object.values(network.paths)) await reusePorts(path);
      for (const path of [...Object.values(network.paths), { ...network.paths.overlay, port: THROUGHPUT_PORT }])
        await waitForServer(path);
    }
    for (const { name, path, load, isLatency } of selected) {
      progress(name);
      const measure = ({ paths }: { readonly paths: NetworkPaths }) =>
        load === undefined
          ? throughput(paths[path], SECONDS)
          : (isLatency ? latency : requestRate)(paths[path], { ...load, seconds: SECONDS });
      const pair = { measure: () => measure(product), baseline: () => measure(baseline) };
      const { samples, baseline: baselineSamples } = await alternate(quick ? QUICK_ROUNDS : PATH_ROUNDS, pair, signal);
      if (signal.aborted) return;
      yield summarize(
        { bench: 'dataplane', case: name, unit: load === undefined ? 'MB/s' : isLatency ? 'ms' : '1/s' },
        samples,
        baselineSamples,
      );
    }
  } finally {
    for (const server of servers) server.kill('SIGKILL');
    await product.stop();
    await baseline.stop();
  }
}

async function* measureRepairs({ only = '', quick, signal, progress }: BenchOptions): AsyncIterable<Result> {
  const selected = faults.filter(([name]) => name.includes(only));
  if (selected.length === 0 || signal.aborted) return;
  const product = new RucheNetwork();
  let servers: readonly ChildProcess[] = [];
  try {
    await product.start();
    servers = serve(product.serverNamespaces.task);
    await waitForServer(product.paths.meshLocal);
    for (const [name, command] of selected) {
      progress(name);
      const samples: number[] = [];
      for (let round = 0; round < (quick ? QUICK_ROUNDS : ROUNDS) && !signal.aborted; round++)
        samples.push(await product.measureRepair(command));
      if (!signal.aborted) yield summarize({ bench: 'dataplane', case: name, unit: 'ms' }, samples);
    }
  } finally {
    for (const server of servers) server.kill('SIGKILL');
    await product.stop();
  }
}

async function* measureChanges(options: BenchOptions): AsyncIterable<Result> {
  const { quick, signal, progress } = options;
  for (const size of BUSY_NODES) {
    const name = `one change, ${size.localTasks} tasks, ${size.services} services`;
    if (!isSelected(name, options) || signal.aborted) continue;
    progress(name);
    const node = new BusyNode(size);
    try {
      await node.start();
      const samples: number[] = [];
      for (let round = 0; round < (quick ? QUICK_ROUNDS : ROUNDS) && !signal.aborted; round++)
        samples.push(await timed(() => node.setServing(round % 2 === 1)));
      if (!signal.aborted) yield summarize({ bench: 'dataplane', case: name, unit: 'ms' }, samples);
    } finally {
      await node.stop();
    }
  }
}

async function* measureNewTask({ only = '', quick, signal, progress }: BenchOptions): AsyncIterable<Result> {
  const names = { dns: 'first response via dns', vip: 'first response via vip', mesh: 'first response via mesh' };
  if (!Object.values(names).some((name) => name.includes(only)) || signal.aborted) return;
  progress('first response');
  const cluster = await NewTaskCluster.start();
  try {
    const responseTimes: FirstResponseTimes[] = [];
    for (let round = 0; round < (quick ? QUICK_ROUNDS : ROUNDS) && !signal.aborted; round++)
      responseTimes.push(await cluster.measure());
    if (signal.aborted) return;
    for (const path of ['dns', 'vip', 'mesh'] as const) {
      const samples = responseTimes.map((one) => one[path]);
      yield summarize({ bench: 'dataplane', case: names[path], unit: 'ms' }, samples);
    }
  } finally {
    await cluster.stop();
  }
}
