import { type Log, messageOf, RucheError } from '../../../base/index.ts';
import { type EngineConnection, encodePathSegment, NETWORK_OPTION } from '../../../engine/docker/index.ts';
import {
  formatAddress,
  type NetworkId,
  type NetworkRecord,
  type NetworkSettings,
  type NodeDriver,
  parsePrefix,
  TASK_ID_LABEL,
} from '../../../model/index.ts';
import { nodeError } from '../../errors.ts';

/** Timeout for engine requests. Creating or removing a network includes the engine's calls to Ruche's driver. */
const TIMEOUT_MS = 30_000;

/** The network properties that the engine needs. */
export type EngineNetwork = Pick<NetworkRecord, 'Network' | 'Name' | 'Subnets'> &
  Partial<Pick<NetworkRecord, 'Internal' | 'Driver'>>;

interface ListedNetwork extends NetworkSettings {
  readonly Id: string;
  readonly Name: string;
  readonly Driver: string;
  readonly ConfigOnly: boolean;
  readonly Labels?: Readonly<Record<string, string>> | null;
}

export interface EngineNetworksOptions {
  readonly connection: Pick<EngineConnection, 'call'>;
  /** Name of the network and IPAM driver. */
  readonly driver: string;
  readonly log: Log;
}

/**
 * Mirrors cluster networks on a Docker Engine under their user-visible names. A network exists on the engine from when
 * a container on this node needs it until the node no longer participates in it. Node-local networks use one of the
 * engine's own drivers.
 */
export class EngineNetworks {
  readonly #options: EngineNetworksOptions;
  readonly #creating = new Map<NetworkId, Promise<string>>();
  #removal: Promise<void> = Promise.resolve();

  constructor(options: EngineNetworksOptions) {
    this.#options = options;
  }

  /** Creates the network unless it exists, and returns its ID on the engine. */
  ensure(network: EngineNetwork): Promise<string> {
    const pending = this.#creating.get(network.Network);
    if (pending !== undefined) return pending;
    const creating = this.#removal.then(() => this.#create(network));
    this.#creating.set(network.Network, creating);
    // Do not cache the result: the next call must retry after a failure, or if the network was removed externally.
    const forget = () => void this.#creating.delete(network.Network);
    creating.then(forget, forget);
    return creating;
  }

  /** Removes unneeded networks that no running or stopped standalone container uses. Never rejects. */
  removeUnused(isNeeded: (id: NetworkId) => boolean): Promise<void> {
    return this.#remove(
      async (network) => isNeeded(clusterNetworkId(network)) || (await this.#standaloneContainers(network)).length > 0,
    );
  }

  /**
   * Disconnects all standalone containers from the cluster networks, as Docker does when a node leaves. This includes
   * stopped containers, which could otherwise never start again. Never rejects.
   */
  async disconnectStandaloneContainers(): Promise<void> {
    const warn = (error: unknown) =>
      this.#options.log.warn({ error: messageOf(error) }, 'failed to disconnect containers from a cluster network');
    const disconnectAll = async (network: ListedNetwork): Promise<void> => {
      const path = `/${encodePathSegment(network.Id)}/disconnect`;
      const disconnect = (Container: string) => this.#call('POST', path, {}, { Container, Force: true }).catch(warn);
      await Promise.all((await this.#standaloneContainers(network)).map(disconnect));
    };
    await this.#listManaged()
      .then((networks) => Promise.all(networks.map(disconnectAll)))
      .catch(warn);
  }

  /** Removes all cluster networks that have no running containers. Never rejects. */
  removeAll(): Promise<void> {
    return this.#remove(async () => false);
  }

  /** Returns whether the engine has a network with this name or ID that does not belong to the cluster. */
  async isEngineOwned(name: string): Promise<boolean> {
    const found = await this.#find(name);
    return found !== undefined && clusterNetworkId(found) === '';
  }

  /** Lists the cluster networks on the engine, keyed by their engine IDs. */
  async list(): Promise<ReadonlyMap<string, NetworkId>> {
    return new Map((await this.#listManaged()).map((network) => [network.Id, clusterNetworkId(network)]));
  }

  /** Returns the engine IDs of the networks whose addresses the cluster allocates. */
  async idsWithDriver(): Promise<ReadonlySet<string>> {
    const { driver } = this.#options;
    return new Set((await this.#listManaged()).flatMap(({ Driver, Id }) => (Driver === driver ? Id : [])));
  }

  async #find(name: string): Promise<ListedNetwork | undefined> {
    try {
      return (await this.#call('GET', `/${encodePathSegment(name)}`)) as ListedNetwork; // The Engine API defines this shape.
    } catch (error) {
      if (error instanceof RucheError && error.kind === 'notFound') return undefined;
      throw error;
    }
  }

  async #listManaged(): Promise<readonly ListedNetwork[]> {
    const filters = JSON.stringify({ label: [NETWORK_OPTION] });
    // The Engine API defines this shape.
    return (await this.#call('GET', '', { filters })) as readonly ListedNetwork[];
  }

  async #create(network: EngineNetwork): Promise<string> {
    for (const other of await this.#listManaged()) {
      if (clusterNetworkId(other) === network.Network) return other.Id;
      // The name is taken by a leftover of a network that the cluster has deleted.
      if (other.Name === network.Name) await this.#call('DELETE', `/${encodePathSegment(other.Id)}`);
    }
    const Labels = { [NETWORK_OPTION]: network.Network };
    const config =
      network.Driver === undefined
        ? this.#swarmScopeConfig(network)
        : await this.#localScopeConfig(network.Driver, network.Internal);
    // The engine also finds a network by the start of its ID.
    if ((await this.#find(network.Name))?.Name === network.Name)
      throw nodeError('engine-network-taken', { name: network.Name });
    const body = { Name: network.Name, CheckDuplicate: true, Attachable: true, Labels, ...config };
    return ((await this.#call('POST', '/create', {}, body)) as { readonly Id: string }).Id; // The Engine API defines this shape.
  }

  #swarmScopeConfig({ Network, Name, Subnets }: EngineNetwork): object {
    // The engine always requests an IPv4 address.
    if (Subnets.every((subnet) => subnet.includes(':'))) throw nodeError('engine-needs-ipv4', { name: Name });
    const { driver } = this.#options;
    const IPAM = { Driver: driver, Options: { [NETWORK_OPTION]: Network }, Config: Subnets.map(ipamPool) };
    return { Driver: driver, EnableIPv6: Subnets.some((subnet) => subnet.includes(':')), IPAM };
  }

  /** Resolves `ConfigFrom` here, because the engine allows no labels on a network that uses it. */
  async #localScopeConfig({ Name, ConfigFrom, ...inlineSettings }: NodeDriver, Internal = false): Promise<object> {
    const { EnableIPv6, IPAM, Options } = ConfigFrom === undefined ? inlineSettings : await this.#settings(ConfigFrom);
    return { Driver: Name, EnableIPv6, IPAM, Internal, Options };
  }

  async #settings(name: string): Promise<NetworkSettings> {
    const found = await this.#find(name);
    if (found?.ConfigOnly !== true) throw nodeError('network-config-missing', { name });
    return found;
  }

  #remove(shouldKeep: (network: ListedNetwork) => Promise<boolean>): Promise<void> {
    this.#removal = this.#removal.then(async () => {
      try {
        for (const network of await this.#listManaged())
          if (!(await shouldKeep(network)))
            await this.#call('DELETE', `/${encodePathSegment(network.Id)}`).catch(ignoreEngineError);
      } catch (error) {
        this.#options.log.warn({ error: messageOf(error) }, 'failed to remove unused networks from the engine');
      }
    });
    return this.#removal;
  }

  /** Returns container IDs. It includes stopped containers, because they need their network when they are restarted. */
  async #standaloneContainers({ Id, Name }: ListedNetwork): Promise<readonly string[]> {
    const query = { all: 'true', filters: JSON.stringify({ network: [Id, Name] }) };
    const call = { method: 'GET', path: '/containers/json', query, timeoutMs: TIMEOUT_MS } as const;
    const found = await this.#options.connection.call({ ...call, signal: AbortSignal.timeout(TIMEOUT_MS) });
    const containers = found as ReadonlyArray<Pick<ListedNetwork, 'Id' | 'Labels'>>; // The Engine API defines this shape.
    return containers.filter(({ Labels }) => Labels?.[TASK_ID_LABEL] === undefined).map((container) => container.Id);
  }

  #call(method: 'GET' | 'POST' | 'DELETE', path: string, query = {}, body?: unknown): Promise<unknown> {
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    const request = { method, path: `/networks${path}`, query, ...(body !== undefined && { body }) };
    return this.#options.connection.call({ ...request, timeoutMs: TIMEOUT_MS, signal });
  }
}

function clusterNetworkId({ Labels }: ListedNetwork): NetworkId {
  return (Labels?.[NETWORK_OPTION] ?? '') as NetworkId; // The label was set from a NetworkId at creation.
}

/** Returns the IPAM pool with the gateway that users see. Each node has its own address in the subnet. */
function ipamPool(Subnet: string): object {
  const prefix = parsePrefix(Subnet);
  return { Subnet, ...(prefix && { Gateway: formatAddress({ family: prefix.family, value: prefix.base + 1n }) }) };
}

/** Removal fails if a stopping container is still attached or the network is gone. The next change retries. */
function ignoreEngineError(error: unknown): void {
  if (!(error instanceof RucheError)) throw error;
}
