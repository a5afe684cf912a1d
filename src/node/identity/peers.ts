import { type Clock, messageOf, type Random } from '../../base/index.ts';
import { clientOptions, peerCertificate, type StoredIdentity } from '../../ca/index.ts';
import type { NodeId } from '../../model/index.ts';
import type { ManagerLog } from '../../replication/index.ts';
import {
  type Authorizer,
  nodeDuplicate,
  Peers,
  type PeersOptions,
  type RejectionEvent,
  type TlsCredentials,
  tlsNetwork,
} from '../../rpc/index.ts';

export interface PeerContext {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Pick<ManagerLog, 'warn' | 'error'>;
}

/** Provides the node's current certificate and trusted roots. */
export interface Credentials {
  /** Returns `undefined` on a host that has not joined yet. */
  readonly identity: () => StoredIdentity | undefined;
  readonly roots: () => readonly string[];
}

/** Returns the options that all of this daemon's peer connections share. Every rejection is logged. */
export function commonPeerOptions({ clock, random, log }: PeerContext) {
  return {
    clock,
    random,
    soon: (run: () => void): void => {
      setImmediate(run);
    },
    onRejected: (event: RejectionEvent): void => log.warn({ ...event }, 'rejected a peer'),
    onFailed: (method: string, error: unknown): void => log.error({ method, error }, "failed to handle a peer's RPC"),
  } satisfies Partial<PeersOptions>;
}

/** Builds a node's TLS credentials. `protocol` selects another service through ALPN; see `ListenOptions.others`. */
export function tlsCredentialsOf(node: Credentials, protocol?: string): TlsCredentials {
  return {
    options: () => ({
      ...clientOptions(node.identity(), node.roots()),
      ...(protocol !== undefined && { ALPNProtocols: [protocol] }),
    }),
    readCertificate: (socket) => peerCertificate(socket, node.roots()),
  };
}

/**
 * Thousands of nodes may wait in a manager's accept queue. One that gives up still costs the manager a handshake, and goes to the
 * end of the queue. An agent tries another manager in the meantime. Raft has no such alternative, so it keeps the default.
 */
const NODE_HANDSHAKE_TIMEOUT_MS = 30_000;

export interface NodePeersOptions extends Credentials {
  readonly nodeId: NodeId;
  readonly authorize: Authorizer;
  readonly catchUp?: NonNullable<PeersOptions['catchUp']>;
  readonly addressOf: (nodeId: NodeId) => string | undefined;
  readonly protocol?: string;
  /** Schedules the flush of buffered frames. By default, they are flushed once per event loop iteration. */
  readonly soon?: PeersOptions['soon'];
}

/** Creates the connection pool for other nodes, which uses mutual TLS with this node's certificate. */
export function openPeers(
  context: PeerContext,
  { nodeId, authorize, catchUp, addressOf, protocol, soon, ...credentials }: NodePeersOptions,
): Peers {
  const handshakeTimeoutMs = protocol === undefined ? NODE_HANDSHAKE_TIMEOUT_MS : undefined;
  const network = tlsNetwork(tlsCredentialsOf(credentials, protocol), context.clock, handshakeTimeoutMs);
  const common = { ...commonPeerOptions(context), ...(soon && { soon }) };
  const { log } = context;
  const onRejected = (event: RejectionEvent): void => {
    common.onRejected(event);
    if (event.code !== 'peer-duplicate' || event.nodeId === undefined) return;
    peers
      .call(event.nodeId, nodeDuplicate, { reason: event.reason })
      .catch((error: unknown) =>
        log.warn({ nodeId: event.nodeId, error: messageOf(error) }, 'failed to notify a node of its duplicate'),
      );
  };
  const options = { ...common, onRejected, nodeId, network, authorize, addressOf };
  const peers = new Peers({ ...options, ...(catchUp && { catchUp }) });
  peers.handleCall(
    nodeDuplicate,
    ({ reason }) => void log.error({ reason }, "another host is using this node's identity"),
  );
  return peers;
}
