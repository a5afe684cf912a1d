import { messageOf, RucheError } from '../../../base/index.ts';
import { type EngineConnection, NETWORK_OPTION, pathPart } from '../../../engine/docker/index.ts';
import {
  formatAddress,
  type NetworkFacts,
  type NetworkId,
  type NetworkSettings,
  type NodeDriver,
  parsePrefix,
  TASK_ID_LABEL,
} from '../../../model/index.ts';
import type { Log } from '../../context.ts';
import { nodeError } from '../../errors.ts';

/** A driver of ours answers while the engine makes or removes a network. */
const TIMEOUT_MS = 30_000;

/** What the engine has to know of a network. */
export type EngineNetwork = Pick<NetworkFacts, 'Network' | 'Name' | 'Subnets'> &
  Partial<Pick<NetworkFacts, 'Internal' | 'Driver'>>;

interface ListedNetwork extends NetworkSettings {
  readonly Id: string;
  readonly Name: string;
  readonly Driver: string;
  readonly ConfigOnly: boolean;
  readonly Labels?: Readonly<Record<string, string>> | null;
}

export interface EngineNetworksOptions {
  readonly connection: Pick<EngineConnection, 'call'>;
  /** Name of the driver that gives addresses and links. */
  readonly driver: string;
  readonly log: Log;
}

/**
 * The cluster's networks on a Docker Engine, under the names that people gave them: there from when a container of this node is to be on one,
 * until the node has no part in it any more. Those that each node has for itself have a driver of the engine's own.
 */
export class EngineNetworks {
  readonly #options: EngineNetworksOptions;
  readonly #making = new Map<NetworkId, Promise<string>>();
  #removal: Promise<void> = Promise.resolve();

  constructor(options: EngineNetworksOptions) {
    this.#options = options;
  }

  /** Makes it unless it is there; gives its id on the engine. */
  make(network: EngineNetwork): Promise<string> {
    const before = this.#making.get(network.Network);
    if (before !== undefined) return before;
    const making = this.#removal.then(() => this.#make(network));
    this.#making.set(network.Network, making);
    // The next one tries again, also when somebody else has removed it since.
    const forget = () => void this.#making.delete(network.Network);
    making.then(forget, forget);
    return making;
  }

  /** Removes those that the node has no part in, and no container that somebody started by hand, also a stopped one. Never rejects. */
  removeOthers(isKnown: (id: NetworkId) => boolean): Promise<void> {
    return this.#remove(async (network) => isKnown(idOf(network)) || (await this.#hasHandRun(network)));
  }

  /** As far as no container runs on them. Never rejects. */
  removeAll(): Promise<void> {
    return this.#remove(async () => false);
  }

  /** Whether the engine has a network of this name or id that is its own. */
  async isEngines(name: string): Promise<boolean> {
    const found = await this.#find(name);
    return found !== undefined && idOf(found) === '';
  }

  /** Those that are there, by their ids on the engine. */
  async list(): Promise<ReadonlyMap<string, NetworkId>> {
    return new Map((await this.#listed()).map((network) => [network.Id, idOf(network)]));
  }

  /** Ids on the engine of those in which the cluster gives the addresses. */
  async withDriver(): Promise<ReadonlySet<string>> {
    const { driver } = this.#options;
    return new Set((await this.#listed()).flatMap(({ Driver, Id }) => (Driver === driver ? Id : [])));
  }

  async #find(name: string): Promise<ListedNetwork | undefined> {
    try {
      return (await this.#call('GET', `/${pathPart(name)}`)) as ListedNetwork; // the shape is the Engine API's
    } catch (error) {
      if (error instanceof RucheError && error.kind === 'notFound') return undefined;
      throw error;
    }
  }

  async #listed(): Promise<readonly ListedNetwork[]> {
    const filters = JSON.stringify({ label: [NETWORK_OPTION] });
    // The shape is the Engine API's.
    return (await this.#call('GET', '', { filters })) as readonly ListedNetwork[];
  }

  async #make(network: EngineNetwork): Promise<string> {
    for (const other of await this.#listed()) {
      if (idOf(other) === network.Network) return other.Id;
      // Of one that the cluster has no more.
      if (other.Name === network.Name) await this.#call('DELETE', `/${pathPart(other.Id)}`);
    }
    const Labels = { [NETWORK_OPTION]: network.Network };
    const of =
      network.Driver === undefined ? this.#ofCluster(network) : await this.#ofNode(network.Driver, network.Internal);
    const body = { Name: network.Name, CheckDuplicate: true, Attachable: true, Labels, ...of };
    return ((await this.#call('POST', '/create', {}, body)) as { readonly Id: string }).Id; // the shape is the Engine API's
  }

  #ofCluster({ Network, Name, Subnets }: EngineNetwork): object {
    // An engine asks for addresses of that family in any case.
    if (Subnets.every((subnet) => subnet.includes(':'))) throw nodeError('engine-needs-ipv4', { name: Name });
    const { driver } = this.#options;
    const IPAM = { Driver: driver, Options: { [NETWORK_OPTION]: Network }, Config: Subnets.map(poolOf) };
    return { Driver: driver, EnableIPv6: Subnets.some((subnet) => subnet.includes(':')), IPAM };
  }

  /** The engine itself would take a network's settings from another one, but then no label of ours. */
  async #ofNode({ Name, ConfigFrom, ...own }: NodeDriver, Internal = false): Promise<object> {
    const { EnableIPv6, IPAM, Options } = ConfigFrom === undefined ? own : await this.#settings(ConfigFrom);
    return { Driver: Name, EnableIPv6, IPAM, Internal, Options };
  }

  async #settings(name: string): Promise<NetworkSettings> {
    const found = await this.#find(name);
    if (found?.ConfigOnly !== true) throw nodeError('network-config-missing', { name });
    return found;
  }

  #remove(isWanted: (network: ListedNetwork) => Promise<boolean>): Promise<void> {
    this.#removal = this.#removal.then(async () => {
      try {
        for (const network of await this.#listed())
          if (!(await isWanted(network))) await this.#call('DELETE', `/${pathPart(network.Id)}`).catch(ignoreUse);
      } catch (error) {
        this.#options.log.warn({ error: messageOf(error) }, 'networks left on the engine');
      }
    });
    return this.#removal;
  }

  /** One that is started again must find its network. */
  async #hasHandRun({ Id, Name }: ListedNetwork): Promise<boolean> {
    const query = { all: 'true', filters: JSON.stringify({ network: [Id, Name] }) };
    const call = { method: 'GET', path: '/containers/json', query, timeoutMs: TIMEOUT_MS } as const;
    const found = await this.#options.connection.call({ ...call, signal: AbortSignal.timeout(TIMEOUT_MS) });
    const containers = found as ReadonlyArray<Pick<ListedNetwork, 'Labels'>>; // the shape is the Engine API's
    return containers.some(({ Labels }) => Labels?.[TASK_ID_LABEL] === undefined);
  }

  #call(method: 'GET' | 'POST' | 'DELETE', path: string, query = {}, body?: unknown): Promise<unknown> {
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    const content = body === undefined ? {} : { body };
    return this.#options.connection.call({
      method,
      path: `/networks${path}`,
      query,
      ...content,
      timeoutMs: TIMEOUT_MS,
      signal,
    });
  }
}

function idOf({ Labels }: ListedNetwork): NetworkId {
  return (Labels?.[NETWORK_OPTION] ?? '') as NetworkId; // made as one above
}

/** With the gateway that people see; the nodes have addresses of their own. */
function poolOf(Subnet: string): object {
  const prefix = parsePrefix(Subnet);
  return { Subnet, ...(prefix && { Gateway: formatAddress({ family: prefix.family, value: prefix.base + 1n }) }) };
}

/** A container that is stopping is still on it, or somebody else was faster. The next change tries again. */
function ignoreUse(error: unknown): void {
  if (!(error instanceof RucheError)) throw error;
}
