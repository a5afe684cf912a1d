import { type Clock, messageOf, type Random } from '../../base/index.ts';
import { clientOptions, type StoredIdentity, shownByPeer } from '../../ca/index.ts';
import type { NodeId } from '../../model/index.ts';
import type { ManagerLog } from '../../replication/index.ts';
import {
  type Judge,
  nodeTwin,
  Peers,
  type PeersOptions,
  type RefusalEvent,
  type TlsMeans,
  tlsNetwork,
} from '../../rpc/index.ts';

export interface PeerContext {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Pick<ManagerLog, 'warn' | 'error'>;
}

/** What a node shows others, and whom it trusts, now. */
export interface Credentials {
  /** Absent on a machine that wants to join. */
  readonly identity: () => StoredIdentity | undefined;
  readonly roots: () => readonly string[];
}

/** What all connections of this daemon have in common; each refusal is a line of the log. */
export function peerBasics({ clock, random, log }: PeerContext) {
  return {
    clock,
    random,
    soon: (run: () => void): void => {
      setImmediate(run);
    },
    onRefused: (event: RefusalEvent): void => log.warn({ ...event }, 'refused to another machine'),
    onFailed: (method: string, error: unknown): void => log.error({ method, error }, 'call of another node failed'),
  } satisfies Partial<PeersOptions>;
}

/** With `protocol` connections ask for another service than that of all nodes: see `ListenOptions.others`. */
export function meansOf(node: Credentials, protocol?: string): TlsMeans {
  return {
    options: () => ({
      ...clientOptions(node.identity(), node.roots()),
      ...(protocol !== undefined && { ALPNProtocols: [protocol] }),
    }),
    shown: (socket) => shownByPeer(socket, node.roots()),
  };
}

export interface NodePeersOptions extends Credentials {
  readonly nodeId: NodeId;
  readonly judge: Judge;
  readonly learn?: NonNullable<PeersOptions['learn']>;
  readonly addressOf: (nodeId: NodeId) => string | undefined;
  readonly protocol?: string;
  /** When what a turn says leaves; else with all that the event loop brings until it turns. */
  readonly soon?: PeersOptions['soon'];
}

/** The other nodes, reached over TLS with this node's certificate. */
export function openPeers(
  context: PeerContext,
  { nodeId, judge, learn, addressOf, protocol, soon, ...credentials }: NodePeersOptions,
): Peers {
  const network = tlsNetwork(meansOf(credentials, protocol), context.clock);
  const basics = { ...peerBasics(context), ...(soon && { soon }) };
  const { log } = context;
  const onRefused = (event: RefusalEvent): void => {
    basics.onRefused(event);
    if (event.code !== 'peer-twin' || event.nodeId === undefined) return;
    peers
      .call(event.nodeId, nodeTwin, { reason: event.reason })
      .catch((error: unknown) =>
        log.warn({ nodeId: event.nodeId, error: messageOf(error) }, 'node not told of its twin'),
      );
  };
  const peers = new Peers({ ...basics, onRefused, nodeId, network, judge, addressOf, ...(learn && { learn }) });
  peers.answer(nodeTwin, ({ reason }) => void log.error({ reason }, 'another machine says that it is this node'));
  return peers;
}
