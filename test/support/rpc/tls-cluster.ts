import type { Clock } from '../../../src/base/index.ts';
import { clientOptions, serverOptions, shownByPeer } from '../../../src/ca/index.ts';
import type { Node, NodeId, NodeRole } from '../../../src/model/index.ts';
import { judgeByStore } from '../../../src/node/identity/peer-authorization.ts';
import { Peers, type PeersOptions } from '../../../src/rpc/transport/peers/peers.ts';
import type { TlsMeans } from '../../../src/rpc/transport/tls/credentials.ts';
import { type ListenOptions, listenTls, type TlsListener } from '../../../src/rpc/transport/tls/listen.ts';
import { tlsNetwork } from '../../../src/rpc/transport/tls/network.ts';
import { ManualClock } from '../base/manual-clock.ts';
import { clusterWithRoot, type Member, member } from '../ca/fixtures.ts';
import { basics, type Heard } from './cluster.ts';

/** The id of the node that tests call by a letter. */
export const idOf = (letter: string): NodeId => letter.repeat(25) as NodeId;

/** A certificate with its key, or none, and whom its owner trusts. */
export type Identity = Pick<Member, 'roots'> & Partial<Pick<Member, 'own'>>;

export function meansOf({ own, roots }: Identity): TlsMeans {
  return { options: () => clientOptions(own, roots), shown: (socket) => shownByPeer(socket, roots) };
}

/** What a listener needs of its owner. */
export function serving({ own, roots }: Pick<Member, 'own' | 'roots'>, clock: Clock) {
  const shown: ListenOptions['shown'] = (socket) => shownByPeer(socket, roots);
  return { host: '127.0.0.1', port: 0, options: serverOptions(own, roots), shown, clock };
}

/**
 * Nodes that meet over TLS on this machine's loopback, and are judged by one store. Time stands still: what waits for a deadline waits
 * until the test moves it.
 */
export async function tlsCluster(roles: Readonly<Record<string, NodeRole>>) {
  const now = Date.now();
  const cluster = await clusterWithRoot(now);
  const clock = new ManualClock(now);
  const heard: Heard = { refusals: [], failures: [] };
  const nodes = new Map<string, Node>();
  const members = new Map<string, Member>();
  for (const [letter, role] of Object.entries(roles)) {
    const made = await member(cluster, letter, role, now);
    members.set(letter, made);
    nodes.set(made.node.ID, made.node);
  }
  const store = { cluster: () => cluster, get: (_table: 'node', id: NodeId) => nodes.get(id) };
  const ports = new Map<NodeId, number>();
  const open: Peers[] = [];
  const listeners: TlsListener[] = [];
  const soon = (run: () => void): void => {
    setImmediate(run);
  };
  /** A daemon that shows this, and judges by the store unless told otherwise. */
  const daemon = (identity: Identity, more: Partial<PeersOptions> = {}): Peers => {
    const peers = new Peers({
      ...basics(clock, open.length + 1, heard),
      network: tlsNetwork(meansOf(identity), clock),
      soon,
      judge: judgeByStore(store, clock, () => ({})),
      addressOf: (nodeId) => {
        const port = ports.get(nodeId);
        return port === undefined ? undefined : `127.0.0.1:${port}`;
      },
      ...more,
    });
    open.push(peers);
    return peers;
  };
  const memberOf = (letter: string): Member => {
    const found = members.get(letter);
    if (found === undefined) throw new Error(`the test has no node ${letter}`);
    return found;
  };
  const node = (letter: string, more: Partial<PeersOptions> = {}): Peers =>
    daemon(memberOf(letter), { nodeId: idOf(letter), ...more });
  /** Serves at the address of a node, as that node or as somebody else. */
  const listen = async (letter: string, peers: Peers, more: Partial<ListenOptions> = {}): Promise<TlsListener> => {
    const listener = await listenTls({ ...serving(memberOf(letter), clock), peers, ...more });
    listeners.push(listener);
    ports.set(idOf(letter), listener.port);
    return listener;
  };
  const close = async (): Promise<void> => {
    for (const peers of open) peers.close('the test is over');
    const closed = Promise.all(listeners.map((listener) => listener.close()));
    // Last words that nobody reads are given up.
    clock.advance(1_000);
    await closed;
  };
  return { ...heard, cluster, clock, ports, nodes, memberOf, daemon, node, listen, close, soon };
}
