import { Swarm } from '../agents/swarm.ts';
import { type Bench, timed } from '../runner/bench.ts';
import { type Result, summarize } from '../runner/statistics.ts';

const AGENTS = 5_000;
const QUICK_AGENTS = 500;

/** Time for the managers to write the node descriptions that agents reported, in milliseconds. */
const SETTLE_MS = 5_000;
const IDLE_MS = 20_000;
const QUICK_IDLE_MS = 5_000;

/** Measures the load that thousands of nodes put on the leader. */
export const bench: Bench = {
  name: 'agents',
  description: `${AGENTS} agents (${QUICK_AGENTS} with --quick) connected to three managers over mutual TLS on loopback; CPU is in ms per second`,
  async *run({ quick, host, progress, signal }) {
    if (host !== undefined) return;
    const agents = quick ? QUICK_AGENTS : AGENTS;
    const result = (name: string, value: number): Result =>
      summarize({ bench: 'agents', case: name, unit: 'ms' }, [value]);
    progress('starting managers and issuing certificates');
    const swarm = await Swarm.start(agents, signal);
    try {
      progress('connecting');
      yield result(`${agents} connected`, await timed(() => swarm.connect(agents)));
      await swarm.pause(SETTLE_MS);
      progress('idle');
      const idle = await swarm.measureLeader(() => swarm.pause(quick ? QUICK_IDLE_MS : IDLE_MS));
      yield result('idle, leader CPU', idle.cpuMs);
      yield result('idle, loop delay p99', idle.loopDelay.p99);
      yield result('idle, loop delay max', idle.loopDelay.max);
      progress('tasks');
      // Warm up the scheduler, because a long-running leader has scheduled tasks before.
      await swarm.run(agents / 5);
      await swarm.pause(SETTLE_MS);
      let elapsedMs = 0;
      const busy = await swarm.measureLeader(async () => {
        elapsedMs = await timed(() => swarm.run(agents));
      });
      yield result(`${agents} tasks assigned`, elapsedMs);
      yield result('assigning, loop delay p99', busy.loopDelay.p99);
      yield result('assigning, loop delay max', busy.loopDelay.max);
    } finally {
      await swarm.close();
    }
  },
};
