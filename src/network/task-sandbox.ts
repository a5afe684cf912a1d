import {
  LOCAL_BRIDGE_ID,
  type NetworkFact,
  type NetworkId,
  networkFactKey,
  type PortConfig,
  type TaskId,
} from '../model/index.ts';
import { bare } from './plan/names.ts';

/** A network of a task, as people see it. */
export interface OwnNetwork {
  readonly id: NetworkId;
  /** Its name. */
  readonly network: string;
  /** Of the task there, with the prefix length of their subnets. */
  readonly addresses: readonly string[];
}

export interface OwnNetworks {
  /** Those that the node was told of, in the order in which they were asked for. */
  readonly networks: readonly OwnNetwork[];
  /**
   * Where the task's own hostname leads: to its address in each network. That of published ports counts only for who is in no other, since tasks
   * don't reach each other there.
   */
  readonly addresses: readonly string[];
}

/** Where a task runs, and the ports of the machine that lead to it. */
export interface TaskPlace extends OwnNetworks {
  readonly path: string;
  readonly ports: readonly PortConfig[];
  /** Where the task is in no network: resolves when its machine is linked to it. */
  readonly linked?: Promise<void>;
}

/** What people are to see of a task's networks, by what the node was told. */
export function ownNetworks(
  facts: ReadonlyMap<string, NetworkFact>,
  taskId: TaskId,
  ids: readonly NetworkId[],
): OwnNetworks {
  const networks: OwnNetwork[] = [];
  const named: OwnNetwork[] = [];
  for (const id of ids) {
    const network = facts.get(networkFactKey({ Kind: 'network', Network: id }));
    const task = facts.get(networkFactKey({ Kind: 'task', Network: id, ID: taskId }));
    if (network?.Kind !== 'network' || task?.Kind !== 'task') continue;
    const own = { id, network: network.Name, addresses: task.Addresses };
    networks.push(own);
    if (!network.Ingress) named.push(own);
  }
  const addresses = (named.length > 0 ? named : networks).flatMap((own) => own.addresses.map(bare));
  return { networks, addresses };
}

/** What people are to see of a task that names no network: as on a Docker Engine it is on its machine's `bridge`. */
export function onBridge(address: string): OwnNetworks {
  return { addresses: [address], networks: [{ id: LOCAL_BRIDGE_ID, network: 'bridge', addresses: [`${address}/32`] }] };
}
