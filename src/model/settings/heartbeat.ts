import type { Cluster } from '../cluster/cluster.ts';
import { DEFAULT_HEARTBEAT_MS, heartbeatPeriodMs } from './cluster-settings.ts';

/** With this much of the period for each node, all managers together receive about 1,000 heartbeats per second. */
const HEARTBEAT_MS_PER_NODE = 1;

/** The period grows in steps of this length, so that it is easy to read. */
const HEARTBEAT_STEP_MS = 100;

/** The period never grows beyond Docker Swarm's default, with which a failed node is detected in 15 s. */
export const MAX_AUTOMATIC_HEARTBEAT_MS = 5_000;

/**
 * Returns the heartbeat period of ordinary workers, in milliseconds. Managers and nodes with a lease or a primary probe always use
 * `heartbeatPeriodMs`, because failovers wait for the detection of their failure.
 *
 * The default setting grows with the number of nodes that are not down, and any other setting is used as it is.
 *
 * @param msPerNode Tests raise it to give a small cluster the period of a large one.
 */
export function workerHeartbeatPeriodMs(
  view: { cluster(): Cluster | undefined; liveNodeCount(): number },
  msPerNode = HEARTBEAT_MS_PER_NODE,
): number {
  const configuredMs = heartbeatPeriodMs(view.cluster()?.Spec ?? {});
  if (configuredMs !== DEFAULT_HEARTBEAT_MS) return configuredMs;
  const steps = Math.floor((view.liveNodeCount() * msPerNode) / HEARTBEAT_STEP_MS);
  return Math.min(MAX_AUTOMATIC_HEARTBEAT_MS, Math.max(configuredMs, steps * HEARTBEAT_STEP_MS));
}
