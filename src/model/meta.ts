import { always, string, struct, time, uint64 } from './json/schema.ts';
import type { Timestamp } from './timestamp.ts';

/**
 * The version that clients see. It only changes when a spec is accepted, so a client's read-modify-write does not
 * conflict with the cluster's own writes.
 */
export interface ObjectVersion {
  readonly Index: number;
}

/** The client-visible metadata of every stored object. */
export interface Meta {
  readonly Version: ObjectVersion;
  readonly CreatedAt: Timestamp;
  readonly UpdatedAt: Timestamp;
}

/**
 * Server-only metadata, which `present` never exposes. `Revision` is the Raft index of the object's last write of any
 * kind, and is what preconditions compare. The store sets `Revision` when it applies a write, and also `Version.Index`
 * if the write requests a new version.
 */
export interface InternalMeta {
  readonly Revision: number;
}

export const versionSchema = struct('Version', { Index: uint64() });

/** The fields that start the API representation of an object. */
export const metaFields = {
  ID: string(),
  Version: always(versionSchema),
  CreatedAt: always(time()),
  UpdatedAt: always(time()),
};
