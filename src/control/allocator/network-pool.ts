import { assert } from '../../base/index.ts';
import { type Network, parsePrefix } from '../../model/index.ts';
import { SubnetPool, type SubnetUsage } from './subnet-pool.ts';

/** The addresses of one allocated network: of each family that it has, everyone gets one. */
export class NetworkPool {
  readonly #families: ReadonlyArray<readonly SubnetPool[]>;

  constructor(network: Network) {
    const pools = (network.Allocated?.IPAM.Config ?? []).map(
      ({ Subnet = '', IPRange = '', Gateway = '', AuxiliaryAddresses = {} }) => {
        const subnet = parsePrefix(Subnet);
        assert(subnet !== undefined, 'a network was allocated with subnets', { network: network.ID, Subnet });
        const reserved = [Gateway, ...Object.values(AuxiliaryAddresses)];
        return new SubnetPool({ name: Subnet, subnet, range: parsePrefix(IPRange), reserved });
      },
    );
    const ofFamily = (family: 4 | 6) => pools.filter(({ subnet }) => subnet.family === family);
    this.#families = [ofFamily(4), ofFamily(6)].filter((family) => family.length > 0);
  }

  /**
   * Addresses for one owner, IPv4 before IPv6; `undefined`, and none taken, when a family has none left, or somebody has a wanted one. Of those that
   * are wanted, `inherited` may be taken although they rest.
   */
  take(wanted: readonly string[] = [], inherited: readonly string[] = []): readonly string[] | undefined {
    if (wanted.length > 0) return this.#takeThese(wanted, inherited);
    // Asked for all families first, so that nothing has to be given back.
    for (const family of this.#families) if (!family.some((pool) => pool.hasRoom())) return undefined;
    return this.#families.map((family) => {
      const address = firstOf(family);
      assert(address !== undefined, 'a family with room gives an address');
      return address;
    });
  }

  #takeThese(wanted: readonly string[], inherited: readonly string[]): readonly string[] | undefined {
    const taken: string[] = [];
    for (const family of this.#families) {
      const first = wanted.find((address) => family.some(({ subnet }) => isOf(subnet.family, address)));
      const resting = inherited.find((address) => family.some(({ subnet }) => isOf(subnet.family, address)));
      if (resting !== undefined) this.claim(resting, false);
      const given = resting ?? (first === undefined ? firstOf(family) : thisOf(family, first));
      if (given !== undefined) taken.push(given);
      else {
        for (const address of taken) this.release(address);
        return undefined;
      }
    }
    return taken;
  }

  /** Addresses that are left of the family that has the fewest. */
  get free(): number {
    let fewest = Number.POSITIVE_INFINITY;
    for (const family of this.#families)
      fewest = Math.min(
        fewest,
        family.reduce((sum, pool) => sum + pool.usage.free, 0),
      );
    return fewest;
  }

  /** By subnet, as the network names it. */
  usage(): ReadonlyMap<string, SubnetUsage> {
    return new Map(this.#families.flat().map((pool) => [pool.name, pool.usage]));
  }

  claim(address: string, isFirstReading: boolean): void {
    for (const family of this.#families) for (const pool of family) if (pool.claim(address, isFirstReading)) return;
  }

  release(address: string): void {
    for (const family of this.#families) for (const pool of family) if (pool.release(address)) return;
  }
}

function firstOf(family: readonly SubnetPool[]): string | undefined {
  for (const pool of family) {
    const address = pool.take();
    if (address !== undefined) return address;
  }
  return undefined;
}

function thisOf(family: readonly SubnetPool[], address: string): string | undefined {
  for (const pool of family) {
    const given = pool.takeThis(address);
    if (given !== undefined) return given;
  }
  return undefined;
}

function isOf(family: 4 | 6, address: string): boolean {
  return address.includes(':') === (family === 6);
}
