import { deriveMac, type TaskId } from '../../model/index.ts';
import type { DefaultBridgeTask } from './desired-state.ts';
import type { Item } from './items.ts';
import { defaultBridgeLinkName, singleAddressItem, subnetContains } from './names.ts';
import { defaultUplinkAddresses, NAME_SERVER, pointToPointItems, routeLocalnetItem, UPLINK_MTU } from './uplink.ts';

/** The subnet for tasks without networks. It is link-local, so it is not routed and conflicts with no other network. */
export const DEFAULT_BRIDGE_SUBNET = '169.254.0.0/17';
/** The number of allocatable addresses. Indexes start at 0. */
export const DEFAULT_BRIDGE_SIZE = 2 ** 15 - 2;

export function defaultBridgeAddress(index: number): string {
  const last = index + 1;
  return `169.254.${last >>> 8}.${last & 0xff}`;
}

/** Recovers the default bridge addresses of these tasks from the host's routes. */
export function recoverDefaultBridgeAddresses(
  host: readonly Item[],
  tasks: readonly TaskId[],
): ReadonlyMap<TaskId, string> {
  const byDevice = new Map(tasks.map((id) => [defaultBridgeLinkName(id), id]));
  return new Map(
    host.flatMap((item) => {
      if (item.kind !== 'route' || !subnetContains(DEFAULT_BRIDGE_SUBNET, item.to)) return [];
      const id = byDevice.get(item.device);
      return id === undefined ? [] : [[id, item.to]];
    }),
  );
}

/** Returns the items for both ends of the link between the host and a task without networks. */
export function defaultBridgeItems(
  { id, namespace, address }: DefaultBridgeTask,
  hasPorts = false,
): {
  readonly host: readonly Item[];
  readonly task: readonly Item[];
} {
  const device = defaultBridgeLinkName(id);
  const { host } = defaultUplinkAddresses;
  const peer = { namespace, name: 'eth0' };
  const link = { kind: 'link', type: 'veth', mtu: UPLINK_MTU } as const;
  const route = { kind: 'route', family: 4, device: 'eth0', isInitial: true } as const;
  return {
    host: [
      { ...link, name: device, mac: deriveMac([host]), peer },
      ...pointToPointItems(device, host, address),
      singleAddressItem(device, NAME_SERVER),
      { kind: 'route', family: 4, to: address, device },
      // Enable this only when needed, because it leaves only the nft rules between the task and the host's loopback.
      ...(hasPorts ? [routeLocalnetItem(device)] : []),
    ],
    task: [
      { ...link, name: 'eth0', mac: deriveMac([address]) },
      ...pointToPointItems('eth0', address, host),
      // A VPN client adds a route through the gateway, which the kernel accepts only if the gateway has a route itself.
      { ...route, to: host },
      { ...route, to: 'default', via: host },
      { ...route, to: NAME_SERVER, via: host },
    ],
  };
}
