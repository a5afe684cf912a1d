/**
 * The stored state of continuous backups. See docs/design/continuous-backups.md.
 *
 * A state is the data of a group's volumes at one instant. A link is the restic snapshot that stores a state, either in
 * full or as its differences from a parent state. A chain is a full link, and the links that descend from it.
 */
import type { Instant } from '../../base/index.ts';
import { type Feature, LEVEL_0_8 } from '../cluster/feature-level.ts';
import type { NodeId } from '../ids.ts';
import { distinctKeys, type Kind } from '../kind.ts';
import type { InternalMeta, Meta } from '../meta.ts';

export const CONTINUOUS_BACKUPS: Feature = { name: 'a continuous backup', level: LEVEL_0_8 };

export interface ChainState {
  /** The tag `state` of its links. */
  readonly ID: string;
  /** The time of day that it shows, in milliseconds since the epoch. */
  readonly TimeMs: number;
  /** The local snapshots that have this state, in the order of `ChainSource.Volumes`. */
  readonly SnapshotIDs: readonly string[];
}

/** The data that a chain describes. Any change of it starts a new chain. */
export interface ChainSource {
  readonly NodeID: NodeId;
  /** The cluster's epoch. An older state of the cluster names links that may have expired since. */
  readonly Epoch: number;
  readonly Volumes: ReadonlyArray<{ readonly RecordID: string; readonly Name: string; readonly Generation: number }>;
}

/** What the next link builds on. `Newest` is `Hourly` or descends from it, and `Hourly` is not older than `Full`. */
export interface ChainTip {
  readonly Source: ChainSource;
  readonly Newest: ChainState;
  /** The first state of the newest hour. The first one of the next hour builds on it, so that the others can expire. */
  readonly Hourly: ChainState;
  readonly Full: { readonly TimeMs: number; readonly SizeBytes: number };
  /** The size of the hourly links since the full one, and that of the other links since the newest hourly one. */
  readonly HourlyBytes: number;
  readonly IntervalBytes: number;
}

/** The continuous backup of one group. The repository, and not this record, says which states can be restored. */
export interface BackupChain extends Meta {
  /** See `backupChainId`. */
  readonly ID: string;
  readonly Spec: {
    /** The repository that the record describes. */
    readonly Location: string;
    /** It is absent until the first link is stored, and while the chain is broken. */
    readonly Tip?: ChainTip;
    /** The repository has every write that these volumes had at this store time. An idle interval confirms that too. */
    readonly Confirmed?: { readonly At: Instant; readonly RecordIDs: readonly string[] };
    /** A link is missing from the repository, and the full one that replaces the chain is not complete yet. */
    readonly IsBroken?: true;
    /** Why the last attempt has failed. */
    readonly Error?: string;
    /** Why the last attempt to shorten the chain with a full link has failed. */
    readonly RenewalError?: string;
  };
  readonly Internal: InternalMeta;
}

export const backupChainKind: Kind<BackupChain, 'record'> = {
  level: LEVEL_0_8,
  indexes: { record: ({ Spec }) => distinctKeys(Spec.Confirmed?.RecordIDs ?? []) },
};

const ID_PREFIX = 'chain:';

/** A group is known by its first volume record. */
export const backupChainId = (firstRecordId: string): string => ID_PREFIX + firstRecordId;
export const firstRecordOfChain = (chainId: string): string => chainId.slice(ID_PREFIX.length);

/** Names the hold on the local snapshots of a state, which the next link may need as its parents. */
export const chainHolder = ({ ID }: ChainState): string => `chain/${ID}`;

/** The hold of a chain only protects from the retention. A pool that needs space deletes the snapshot, and a full link follows. */
export const isChainHolder = (holder: string): boolean => holder.startsWith('chain/');
