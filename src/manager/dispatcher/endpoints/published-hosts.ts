import type { EndpointRecord, NetworkId, NodeId, NodeInNetwork, TaskInNetwork } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { RecordIndex } from './record-index.ts';
import { findIngressId, taskRecords } from './records.ts';

/**
 * Tracks the nodes that run tasks with published ports. Any node may receive a connection and forward it to one of
 * these hosts. The hosts therefore need the records of all nodes, but other nodes need only the records of the hosts.
 * Sending every record to every node would grow quadratically with the cluster size.
 */
export class PublishedHosts {
  readonly #view: View;
  #ingress: NetworkId | undefined;
  readonly #hosts = new Set<NodeId>();

  constructor(view: View) {
    this.#view = view;
  }

  /** Rebuilds the set from the ingress network's tasks. Also call it when that network is created or removed. */
  start(index: RecordIndex): void {
    this.#ingress = findIngressId(this.#view);
    this.#hosts.clear();
    for (const record of this.#ingress === undefined ? [] : index.of(this.#ingress).values())
      if (record.Kind === 'task') this.#hosts.add(record.NodeID);
  }

  has(id: NodeId): boolean {
    return this.#hosts.has(id);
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
      if (taskRecords(this.#view, task).some(({ Network }) => Network === this.#ingress)) return true;
    return false;
  }
}
