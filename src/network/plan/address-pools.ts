import { formatPrefix, freeSubnet, overlaps, parsePrefix } from '../../model/index.ts';
import { networkError } from '../errors.ts';

/** A range from which bridge networks get their subnets, in the format of Docker's `default-address-pools`. */
export interface AddressPool {
  /** An IPv4 range in CIDR notation. */
  readonly base: string;
  /** The prefix length of each subnet. */
  readonly size: number;
}

/** A longer prefix leaves no address for a container besides the gateway. */
const MAX_SUBNET_LENGTH = 30;
/** This network, loopback, link-local (which the links to the host use), and multicast and above. */
const RESERVED_RANGES = ['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16', '224.0.0.0/3'];

/** Reports whether a configuration value is a pool that has at least one usable subnet. */
export function isAddressPool(value: unknown): value is AddressPool {
  if (typeof value !== 'object' || value === null) return false;
  const { base, size, ...others } = value as Record<string, unknown>; // Any object can be read this way.
  if (typeof base !== 'string' || typeof size !== 'number' || Object.keys(others).length > 0) return false;
  const range = parsePrefix(base);
  if (range?.family !== 4 || !Number.isInteger(size) || size < range.length || size > MAX_SUBNET_LENGTH) return false;
  return !parseRanges(RESERVED_RANGES).some((reserved) => overlaps(reserved, range));
}

/**
 * Returns the first subnet of the pools that overlaps none of the CIDR ranges in `inUse`.
 *
 * @throws {RucheError} `network-settings-unusable` if there is none.
 */
export function freeSubnetIn(pools: readonly AddressPool[], inUse: readonly string[]): string {
  const used = parseRanges(inUse);
  for (const { base, size } of pools) {
    const subnet = freeSubnet({ pools: parseRanges([base]), length: size }, used);
    if (subnet !== undefined) return formatPrefix(subnet);
  }
  throw networkError('network-settings-unusable', {
    reason: 'no subnet in localAddressPools is free: remove unused networks, add a pool, or use --subnet',
  });
}

const parseRanges = (ranges: readonly string[]) => ranges.flatMap((range) => parsePrefix(range) ?? []);
