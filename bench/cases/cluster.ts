import { buildPreviousRelease } from '../../test/support/previous-release.ts';
import { LargeCluster } from '../cluster/large-cluster.ts';
import { runScenario } from '../cluster/scenario.ts';
import { parseSize } from '../cluster/size.ts';
import { overlayWorkload, plainWorkload } from '../cluster/workloads.ts';
import type { Bench } from '../runner/bench.ts';

const BASELINE_RELEASE = '0.7.0';

/**
 * Drives three real managers and many simulated workers with the docker CLI. It creates the tasks, rolls them,
 * kills the leader in the middle of the roll, and drains a tenth of the nodes. `bench/cluster/size.ts` lists the
 * arguments, such as `nodes=4700 replicas=70000`.
 */
export const bench: Bench = {
  name: 'cluster',
  description:
    'create, roll and drain the tasks of a large cluster, without a network (plain) and with overlay networks',
  async *run({ args, quick, only = '', signal }) {
    const size = parseSize(args, quick);
    // A run takes minutes, so its progress is also printed without a terminal.
    const log = (text: string) => void process.stderr.write(`[${process.uptime().toFixed(0)} s] ${text}\n`);
    const bundle = size.baseline > 0 ? await buildPreviousRelease(BASELINE_RELEASE) : undefined;
    for (const workload of [plainWorkload(size), overlayWorkload(size)]) {
      if (!workload.name.includes(only)) continue;
      log(`${workload.name}: ${JSON.stringify(size)}`);
      const cluster = await LargeCluster.start(log, signal, bundle);
      try {
        yield* runScenario(cluster, workload, size);
      } catch (error) {
        for (const line of await cluster.warningSummary()) log(line);
        throw error;
      } finally {
        await cluster.remove();
      }
    }
  },
};
