import type { Entry } from './entry.ts';
import type { ChunkMessage, Message } from './messages.ts';
import type { PersistBatch } from './persistence.ts';
import type { ReadyRead } from './reads.ts';
import type { ChunkRequest } from './snapshots.ts';

/**
 * The work that the driver must perform after a batch of inputs, like etcd's `Ready`. The items are independent of each
 * other: anything that depends on a disk write appears in later effects.
 */
export interface Effects {
  /** Batches to write in order. Writes may be pipelined. Call `persisted` when they are durable. */
  readonly persist: readonly PersistBatch[];
  readonly messages: readonly Message[];
  /** True if the caller of `takeEffects` delayed sending the latest commit index to a follower. */
  readonly isCommitNoticeDelayed: boolean;
  /** Entries to apply in order, after those of earlier effects. Call `applied` afterward. */
  readonly committed: readonly Entry[];
  /** Reads that can proceed once their index is applied. */
  readonly reads: readonly ReadyRead[];
  /** Chunks of this member's snapshots to read and send. */
  readonly chunksToSend: readonly ChunkRequest[];
  /**
   * Chunks of the leader's snapshot to store in order. Call `chunkStored` after each. Chunk 0 starts a new snapshot and
   * discards any partial one.
   *
   * After the last chunk, and once all earlier entries are written and applied, the snapshot atomically replaces the
   * log on disk and then replaces the state machine's state. Nothing may be applied until `chunkStored` is called for
   * that chunk.
   */
  readonly chunksToStore: readonly ChunkMessage[];
}
