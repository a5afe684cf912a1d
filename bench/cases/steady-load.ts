import { until } from '../../test/support/command.ts';
import { LabSwarm } from '../../test/support/lab-swarm.ts';
import { Traffic } from '../../test/support/traffic/traffic.ts';
import type { Bench, BenchOptions } from '../runner/bench.ts';
import { type Result, summarise } from '../runner/statistics.ts';

const HOSTS = { managers: 3, workers: 5 };
const QUICK_HOSTS = { managers: 3, workers: 0 };
/** Of each of the two connections to each host and to the service's own address. */
const EVERY_MS = 50;
/** The minimum duration of the traffic. A quick run ends with its last step. */
const LEAST_MS = 60_000;

interface Step {
  readonly name: string;
  readonly take: (swarm: LabSwarm, traffic: Traffic) => Promise<void>;
}

const served = (replicas: number): Step['take'] => {
  return async (_swarm, traffic) => {
    await traffic.docker('node1', 'service', 'scale', '-d', `served=${replicas}`);
    await traffic.untilSettled(replicas);
  };
};

const update = (order: string, image: string): Step['take'] => {
  return async (_swarm, traffic) => {
    const how = ['--update-order', order, '--update-parallelism', '2', '--image', image];
    await traffic.docker('node1', 'service', 'update', '-q', '-d', '--no-resolve-image', ...how, 'served');
    await traffic.untilSettled(4);
  };
};

const steps: readonly Step[] = [
  { name: 'scaled from 3 to 10', take: served(10) },
  { name: 'scaled to 2', take: served(2) },
  { name: 'scaled to 4', take: served(4) },
  { name: 'updated, start first', take: update('start-first', 'traffic:2') },
  { name: 'updated, stop first', take: update('stop-first', 'traffic:1') },
  {
    name: 'a node drained',
    take: async (_swarm, traffic) => {
      const running = ['service', 'ps', 'served', '--filter', 'desired-state=running', '--format', '{{.Node}}'];
      const nodes = async () => (await traffic.docker('node1', ...running)).split('\n');
      // The first has the client.
      const node = (await nodes()).find((name) => name !== 'node1') ?? '';
      await traffic.docker('node1', 'node', 'update', '--availability', 'drain', node);
      await until('its tasks have left', async () => !(await nodes()).includes(node));
      await traffic.untilSettled(4);
      await traffic.docker('node1', 'node', 'update', '--availability', 'active', node);
    },
  },
  {
    name: 'the leader killed',
    take: async (swarm) => {
      const leader = await swarm.leader();
      await swarm.kill(leader);
      await swarm.leader();
      await swarm.start(leader);
    },
  },
  { name: 'all daemons restarted in turn', take: (swarm) => swarm.restart() },
];

/** What clients of a service notice of all that befalls a cluster: nothing. */
export const bench: Bench = {
  name: 'steady-load',
  about: 'requests through all hosts and to the address of a service while its cluster is changed: none may fail',
  async *run(options) {
    const { quick, host } = options;
    if (host !== undefined) return;
    const swarm = await LabSwarm.up(`load-${process.pid}`, quick ? QUICK_HOSTS : HOSTS);
    try {
      yield* measure(swarm, options);
    } finally {
      await swarm.down();
    }
  },
};

async function* measure(swarm: LabSwarm, { quick, progress, signal }: BenchOptions): AsyncIterable<Result> {
  const traffic = await Traffic.begin(swarm, 3, EVERY_MS);
  const begunAt = Date.now();
  const times: Array<{ readonly name: string; readonly from: number; readonly to: number }> = [];
  for (const { name, take } of steps) {
    if (signal.aborted) break;
    progress(name);
    const from = Date.now();
    await take(swarm, traffic).catch(async (error: unknown) => {
      await traffic.end();
      throw error;
    });
    times.push({ name, from, to: Date.now() });
  }
  const leftMs = quick || signal.aborted ? 0 : Math.max(0, begunAt + LEAST_MS - Date.now());
  await new Promise((resolve) => setTimeout(resolve, leftMs));
  const { kept, new: fresh, lookups, floor } = await traffic.end();
  const requests = [...kept.all, ...fresh.all];
  for (const { name, from, to } of times) {
    const during = requests.filter(([at]) => at >= from && at < to).map(([, tookMs]) => tookMs);
    yield summarise({ bench: 'steady-load', case: name, unit: 'ms' }, during);
  }
  const took = (calls: typeof kept) => calls.all.map(([, tookMs]) => tookMs);
  yield summarise({ bench: 'steady-load', case: 'all on connections that stay', unit: 'ms' }, took(kept));
  yield summarise({ bench: 'steady-load', case: 'all on new connections', unit: 'ms' }, took(fresh));
  yield summarise({ bench: 'steady-load', case: 'look-ups of the name', unit: 'ms' }, took(lookups));
  yield summarise({ bench: 'steady-load', case: 'a server beside the cluster', unit: 'ms' }, took(floor));
  const kinds = [kept, fresh, lookups];
  const [failures, slow] = [kinds.flatMap((calls) => calls.failures), kinds.flatMap((calls) => calls.slow)];
  yield summarise({ bench: 'steady-load', case: 'longer than 1 s', unit: 'requests' }, [slow.length]);
  yield summarise({ bench: 'steady-load', case: 'failed', unit: 'requests' }, [failures.length]);
  const noticed = [...failures, ...slow];
  // Shown with them: where a server that has no part in it answers late at the same time, the machine stood still.
  const bad = noticed.length === 0 ? [] : [...noticed, ...floor.slow].sort();
  if (bad.length > 0) throw new Error(`requests that clients noticed:\n${bad.join('\n')}`);
}
