/**
 * The manager's side of agent sessions: who is there, what each should run, what each reports.
 * - Every manager that has contact with a leader holds sessions; the node says which one holds its own, and that one says when it is lost.
 *   Nodes whose manager is gone are the leader's (`UnheldNodes`): they get time to find another one.
 * - The newest session of a node wins. A node without a word for three heartbeat periods is down.
 * - Assignments come complete once, then as increments chained by fences; a status alone sends nothing back.
 * - A task gets its stop signal when all nodes of its networks have taken it out of their balancers, or had some seconds for that.
 * - Reports are acknowledged only when they are committed.
 */

export { Dispatcher } from './dispatcher.ts';
export type { AskManager } from './endpoints/drain-round.ts';
export { factsOfNetwork, toldNetworks } from './endpoints/records.ts';
export { UnheldNodes } from './liveness/unowned-nodes.ts';
export type { DispatcherOptions, Peer } from './options.ts';
export { NO_CONTACT } from './sessions/acceptor.ts';
