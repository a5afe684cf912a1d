import { baseError } from '../../base/index.ts';
import { formatAddress, macOf, type NetworkSettings, parseAddress, parsePrefix, sizeOf } from '../../model/index.ts';
import { networkError } from '../errors.ts';
import { type Batch, batch } from './commands.ts';
import { isIpv4, MACHINE } from './names.ts';

/** A task's link on a device of its machine, past the machine itself. */
export interface DeviceLink {
  readonly namespace: string;
  /** What it is called there. */
  readonly name: string;
  readonly driver: string;
  readonly mode: string;
  readonly parent: string;
  /** With the prefix length of their subnets. */
  readonly addresses: readonly string[];
  /** Where its default routes lead; none: others do. */
  readonly gateways: readonly string[];
}

/** What makes the link, whatever an earlier try left of it. Nothing keeps it afterwards: it lasts as long as its namespace and its device. */
export function deviceLink(link: DeviceLink): readonly (readonly Batch[])[] {
  const { addresses, driver, gateways, mode, name, namespace, parent } = link;
  // One of ipvlan has that of its device.
  const mac = driver === 'macvlan' ? ` address ${macOf(addresses)}` : '';
  return [
    batch('sh', namespace, [`ip link delete ${name} 2> /dev/null || true`]),
    batch('ip', MACHINE, [`link add ${name} netns ${namespace} link ${parent}${mac} type ${driver} mode ${mode}`]),
    batch('ip', namespace, [
      ...addresses.map((address) => `address add ${address} dev ${name}`),
      `link set dev ${name} up`,
      ...gateways.map((via) => `route add ${isIpv4(via) ? 'default' : '::/0'} via ${via} dev ${name}`),
    ]),
  ];
}

const usualModes: Readonly<Record<string, string>> = { macvlan: 'bridge', ipvlan: 'l2' };

/** The device and mode that a network's options name, as Docker calls them. Refuses others: their effect would be missed. */
export function deviceOptions(driver: string, { Options = {} }: NetworkSettings): Pick<DeviceLink, 'mode' | 'parent'> {
  const { parent = '', [`${driver}_mode`]: mode = usualModes[driver] ?? '', ...others } = Options;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) throw baseError('not-built-yet', { what: `the option ${unknown} of ${driver} networks` });
  for (const word of [parent, mode])
    if (!/^[\w.@-]+$/.test(word))
      throw networkError('network-settings-unusable', { why: 'they name no device of this node: -o parent=eth0' });
  return { mode, parent };
}

/** A subnet, and which of its addresses are given out. */
export type Pool = NonNullable<NonNullable<NetworkSettings['IPAM']>['Config']>[number];

/** An address of a pool that nobody has, the next one after `last`, with its prefix length. */
export function freeAddress(pool: Pool, taken: ReadonlySet<string>, last?: string): string {
  const subnet = parsePrefix(pool.Subnet ?? '');
  if (subnet === undefined) throw networkError('network-settings-unusable', { why: 'they have no subnet: --subnet' });
  const { family, length } = subnet;
  const range = parsePrefix(pool.IPRange ?? '') ?? subnet;
  const size = sizeOf(range);
  const reserved = new Set([gatewayOf(pool), ...Object.values(pool.AuxiliaryAddresses ?? {})]);
  // That of the network itself, and that of all.
  for (const value of [subnet.base, subnet.base + sizeOf(subnet) - 1n]) reserved.add(formatAddress({ family, value }));
  const before = parseAddress(last ?? '')?.value ?? range.base - 1n;
  for (let step = 1n; step <= size; step++) {
    const value = range.base + ((before - range.base + step + size) % size);
    const address = formatAddress({ family, value });
    if (!taken.has(address) && !reserved.has(address)) return `${address}/${length}`;
  }
  throw networkError('network-settings-unusable', { why: `all addresses of ${pool.IPRange || pool.Subnet} are taken` });
}

/** As Docker: the first address, unless the user names one. */
export function gatewayOf({ Gateway = '', Subnet = '' }: Pool): string {
  const subnet = parsePrefix(Subnet);
  if (Gateway !== '' || subnet === undefined) return Gateway;
  return formatAddress({ family: subnet.family, value: subnet.base + 1n });
}
