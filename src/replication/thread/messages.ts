import type { MessagePort } from 'node:worker_threads';
import type { SerializedError } from '../../base/index.ts';
import type { StoredIdentity } from '../../ca/index.ts';
import type { Cluster, ClusterId, Node, NodeId } from '../../model/index.ts';
import type { RemoteManager } from '../../rpc/index.ts';

/** The `workerData` of the Raft thread. */
export interface RaftThreadData {
  readonly ports: Readonly<Record<'log' | 'links' | 'control', MessagePort>>;
  readonly nodeId: NodeId;
  readonly clusterId: ClusterId;
  readonly shouldBootstrap: boolean;
  readonly forceNewCluster: boolean;
  /** The cluster epoch, which fences off managers from before a restore or force-new-cluster. */
  readonly epoch?: number | undefined;
  readonly listen: { readonly host: string; readonly port: number };
  readonly logDirectory: string;
  readonly dataKey: Uint8Array;
  readonly olderDataKeys: readonly Uint8Array[];
  readonly credentials: Credentials;
  readonly peerState: PeerState;
  /** Shared memory in which the thread records WAL sync durations. */
  readonly syncs: SharedArrayBuffer;
}

/** The node's TLS identity and the root certificates that it trusts. */
export interface Credentials {
  readonly identity: StoredIdentity;
  readonly roots: readonly string[];
}

/** A copy of the store data that the Raft thread needs to locate and authorize other managers. */
export interface PeerState {
  readonly cluster: Cluster | undefined;
  /** Current, future and former managers. */
  readonly nodes: readonly Node[];
  /** Whether the local store has caught up with the cluster. */
  readonly isCurrent: boolean;
  /** The last reported manager addresses, used until the local store has them. */
  readonly addresses: readonly RemoteManager[];
}

/** Control messages from the main thread to the Raft thread. */
export type ToThread =
  | { readonly kind: 'peer-state'; readonly peerState: PeerState }
  | { readonly kind: 'renew'; readonly credentials: Credentials; readonly isRenewed: boolean }
  | { readonly kind: 'disconnect'; readonly nodeId: NodeId; readonly reason: string }
  | { readonly kind: 'disconnect-unauthorized'; readonly nodeId: NodeId }
  | { readonly kind: 'reauthorize' }
  /** Response to `catch-up`: the store is as up to date as it can be. */
  | { readonly kind: 'caught-up' }
  /** The thread responds to each of the following requests with `done`. */
  | { readonly kind: 'change-key'; readonly requestId: number; readonly dataKey: Uint8Array }
  | { readonly kind: 'needs-older-keys'; readonly requestId: number }
  | { readonly kind: 'close-listener'; readonly requestId: number };

export type LogLevel = 'info' | 'warn' | 'error';

/** Control messages from the Raft thread to the main thread. */
export type FromThread =
  | { readonly kind: 'listening' }
  | { readonly kind: 'listen-failed'; readonly error: SerializedError }
  | {
      readonly kind: 'log';
      readonly level: LogLevel;
      readonly fields: Readonly<Record<string, unknown>>;
      readonly event: string;
    }
  /** The store disagrees with a peer's certificate, so it may be stale and should catch up. */
  | { readonly kind: 'catch-up' }
  /** The manager in `by` does not accept this node as a manager. */
  | { readonly kind: 'forbidden'; readonly by: NodeId }
  | { readonly kind: 'done'; readonly requestId: number; readonly isNeeded?: boolean; readonly error?: SerializedError }
  | { readonly kind: 'fatal'; readonly error: SerializedError };
