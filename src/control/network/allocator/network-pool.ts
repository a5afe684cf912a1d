import { assert } from '../../../base/index.ts';
import { type Network, parsePrefix } from '../../../model/index.ts';
import { SubnetPool, type SubnetUsage } from './subnet-pool.ts';

/** The address pool of an allocated network. Each owner gets one address for every IP family that the network has. */
export class NetworkPool {
  readonly #families: ReadonlyArray<readonly SubnetPool[]>;

  constructor(network: Network) {
    const pools = (network.Allocated?.IPAM.Config ?? []).map(
      ({ Subnet = '', IPRange = '', Gateway = '', AuxiliaryAddresses = {} }) => {
        const subnet = parsePrefix(Subnet);
        assert(subnet !== undefined, 'an allocated network must have valid subnets', { network: network.ID, Subnet });
        const reserved = [Gateway, ...Object.values(AuxiliaryAddresses)];
        return new SubnetPool({ name: Subnet, subnet, range: parsePrefix(IPRange), reserved });
      },
    );
    const poolsInFamily = (family: 4 | 6) => pools.filter(({ subnet }) => subnet.family === family);
    this.#families = [poolsInFamily(4), poolsInFamily(6)].filter((family) => family.length > 0);
  }

  /**
   * Allocates addresses for one owner, IPv4 first. Returns `undefined` and allocates nothing if a family is exhausted
   * or a requested address is in use. Requested addresses that are listed in `reusable` are allocated even though they
   * are in cooldown.
   */
  allocate(requested: readonly string[] = [], reusable: readonly string[] = []): readonly string[] | undefined {
    if (requested.length > 0) return this.#allocateRequested(requested, reusable);
    // Check every family first, so that nothing has to be rolled back.
    for (const family of this.#families) if (!family.some((pool) => pool.hasFree())) return undefined;
    return this.#families.map((family) => {
      const address = allocateAny(family);
      assert(address !== undefined, 'a family with free addresses must yield an address');
      return address;
    });
  }

  #allocateRequested(requested: readonly string[], reusable: readonly string[]): readonly string[] | undefined {
    const allocated: string[] = [];
    for (const family of this.#families) {
      const first = requested.find((address) => family.some(({ subnet }) => isInFamily(subnet.family, address)));
      const reused = reusable.find((address) => family.some(({ subnet }) => isInFamily(subnet.family, address)));
      if (reused !== undefined) this.claim(reused, false);
      const assigned = reused ?? (first === undefined ? allocateAny(family) : allocateSpecific(family, first));
      if (assigned !== undefined) allocated.push(assigned);
      else {
        for (const address of allocated) this.release(address);
        return undefined;
      }
    }
    return allocated;
  }

  /** Number of free addresses in the family that has the fewest. */
  get free(): number {
    return Math.min(...this.#families.map((family) => family.reduce((sum, pool) => sum + pool.usage.free, 0)));
  }

  /** Returns the usage of each subnet, keyed by the subnet as written in the network's configuration. */
  usage(): ReadonlyMap<string, SubnetUsage> {
    return new Map(this.#families.flat().map((pool) => [pool.name, pool.usage]));
  }

  claim(address: string, isInitialLoad: boolean): void {
    for (const family of this.#families) for (const pool of family) if (pool.claim(address, isInitialLoad)) return;
  }

  release(address: string): void {
    for (const family of this.#families) for (const pool of family) if (pool.release(address)) return;
  }
}

function allocateAny(family: readonly SubnetPool[]): string | undefined {
  for (const pool of family) {
    const address = pool.allocate();
    if (address !== undefined) return address;
  }
  return undefined;
}

function allocateSpecific(family: readonly SubnetPool[], address: string): string | undefined {
  for (const pool of family) {
    const assigned = pool.allocateSpecific(address);
    if (assigned !== undefined) return assigned;
  }
  return undefined;
}

function isInFamily(family: 4 | 6, address: string): boolean {
  return address.includes(':') === (family === 6);
}
