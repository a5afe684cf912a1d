/**
 * The consensus core: Raft (Ongaro's thesis) as a pure state machine over opaque bytes, with no clock, global
 * randomness or I/O.
 *
 * The driver feeds inputs to a `Raft` (`step`, `tick`, `propose`, `read`, `disconnected` and others), many at a time
 * under load. It then calls `takeEffects` and performs the results:
 * - Append each batch in `persist` to the WAL in order, and call `persisted` when it is durable.
 * - Send `messages`. The core resends lost ones.
 * - Apply `committed` in order and call `applied`. Each of `reads` can proceed once its index is applied.
 * - Transfer `chunksToSend` and `chunksToStore` over the bulk connection (see effects.ts).
 *
 * Effects never wait for each other, because the core holds back anything that depends on the disk until `persisted`.
 *
 * Guarantees: a term has at most one leader, committed entries are never lost, and reads are linearizable regardless of
 * clocks. Any error other than a `RucheError` must terminate the process.
 */

export { singleMemberBootstrap } from './bootstrap.ts';
export type { MemberId } from './configuration.ts';
export { isMember } from './configuration.ts';
export type { Effects } from './effects.ts';
export type { Entry, EntryKind, Persisted, Position, Snapshot } from './entry.ts';
export { raftError } from './errors.ts';
export type { MemberChange } from './membership.ts';
export type { ChunkMessage, Message } from './messages.ts';
export type { PersistBatch } from './persistence.ts';
export { Raft } from './raft.ts';
export type { ReadyRead } from './reads.ts';
export type { Settings } from './settings.ts';
export type { ChunkRequest } from './snapshots.ts';
export type { MemberStatus, Status } from './status.ts';
