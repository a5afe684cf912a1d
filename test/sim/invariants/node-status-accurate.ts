import { equalCanonical } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { Host } from '../world/host.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';

/**
 * What a fault leaves behind for so long is its own: a silent connection is noticed after 5 s, a pause between two tries takes 8 s at
 * most, a new leader waits for 15 s, and a node that came too often for 8 s.
 */
const AFTERMATH = ms(40_000);

/** Beyond three periods, as store time may run at half the clock's pace: for the write, and because it is looked once a second. */
const SLACK = ms(2_000);
const PERIODS = 6;

/** Whoever lives and can be reached is not called down, and whoever is gone is not called ready. */
export const nodesShownAsTheyAre: Invariant = {
  name: 'nodes-shown-as-they-are',
  about:
    'a node that no fault touches is never down; one whose daemon is gone is not ready beyond three heartbeat periods',
  observe: (world) => {
    const goneSince = new Map<Host, Micros>();
    const bound = ms(world.scenario.plan.cluster.heartbeatMs * PERIODS) + SLACK;
    return {
      committed: ({ changes }) => {
        for (const changed of changes) {
          if (changed.table !== 'node' || changed.after?.Status.State !== 'down') continue;
          if (changed.before?.Status.State === 'down') continue;
          const host = [...world.hosts.values()].find(({ nodeId }) => nodeId === changed.id);
          if (host === undefined || world.timeline.now - world.calmSince(host) < AFTERMATH) continue;
          world.fail('nodes-shown-as-they-are', `${host.name} is called down, and nothing was wrong with it`);
        }
      },
      looked: (view) => {
        for (const host of world.hosts.values()) {
          if (world.daemon(host) !== undefined) goneSince.delete(host);
          // Also where it was back for a moment between two looks.
          else if ((goneSince.get(host) ?? -1) < host.startedAt) goneSince.set(host, world.timeline.now);
        }
        if (view === undefined) return;
        checkDescriptions(world, view);
        for (const [host, since] of goneSince) {
          const isOverdue = world.timeline.now - Math.max(since, world.calmSince() + AFTERMATH) > bound;
          if (isOverdue && view.get('node', host.nodeId)?.Status.State === 'ready')
            world.fail('nodes-shown-as-they-are', `${host.name} is called ready, and its daemon is gone`);
        }
      },
    };
  },
};

/** By when the cluster knows of other resources: an agent looks every 20 s, and writes may be late. */
const DESCRIBED_WITHIN = ms(30_000);

function checkDescriptions(world: World, view: View): void {
  for (const host of world.hosts.values()) {
    const node = view.get('node', host.nodeId);
    if (node?.Status.State !== 'ready' || world.timeline.now - world.calmSince(host) < AFTERMATH + DESCRIBED_WITHIN)
      continue;
    if (!equalCanonical(node.Description?.Resources, host.engine.description.Resources))
      world.fail('nodes-shown-as-they-are', `${host.name} has other resources than its node shows`);
  }
}
