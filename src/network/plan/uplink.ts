import { macOf } from '../../model/index.ts';
import type { Item } from './items.ts';
import type { KnownNetwork } from './desired-state.ts';
import { aloneOn, doOverlap, isIpv4, MACHINE, uplinkOf } from './names.ts';

/** Bytes of a link that stays within the machine. */
export const UPLINK_MTU = 1500;

/** Both ends of the link between the machine and a sandbox. */
export interface Ends {
  readonly machine: string;
  readonly sandbox: string;
}

/**
 * The same for all networks but one, for each link has two of its own, and nobody asks who has them: what comes back is told apart by the
 * subnets behind them. The machine sends to the sandbox of published ports by address, so that one is no other's.
 */
export const usualEnds: Ends = { machine: '169.254.255.1', sandbox: '169.254.255.2' };
const ofPublished: Ends = { machine: '169.254.255.5', sandbox: '169.254.255.6' };

export function endsOf({ published }: Pick<KnownNetwork, 'published'>): Ends {
  return published === undefined ? usualEnds : ofPublished;
}

/** Where tasks ask for names: an address of the machine that is there as long as there is a network. */
export const NAME_SERVER = '169.254.255.53';

/** The sandbox's end: whatever is in no subnet of the network leaves through it, of an internal one nothing but questions for names. */
export function wayOut(network: KnownNetwork): readonly Item[] {
  const { machine, sandbox } = endsOf(network);
  const peer = { namespace: MACHINE, name: uplinkOf(network.id) };
  return [
    { kind: 'link', type: 'veth', name: 'gw', mtu: UPLINK_MTU, mac: macOf([sandbox]), peer },
    ...end('gw', sandbox, machine),
    { kind: 'route', family: 4, to: network.isInternal ? NAME_SERVER : 'default', via: machine, device: 'gw' },
  ];
}

/**
 * What the machine's own namespace has of a network. It has no way to subnets in which it `reached` something before: who came from there would be
 * cut off. Tasks of such a network reach nothing outside of it.
 */
export function machineItems(network: KnownNetwork, reached: readonly string[] = []): readonly Item[] {
  const device = uplinkOf(network.id);
  const { machine, sandbox } = endsOf(network);
  const free = network.subnets.filter((subnet) => isIpv4(subnet) && !reached.some((range) => doOverlap(range, subnet)));
  const behind = [...free, ...(network.published === undefined ? [] : [sandbox])];
  return [
    { kind: 'link', type: 'veth', name: device, mtu: UPLINK_MTU, mac: macOf([machine]) },
    ...end(device, machine, sandbox),
    aloneOn(device, NAME_SERVER),
    ...behind.map((to): Item => ({ kind: 'route', family: 4, to, ...(to !== sandbox && { via: sandbox }), device })),
    localToo(device),
  ];
}

/** One end of a link of two, each of which knows the other. */
export function end(device: string, own: string, other: string): readonly Item[] {
  return [aloneOn(device, own), { kind: 'neighbour', device, address: other, mac: macOf([other]) }];
}

/** Who connects to a published port at 127.0.0.1 goes there as well. */
export function localToo(device: string): Item {
  return { kind: 'setting', name: `ipv4/conf/${device}/route_localnet`, value: '1' };
}
