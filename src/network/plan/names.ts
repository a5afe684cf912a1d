import { type NetworkId, overlaps, parsePrefix, type TaskId } from '../../model/index.ts';
import type { Address } from './items.ts';

/** Stands for the machine's own namespace, which has no name. */
export const MACHINE = '';

/** Begins the names of all links that a daemon makes in the machine's own namespace; those of labs begin differently. */
export const LINK_PREFIX = 'ruche.';

/** Begins those among them that lead to a task and not to a sandbox; no id begins so. */
export const ALONE_PREFIX = `${LINK_PREFIX}_`;

/** Begins the names of the links of tasks in a sandbox. */
export const PORT_PREFIX = 't';

/** The kernel takes 15 characters for a link's name. */
const LINK_NAME_LENGTH = 15;

/** The namespace that a node has for one of its networks. */
export function sandboxOf(owner: string, network: NetworkId): string {
  return `${owner}-net-${network}`;
}

/** Whether it is that of a network or a task of this daemon; the name of another one may begin with this one's. */
export function isOwnNamespace(owner: string, namespace: string): boolean {
  return namespace.replace(/(-net)?-[^-]+$/, '') === owner;
}

/** The machine's end of the link to a network's sandbox. */
export function uplinkOf(network: NetworkId): string {
  return `${LINK_PREFIX}${network}`.slice(0, LINK_NAME_LENGTH);
}

/** The machine's end of the link to a task that is in no network. */
export function linkOf(task: TaskId): string {
  return `${ALONE_PREFIX}${task}`.slice(0, LINK_NAME_LENGTH);
}

/** The sandbox's end of a task's link. */
export function portOf(task: TaskId): string {
  return `${PORT_PREFIX}${task}`.slice(0, LINK_NAME_LENGTH);
}

/** Without the prefix length of its subnet. */
export function bare(address: string): string {
  return address.split('/', 1)[0] ?? address;
}

export function familyOf(address: string): 4 | 6 {
  return address.includes(':') ? 6 : 4;
}

export function isIpv4(address: string): boolean {
  return familyOf(address) === 4;
}

/** An address that says nothing of its neighbours. */
export function aloneOn(device: string, address: string): Address {
  return { kind: 'address', device, address: `${bare(address)}/${isIpv4(address) ? 32 : 128}` };
}

/** Whether an address is one of a subnet. */
export function isIn(subnet: string, address: string): boolean {
  return doOverlap(subnet, `${bare(address)}/${isIpv4(address) ? 32 : 128}`);
}

/** Of two ranges in CIDR form. */
export function doOverlap(one: string, other: string): boolean {
  const [first, second] = [parsePrefix(one), parsePrefix(other)];
  return first !== undefined && second !== undefined && overlaps(first, second);
}
