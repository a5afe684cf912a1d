/**
 * The swarm manager: the Raft-backed store, the proposer that changes it, the leader's control loops, and agent
 * sessions.
 * - All I/O goes through injected interfaces: the clock, randomness, the write-ahead log and connections.
 * - A change is acknowledged once it is durable and applied. A change with an unknown outcome is reported as such and
 *   is never retried here.
 * - No step blocks the event loop for more than 20 ms. Every queue is bounded and rejects work when it is full.
 */
export { Attachments } from './attachments.ts';
export { bootstrap, managerNode, nextEpoch } from './bootstrap.ts';
export { type QueryManager, subscribedNetworks } from './dispatcher/index.ts';
export { managerError } from './errors.ts';
export { Manager, type ManagerStats, startManager } from './manager.ts';
export type { NewCertificate } from './membership/index.ts';
