import type { BridgeNetwork } from '../../../api/engine/index.ts';
import { messageOf, Semaphore } from '../../../base/index.ts';
import { formatPrefix, LOCAL_BRIDGE_ID, type NetworkSpec, requestedSubnets } from '../../../model/index.ts';
import { allocateBridge, overlappingRange } from '../../../network/index.ts';
import { osError, readIfExists, replaceFile } from '../../../os/index.ts';
import { nodeError } from '../../errors.ts';

// File format: {"version":1,"networks":[{"Id":…,"Created":…,"Spec":…,"pools":…,"mtu":…}]}
const VERSION = 1;

/** The default bridge gets its subnet when the first container uses it. */
const unusedDefaultBridge: BridgeNetwork = {
  Id: LOCAL_BRIDGE_ID,
  Created: '1970-01-01T00:00:00Z',
  Spec: { Name: 'bridge' },
  pools: [],
  mtu: 0,
};

/** Stores this node's local bridge networks, including the default bridge, and allocates their subnets. */
export class BridgeNetworks {
  readonly #path: string;
  readonly #mutex = new Semaphore(1);
  #networks: readonly BridgeNetwork[];

  private constructor(path: string, networks: readonly BridgeNetwork[]) {
    this.#path = path;
    this.#networks = networks;
  }

  /** Loads the networks from `path`, if it exists. Rejects with `state-unreadable`. */
  static async open(path: string): Promise<BridgeNetworks> {
    try {
      const text = await readIfExists(path);
      if (text === undefined) return new BridgeNetworks(path, [unusedDefaultBridge]);
      const { version, networks } = JSON.parse(text);
      if (version !== VERSION) throw new Error(`unsupported format version ${version}, expected ${VERSION}`);
      return new BridgeNetworks(path, networks);
    } catch (cause) {
      throw osError('state-unreadable', { file: path, reason: messageOf(cause), cause });
    }
  }

  get all(): readonly BridgeNetwork[] {
    return this.#networks;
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
      await this.#save([...this.#networks, { ...network, ...allocate(network.Spec, [...ranges, ...this.subnets]) }]);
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
      const moved = { ...network, ...allocate(network.Spec, [...ranges, ...subnetsOf(others)]) };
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

  async #save(networks: readonly BridgeNetwork[]): Promise<void> {
    await replaceFile(this.#path, JSON.stringify({ version: VERSION, networks }));
    this.#networks = networks;
  }
}

function allocate(spec: NetworkSpec, inUse: readonly string[]): Pick<BridgeNetwork, 'pools' | 'mtu'> {
  const range = overlappingRange(
    requestedSubnets(spec).map((subnet) => ({ Subnet: formatPrefix(subnet) })),
    inUse,
  );
  if (range !== undefined) throw nodeError('local-network-overlaps', { name: spec.Name ?? '', range });
  return allocateBridge(spec, inUse);
}

function subnetsOf(networks: readonly BridgeNetwork[]): readonly string[] {
  return networks.flatMap(({ pools }) => pools.map(({ Subnet = '' }) => Subnet));
}
