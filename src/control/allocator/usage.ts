import type { Instant } from '../../base/index.ts';
import { INGRESS, isTerminal, type Network, type NetworkId, NO_SERVICE, type Task } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { NetworkPool } from './network-pool.ts';
import type { SubnetUsage } from './subnet-pool.ts';
import { heldBy } from './task-addresses.ts';

/** Tasks that are or were in a network, whatever made them. Walks the tasks of the services that use it, and containers started by hand. */
export function* tasksInNetwork(view: View, network: Network): Iterable<Task> {
  for (const { ServiceID, SpecVersion } of view.find(
    'template',
    'network',
    network.Spec.Ingress === true ? INGRESS : network.ID,
  ))
    for (const task of view.tasksOfService(ServiceID)) if (task.Internal.SpecVersion === SpecVersion) yield task;
  yield* attachedTo(view, network.ID);
}

/** Containers on a network that somebody started by hand. Walks all of the cluster. */
export function* attachedTo(view: View, network: NetworkId): Iterable<Task> {
  for (const task of view.tasksOfService(NO_SERVICE)) if (task.Internal.Attachment?.Network === network) yield task;
}

/** How many addresses of each subnet are in use or rest, and how many are free. Walks the network's tasks and all nodes. */
export function networkUsage(view: View, network: Network, now: Instant): ReadonlyMap<string, SubnetUsage> {
  const pool = new NetworkPool(network);
  const claim = (addresses: readonly string[]) => {
    for (const address of addresses) pool.claim(address, false);
  };
  const services = new Set<string>();
  for (const task of tasksInNetwork(view, network)) {
    services.add(task.ServiceID);
    for (const { Network: id, Addresses } of heldBy(task, now).attachments) if (id === network.ID) claim(Addresses);
  }
  for (const { ID } of view.find('service', 'network', network.ID)) services.add(ID);
  if (network.Spec.Ingress === true)
    for (const { ServiceID } of view.find('template', 'network', INGRESS)) services.add(ServiceID);
  for (const id of services)
    for (const { NetworkID, Addr } of view.get('service', id)?.Endpoint?.VirtualIPs ?? [])
      if (NetworkID === network.ID) claim([Addr]);
  for (const { Internal } of view.list('node'))
    for (const { Network: id, Addresses } of Internal.Attachments ?? []) if (id === network.ID) claim(Addresses);
  for (const { Address, Until } of network.Internal.Resting ?? []) if (Until > now) claim([Address]);
  return pool.usage();
}

/**
 * A task that wants to be in a network, and can be: it stands in the way of the network's removal. One whose service was removed does
 * not, though it may not have been told so yet: who removes a stack removes services first and networks then.
 */
export function taskInTheWay(view: View, network: Network): Task | undefined {
  for (const task of tasksInNetwork(view, network)) {
    if (view.get('service', task.ServiceID) === undefined && task.Internal.Attachment === undefined) continue;
    const isWanted =
      task.DesiredState === 'ready' || task.DesiredState === 'running' || task.DesiredState === 'complete';
    if (isWanted && !isTerminal(task.Status.State)) return task;
  }
  return undefined;
}
