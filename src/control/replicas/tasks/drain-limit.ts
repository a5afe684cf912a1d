/**
 * The limit of an endpoint drain. A task gets its stop signal only after its drain, so whatever waits for a stopping task with a
 * deadline must allow for the limit that the dispatcher uses.
 */
import type { View } from '../../../store/index.ts';

/** The limit in all but very large clusters. The agents' `DRAIN_TIMEOUT_MS` must be longer. */
const USUAL_DRAIN_LIMIT_MS = 30_000;
/** In a cluster of up to this many nodes, those of a failed manager reconnect well within the usual limit. */
const MAX_NODES_WITHOUT_EXTRA_TIME = 500;
/** A third of the nodes lose their manager together, and busy managers accept as few as 15 of them per second. */
const EXTRA_MS_PER_NODE = 25;

/**
 * Returns the longest time that a drain may last, in milliseconds. After a manager has failed, its nodes keep sending connections to
 * a stopping task until they have reconnected, and thousands of them need more than a minute for that.
 */
export function longestDrainMs(view: View): number {
  const extraNodes = Math.max(0, view.count('node') - MAX_NODES_WITHOUT_EXTRA_TIME);
  return USUAL_DRAIN_LIMIT_MS + extraNodes * EXTRA_MS_PER_NODE;
}

/** Returns the part of `longestDrainMs` that is due to the cluster's size. It extends the timeouts that suit a small cluster. */
export function extraDrainMs(view: View): number {
  return longestDrainMs(view) - USUAL_DRAIN_LIMIT_MS;
}
