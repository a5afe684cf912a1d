import { equalCanonical, MAX_AUTOMATIC_HEARTBEAT_MS } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { Host } from '../world/host.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';

/**
 * How long the effects of a fault may last. A silent connection is detected after 5 s, the reconnect backoff is at most
 * 8 s, a new leader waits 15 s, and a node that reconnects too often is rate limited for 8 s.
 */
const FAULT_RECOVERY_TIME = ms(40_000);

/**
 * Extra time for the commit and for the one-second check interval. The limit itself is six heartbeat periods instead of
 * three, because store time may run at half the speed of the clock.
 */
const SLACK = ms(2_000);
const HEARTBEAT_PERIODS = 6;

/** Checks that a live, reachable node is not marked down, and that a dead node does not stay ready. */
export const nodeStatusAccurate: Invariant = {
  name: 'node-status-accurate',
  description:
    'a node without faults is never marked down, and a node whose daemon has died is not ready after three heartbeat periods',
  observe: (world) => {
    const deadSince = new Map<Host, Micros>();
    const { heartbeatMs, heartbeatMsPerNode } = world.scenario.plan.cluster;
    const longestPeriodMs = heartbeatMsPerNode === undefined ? heartbeatMs : MAX_AUTOMATIC_HEARTBEAT_MS;
    const bound = ms(longestPeriodMs * HEARTBEAT_PERIODS) + SLACK;
    return {
      onCommit: ({ changes }) => {
        for (const changed of changes) {
          if (changed.table !== 'node' || changed.after?.Status.State !== 'down') continue;
          if (changed.before?.Status.State === 'down') continue;
          const host = [...world.hosts.values()].find(({ nodeId }) => nodeId === changed.id);
          if (host === undefined || world.timeline.now - world.faultFreeSince(host) < FAULT_RECOVERY_TIME) continue;
          world.fail('node-status-accurate', `${host.name} was marked down although no fault affected it`);
        }
      },
      onTick: (view) => {
        for (const host of world.hosts.values()) {
          if (world.daemon(host) !== undefined) deadSince.delete(host);
          // Also restart the timer if the daemon ran briefly between two checks.
          else if ((deadSince.get(host) ?? -1) < host.startedAt) deadSince.set(host, world.timeline.now);
        }
        if (view === undefined) return;
        checkDescriptions(world, view);
        for (const [host, since] of deadSince) {
          const isOverdue = world.timeline.now - Math.max(since, world.faultFreeSince() + FAULT_RECOVERY_TIME) > bound;
          if (isOverdue && view.get('node', host.nodeId)?.Status.State === 'ready')
            world.fail('node-status-accurate', `${host.name} is still marked ready although its daemon has died`);
        }
      },
    };
  },
};

/** Time limit for reporting changed resources. The agent polls every 20 s, and the write may be delayed. */
const DESCRIBED_WITHIN = ms(30_000);

function checkDescriptions(world: World, view: View): void {
  for (const host of world.hosts.values()) {
    const node = view.get('node', host.nodeId);
    if (
      node?.Status.State !== 'ready' ||
      world.timeline.now - world.faultFreeSince(host) < FAULT_RECOVERY_TIME + DESCRIBED_WITHIN
    )
      continue;
    if (!equalCanonical(node.Description?.Resources, host.engine.description.Resources))
      world.fail('node-status-accurate', `the resources of ${host.name} differ from its node description`);
  }
}
