import type { Dimension } from '../dimension.ts';
import type { SweepNode } from '../node.ts';
import { startService } from '../services.ts';

const SAMPLE_MS = 5000;
const Healthcheck = { Test: ['CMD-SHELL', 'true'], Interval: 1_000_000_000 };
const FINISHED_CHECKS = `/events?filters=${encodeURIComponent(JSON.stringify({ event: { exec_die: true } }))}`;

/** Counts the checks, because a busy node runs fewer than the interval suggests. */
async function cpuPerCheck(node: SweepNode): Promise<number> {
  const events = await node.stream(FINISHED_CHECKS);
  let checks = 0;
  events.on('data', (chunk: Buffer) => {
    checks += chunk.toString().split('\n').length - 1;
  });
  const cpuMs = await node.sample(SAMPLE_MS).finally(() => events.destroy());
  if (checks === 0) throw new Error('no health check finished');
  return cpuMs / checks;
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
      if (count === 0) await cpuPerCheck(node);
      count = size;
      yield { series: 'per check', size, cpuMs: await cpuPerCheck(node) };
    }
  },
};
