import type { Dimension } from '../dimension.ts';
import type { SweepNode } from '../node.ts';
import { startService } from '../services.ts';

/** In one round, each task runs one check. */
const WARM_UP_ROUNDS = 2;
const MEASURED_ROUNDS = 4;
const Healthcheck = { Test: ['CMD-SHELL', 'true'], Interval: 1_000_000_000 };
const FINISHED_CHECKS = `/events?filters=${encodeURIComponent(JSON.stringify({ event: { exec_die: true } }))}`;

/** Measures whole rounds instead of a fixed time, because the checks of tasks that started together run in bursts. */
async function cpuPerCheck(node: SweepNode, tasks: number): Promise<number> {
  const events = await node.stream(FINISHED_CHECKS);
  /** The node's CPU time at the end of each check. */
  const readings: number[] = [];
  events.on('data', (chunk: Buffer) => {
    for (const _ of chunk.toString().matchAll(/\n/g)) readings.push(node.cpuMs);
  });
  const [first, last] = [WARM_UP_ROUNDS * tasks, (WARM_UP_ROUNDS + MEASURED_ROUNDS) * tasks];
  await node.waitFor('the health checks have run', () => readings.length > last).finally(() => events.destroy());
  return ((readings[last] ?? Number.NaN) - (readings[first] ?? Number.NaN)) / (last - first);
}

/** Each task runs one check per second. */
export const health: Dimension = {
  name: 'health',
  title: 'Health checks per second',
  sizes: [4, 20, 40],
  quickSizes: [4, 20],
  async *run(node, sizes) {
    let count = 0;
    for (const size of sizes) {
      await startService(node, { name: `web-${size}`, replicas: size - count, container: { Healthcheck } });
      count = size;
      yield { series: 'per check', size, cpuMs: await cpuPerCheck(node, size) };
    }
  },
};
