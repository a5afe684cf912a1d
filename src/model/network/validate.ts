import { modelError } from '../errors.ts';
import { canonical } from '../json/canonical.ts';
import { checkDnsName } from '../names.ts';
import { formatPrefix, overlaps, type Prefix, parseAddress, parsePrefix, prefixContains, sizeOf } from './address.ts';
import { type NetworkSpec, networkCreateSchema } from './network.ts';
import { chosenVxlanIds, isClusterWide, MTU_OPTION, MTUS } from './rules.ts';
import { specialMeaning } from './special-ranges.ts';

const drivers = new Set(['overlay', 'bridge', 'macvlan', 'ipvlan', 'host', 'null']);

/**
 * A new swarm network's spec as it is stored. Whether its name or subnet is taken is the caller's to check; `isPlugin` knows of drivers that nodes
 * have beside Docker's own.
 */
export function acceptNetworkSpec(
  sent: NetworkSpec,
  apiMinor?: number,
  isPlugin: (driver: string) => boolean = () => false,
): NetworkSpec {
  if ((sent.Name ?? '') === '') throw modelError('network-name-invalid', { name: '' });
  const driver = sent.Driver || 'overlay';
  if (!drivers.has(driver) && !isPlugin(driver)) throw modelError('network-driver-unknown', { name: driver });
  if (driver === 'overlay' && sent.Scope === 'local') throw modelError('network-scope-downgrade');
  if (sent.Ingress === true && driver !== 'overlay') throw modelError('ingress-not-global');
  for (const { Subnet: subnet = '' } of sent.IPAM?.Config ?? []) {
    if (subnet !== '' && parsePrefix(subnet) === undefined) throw modelError('subnet-invalid', { subnet });
  }
  checkDnsName(sent.Name);
  const ipamDriver = sent.IPAM?.Driver ?? '';
  if (ipamDriver !== '' && ipamDriver !== 'default') throw modelError('ipam-driver-unknown', { name: ipamDriver });
  for (const config of sent.IPAM?.Config ?? [])
    checkPool(config.Subnet ?? '', config.IPRange ?? '', config.Gateway ?? '');
  if (sent.Ingress === true && sent.Attachable === true) throw modelError('ingress-attachable');
  const spec = canonicalNetworkSpec(sent, apiMinor);
  if (spec.ConfigFrom?.Network !== undefined) checkSettingsFrom(spec);
  if (isClusterWide(spec) || driver === 'bridge') checkPossible(spec);
  return spec;
}

/** Settings come from each node, or from here. Those of the cluster's own networks are the cluster's. */
function checkSettingsFrom(spec: NetworkSpec): void {
  const { EnableIPv6, IPAM, Labels, Options } = spec;
  if (isClusterWide(spec)) never('an overlay network is the same on all nodes: leave out --config-from');
  const isSet = [IPAM?.Config, IPAM?.Options, Labels, Options].some((one) => Object.keys(one ?? {}).length > 0);
  if (isSet || EnableIPv6 === true) throw modelError('network-config-twice');
}

/** The subnets that a user asks for, in order. */
export function chosenSubnets(spec: NetworkSpec): readonly Prefix[] {
  return (spec.IPAM?.Config ?? []).flatMap(({ Subnet: subnet = '' }) => parsePrefix(subnet) ?? []);
}

/** Refuses what Swarm accepts and then never allocates, so that tasks wait for ever and nobody is told why. On purpose. */
export function checkPossible(spec: NetworkSpec): void {
  if (spec.EnableIPv4 === false && spec.EnableIPv6 !== true) never('IPv4 or IPv6 must be enabled');
  const subnets = chosenSubnets(spec);
  subnets.forEach((subnet, at) => {
    const text = formatPrefix(subnet);
    if (sizeOf(subnet) < LEAST_ADDRESSES)
      never(`subnet ${text} is too small: a /${subnet.family === 4 ? 29 : 125} is the smallest`);
    const meaning = specialMeaning(subnet);
    if (meaning !== undefined) never(`subnet ${text} ${meaning}`);
    const other = subnets.slice(0, at).find((earlier) => overlaps(earlier, subnet));
    if (other !== undefined) never(`subnets ${formatPrefix(other)} and ${text} overlap`);
    if (subnet.family === 4 && spec.EnableIPv4 === false)
      never(`subnet ${text} is of IPv4, which the network shall not have`);
  });
  for (const { Subnet = '', AuxiliaryAddresses = {} } of spec.IPAM?.Config ?? [])
    for (const [name, address] of Object.entries(AuxiliaryAddresses))
      if (!prefixContains(parsePrefix(Subnet), parseAddress(address)))
        never(`the auxiliary address ${name}=${address} is none of subnet ${JSON.stringify(Subnet)}`);
  for (const pool of spec.IPAM?.Config ?? []) checkWithin(pool);
  checkMtu(spec.Options?.[MTU_OPTION], spec.EnableIPv6 === true || subnets.some(({ family }) => family === 6));
  const ids = chosenVxlanIds(spec.Options);
  const segments = segmentsOf(subnets);
  if (new Set(ids).size < ids.length) never('a VXLAN id is named twice');
  if (ids.length > 0 && ids.length !== segments)
    never(`${ids.length} VXLAN ids are named for ${segments} ${segments === 1 ? 'subnet' : 'subnets'}`);
}

/** Network and broadcast address, gateway, and one each for a service, a task and its node, with some room to replace them. */
const LEAST_ADDRESSES = 8n;

function checkWithin({ Subnet = '', IPRange = '', Gateway = '' }): void {
  checkPool(Subnet, IPRange, Gateway);
  const subnet = parsePrefix(Subnet);
  if (subnet === undefined) return;
  if ((parsePrefix(IPRange)?.length ?? subnet.length) < subnet.length)
    never(`the range ${IPRange} is wider than subnet ${Subnet}`);
  const gateway = parseAddress(Gateway)?.value;
  if (gateway === subnet.base || (subnet.family === 4 && gateway === subnet.base + sizeOf(subnet) - 1n))
    never(`the gateway ${Gateway} is the address of subnet ${Subnet} itself, or that of all in it`);
}

/** A link that the kernel refuses would hold up all networks of its node. As in Docker, 0 is no choice. */
function checkMtu(text: string | undefined, hasIpv6: boolean): void {
  if (text === undefined || text === '0') return;
  const least = hasIpv6 ? MTUS.least6 : MTUS.least4;
  if (!/^\d+$/.test(text) || Number(text) < least || Number(text) > MTUS.most)
    never(`${MTU_OPTION} is ${JSON.stringify(text)}: packets can be ${least} to ${MTUS.most} bytes large`);
}

function never(what: string): never {
  throw modelError('never-works', { what: `network: ${what}` });
}

/** How many VXLAN segments subnets take: the first of each family share one, the second another. One where none is named. */
export function segmentsOf(subnets: readonly Prefix[]): number {
  const ofFamily = (family: 4 | 6) => subnets.filter((subnet) => subnet.family === family).length;
  return Math.max(1, ofFamily(4), ofFamily(6));
}

function checkPool(subnet: string, range: string, gateway: string): void {
  const cidr = parsePrefix(subnet);
  if (range !== '') {
    if (parsePrefix(range) === undefined) throw modelError('ip-range-invalid', { range });
    if (!prefixContains(cidr, parseAddress(range.split('/', 1)[0] ?? '')))
      throw modelError('ip-range-outside', { subnet, range });
  }
  if (gateway !== '') {
    const address = parseAddress(gateway);
    if (address === undefined) throw modelError('gateway-invalid', { gateway });
    if (!prefixContains(cidr, address)) throw modelError('gateway-outside', { subnet, gateway });
  }
}

export function canonicalNetworkSpec(spec: NetworkSpec, apiMinor?: number): NetworkSpec {
  const { CheckDuplicate: _, Scope: _scope, ...rest } = canonical(networkCreateSchema, spec, apiMinor);
  return canonical(networkCreateSchema, { ...rest, Driver: rest.Driver ?? 'overlay' });
}
