import { WAITING_MESSAGE } from '../../../src/control/index.ts';
import {
  ADDRESS_REST_MS,
  isTerminal,
  type Network,
  type NetworkAttachment,
  parsePrefix,
  sizeOf,
  type Task,
  type TaskId,
} from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { owned } from '../../support/control/owner-watch.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';
import { placeText } from './slots.ts';

/** How long a task may wait for what is there, or a node run a task without an address of its own, once all is calm. */
const GIVEN_WITHIN = ms(20_000);

/** What waits for addresses or ports waits for what truly is not there, and nodes have the addresses that they need. */
export const nobodyWaitsInVain: Invariant = {
  name: 'nobody-waits-in-vain',
  about:
    'tasks and networks wait for addresses, ports and VXLAN ids only while there are none; a node has an address in each network of its tasks',
  observe: (world) => {
    const since = new Map<string, Micros>();
    return {
      looked: (view) => {
        if (view === undefined) return;
        const free = freeAddresses(view);
        const found = new Map<string, string>([
          ...waiters(world, view, free),
          ...bareNodes(view, free),
          ...bareNetworks(world, view),
        ]);
        for (const key of since.keys()) if (!found.has(key)) since.delete(key);
        for (const [key, text] of found) {
          const from = Math.max(since.get(key) ?? world.timeline.now, world.calmSince());
          since.set(key, since.get(key) ?? world.timeline.now);
          if (world.timeline.now - from > GIVEN_WITHIN) world.fail('nobody-waits-in-vain', text);
        }
      },
    };
  },
};

function* waiters(world: World, view: View, free: Free): Iterable<readonly [TaskId, string]> {
  for (const task of view.list('task')) {
    if (task.Status.State !== 'new' || task.Status.Message !== WAITING_MESSAGE) continue;
    world.count('branch task waits for an address or port');
    if (!lacks(view, task, free)) yield [task.ID, `${placeText(view, task)} waits in vain: ${task.Status.Err}`];
  }
}

/** Whether what a task says that it waits for is not there. */
function lacks(view: View, { Status: { Err = '' } }: Task, free: Free): boolean {
  const [, name = ''] = /network (\S+) /.exec(Err) ?? [];
  const network = view.byName('network', name)[0] ?? view.get('network', name);
  if (Err.startsWith('no address is free'))
    return network === undefined || free(network) <= keptForNodes(view, network);
  if (Err.startsWith('network ')) return network?.Allocated === undefined;
  const [, port = ''] = /^port (\d+)\//.exec(Err) ?? [];
  return [...view.find('service', 'port', `tcp/${port}`)].length > 0;
}

/** One for each task that has no place yet, and for the next, as far as there are nodes without. */
function keptForNodes(view: View, { ID }: Network): number {
  const isIn = (attachments: readonly NetworkAttachment[] = []) => attachments.some(({ Network: id }) => id === ID);
  const bare = [...view.list('node')].filter(({ Internal }) => !isIn(Internal.Attachments));
  const unplaced = [...view.list('task')].filter(
    (task) => task.Status.State === 'pending' && isIn(task.NetworksAttachments),
  );
  return Math.min(bare.length, unplaced.length + 1);
}

/** Free addresses by network. */
type Free = (network: Network) => number;

/** What `freeIn` finds, counted once for each network that is asked for. */
function freeAddresses(view: View): Free {
  const found = new Map<Network, number>();
  return (network) => {
    const free = found.get(network) ?? freeIn(view, network);
    found.set(network, free);
    return free;
  };
}

/** Addresses that nothing has and that have rested, at least, in the subnet of a network that has the fewest. */
export function freeIn(view: View, network: Network): number {
  let taken = 0;
  for (const { thing } of owned(view)) if (thing.endsWith(` of ${network.ID}`)) taken++;
  for (const { NetworksAttachments = [], Status, Internal } of view.list('task'))
    if (isTerminal(Status.State) && view.storeTime < Internal.AppliedAt + 2 * ADDRESS_REST_MS)
      taken += NetworksAttachments.filter(({ Network: id }) => id === network.ID).length;
  const subnets = (network.Allocated?.IPAM.Config ?? []).flatMap(({ Subnet = '' }) => parsePrefix(Subnet) ?? []);
  // Of a network with two families everything has two addresses, and its own two of each subnet are nobody's.
  const perFamily = taken / Math.max(1, subnets.length);
  return Math.min(...subnets.map((subnet) => Number(sizeOf(subnet)) - 2 - perFamily)) - services(view);
}

/** Virtual addresses that were given back a moment ago rest too: no more than there are services. */
function services(view: View): number {
  return view.count('service');
}

/** Networks that wait for the VXLAN id of a removed one of which no task is left. */
function* bareNetworks(world: World, view: View): Iterable<readonly [string, string]> {
  for (const { ID, Internal, Spec } of view.list('network')) {
    if (Internal.Waiting?.startsWith('VXLAN id') !== true) continue;
    world.count('branch network waits for a VXLAN id');
    if (!hasTaskOfRemoved(view)) yield [ID, `network ${Spec.Name} waits in vain: ${Internal.Waiting}`];
  }
}

function hasTaskOfRemoved(view: View): boolean {
  for (const { NetworksAttachments = [], Status } of view.list('task'))
    if (
      !isTerminal(Status.State) &&
      NetworksAttachments.some(({ Network: id }) => view.get('network', id) === undefined)
    )
      return true;
  return false;
}

function* bareNodes(view: View, free: Free): Iterable<readonly [string, string]> {
  for (const task of view.list('task')) {
    if (task.Status.State !== 'running' || task.NodeID === undefined) continue;
    const node = view.get('node', task.NodeID);
    const own = new Set((node?.Internal.Attachments ?? []).map(({ Network }) => Network));
    for (const { Network: id } of task.NetworksAttachments ?? []) {
      const network = view.get('network', id);
      if (own.has(id) || network === undefined || free(network) <= 0) continue;
      yield [`${task.NodeID} ${id}`, `node ${node?.Description?.Hostname} has no address in ${network.Spec.Name}`];
    }
  }
}
