import type { BridgeNetwork } from '../../../api/docker/engine/index.ts';
import { messageOf, RucheError, Semaphore } from '../../../base/index.ts';
import { formatPrefix, LOCAL_BRIDGE_ID, type NetworkSpec, requestedSubnets } from '../../../model/index.ts';
import { type AddressPool, allocateBridge, overlappingRange, subnetContains } from '../../../network/index.ts';
import { osError, readIfExists, replaceFile } from '../../../os/index.ts';
import { nodeError } from '../../errors.ts';

// File format: {"version":1,"networks":[{"Id":…,"Created":…,"Spec":…,"pools":…,"mtu":…}]}
const VERSION = 1;

/** The default bridge's subnet is stored when the first container uses it. Until then, it is provisional. */
const unusedDefaultBridge: BridgeNetwork = {
  Id: LOCAL_BRIDGE_ID,
  Created: '1970-01-01T00:00:00Z',
  Spec: { Name: 'bridge' },
  pools: [],
  mtu: 0,
};

type Allocation = Pick<BridgeNetwork, 'pools' | 'mtu'>;

/** Stores this node's local bridge networks, including the default bridge, and allocates their subnets. */
export class BridgeNetworks {
  readonly #path: string;
  readonly #mutex = new Semaphore(1);
  readonly #addressPools: readonly AddressPool[];
  #networks: readonly BridgeNetwork[];
  /** The subnet that the unused default bridge reports. It gives way to routes and to subnets that a user chooses. */
  #provisional: Allocation | undefined;

  private constructor(path: string, networks: readonly BridgeNetwork[], addressPools: readonly AddressPool[]) {
    this.#path = path;
    this.#addressPools = addressPools;
    this.#networks = networks;
  }

  /** Loads the networks from `path`, if it exists. Rejects with `state-unreadable`. */
  static async open(path: string, addressPools: readonly AddressPool[]): Promise<BridgeNetworks> {
    try {
      const text = await readIfExists(path);
      if (text === undefined) return new BridgeNetworks(path, [unusedDefaultBridge], addressPools);
      const { version, networks } = JSON.parse(text);
      if (version !== VERSION) throw new Error(`unsupported format version ${version}, expected ${VERSION}`);
      return new BridgeNetworks(path, networks, addressPools);
    } catch (cause) {
      throw osError('state-unreadable', { file: path, reason: messageOf(cause), cause });
    }
  }

  get all(): readonly BridgeNetwork[] {
    return this.#networks;
  }

  /** Like `all`, but an unused default bridge has the subnet that it will get unless one of `ranges` changes. */
  list(ranges: readonly string[]): readonly BridgeNetwork[] {
    const provisional = this.#provisionalSubnet(ranges);
    return this.#networks.map((network) => (network.pools.length > 0 ? network : { ...network, ...provisional }));
  }

  /** Releases the default bridge's subnet if it is outside the configured pools. The bridge must be idle. */
  applyPoolsToDefaultBridge(): Promise<void> {
    return this.#mutex.run(async () => {
      const subnet = this.find(LOCAL_BRIDGE_ID)?.pools[0]?.Subnet;
      if (subnet === undefined || this.#addressPools.length === 0) return;
      if (this.#addressPools.some(({ base }) => subnetContains(base, subnet))) return;
      await this.#save(
        this.#networks.map((network) => (network.Id === LOCAL_BRIDGE_ID ? unusedDefaultBridge : network)),
      );
    });
  }

  /** The subnets of all networks, in CIDR notation. */
  get subnets(): readonly string[] {
    return subnetsOf(this.#networks);
  }

  /** Finds a network by name or ID, and otherwise by a unique ID prefix of at least four characters. */
  find(nameOrId: string): BridgeNetwork | undefined {
    const named = this.#networks.find(({ Spec }) => Spec.Name === nameOrId);
    const matches = this.#networks.filter(({ Id }) => nameOrId.length >= 4 && Id.startsWith(nameOrId));
    return named ?? (matches.length === 1 ? matches[0] : undefined);
  }

  /** Adds a network. Rejects if its name is taken, or if its subnet overlaps another network or one of `ranges`. */
  add(network: Omit<BridgeNetwork, 'pools' | 'mtu'>, ranges: readonly string[]): Promise<void> {
    return this.#mutex.run(async () => {
      const { Name: name = '' } = network.Spec;
      if (this.#networks.some(({ Spec }) => Spec.Name === name)) throw nodeError('local-network-name-taken', { name });
      await this.#save([...this.#networks, { ...network, ...this.#allocate(network.Spec, ranges, this.#networks) }]);
    });
  }

  /**
   * Calls `use` with the network, which cannot be removed or changed during the call. If its subnet overlaps one of
   * `ranges`, an idle network gets a new one first. Rejects if that is impossible.
   */
  use<T>(id: string, ranges: readonly string[], isIdle: () => boolean, use: (network: BridgeNetwork) => T): Promise<T> {
    return this.#mutex.run(async () => {
      const network = this.find(id);
      if (network === undefined) throw nodeError('container-network-unknown', { name: id });
      const range = overlappingRange(network.pools, ranges);
      if (range === undefined && network.pools.length > 0) return use(network);
      if (range !== undefined && !isIdle())
        throw nodeError('local-network-overlaps', { name: network.Spec.Name ?? '', range });
      const others = this.#networks.filter((other) => other !== network);
      const provisional = network.pools.length === 0 ? this.#provisionalSubnet(ranges) : undefined;
      const moved = { ...network, ...(provisional ?? this.#allocate(network.Spec, ranges, others)) };
      await this.#save([...others, moved]);
      return use(moved);
    });
  }

  /** Removes a network, unless `check` throws. */
  remove(id: string, check: () => void): Promise<void> {
    return this.#mutex.run(async () => {
      check();
      await this.#save(this.#networks.filter(({ Id }) => Id !== id));
    });
  }

  /** Returns `undefined` if the default bridge has a stored subnet, or if no subnet is free. */
  #provisionalSubnet(ranges: readonly string[]): Allocation | undefined {
    if (this.#networks.every(({ pools }) => pools.length > 0)) return undefined;
    const inUse = [...ranges, ...this.subnets];
    if (this.#provisional !== undefined && overlappingRange(this.#provisional.pools, inUse) === undefined)
      return this.#provisional;
    try {
      this.#provisional = allocateBridge(unusedDefaultBridge.Spec, inUse, this.#addressPools);
    } catch (error) {
      // The first container on the bridge gets this error. It must not keep clients from listing the networks.
      if (!(error instanceof RucheError)) throw error;
      this.#provisional = undefined;
    }
    return this.#provisional;
  }

  #allocate(spec: NetworkSpec, ranges: readonly string[], others: readonly BridgeNetwork[]): Allocation {
    const inUse = [...ranges, ...subnetsOf(others)];
    const requested = requestedSubnets(spec);
    const range = overlappingRange(
      requested.map((subnet) => ({ Subnet: formatPrefix(subnet) })),
      inUse,
    );
    if (range !== undefined) throw nodeError('local-network-overlaps', { name: spec.Name ?? '', range });
    const isAutomatic = requested.every(({ family }) => family !== 4);
    const provisional = isAutomatic ? this.#provisionalSubnet(ranges) : undefined;
    if (provisional !== undefined) inUse.push(...subnetsOf([provisional]));
    return allocateBridge(spec, inUse, this.#addressPools);
  }

  async #save(networks: readonly BridgeNetwork[]): Promise<void> {
    await replaceFile(this.#path, JSON.stringify({ version: VERSION, networks }));
    this.#networks = networks;
  }
}

function subnetsOf(networks: readonly Allocation[]): readonly string[] {
  return networks.flatMap(({ pools }) => pools.map(({ Subnet = '' }) => Subnet));
}
