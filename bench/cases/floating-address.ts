import { setTimeout as delay } from 'node:timers/promises';
import { assert } from '../../src/base/index.ts';
import { findHost, killHosts } from '../../src/lab/index.ts';
import { FloatingCluster } from '../../test/support/ingress/floating-cluster.ts';
import { LabSwarm } from '../../test/support/lab-swarm.ts';
import type { Bench } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const SAMPLES = 5;
const QUICK_SAMPLES = 1;
const REQUEST_INTERVAL_MS = 50;
const OBSERVATION_MS = 15_000;

type Step = (cluster: FloatingCluster, node: string) => Promise<unknown>;

const faults: ReadonlyArray<{ readonly name: string; readonly inject: Step; readonly repair: Step }> = [
  {
    name: 'holder killed',
    inject: ({ swarm }, node) => killHosts(swarm.lab, [findHost(swarm.lab, node)]),
    repair: ({ swarm }, node) => swarm.start(node),
  },
  { name: 'holder cut off', inject: ({ swarm }, node) => swarm.isolate(node), repair: ({ swarm }) => swarm.heal() },
  {
    name: 'holder drained',
    inject: (cluster, node) => cluster.docker(`node update --availability drain ${node}`),
    repair: (cluster, node) => cluster.docker(`node update --availability active ${node}`),
  },
];

export const bench: Bench = {
  name: 'floating-address',
  description: 'time until requests to the floating address succeed again after a fault of its holder',
  async *run({ quick, only = '', progress, signal }) {
    const selected = faults.filter(({ name }) => name.includes(only));
    if (selected.length === 0) return;
    const cluster = new FloatingCluster(await LabSwarm.up(`floating-${process.pid}`, { managers: 3, workers: 0 }));
    try {
      const { status, stderr } = await cluster.ruche(`ingress enable --floating-address ${cluster.address}`);
      assert(status === 0, 'the floating address is enabled', { stderr });
      await cluster.deploy();
      for (const { name, inject, repair } of selected) {
        const outages: Outage[] = [];
        while (outages.length < (quick ? QUICK_SAMPLES : SAMPLES)) {
          if (signal.aborted) return;
          progress(`${name} ${outages.length + 1}`);
          const holder = await cluster.waitForRecovery();
          const [outage] = await Promise.all([observe(cluster), inject(cluster, holder)]);
          outages.push(outage);
          await repair(cluster, holder);
        }
        const result = (title: string, field: keyof Outage) =>
          summarize(
            { bench: 'floating-address', case: `${name}: ${title}`, unit: 'ms' },
            outages.map((outage) => outage[field]),
          );
        yield result('requests succeed again', 'longestGapMs');
        yield result('no request fails', 'failingMs');
      }
    } finally {
      await cluster.swarm.down();
    }
  },
};

interface Outage {
  /** The longest time without a successful response. */
  readonly longestGapMs: number;
  /** The time from the first to the last request that failed or took over a second. */
  readonly failingMs: number;
}

/** Sends requests at a fixed rate, each on a new connection. */
async function observe(cluster: FloatingCluster): Promise<Outage> {
  const startedAt = performance.now();
  const failures: number[] = [];
  let lastSuccessAt = startedAt;
  let longestGapMs = 0;
  const request = async (sentAt: number) => {
    const hasSucceeded = await cluster.responds();
    longestGapMs = Math.max(longestGapMs, performance.now() - lastSuccessAt);
    if (hasSucceeded) lastSuccessAt = performance.now();
    else failures.push(sentAt);
  };
  const requests: Promise<void>[] = [];
  while (performance.now() - startedAt < OBSERVATION_MS) {
    requests.push(request(performance.now()));
    await delay(REQUEST_INTERVAL_MS);
  }
  await Promise.all(requests);
  const failingMs = failures.length === 0 ? 0 : Math.max(...failures) - Math.min(...failures) + REQUEST_INTERVAL_MS;
  return { longestGapMs, failingMs };
}
