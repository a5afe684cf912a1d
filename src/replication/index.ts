/**
 * Runs Raft for a manager and applies the committed entries to its store.
 * - `driver/` connects the pure Raft core to the WAL, the network and the clock.
 * - `ipc/` is the protocol between the driver and the store, which run on different threads.
 * - `thread/` hosts the driver and the node's cluster port on a worker thread, so that a busy store does not delay
 *   heartbeats.
 */
export { isStalled, TICK_MS } from './driver/raft-driver.ts';
export type { MemberChannel, MemberListener, MemberTransport } from './driver/transport.ts';
export { replicationError } from './errors.ts';
export { localChannel } from './ipc/channels.ts';
export { openRaftClient } from './ipc/client.ts';
export type { ClientChannel, ClientMessage, ServerMessage } from './ipc/messages.ts';
export { RaftServer } from './ipc/server.ts';
export type { Leadership, MemberLog, ReplicatedLog } from './replicated-log.ts';
export { type ManagerLog, type NextTurn, nextTurn } from './runtime.ts';
export type { SnapshotHooks } from './snapshotter.ts';
export { StoreStateMachine } from './state-machine.ts';
export { PeerTracker } from './thread/peer-tracker.ts';
export { RaftThread } from './thread/raft-thread.ts';
export { type RaftPeersOptions, runRaftThread } from './thread/worker.ts';
