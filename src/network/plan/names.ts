import { type NetworkId, overlaps, parsePrefix, type TaskId } from '../../model/index.ts';
import type { Address } from './items.ts';

/** The key of the host's network namespace, which has no name. */
export const HOST_NAMESPACE = '';

/** The prefix of all links that a daemon creates in the host namespace. Labs use a different prefix. */
export const LINK_PREFIX = 'ruche.';

/** The prefix of host links that connect to a task instead of a sandbox. No ID starts with an underscore. */
export const DEFAULT_BRIDGE_PREFIX = `${LINK_PREFIX}_`;

/** The prefix of task links in a sandbox. */
export const PORT_PREFIX = 't';

/** The kernel limits link names to 15 characters. */
const LINK_NAME_LENGTH = 15;

export function sandboxName(owner: string, network: NetworkId): string {
  return `${owner}-net-${network}`;
}

/** Whether a namespace belongs to this daemon. Another daemon's name may start with this one's. */
export function isOwnNamespace(owner: string, namespace: string): boolean {
  return namespace.replace(/(-net)?-[^-]+$/, '') === owner;
}

/** Returns the name of the host's end of the link to a network's sandbox. */
export function uplinkName(network: NetworkId): string {
  return `${LINK_PREFIX}${network}`.slice(0, LINK_NAME_LENGTH);
}

/** Returns the name of the host's end of the link to a task without networks. */
export function defaultBridgeLinkName(task: TaskId): string {
  return `${DEFAULT_BRIDGE_PREFIX}${task}`.slice(0, LINK_NAME_LENGTH);
}

/** Returns the name of the sandbox's end of a task's link. */
export function bridgePortName(task: TaskId): string {
  return `${PORT_PREFIX}${task}`.slice(0, LINK_NAME_LENGTH);
}

/** Removes the prefix length from an address in CIDR notation. */
export function stripPrefixLength(address: string): string {
  return address.split('/', 1)[0] ?? address;
}

export function familyOf(address: string): 4 | 6 {
  return address.includes(':') ? 6 : 4;
}

export function isIpv4(address: string): boolean {
  return familyOf(address) === 4;
}

/** Returns a /32 or /128 address item, which creates no subnet route. */
export function singleAddressItem(device: string, address: string): Address {
  return { kind: 'address', device, address: `${stripPrefixLength(address)}/${isIpv4(address) ? 32 : 128}` };
}

export function subnetContains(subnet: string, address: string): boolean {
  return rangesOverlap(subnet, `${stripPrefixLength(address)}/${isIpv4(address) ? 32 : 128}`);
}

export function rangesOverlap(one: string, other: string): boolean {
  const [first, second] = [parsePrefix(one), parsePrefix(other)];
  return first !== undefined && second !== undefined && overlaps(first, second);
}
