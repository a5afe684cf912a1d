import type { NetworkFact, NetworkId, NodeId, NodeInNetwork, TaskInNetwork } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { factsOfUsers, ingressOf, taskFacts } from './records.ts';

/**
 * The nodes that run tasks of published ports. A connection may come to any node and is led to one of these: they have to know all others, and
 * the others have to know them alone. Were all told of all, it would grow with the square of the cluster.
 */
export class PublishedHosts {
  readonly #view: View;
  #ingress: NetworkId | undefined;
  readonly #hosts = new Set<NodeId>();

  constructor(view: View) {
    this.#view = view;
  }

  /** Also when that network is made or removed. Walks the tasks in it. */
  start(): void {
    this.#ingress = ingressOf(this.#view);
    this.#hosts.clear();
    const network = this.#ingress && this.#view.get('network', this.#ingress);
    for (const fact of network === undefined ? [] : factsOfUsers(this.#view, network))
      if (fact.Kind === 'task') this.#hosts.add(fact.NodeID);
  }

  has(id: NodeId): boolean {
    return this.#hosts.has(id);
  }

  /** Whether a node of the network has to know where this one is. */
  areTied({ Network, ID }: NodeInNetwork, other: NodeId): boolean {
    return Network !== this.#ingress || ID === other || this.#hosts.has(ID) || this.#hosts.has(other);
  }

  /** Of these facts, which came, went or changed, one for each node that runs such tasks since then, or none any more. Walks the tasks of their nodes. */
  note(facts: readonly NetworkFact[]): readonly TaskInNetwork[] {
    return facts
      .filter((fact) => fact.Kind === 'task')
      .filter(({ Network, NodeID }) => {
        if (Network !== this.#ingress) return false;
        const isHost = this.#isHost(NodeID);
        if (isHost === this.#hosts.has(NodeID)) return false;
        if (isHost) this.#hosts.add(NodeID);
        else this.#hosts.delete(NodeID);
        return true;
      });
  }

  #isHost(id: NodeId): boolean {
    for (const task of this.#view.tasksOfNode(id))
      if (taskFacts(this.#view, task).some(({ Network }) => Network === this.#ingress)) return true;
    return false;
  }
}
