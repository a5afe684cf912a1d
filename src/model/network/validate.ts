import {
  formatPrefix,
  overlaps,
  type Prefix,
  parseAddress,
  parsePrefix,
  prefixContains,
  prefixSize,
} from '../address/address.ts';
import { specialRangeConflict } from '../address/special-ranges.ts';
import { modelError } from '../errors.ts';
import { canonical } from '../json/canonical.ts';
import { checkDnsName } from '../names.ts';
import { type NetworkSpec, networkCreateSchema } from '../spec/network.ts';
import { isClusterWide, MTU_LIMITS, MTU_OPTION, requestedVxlanIds, VXLAN_OPTION } from './rules.ts';

const drivers = new Set(['overlay', 'bridge', 'macvlan', 'ipvlan', 'host', 'null']);

/**
 * Validates the spec of a new swarm network and returns it in its stored form. The caller must check that the name and
 * subnets are not in use.
 *
 * @param isPlugin Whether a driver that is not built into Docker is available on the nodes.
 */
export function acceptNetworkSpec(
  requested: NetworkSpec,
  apiMinor?: number,
  isPlugin: (driver: string) => boolean = () => false,
): NetworkSpec {
  if ((requested.Name ?? '') === '') throw modelError('network-name-invalid', { name: '' });
  const driver = requested.Driver || 'overlay';
  if (!drivers.has(driver) && !isPlugin(driver)) throw modelError('network-driver-unknown', { name: driver });
  if (driver === 'overlay' && requested.Scope === 'local') throw modelError('network-scope-downgrade');
  if (requested.Ingress === true && driver !== 'overlay') throw modelError('ingress-not-global');
  for (const { Subnet: subnet = '' } of requested.IPAM?.Config ?? []) {
    if (subnet !== '' && parsePrefix(subnet) === undefined) throw modelError('subnet-invalid', { subnet });
  }
  checkDnsName(requested.Name);
  checkIpam(requested);
  if (requested.Ingress === true && requested.Attachable === true) throw modelError('ingress-attachable');
  const spec = canonicalNetworkSpec(requested, apiMinor);
  if (spec.ConfigFrom?.Network !== undefined) checkConfigFrom(spec);
  if (isClusterWide(spec) || driver === 'bridge') checkAllocatable(spec);
  return spec;
}

function checkIpam(requested: NetworkSpec): void {
  const ipamDriver = requested.IPAM?.Driver ?? '';
  if (ipamDriver !== '' && ipamDriver !== 'default') throw modelError('ipam-driver-unknown', { name: ipamDriver });
  for (const config of requested.IPAM?.Config ?? [])
    checkPool(config.Subnet ?? '', config.IPRange ?? '', config.Gateway ?? '');
}

const overlayOptions = ['encrypted', MTU_OPTION, VXLAN_OPTION];

/**
 * Matches the option names that users expect a driver to act on: Docker's own, and misspellings of the overlay options.
 * Other names are stored as metadata, as in Docker.
 */
const DRIVER_SETTING = /^com\.docker\.|encrypt|secure|mtu|vxlan/i;

/** Deliberately rejects settings of a swarm network that Swarm accepts but that would have no effect. */
export function checkEffective(spec: NetworkSpec): void {
  const { Driver, EnableIPv4, Ingress, Internal, IPAM, Options = {} } = spec;
  if (Driver === 'host' || Driver === 'null')
    rejectSpec(
      `the ${Driver} driver cannot create networks: use the predefined network ${Driver === 'host' ? 'host' : 'none'}`,
    );
  if (!isClusterWide(spec)) return;
  const unknown = Object.keys(Options).find((name) => DRIVER_SETTING.test(name) && !overlayOptions.includes(name));
  if (unknown !== undefined)
    rejectSpec(`overlay networks have no option ${unknown}: the options are ${overlayOptions.join(', ')}`);
  const [ipamOption] = Object.keys(IPAM?.Options ?? {});
  if (ipamOption !== undefined) rejectSpec(`the default IPAM driver has no options: remove --ipam-opt ${ipamOption}`);
  if (Ingress === true && Internal === true)
    rejectSpec('published ports would be unreachable on an internal ingress network: remove --internal');
  const subnets = requestedSubnets(spec);
  if (Ingress === true && (EnableIPv4 === false || (subnets.length > 0 && subnets.every(({ family }) => family === 6))))
    rejectSpec('the ingress network needs an IPv4 subnet');
}

/** Returns the options of an overlay network that are only stored as metadata. */
export function ignoredOverlayOptions({ Options = {} }: NetworkSpec): readonly string[] {
  return Object.keys(Options).filter((name) => !overlayOptions.includes(name));
}

/** Returns a description of the problem if the spec has an unknown scope. Docker ignores such a scope. */
export function scopeProblem({ Scope = '' }: NetworkSpec): string | undefined {
  if (['', 'local', 'swarm', 'global'].includes(Scope)) return undefined;
  return `unknown scope ${JSON.stringify(Scope)}: use swarm or local`;
}

/**
 * Validates `--config-from`. Settings come either from each node's config-only network or from the spec, never both.
 * Overlay networks always use the spec.
 */
function checkConfigFrom(spec: NetworkSpec): void {
  const { EnableIPv6, IPAM, Labels, Options } = spec;
  if (isClusterWide(spec)) rejectSpec('--config-from is not supported for overlay networks');
  const isSet = [IPAM?.Config, IPAM?.Options, Labels, Options].some((setting) => Object.keys(setting ?? {}).length > 0);
  if (isSet || EnableIPv6 === true) throw modelError('network-config-twice');
}

/** Returns the subnets that the spec requests, in order. */
export function requestedSubnets(spec: NetworkSpec): readonly Prefix[] {
  return (spec.IPAM?.Config ?? []).flatMap(({ Subnet: subnet = '' }) => parsePrefix(subnet) ?? []);
}

/** Deliberately rejects specs that Swarm accepts but never allocates, which leaves tasks pending without a reason. */
export function checkAllocatable(spec: NetworkSpec): void {
  if (spec.EnableIPv4 === false && spec.EnableIPv6 !== true) rejectSpec('IPv4 or IPv6 must be enabled');
  const subnets = requestedSubnets(spec);
  subnets.forEach((subnet, index) => {
    const text = formatPrefix(subnet);
    if (prefixSize(subnet) < MIN_SUBNET_ADDRESSES)
      rejectSpec(`subnet ${text} is too small: use a /${subnet.family === 4 ? 29 : 125} or a larger subnet`);
    const conflict = specialRangeConflict(subnet);
    if (conflict !== undefined) rejectSpec(`subnet ${text} ${conflict}`);
    const other = subnets.slice(0, index).find((earlier) => overlaps(earlier, subnet));
    if (other !== undefined) rejectSpec(`subnets ${formatPrefix(other)} and ${text} overlap`);
    if (subnet.family === 4 && spec.EnableIPv4 === false)
      rejectSpec(`subnet ${text} is IPv4, but IPv4 is disabled for this network`);
  });
  for (const { Subnet = '', AuxiliaryAddresses = {} } of spec.IPAM?.Config ?? [])
    for (const [name, address] of Object.entries(AuxiliaryAddresses))
      if (!prefixContains(parsePrefix(Subnet), parseAddress(address)))
        rejectSpec(`the auxiliary address ${name}=${address} is not in subnet ${JSON.stringify(Subnet)}`);
  for (const pool of spec.IPAM?.Config ?? []) checkRangeAndGateway(pool);
  checkMtu(spec.Options?.[MTU_OPTION], spec.EnableIPv6 === true || subnets.some(({ family }) => family === 6));
  const ids = requestedVxlanIds(spec.Options);
  const segments = segmentCount(subnets);
  if (new Set(ids).size < ids.length) rejectSpec('a VXLAN ID is listed twice');
  if (ids.length > 0 && ids.length !== segments)
    rejectSpec(`${ids.length} VXLAN IDs were specified for ${segments} ${segments === 1 ? 'subnet' : 'subnets'}`);
}

/**
 * The smallest usable subnet. It holds the network and broadcast addresses, the gateway, and one address each for a
 * service, a task and its node, with spares for replacements.
 */
const MIN_SUBNET_ADDRESSES = 8n;

function checkRangeAndGateway({ Subnet = '', IPRange = '', Gateway = '' }): void {
  checkPool(Subnet, IPRange, Gateway);
  const subnet = parsePrefix(Subnet);
  if (subnet === undefined) return;
  if ((parsePrefix(IPRange)?.length ?? subnet.length) < subnet.length)
    rejectSpec(`the range ${IPRange} is larger than subnet ${Subnet}`);
  const gateway = parseAddress(Gateway)?.value;
  if (gateway === subnet.base || (subnet.family === 4 && gateway === subnet.base + prefixSize(subnet) - 1n))
    rejectSpec(`the gateway ${Gateway} is the network or broadcast address of subnet ${Subnet}`);
}

/**
 * Validates the MTU option, because a link that the kernel rejects would block all networks on its node. As in Docker,
 * 0 selects the default.
 */
function checkMtu(text: string | undefined, hasIpv6: boolean): void {
  if (text === undefined || text === '0') return;
  const min = hasIpv6 ? MTU_LIMITS.minIpv6 : MTU_LIMITS.minIpv4;
  if (!/^\d+$/.test(text) || Number(text) < min || Number(text) > MTU_LIMITS.max)
    rejectSpec(`${MTU_OPTION} is ${JSON.stringify(text)}: the MTU must be between ${min} and ${MTU_LIMITS.max} bytes`);
}

function rejectSpec(problem: string): never {
  throw modelError('spec-unusable', { reason: `network: ${problem}` });
}

/** Returns the number of VXLAN segments needed, at least one. The nth IPv4 and IPv6 subnets share a segment. */
export function segmentCount(subnets: readonly Prefix[]): number {
  const countOfFamily = (family: 4 | 6) => subnets.filter((subnet) => subnet.family === family).length;
  return Math.max(1, countOfFamily(4), countOfFamily(6));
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
