import type { NetworkId, ServiceId } from '../../model/index.ts';
import type { Assignments } from '../../rpc/index.ts';

/**
 * The kernel of a simulated worker. It applies every endpoint change instantly, and it only keeps statistics about what
 * the worker received.
 */
export class SimulatedKernel {
  /** The number of endpoint records and removals received. */
  recordCount = 0;
  /** The part of `recordCount` that belongs to the ingress network. */
  ingressRecordCount = 0;
  /** The networks for which a record has been received, except the ingress network and those in `#taskNetworks`. */
  readonly #foreignNetworks = new Set<NetworkId>();
  /** The networks that a task of this worker has been attached to. */
  readonly #taskNetworks = new Set<NetworkId>();
  readonly #ingressServices: Set<ServiceId>;
  #ingress: NetworkId | undefined;

  /** @param ingressServices Collects the services whose endpoints arrive on the ingress network. Workers share it. */
  constructor(ingressServices: Set<ServiceId>) {
    this.#ingressServices = ingressServices;
  }

  apply({ tasks, records = [], removedRecords = [] }: Assignments): void {
    for (const { NetworksAttachments = [] } of tasks)
      for (const { Network } of NetworksAttachments) {
        this.#taskNetworks.add(Network);
        this.#foreignNetworks.delete(Network);
      }
    this.recordCount += records.length + removedRecords.length;
    for (const record of records) {
      if (record.Kind === 'network' && record.Ingress) this.#ingress = record.Network;
      else if (record.Kind === 'task' && record.Network === this.#ingress) this.#ingressServices.add(record.ServiceID);
      if (record.Network === this.#ingress) this.ingressRecordCount++;
      else if (!this.#taskNetworks.has(record.Network)) this.#foreignNetworks.add(record.Network);
    }
    // Every key starts with the ID of its network.
    for (const key of removedRecords)
      if (this.#ingress !== undefined && key.startsWith(this.#ingress)) this.ingressRecordCount++;
  }

  /** The number of networks, other than the ingress network, that sent records although no local task has used them. */
  get foreignNetworkCount(): number {
    return this.#foreignNetworks.size;
  }
}
