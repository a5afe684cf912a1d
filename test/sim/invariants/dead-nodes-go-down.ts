import { type Micros, ms } from '../virtual/index.ts';
import type { Host } from '../world/host.ts';
import type { Invariant } from './invariant.ts';

/**
 * A node is down 3 s after its last word where its manager lives. Where that is gone with it, the leader notices so within 3 s, and gives the
 * node 15 s to find another. And it is looked once a second.
 */
const DOWN_WITHIN = ms(22_000);

/** Whoever held the session of a node that is gone, also one that is gone itself: a leader that is left alone calls it down in time. */
export const deadNodesGoDown: Invariant = {
  name: 'dead-nodes-go-down',
  about: 'a node whose daemon is gone is down within its time, whoever held its session',
  observe: (world) => {
    const goneSince = new Map<Host, Micros>();
    let ledSince: Micros = 0;
    let committedAt: Micros = 0;
    return {
      served: () => {
        ledSince = world.timeline.now;
      },
      committed: () => {
        committedAt = world.timeline.now;
      },
      looked: (view) => {
        for (const host of world.hosts.values()) {
          if (world.daemon(host) !== undefined) goneSince.delete(host);
          else if (!goneSince.has(host)) goneSince.set(host, world.timeline.now);
        }
        const leader = world.leader();
        if (view === undefined || leader === undefined) return;
        for (const [host, since] of goneSince) {
          // It may have lived between two looks.
          const due = Math.max(since, host.startedAt, ledSince, leader.calmFrom) + DOWN_WITHIN;
          const node = view.get('node', host.nodeId);
          // A log that takes nothing keeps the news back.
          if (node === undefined || node.Status.State === 'down' || committedAt <= due) continue;
          world.fail('dead-nodes-go-down', `${host.name} is ${node.Status.State}, and its daemon is gone for long`);
        }
      },
    };
  },
};
