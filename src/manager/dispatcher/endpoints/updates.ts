import {
  equalCanonical,
  type Network,
  type NetworkFact,
  type NetworkId,
  type Node,
  networkFactKey,
  type TaskInNetwork,
} from '../../../model/index.ts';
import type { Changed, View } from '../../../store/index.ts';
import type { Session } from '../sessions/session.ts';
import { PublishedHosts } from './published-hosts.ts';
import {
  factsOfNetwork,
  hasPublishedPorts,
  ingressOf,
  networkFact,
  nodeFacts,
  serviceFacts,
  taskFacts,
  toldNetworks,
} from './records.ts';

/** The session's node is to be told how the fact of this key is now or, where it has no use for it any more, that it is gone. */
type NoteFact = (session: Session, key: string, isOver?: boolean) => void;

/** Tells the sessions of nodes that are part of a network what changed there, and no others. */
export class NetworkNews {
  readonly #view: View;
  readonly #noteFact: NoteFact;
  readonly #sessions: () => Iterable<Session>;
  readonly #followers = new Map<NetworkId, Set<Session>>();
  readonly #hosts: PublishedHosts;
  #hasPublishedPorts = false;
  #smallestMtu = 0;

  constructor(view: View, sessions: () => Iterable<Session>, noteFact: NoteFact) {
    this.#view = view;
    this.#hosts = new PublishedHosts(view);
    this.#sessions = sessions;
    this.#noteFact = noteFact;
  }

  /** What an object is to networks may have changed. Costs nothing where it is in none. */
  note(changed: Changed): void {
    if (changed.table === 'template') this.#notePublished();
    if (changed.table === 'node') this.#noteMtu();
    // One that is made or removed has no tasks.
    const isMadeOrRemoved = changed.before === undefined || changed.after === undefined;
    if (changed.table === 'network' && isMadeOrRemoved && (changed.after ?? changed.before)?.Spec.Ingress === true)
      this.#hosts.start();
    const [before, after] = this.#factsOf(changed);
    if (before.length === 0 && after.length === 0) return;
    for (const fact of [...before, ...after]) {
      const followers = this.#followers.get(fact.Network);
      if (followers === undefined) continue;
      const isOther = ({ Network }: NetworkFact) => Network === fact.Network;
      if (equalCanonical(before.find(isOther), after.find(isOther))) continue;
      for (const session of followers)
        if (fact.Kind !== 'node' || this.#hosts.areTied(fact, session.nodeId))
          this.#noteFact(session, networkFactKey(fact));
    }
    if (before.length !== after.length)
      for (const host of this.#hosts.note([...before, ...after])) this.#noteHost(host);
  }

  /** The networks that the node is part of now: it hears all of a new one, and that it has left another. */
  follow(session: Session, node: Node | undefined): void {
    const networks = new Map(toldNetworks(this.#view, node).map((network) => [network.ID, network]));
    for (const id of session.networks) if (!networks.has(id)) this.#leave(session, id);
    for (const [id, network] of networks) if (!session.networks.has(id)) this.#join(session, network);
  }

  /** With the first published port all nodes are told of its network, and after the last one that it is over. */
  #notePublished(): void {
    const hasPublished = hasPublishedPorts(this.#view);
    if (hasPublished === this.#hasPublishedPorts) return;
    this.#hasPublishedPorts = hasPublished;
    for (const session of this.#sessions()) this.follow(session, this.#view.get('node', session.nodeId));
  }

  /** The first node that carries less than all others, or the last such one that is gone, changes the network of published ports for all. */
  #noteMtu(): void {
    const smallest = this.#view.smallestDataPathMtu();
    if (smallest === this.#smallestMtu) return;
    this.#smallestMtu = smallest;
    const ingress = ingressOf(this.#view);
    if (ingress !== undefined) for (const session of this.followers(ingress)) this.#noteFact(session, ingress);
  }

  /** It runs tasks of published ports from now on, or none any more: so it and the nodes without such tasks have to know each other, or need not. */
  #noteHost({ Network, NodeID }: TaskInNetwork): void {
    const isOver = !this.#hosts.has(NodeID);
    for (const session of this.#followers.get(Network) ?? [])
      if (session.nodeId === NodeID) this.#noteOthers(session, Network, isOver);
      else if (!this.#hosts.has(session.nodeId))
        this.#noteFact(session, networkFactKey({ Kind: 'node', Network, ID: NodeID }), isOver);
  }

  #noteOthers(session: Session, network: NetworkId, isOver: boolean): void {
    for (const node of this.#view.list('node'))
      if (node.ID !== session.nodeId && !this.#hosts.has(node.ID))
        for (const fact of nodeFacts(this.#view, node))
          if (fact.Network === network) this.#noteFact(session, networkFactKey(fact), isOver);
  }

  /** The sessions of nodes that are told of a network. */
  followers(network: NetworkId): Iterable<Session> {
    return this.#followers.get(network) ?? [];
  }

  forget(session: Session): void {
    for (const id of session.networks) this.#followers.get(id)?.delete(session);
  }

  start(): void {
    this.#hosts.start();
    this.#hasPublishedPorts = hasPublishedPorts(this.#view);
    this.#smallestMtu = this.#view.smallestDataPathMtu();
  }

  clear(): void {
    this.#followers.clear();
  }

  #join(session: Session, network: Network): void {
    const { ID: id } = network;
    session.networks.add(id);
    const followers = this.#followers.get(id) ?? new Set();
    this.#followers.set(id, followers.add(session));
    for (const fact of factsOfNetwork(this.#view, network, session.nodeId))
      this.#noteFact(session, networkFactKey(fact));
  }

  #leave(session: Session, id: NetworkId): void {
    session.networks.delete(id);
    this.#followers.get(id)?.delete(session);
    this.#noteFact(session, id);
  }

  #factsOf(changed: Changed): readonly [readonly NetworkFact[], readonly NetworkFact[]] {
    switch (changed.table) {
      case 'task':
        return both(changed, (task) => taskFacts(this.#view, task));
      case 'node':
        return both(changed, (node) => nodeFacts(this.#view, node));
      case 'network':
        return both(changed, (network) => optional(networkFact(this.#view, network)));
      case 'service': {
        const ingress = ingressOf(this.#view);
        return both(changed, (service) => serviceFacts(service, ingress));
      }
      default:
        return [[], []];
    }
  }
}

function both<T>(
  { before, after }: { readonly before?: T; readonly after?: T },
  factsOf: (object: T) => readonly NetworkFact[],
): readonly [readonly NetworkFact[], readonly NetworkFact[]] {
  return [before === undefined ? [] : factsOf(before), after === undefined ? [] : factsOf(after)];
}

function optional(fact: NetworkFact | undefined): readonly NetworkFact[] {
  return fact === undefined ? [] : [fact];
}
