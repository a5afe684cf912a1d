import type { Clock } from '../../../src/base/index.ts';
import { clientOptions, peerCertificate, serverOptions } from '../../../src/ca/index.ts';
import type { Node, NodeId, NodeRole } from '../../../src/model/index.ts';
import { storeAuthorizer } from '../../../src/node/identity/peer-authorization.ts';
import { Peers, type PeersOptions } from '../../../src/rpc/transport/peers/peers.ts';
import type { TlsCredentials } from '../../../src/rpc/transport/tls/credentials.ts';
import { type ListenOptions, listenTls, type TlsListener } from '../../../src/rpc/transport/tls/listen.ts';
import { tlsNetwork } from '../../../src/rpc/transport/tls/network.ts';
import { ManualClock } from '../base/manual-clock.ts';
import { type CertifiedNode, clusterWithRoot, member } from '../ca/fixtures.ts';
import { basePeersOptions, type RecordedEvents } from './cluster.ts';

/** Returns the ID of the test node with this one-letter name. */
export const idOf = (letter: string): NodeId => letter.repeat(25) as NodeId;

/** Trusted roots and an optional certificate with its key. */
export type Identity = Pick<CertifiedNode, 'roots'> & Partial<Pick<CertifiedNode, 'credentials'>>;

export function tlsCredentialsOf({ credentials, roots }: Identity): TlsCredentials {
  return {
    options: () => clientOptions(credentials, roots),
    readCertificate: (socket) => peerCertificate(socket, roots),
  };
}

/** Returns the options for a listener with this identity. */
export function listenOptionsFor({ credentials, roots }: Pick<CertifiedNode, 'credentials' | 'roots'>, clock: Clock) {
  const readCertificate: ListenOptions['readCertificate'] = (socket) => peerCertificate(socket, roots);
  return { host: '127.0.0.1', port: 0, options: serverOptions(credentials, roots), readCertificate, clock };
}

/**
 * Creates nodes that connect over TLS on loopback and are authorized against one shared store. The clock is manual, so
 * timeouts fire only when the test advances it.
 */
export async function tlsCluster(roles: Readonly<Record<string, NodeRole>>) {
  const now = Date.now();
  const cluster = await clusterWithRoot(now);
  const clock = new ManualClock(now);
  const events: RecordedEvents = { rejections: [], failures: [] };
  const nodes = new Map<string, Node>();
  const members = new Map<string, CertifiedNode>();
  for (const [letter, role] of Object.entries(roles)) {
    const created = await member(cluster, letter, role, now);
    members.set(letter, created);
    nodes.set(created.node.ID, created.node);
  }
  const store = { cluster: () => cluster, get: (_table: 'node', id: NodeId) => nodes.get(id) };
  const ports = new Map<NodeId, number>();
  const open: Peers[] = [];
  const listeners: TlsListener[] = [];
  const soon = (run: () => void): void => {
    setImmediate(run);
  };
  /** Creates a daemon with this identity. By default it authorizes peers against the store. */
  const daemon = (identity: Identity, overrides: Partial<PeersOptions> = {}): Peers => {
    const peers = new Peers({
      ...basePeersOptions(clock, open.length + 1, events),
      network: tlsNetwork(tlsCredentialsOf(identity), clock),
      soon,
      authorize: storeAuthorizer(store, clock, () => ({})),
      addressOf: (nodeId) => {
        const port = ports.get(nodeId);
        return port === undefined ? undefined : `127.0.0.1:${port}`;
      },
      ...overrides,
    });
    open.push(peers);
    return peers;
  };
  const memberOf = (letter: string): CertifiedNode => {
    const found = members.get(letter);
    if (found === undefined) throw new Error(`unknown test node ${letter}`);
    return found;
  };
  const node = (letter: string, overrides: Partial<PeersOptions> = {}): Peers =>
    daemon(memberOf(letter), { nodeId: idOf(letter), ...overrides });
  /** Listens at a node's address. `overrides` can substitute another identity. */
  const listen = async (letter: string, peers: Peers, overrides: Partial<ListenOptions> = {}): Promise<TlsListener> => {
    const listener = await listenTls({ ...listenOptionsFor(memberOf(letter), clock), peers, ...overrides });
    listeners.push(listener);
    ports.set(idOf(letter), listener.port);
    return listener;
  };
  const close = async (): Promise<void> => {
    for (const peers of open) peers.close('the test is over');
    const closed = Promise.all(listeners.map((listener) => listener.close()));
    // Let the linger timeout expire for connections whose peer is not reading.
    clock.advance(1_000);
    await closed;
  };
  return { ...events, cluster, clock, ports, nodes, memberOf, daemon, node, listen, close, soon };
}
