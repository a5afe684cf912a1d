import { type Micros, ms } from '../virtual/index.ts';
import type { Host } from '../world/host.ts';
import type { Invariant } from './invariant.ts';

/**
 * Upper bound for marking a dead node down. A live manager does so 3 s after the last heartbeat. If the manager died
 * too, the leader notices within 3 s and gives the node 15 s to reconnect. The check runs once per second.
 */
const DOWN_WITHIN = ms(22_000);

/** A manager's delay extends the deadline for this long, by at most the extra timeout and three stretched periods. */
const DELAY_REMEMBERED = ms(65_000);
const extensionFor = (delayMs: number): Micros => ms(Math.min(36_000, 3.5 * delayMs));

/**
 * Checks that a leader without faults marks a dead node down in time, even if the node's session owner has also died.
 */
export const deadNodesGoDown: Invariant = {
  name: 'dead-nodes-go-down',
  description: 'a node whose daemon has died is marked down in time, regardless of which manager owned its session',
  observe: (world) => {
    const deadSince = new Map<Host, Micros>();
    let leaderSince: Micros = 0;
    let committedAt: Micros = 0;
    let delays: { readonly at: Micros; readonly delayMs: number }[] = [];
    return {
      onLeaderServing: () => {
        leaderSince = world.timeline.now;
      },
      onCommit: () => {
        committedAt = world.timeline.now;
      },
      onTick: (view) => {
        for (const host of world.hosts.values()) {
          if (world.daemon(host) !== undefined) deadSince.delete(host);
          else if (!deadSince.has(host)) deadSince.set(host, world.timeline.now);
        }
        const at = world.timeline.now;
        delays = delays.filter((delay) => at - delay.at < DELAY_REMEMBERED);
        delays.push(...[...world.managers()].map(({ manager }) => ({ at, delayMs: manager.loadReport().delayMs })));
        const limit = DOWN_WITHIN + extensionFor(Math.max(0, ...delays.map(({ delayMs }) => delayMs)));
        const leader = world.leader();
        if (view === undefined || leader === undefined) return;
        for (const [host, since] of deadSince) {
          // The daemon may have run briefly between two checks.
          const deadline = Math.max(since, host.startedAt, leaderSince, leader.faultFreeFrom) + limit;
          const node = view.get('node', host.nodeId);
          // The leader cannot mark the node down while the Raft log is not committing entries.
          if (node === undefined || node.Status.State === 'down' || committedAt <= deadline) continue;
          world.fail('dead-nodes-go-down', `${host.name} is still ${node.Status.State} long after its daemon died`);
        }
      },
    };
  },
};
