/**
 * A manager: the store behind its log, the one way to change it, the leader's loops, the agents' sessions.
 * - I/O only through ports: the clock, chance, the write-ahead log, connections.
 * - A change is acknowledged when it is durable and applied. One whose outcome is not known says so and is never repeated here.
 * - No step takes more than 20 ms; every queue has a limit and refuses beyond it.
 */
export { Attachments } from './attachments.ts';
export { type BootstrapInput, bootstrap, type ClusterAuthority, epochAfter, managerNode } from './bootstrap.ts';
export { type AskManager, factsOfNetwork, type Peer, toldNetworks } from './dispatcher/index.ts';
export { managerError } from './errors.ts';
export type { ManagerFigures, ManagerOptions } from './manager.ts';
export { Manager, startManager } from './manager.ts';
export type { NewCertificate } from './membership/index.ts';
export { Members } from './membership/raft-members.ts';
