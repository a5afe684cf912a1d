import type { Instant } from '../../../base/index.ts';
import { INGRESS, isTerminal, type Network, type NetworkId, NO_SERVICE, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { NetworkPool } from './network-pool.ts';
import type { SubnetUsage } from './subnet-pool.ts';
import { ownedAddresses } from './task-addresses.ts';

/** Yields a network's current and past tasks. Scans the tasks of its services and all standalone containers. */
export function* tasksInNetwork(view: View, network: Network): Iterable<Task> {
  const key = network.Spec.Ingress === true ? INGRESS : network.ID;
  for (const { ServiceID, SpecVersion } of view.find('template', 'network', key))
    for (const task of view.tasksOfService(ServiceID)) if (task.Internal.SpecVersion === SpecVersion) yield task;
  yield* standaloneAttachments(view, network.ID);
}

/** Yields the attachment tasks of a network's standalone containers. Scans all standalone containers. */
export function* standaloneAttachments(view: View, network: NetworkId): Iterable<Task> {
  for (const task of view.tasksOfService(NO_SERVICE)) if (task.Internal.Attachment?.Network === network) yield task;
}

/** Counts each subnet's free and used addresses, including cooldowns. Scans the network's tasks and all nodes. */
export function networkUsage(view: View, network: Network, now: Instant): ReadonlyMap<string, SubnetUsage> {
  return networkPool(view, network, now).usage();
}

/** Rebuilds a network's address pool from the store. Scans the network's tasks and all nodes. */
export function networkPool(view: View, network: Network, now: Instant): NetworkPool {
  const pool = new NetworkPool(network);
  const claim = (addresses: readonly string[]) => {
    for (const address of addresses) pool.claim(address, false);
  };
  const services = new Set<string>();
  for (const task of tasksInNetwork(view, network)) {
    services.add(task.ServiceID);
    for (const { Network: id, Addresses } of ownedAddresses(task, now).attachments)
      if (id === network.ID) claim(Addresses);
  }
  for (const { ID } of view.find('service', 'network', network.ID)) services.add(ID);
  if (network.Spec.Ingress === true)
    for (const { ServiceID } of view.find('template', 'network', INGRESS)) services.add(ServiceID);
  for (const id of services) claim(virtualAddresses(view, id, network.ID));
  for (const { Internal } of view.list('node'))
    for (const { Network: id, Addresses } of Internal.Attachments ?? []) if (id === network.ID) claim(Addresses);
  for (const { Address, Until } of network.Internal.Cooldowns ?? []) if (Until > now) claim([Address]);
  return pool;
}

function virtualAddresses(view: View, serviceId: string, networkId: NetworkId): string[] {
  const virtualIps = view.get('service', serviceId)?.Endpoint?.VirtualIPs ?? [];
  return virtualIps.filter(({ NetworkID }) => NetworkID === networkId).map(({ Addr }) => Addr);
}

/**
 * Returns a live task that prevents the removal of a network.
 *
 * Tasks of removed services are ignored even if they have not been shut down yet, because `docker stack rm` removes the
 * networks right after the services.
 */
export function findBlockingTask(view: View, network: Network): Task | undefined {
  for (const task of tasksInNetwork(view, network)) {
    if (view.get('service', task.ServiceID) === undefined && task.Internal.Attachment === undefined) continue;
    const shouldRun =
      task.DesiredState === 'ready' || task.DesiredState === 'running' || task.DesiredState === 'complete';
    if (shouldRun && !isTerminal(task.Status.State)) return task;
  }
  return undefined;
}
