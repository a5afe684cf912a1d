import { waitFor } from '../../test/support/command.ts';
import { LabSwarm } from '../../test/support/lab-swarm.ts';
import { Traffic } from '../../test/support/traffic/traffic.ts';
import type { Bench, BenchOptions } from '../runner/bench.ts';
import { type Result, summarize } from '../runner/statistics.ts';

const HOSTS = { managers: 3, workers: 5 };
const QUICK_HOSTS = { managers: 3, workers: 0 };
/** Request interval, in milliseconds, on each of the two connections to every host and to the service VIP. */
const REQUEST_INTERVAL_MS = 50;
/** The minimum duration of the traffic. A quick run ends with its last step. */
const MIN_DURATION_MS = 60_000;

interface Step {
  readonly name: string;
  readonly run: (swarm: LabSwarm, traffic: Traffic) => Promise<void>;
}

const scaleTo = (replicas: number): Step['run'] => {
  return async (_swarm, traffic) => {
    await traffic.docker('node1', 'service', 'scale', '-d', `served=${replicas}`);
    await traffic.waitForConvergence(replicas);
  };
};

const update = (order: string, image: string): Step['run'] => {
  return async (_swarm, traffic) => {
    const flags = ['--update-order', order, '--update-parallelism', '2', '--image', image];
    await traffic.docker('node1', 'service', 'update', '-q', '-d', '--no-resolve-image', ...flags, 'served');
    await traffic.waitForConvergence(4);
  };
};

const steps: readonly Step[] = [
  { name: 'scale from 3 to 10', run: scaleTo(10) },
  { name: 'scale to 2', run: scaleTo(2) },
  { name: 'scale to 4', run: scaleTo(4) },
  { name: 'update, start-first', run: update('start-first', 'traffic:2') },
  { name: 'update, stop-first', run: update('stop-first', 'traffic:1') },
  {
    name: 'drain a node',
    run: async (_swarm, traffic) => {
      const running = ['service', 'ps', 'served', '--filter', 'desired-state=running', '--format', '{{.Node}}'];
      const nodes = async () => (await traffic.docker('node1', ...running)).split('\n');
      // The client runs on node1.
      const node = (await nodes()).find((name) => name !== 'node1') ?? '';
      await traffic.docker('node1', 'node', 'update', '--availability', 'drain', node);
      await waitFor('the drained node has no tasks', async () => !(await nodes()).includes(node));
      await traffic.waitForConvergence(4);
      await traffic.docker('node1', 'node', 'update', '--availability', 'active', node);
    },
  },
  {
    name: 'kill the leader',
    run: async (swarm) => {
      const leader = await swarm.leader();
      await swarm.kill(leader);
      await swarm.leader();
      await swarm.start(leader);
    },
  },
  { name: 'rolling restart of all daemons', run: (swarm) => swarm.restart() },
];

/** Checks that cluster changes and failures cause no failed or slow requests for the clients of a service. */
export const bench: Bench = {
  name: 'steady-load',
  description:
    'requests to a service through every host and through its VIP while the cluster changes; no request may fail',
  async *run(options) {
    const { quick } = options;
    const swarm = await LabSwarm.up(`load-${process.pid}`, quick ? QUICK_HOSTS : HOSTS);
    try {
      yield* measure(swarm, options);
    } finally {
      await swarm.down();
    }
  },
};

async function* measure(swarm: LabSwarm, { quick, progress, signal }: BenchOptions): AsyncIterable<Result> {
  const traffic = await Traffic.start(swarm, 3, REQUEST_INTERVAL_MS);
  const startedAt = Date.now();
  const times: Array<{ readonly name: string; readonly from: number; readonly to: number }> = [];
  for (const { name, run } of steps) {
    if (signal.aborted) break;
    progress(name);
    const from = Date.now();
    await run(swarm, traffic).catch(async (error: unknown) => {
      await traffic.stop();
      throw error;
    });
    times.push({ name, from, to: Date.now() });
  }
  const remainingMs = quick || signal.aborted ? 0 : Math.max(0, startedAt + MIN_DURATION_MS - Date.now());
  await new Promise((resolve) => setTimeout(resolve, remainingMs));
  const { keepAlive, new: fresh, lookups, baseline } = await traffic.stop();
  const requests = [...keepAlive.all, ...fresh.all];
  for (const { name, from, to } of times) {
    const during = requests.filter(([at]) => at >= from && at < to).map(([, latencyMs]) => latencyMs);
    yield summarize({ bench: 'steady-load', case: name, unit: 'ms' }, during);
  }
  const latencies = (calls: typeof keepAlive) => calls.all.map(([, latencyMs]) => latencyMs);
  yield summarize({ bench: 'steady-load', case: 'total, keep-alive connections', unit: 'ms' }, latencies(keepAlive));
  yield summarize({ bench: 'steady-load', case: 'total, new connections', unit: 'ms' }, latencies(fresh));
  yield summarize({ bench: 'steady-load', case: 'DNS lookups', unit: 'ms' }, latencies(lookups));
  yield summarize(
    { bench: 'steady-load', case: 'baseline server outside the cluster', unit: 'ms' },
    latencies(baseline),
  );
  const kinds = [keepAlive, fresh, lookups];
  const [failures, slow] = [kinds.flatMap((calls) => calls.failures), kinds.flatMap((calls) => calls.slow)];
  yield summarize({ bench: 'steady-load', case: 'slower than 1 s', unit: 'requests' }, [slow.length]);
  yield summarize({ bench: 'steady-load', case: 'failed', unit: 'requests' }, [failures.length]);
  const affected = [...failures, ...slow];
  // Include slow baseline requests. If the server outside the cluster was slow at the same time, the whole host
  // stalled.
  const report = affected.length === 0 ? [] : [...affected, ...baseline.slow].sort();
  if (report.length > 0) throw new Error(`some requests failed or were slow:\n${report.join('\n')}`);
}
