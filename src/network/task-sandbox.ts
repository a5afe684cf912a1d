import {
  type EndpointRecord,
  endpointRecordKey,
  LOCAL_BRIDGE_ID,
  type NetworkId,
  type PortConfig,
  type TaskId,
} from '../model/index.ts';
import { stripPrefixLength } from './plan/names.ts';

/** A task's attachment to a network, as shown to users. */
export interface AttachedNetwork {
  readonly id: NetworkId;
  readonly network: string;
  /** The task's addresses on the network, in CIDR notation. */
  readonly addresses: readonly string[];
}

export interface AttachedNetworks {
  /** The networks for which the node has records, in the requested order. */
  readonly networks: readonly AttachedNetwork[];
  /**
   * The addresses that the task's hostname resolves to, one set per network. The ingress address is included only if
   * the task has no other network, because tasks cannot reach each other on the ingress network.
   */
  readonly addresses: readonly string[];
}

/** A task's network namespace, its attachments and its host ports. */
export interface TaskSandbox extends AttachedNetworks {
  readonly path: string;
  readonly ports: readonly PortConfig[];
  /** Set for a task without networks. Resolves when the task is linked to the host. */
  readonly linked?: Promise<void>;
  /** A limitation of the sandbox. The agent logs it, because only the agent knows the task's service. */
  readonly warning?: string;
}

/** Describes a task's network attachments from the managers' records. */
export function attachedNetworks(
  records: ReadonlyMap<string, EndpointRecord>,
  taskId: TaskId,
  ids: readonly NetworkId[],
): AttachedNetworks {
  const networks: AttachedNetwork[] = [];
  const nonIngress: AttachedNetwork[] = [];
  for (const id of ids) {
    const network = records.get(endpointRecordKey({ Kind: 'network', Network: id }));
    const task = records.get(endpointRecordKey({ Kind: 'task', Network: id, ID: taskId }));
    if (network?.Kind !== 'network' || task?.Kind !== 'task') continue;
    const attachment = { id, network: network.Name, addresses: task.Addresses };
    networks.push(attachment);
    if (!network.Ingress) nonIngress.push(attachment);
  }
  const addresses = (nonIngress.length > 0 ? nonIngress : networks).flatMap((attachment) =>
    attachment.addresses.map(stripPrefixLength),
  );
  return { networks, addresses };
}

/** Describes a task without networks. As with Docker Engine, it is shown as attached to the host's `bridge` network. */
export function defaultBridgeAttachment(address: string): AttachedNetworks {
  return { addresses: [address], networks: [{ id: LOCAL_BRIDGE_ID, network: 'bridge', addresses: [`${address}/32`] }] };
}
