/**
 * The manager's side of agent sessions. It tracks which nodes are alive, sends them their assignments, and records
 * their status updates.
 * - Every manager that is in contact with a leader accepts sessions. The node object records its session owner, and
 *   that manager reports when the node is lost. The leader tracks nodes whose manager is gone (`unowned-nodes.ts`) and
 *   gives them time to find another one.
 * - A node's newest session replaces any older one. A node that is silent for three heartbeat periods is marked down.
 * - Assignments are sent in full once, and then as incremental updates chained by fences. A status-only change is not
 *   sent back.
 * - A task receives its stop signal once all nodes on its networks have removed it from their load balancers, or after
 *   a timeout of several seconds.
 * - While managers are behind, timeouts grow, and new sessions wait for their turn (`load/`).
 * - Status updates are acknowledged only after they are committed.
 */

export { Dispatcher } from './dispatcher.ts';
export type { QueryManager } from './endpoints/drain-round.ts';
export { subscribedNetworks } from './endpoints/records.ts';
export { UnownedNodes } from './liveness/unowned-nodes.ts';
export { ClusterLoad, type QueryLoad } from './load/cluster-load.ts';
export { DelayMeter } from './load/delay-meter.ts';
export type { Peer } from './options.ts';
export { NO_CONTACT } from './sessions/acceptor.ts';
