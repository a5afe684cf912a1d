import type { MessagePort } from 'node:worker_threads';
import type { SerializedError } from '../../base/index.ts';
import type { StoredIdentity } from '../../ca/index.ts';
import type { Cluster, ClusterId, Node, NodeId } from '../../model/index.ts';
import type { RemoteManager } from '../../rpc/index.ts';

/** What the thread begins with. */
export interface ThreadStart {
  readonly ports: Readonly<Record<'log' | 'links' | 'orders', MessagePort>>;
  readonly nodeId: NodeId;
  readonly clusterId: ClusterId;
  readonly isFounder: boolean;
  readonly isSurvivor: boolean;
  /** See `EpochFence`. */
  readonly epoch?: number | undefined;
  readonly listen: { readonly host: string; readonly port: number };
  readonly logDirectory: string;
  readonly dataKey: Uint8Array;
  readonly olderDataKeys: readonly Uint8Array[];
  readonly credentials: Credentials;
  readonly known: KnownPeers;
  /** Of a `SyncWatch`. */
  readonly syncs: SharedArrayBuffer;
}

/** What this node shows others, and whom it trusts. */
export interface Credentials {
  readonly identity: StoredIdentity;
  readonly roots: readonly string[];
}

/** What other managers are judged by, and where they are: a copy of what the store says of them. */
export interface KnownPeers {
  readonly cluster: Cluster | undefined;
  /** Managers, and those who are to be or were. */
  readonly nodes: readonly Node[];
  /** Whether the state is the cluster's now, and not one of long ago. */
  readonly isCurrent: boolean;
  /** Where the cluster said last that they are, for a node whose state has none yet. */
  readonly addresses: readonly RemoteManager[];
}

export type ToThread =
  | { readonly kind: 'know'; readonly known: KnownPeers }
  | { readonly kind: 'renew'; readonly credentials: Credentials; readonly isRenewed: boolean }
  | { readonly kind: 'disconnect'; readonly nodeId: NodeId; readonly reason: string }
  | { readonly kind: 'disconnect-refused'; readonly nodeId: NodeId }
  | { readonly kind: 'reconsider' }
  /** The state is as new as it can be: answers `learn`. */
  | { readonly kind: 'learnt' }
  /** Each is answered by `done`. */
  | { readonly kind: 'change-key'; readonly ticket: number; readonly dataKey: Uint8Array }
  | { readonly kind: 'needs-older-keys'; readonly ticket: number }
  | { readonly kind: 'close-door'; readonly ticket: number };

export type Level = 'info' | 'warn' | 'error';

export type FromThread =
  | { readonly kind: 'listening' }
  | { readonly kind: 'not-listening'; readonly error: SerializedError }
  | {
      readonly kind: 'note';
      readonly level: Level;
      readonly facts: Readonly<Record<string, unknown>>;
      readonly event: string;
    }
  /** Another manager is not, or not any more, what its certificate says: this one may be behind. */
  | { readonly kind: 'learn' }
  /** For this manager the node is none. */
  | { readonly kind: 'forbidden'; readonly by: NodeId }
  | { readonly kind: 'done'; readonly ticket: number; readonly isNeeded?: boolean; readonly error?: SerializedError }
  | { readonly kind: 'fatal'; readonly error: SerializedError };
