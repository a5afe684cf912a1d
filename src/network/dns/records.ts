import {
  type NetworkFact,
  type NetworkId,
  type NodeId,
  networkFactKey,
  type PublishedPortFact,
  type ServiceId,
  type TaskId,
  type TaskInNetwork,
} from '../../model/index.ts';
import { bare } from '../plan/names.ts';
import { NetworkNames } from './zone.ts';

/** A task in each of its networks, by its interfaces. */
type Places = readonly TaskInNetwork[];

/**
 * The names that a node's tasks can ask for: in each of its networks a task finds the services and tasks that are there, and nothing of
 * others.
 */
export class Names {
  readonly #nodeId: NodeId;
  readonly #facts = new Map<string, NetworkFact>();
  readonly #networks = new Map<NetworkId, NetworkNames>();
  /** Of this node's tasks, which are the ones who ask. */
  readonly #places = new Map<TaskId, Places>();
  readonly #byAddress = new Map<string, Places>();
  /** They are told of with the network of published ports alone, whichever the service is in. */
  readonly #ports = new Map<ServiceId, readonly PublishedPortFact[]>();

  constructor(nodeId: NodeId) {
    this.#nodeId = nodeId;
  }

  /** What is gone goes first: an address may have another owner already. */
  change(gone: Iterable<string>, changed: Iterable<NetworkFact>): void {
    for (const key of gone) this.#delete(key);
    for (const fact of changed) {
      const key = networkFactKey(fact);
      this.#delete(key);
      this.#facts.set(key, fact);
      this.#apply(fact, true);
    }
  }

  /** The networks of the task of this node that has the address: of a name that several know, the first one's counts. */
  networksOf(address: string): readonly NetworkNames[] | undefined {
    return this.#byAddress.get(address)?.flatMap(({ Network }) => this.#networks.get(Network) ?? []);
  }

  /** Whom the task that has the address wants to be asked for names of others; `undefined` where it has no wish. */
  nameServersOf(address: string): readonly string[] | undefined {
    return this.#byAddress.get(address)?.[0]?.NameServers;
  }

  portsOf(service: ServiceId): readonly PublishedPortFact[] {
    return this.#ports.get(service) ?? [];
  }

  #delete(key: string): void {
    const fact = this.#facts.get(key);
    if (fact === undefined) return;
    this.#facts.delete(key);
    this.#apply(fact, false);
  }

  #apply(fact: NetworkFact, isThere: boolean): void {
    const network = this.#networks.get(fact.Network) ?? new NetworkNames();
    this.#networks.set(fact.Network, network);
    switch (fact.Kind) {
      case 'network':
        network.setNetwork(isThere ? fact : undefined);
        break;
      case 'service':
        network.setService(fact.ID, isThere ? fact : undefined);
        if (fact.Ports.length === 0) break;
        if (isThere) this.#ports.set(fact.ID, fact.Ports);
        else this.#ports.delete(fact.ID);
        break;
      case 'task':
        network.setTask(fact.ID, isThere ? fact : undefined);
        if (fact.NodeID === this.#nodeId) this.#place(fact, isThere);
        break;
      case 'node':
        break;
    }
    if (network.isEmpty) this.#networks.delete(fact.Network);
  }

  #place(fact: TaskInNetwork, isThere: boolean): void {
    const before = this.#places.get(fact.ID) ?? [];
    const others = before.filter(({ Network }) => Network !== fact.Network);
    const places = isThere ? [...others, fact].sort((a, b) => a.Interface - b.Interface) : others;
    if (places.length > 0) this.#places.set(fact.ID, places);
    else this.#places.delete(fact.ID);
    for (const address of fact.Addresses) this.#byAddress.delete(bare(address));
    for (const { Addresses } of places) for (const address of Addresses) this.#byAddress.set(bare(address), places);
  }
}
