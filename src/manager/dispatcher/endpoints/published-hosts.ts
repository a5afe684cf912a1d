import {
  candidateNodes,
  type EndpointRecord,
  type NetworkId,
  type NodeId,
  type NodeInNetwork,
  type TaskInNetwork,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { RecordIndex } from './record-index.ts';
import { findIngressId, taskRecords } from './records.ts';

/**
 * Tracks the nodes that run tasks with published ports. Any node may receive a connection and forward it to one of
 * these hosts. The hosts therefore need the records of all nodes, but other nodes need only the records of the hosts.
 * Sending every record to every node would grow quadratically with the cluster size.
 *
 * The nodes of `candidateNodes` count as hosts too, so that every HTTP proxy has peers to probe.
 */
export class PublishedHosts {
  readonly #view: View;
  #ingress: NetworkId | undefined;
  readonly #hosts = new Set<NodeId>();
  #candidates: ReadonlySet<NodeId> = new Set();

  constructor(view: View) {
    this.#view = view;
  }

  /** Rebuilds the set from the ingress network's tasks. Also call it when that network is created or removed. */
  start(index: RecordIndex): void {
    this.#ingress = findIngressId(this.#view);
    this.#hosts.clear();
    this.#candidates = this.#findCandidates();
    for (const id of this.#candidates) this.#hosts.add(id);
    for (const record of this.#ingress === undefined ? [] : index.of(this.#ingress).values())
      if (record.Kind === 'task') this.#hosts.add(record.NodeID);
  }

  has(id: NodeId): boolean {
    return this.#hosts.has(id);
  }

  /** Returns the nodes whose records a node needs on a network, or `undefined` if it needs those of all nodes. */
  neededBy(id: NodeId, network: NetworkId): readonly NodeId[] | undefined {
    return network !== this.#ingress || this.#hosts.has(id) ? undefined : [id, ...this.#hosts];
  }

  /** Returns whether `other` needs this node's record on this network. */
  needsRecord({ Network, ID }: NodeInNetwork, other: NodeId): boolean {
    return Network !== this.#ingress || ID === other || this.#hosts.has(ID) || this.#hosts.has(other);
  }

  /**
   * Updates the set from added, removed or changed records. Returns one record for each node that has started or
   * stopped hosting such tasks. It scans the tasks of the affected nodes.
   */
  update(records: readonly EndpointRecord[]): readonly TaskInNetwork[] {
    return records
      .filter((record) => record.Kind === 'task')
      .filter(({ Network, NodeID }) => Network === this.#ingress && this.#refresh(NodeID));
  }

  /**
   * Updates the candidates, which scans all nodes while the ingress is enabled. The set changes by one node before each
   * call of `onHostChanged`, because two new hosts would otherwise miss each other's records.
   */
  updateCandidates(onHostChanged: (host: Pick<TaskInNetwork, 'Network' | 'NodeID'>) => void): void {
    const previous = this.#candidates;
    this.#candidates = this.#findCandidates();
    if (this.#ingress === undefined) return;
    for (const NodeID of [...this.#candidates, ...previous])
      if (this.#refresh(NodeID)) onHostChanged({ Network: this.#ingress, NodeID });
  }

  #findCandidates(): ReadonlySet<NodeId> {
    return new Set(candidateNodes(this.#view.cluster()?.Spec, this.#view.list('node')).map(({ ID }) => ID));
  }

  /** Returns whether the node has entered or left the set. */
  #refresh(id: NodeId): boolean {
    const isHost = this.#candidates.has(id) || this.#isHost(id);
    if (isHost === this.#hosts.has(id)) return false;
    if (isHost) this.#hosts.add(id);
    else this.#hosts.delete(id);
    return true;
  }

  #isHost(id: NodeId): boolean {
    for (const task of this.#view.tasksOfNode(id))
      if (taskRecords(this.#view, task).some(({ Network }) => Network === this.#ingress)) return true;
    return false;
  }
}
