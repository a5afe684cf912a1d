import { baseError } from '../../base/index.ts';
import {
  deriveMac,
  formatAddress,
  formatPrefix,
  type NetworkSettings,
  parseAddress,
  parsePrefix,
  prefixSize,
} from '../../model/index.ts';
import type { NetlinkRequest } from '../../os/index.ts';
import { networkError } from '../errors.ts';
import { type Batch, deleteLinksBatch, netlinkBatch } from './commands.ts';
import { familyOf, HOST_NAMESPACE, stripPrefixLength } from './names.ts';

/** A task's macvlan or ipvlan link. Its traffic bypasses the host's network stack. */
export interface DeviceLink {
  readonly namespace: string;
  /** The interface name in the task's namespace. */
  readonly name: string;
  readonly driver: 'macvlan' | 'ipvlan';
  readonly mode: string;
  readonly parent: string;
  /** The addresses in CIDR notation. */
  readonly addresses: readonly string[];
  /** The router of each address's subnet, in the same order. Empty for an internal network. */
  readonly gateways: readonly string[];
  /** The routing table for packets from the link's addresses. Absent if the link provides the task's default routes. */
  readonly table?: number;
}

/**
 * Returns the stages that create the link, replacing any leftover from an earlier attempt. The link is not reconciled
 * afterward. It lasts as long as its namespace and its parent device.
 */
export function deviceLinkStages(link: DeviceLink): readonly (readonly Batch[])[] {
  const { addresses, driver, mode, name, namespace, parent } = link;
  // An ipvlan link shares the MAC address of its parent.
  const mac = driver === 'macvlan' ? deriveMac(addresses) : undefined;
  return [
    deleteLinksBatch(namespace, [name], false),
    netlinkBatch(HOST_NAMESPACE, [
      { object: 'link', action: 'add', link: { name, namespace, mac }, kind: { type: driver, parent, mode } },
    ]),
    netlinkBatch(namespace, [
      ...addresses.map((address) => ({ object: 'address', action: 'add', device: name, address }) as const),
      { object: 'link', action: 'set', link: { name, isUp: true } },
      ...routeRequests(link),
      ...policyRequests(link),
    ]),
  ];
}

function routeRequests({ addresses, gateways, name: device, table }: DeviceLink): readonly NetlinkRequest[] {
  if (gateways.length === 0) return [];
  const route = { object: 'route', action: 'add', device, table } as const;
  const subnets = table === undefined ? [] : addresses.flatMap((cidr) => parsePrefix(cidr) ?? []).map(formatPrefix);
  const routers = [...Map.groupBy(gateways, familyOf).values()].flatMap((ofFamily) => ofFamily.slice(0, 1));
  return [
    ...subnets.map((to) => ({ ...route, family: familyOf(to), to })),
    ...routers.map((via) => ({ ...route, family: familyOf(via), to: 'default', via })),
  ];
}

/** Returns the policy rules that make replies leave through the LAN on which the request arrived. */
function policyRequests({ addresses, gateways, table }: DeviceLink): readonly NetlinkRequest[] {
  if (table === undefined || gateways.length === 0) return [];
  return addresses.map((cidr) => ({ object: 'rule', action: 'add', from: stripPrefixLength(cidr), table }));
}

const DEFAULT_MODES = { macvlan: 'bridge', ipvlan: 'l2' } as const;

/**
 * Returns the parent device and mode from a network's options, using Docker's option names. Other options are rejected
 * rather than silently ignored.
 */
export function deviceOptions(
  driver: string,
  { Options = {} }: NetworkSettings,
): Pick<DeviceLink, 'driver' | 'mode' | 'parent'> {
  if (driver !== 'macvlan' && driver !== 'ipvlan')
    throw baseError('not-implemented', { what: 'a network driver other than bridge, overlay, macvlan and ipvlan' });
  const { parent = '', [`${driver}_mode`]: mode = DEFAULT_MODES[driver], ...others } = Options;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined)
    throw baseError('not-implemented', { what: `the option ${unknown} of ${driver} networks` });
  for (const word of [parent, mode])
    if (!/^[\w.@-]+$/.test(word))
      throw networkError('network-settings-unusable', {
        reason: 'the parent device or mode is missing or invalid: specify it, for example with -o parent=eth0',
      });
  return { driver, mode, parent };
}

/** An IPAM pool: a subnet and the part of it that is allocatable. */
export type Pool = NonNullable<NonNullable<NetworkSettings['IPAM']>['Config']>[number];

/** Returns the pool's next free address after `last`, in CIDR notation. */
export function freeAddress(pool: Pool, inUse: ReadonlySet<string>, last?: string): string {
  const subnet = parsePrefix(pool.Subnet ?? '');
  if (subnet === undefined)
    throw networkError('network-settings-unusable', { reason: 'no subnet is configured: specify one with --subnet' });
  const { family, length } = subnet;
  const range = parsePrefix(pool.IPRange ?? '') ?? subnet;
  const size = prefixSize(range);
  const reserved = new Set([gatewayOf(pool), ...Object.values(pool.AuxiliaryAddresses ?? {})]);
  // Reserve the network and broadcast addresses.
  for (const value of [subnet.base, subnet.base + prefixSize(subnet) - 1n])
    reserved.add(formatAddress({ family, value }));
  const before = parseAddress(last ?? '')?.value ?? range.base - 1n;
  for (let step = 1n; step <= size; step++) {
    const value = range.base + ((before - range.base + step + size) % size);
    const address = formatAddress({ family, value });
    if (!inUse.has(address) && !reserved.has(address)) return `${address}/${length}`;
  }
  throw networkError('network-settings-unusable', { reason: `no free address in ${pool.IPRange || pool.Subnet}` });
}

/** Returns the configured gateway or, as in Docker, the subnet's first address. */
export function gatewayOf({ Gateway = '', Subnet = '' }: Pool): string {
  const subnet = parsePrefix(Subnet);
  if (Gateway !== '' || subnet === undefined) return Gateway;
  return formatAddress({ family: subnet.family, value: subnet.base + 1n });
}
