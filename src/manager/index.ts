/**
 * A manager: the store behind its log, the one way to change it, the leader's loops, the agents' sessions.
 * - I/O only through ports: the clock, chance, the write-ahead log, connections.
 * - A change is acknowledged when it is durable and applied. One whose outcome is not known says so and is never repeated here.
 * - No step takes more than 20 ms; every queue has a limit and refuses beyond it.
 */
export { Attachments } from './attachments.ts';
export { type BootstrapInput, bootstrap, type ClusterAuthority, managerNode } from './bootstrap.ts';
export { Members } from './cluster-log/members.ts';
export { peerTransport } from './cluster-log/peer-transport.ts';
export type { MemberLane, MemberListener, MemberTransport } from './cluster-log/transport.ts';
export type { CommittedEntry, Leadership, ReplicatedLog, SnapshotMark, StateMachine } from './consensus.ts';
export { type AskManager, factsOfNetwork, type Peer, toldNetworks } from './dispatcher/index.ts';
export type { ManagerFigures } from './figures.ts';
export { localLine } from './log-line/line.ts';
export type { LogLine, StoreLine, ToLog, ToStore } from './log-line/messages.ts';
export { LogServer, type ServeLogOptions } from './log-line/serve-log.ts';
export { Manager, startManager } from './manager.ts';
export type { ManagerOptions } from './manager-options.ts';
export type { NewCertificate } from './membership/index.ts';
export { epochAfter } from './take-over.ts';
export { type ManagerLog, type NextTurn, nextTurn } from './turns.ts';
