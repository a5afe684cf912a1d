/**
 * The consensus core: Raft (Ongaro's thesis) as a state machine without clock, chance or I/O, over opaque bytes. Inputs change a `Raft`,
 * `takeEffects` says what to do; nothing in it waits for anything else, for what depends on the disk is kept back until `persisted`.
 *
 *   turn(input) { input(raft); const effects = raft.takeEffects();
 *     for (const batch of effects.persist) wal.append(batch).then(() => turn(() => raft.persisted(batch.number)));   // in order, no await
 *     for (const message of effects.messages) control.send(message);                                       // lost ones are sent again
 *     apply(effects.committed).then((index) => turn(() => raft.applied(index)));         // in order; `reads` go on at their index
 *     chunksToSend, chunksToStore: snapshots, over the bulk connection; see effects.ts }
 *
 * Inputs: `step` each message, `tick`, `propose`, `read`, `disconnected`, … many to a turn under load. Always: one leader a term; what is
 * committed stays; a read sees what was committed before it, whatever the clocks do. Any error but a `RucheError` ends the process.
 */

export { soleMember } from './bootstrap.ts';
export { type Configuration, isMember } from './configuration.ts';
export type { Effects } from './effects.ts';
export type { Entry, EntryKind, HardState, MemberId, Persisted, Position, Snapshot } from './entry.ts';
export { raftError } from './errors.ts';
export type { MemberChange } from './membership.ts';
export type { ChunkMessage, Message } from './messages.ts';
export type { PersistBatch } from './persistence.ts';
export { Raft, type RaftOptions } from './raft.ts';
export type { ReadyRead } from './reads.ts';
export { DEFAULT_SETTINGS, type Settings } from './settings.ts';
export type { ChunkRequest } from './snapshots.ts';
export type { MemberStatus, Status } from './status.ts';
