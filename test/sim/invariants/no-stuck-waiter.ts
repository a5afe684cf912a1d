import { WAITING_MESSAGE } from '../../../src/control/index.ts';
import {
  ADDRESS_COOLDOWN_MS,
  isTerminal,
  type Network,
  type NetworkAttachment,
  parsePrefix,
  prefixSize,
  type Task,
  type TaskId,
} from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { listAllocations } from '../../support/control/allocation-checker.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';
import { slotName } from './slots.ts';

/**
 * How long, without faults, a task may wait for an available resource or a node may run a task without its own address.
 */
const ALLOCATED_WITHIN = ms(20_000);

/**
 * Checks that tasks and networks only wait for resources that are really unavailable, and that nodes get the addresses
 * they need.
 */
export const noStuckWaiter: Invariant = {
  name: 'no-stuck-waiter',
  description:
    'tasks and networks only wait for addresses, ports and VXLAN IDs that are unavailable, and a node has an address in each network of its tasks',
  observe: (world) => {
    const since = new Map<string, Micros>();
    return {
      onTick: (view) => {
        if (view === undefined) return;
        const free = freeAddresses(view);
        const problems = new Map<string, string>([
          ...stuckTasks(world, view, free),
          ...unattachedNodes(view, free),
          ...stuckNetworks(world, view),
        ]);
        for (const key of since.keys()) if (!problems.has(key)) since.delete(key);
        for (const [key, text] of problems) {
          const from = Math.max(since.get(key) ?? world.timeline.now, world.faultFreeSince());
          since.set(key, since.get(key) ?? world.timeline.now);
          if (world.timeline.now - from > ALLOCATED_WITHIN) world.fail('no-stuck-waiter', text);
        }
      },
    };
  },
};

function* stuckTasks(world: World, view: View, free: FreeAddressCounter): Iterable<readonly [TaskId, string]> {
  for (const task of view.list('task')) {
    if (task.Status.State !== 'new' || task.Status.Message !== WAITING_MESSAGE) continue;
    world.count('branch task waits for an address or port');
    if (!isResourceUnavailable(view, task, free))
      yield [task.ID, `${slotName(view, task)} is waiting for a resource that is available: ${task.Status.Err}`];
  }
}

/** Returns whether the resource named in the task's error is really unavailable. */
function isResourceUnavailable(view: View, { Status: { Err = '' } }: Task, free: FreeAddressCounter): boolean {
  const [, name = ''] = /network (\S+) /.exec(Err) ?? [];
  const network = view.byName('network', name)[0] ?? view.get('network', name);
  if (Err.startsWith('no available IP addresses'))
    return network === undefined || free(network) <= reservedForNodes(view, network);
  if (Err.startsWith('network ')) return network?.Allocated === undefined;
  const [, port = ''] = /^port (\d+)\//.exec(Err) ?? [];
  return [...view.find('service', 'port', `tcp/${port}`)].length > 0;
}

/**
 * Returns the number of addresses reserved for nodes: one per pending task plus one for the next task, up to the number
 * of nodes that have no address yet.
 */
function reservedForNodes(view: View, { ID }: Network): number {
  const isAttached = (attachments: readonly NetworkAttachment[] = []) =>
    attachments.some(({ Network: id }) => id === ID);
  const unattached = [...view.list('node')].filter(({ Internal }) => !isAttached(Internal.Attachments));
  const unplaced = [...view.list('task')].filter(
    (task) => task.Status.State === 'pending' && isAttached(task.NetworksAttachments),
  );
  return Math.min(unattached.length, unplaced.length + 1);
}

/** Returns the number of free addresses in a network. */
type FreeAddressCounter = (network: Network) => number;

/** Memoizes `countFreeAddresses` for one view. */
function freeAddresses(view: View): FreeAddressCounter {
  const cache = new Map<Network, number>();
  return (network) => {
    const free = cache.get(network) ?? countFreeAddresses(view, network);
    cache.set(network, free);
    return free;
  };
}

/**
 * Returns a lower bound on the addresses that are neither allocated nor in cooldown, in the network's fullest subnet.
 */
export function countFreeAddresses(view: View, network: Network): number {
  let used = 0;
  for (const { resource } of listAllocations(view)) if (resource.endsWith(` of ${network.ID}`)) used++;
  for (const { NetworksAttachments = [], Status, Internal } of view.list('task'))
    if (isTerminal(Status.State) && view.storeTime < Internal.AppliedAt + 2 * ADDRESS_COOLDOWN_MS)
      used += NetworksAttachments.filter(({ Network: id }) => id === network.ID).length;
  const subnets = (network.Allocated?.IPAM.Config ?? []).flatMap(({ Subnet = '' }) => parsePrefix(Subnet) ?? []);
  // In a dual-stack network, every endpoint has one address per subnet. Two addresses of each subnet are reserved.
  const perFamily = used / Math.max(1, subnets.length);
  return Math.min(...subnets.map((subnet) => Number(prefixSize(subnet)) - 2 - perFamily)) - maxVipsInCooldown(view);
}

/** Returns an upper bound on the recently released VIPs that are still in cooldown: one per service. */
function maxVipsInCooldown(view: View): number {
  return view.count('service');
}

/** Yields the networks that wait for a removed network's VXLAN ID even though none of its tasks remain. */
function* stuckNetworks(world: World, view: View): Iterable<readonly [string, string]> {
  for (const { ID, Internal, Spec } of view.list('network')) {
    if (Internal.PendingReason?.startsWith('VXLAN ID') !== true) continue;
    world.count('branch network waits for a VXLAN ID');
    if (!hasTaskInRemovedNetwork(view))
      yield [ID, `network ${Spec.Name} is waiting for a VXLAN ID that is available: ${Internal.PendingReason}`];
  }
}

function hasTaskInRemovedNetwork(view: View): boolean {
  for (const { NetworksAttachments = [], Status } of view.list('task'))
    if (
      !isTerminal(Status.State) &&
      NetworksAttachments.some(({ Network: id }) => view.get('network', id) === undefined)
    )
      return true;
  return false;
}

function* unattachedNodes(view: View, free: FreeAddressCounter): Iterable<readonly [string, string]> {
  for (const task of view.list('task')) {
    if (task.Status.State !== 'running' || task.NodeID === undefined) continue;
    const node = view.get('node', task.NodeID);
    const attached = new Set((node?.Internal.Attachments ?? []).map(({ Network }) => Network));
    for (const { Network: id } of task.NetworksAttachments ?? []) {
      const network = view.get('network', id);
      if (attached.has(id) || network === undefined || free(network) <= 0) continue;
      yield [`${task.NodeID} ${id}`, `node ${node?.Description?.Hostname} has no address in ${network.Spec.Name}`];
    }
  }
}
