import type { Instant, Random } from '../../base/index.ts';
import { clockOffsetMs, type Timestamp, timestamp } from '../../model/index.ts';
import type { Transaction, View } from '../../store/index.ts';

/** The inputs of a write other than the store view and the request. A `LoopContext` is a valid `WriteContext`. */
export interface WriteContext {
  /** The current store time in milliseconds. */
  readonly now: Instant;
  /** The source of new IDs and names. */
  readonly random: Random;
  /** The client's API minor version. Newer fields of its spec are dropped. By default, all fields are kept. */
  readonly apiMinor?: number;
}

/** A decided write of one object. It takes effect when the caller commits the transaction. */
export interface Write {
  readonly id: string;
  readonly name: string;
  readonly transaction: Transaction;
  /** Messages for the user about settings that were accepted, but that may not do what the user expects. */
  readonly warnings: readonly string[];
}

/** Converts a store time to the time of day. */
export function timeOfDay(view: View, now: Instant): Timestamp {
  return timestamp(now + clockOffsetMs(view));
}

/** Returns the metadata of a new object. The store replaces these values when it applies the write. */
export function initialMeta(view: View, now: Instant) {
  const createdAt = timeOfDay(view, now);
  return { Version: { Index: 0 }, CreatedAt: createdAt, UpdatedAt: createdAt };
}
