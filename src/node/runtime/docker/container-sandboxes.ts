import { existsSync } from 'node:fs';
import { readlink, stat } from 'node:fs/promises';
import { isIPv4 } from 'node:net';
import { type Clock, type Log, messageOf, RucheError, sleep } from '../../../base/index.ts';
import { type EngineConnection, jsonLines } from '../../../engine/docker/index.ts';
import type { ContainerInspect, Engine } from '../../../engine/index.ts';
import {
  grantsNetAdmin,
  hasNameServerInSubnets,
  isLoopbackAddress,
  upstreamNameServers,
} from '../../../model/index.ts';
import {
  type ContainerInterface,
  hostNameServers,
  NAME_SERVER,
  parseJsonList,
  type RunWithInput,
  tableName,
} from '../../../network/index.ts';
import { RESOLV_CONF } from './resolver-files.ts';
import type { NamedContainer } from './standalone-containers.ts';

const TIMEOUT_MS = 30_000;
/** Delay before reconnecting to the engine's event stream, in milliseconds. */
const RETRY_MS = 1_000;

const NETNS_DIRECTORY = '/run/netns';

/** A container's endpoint settings on one network, as the engine reports them. */
interface EngineAddresses {
  readonly NetworkID: string;
  readonly EndpointID?: string;
  readonly IPAddress?: string;
  readonly IPPrefixLen?: number;
  readonly GlobalIPv6Address?: string;
  readonly Aliases?: readonly string[] | null;
}

/** An item of the engine's container list. */
interface ContainerListItem {
  readonly Id: string;
  readonly State: string;
}

/** A running container, with the namespace and interface of each of its addresses. */
export interface SandboxedContainer extends NamedContainer {
  readonly pid: number;
  readonly sandboxes: ReadonlyMap<string, ContainerInterface>;
  /** Identifies everything from which `sandboxes` was derived. Absent if `sandboxes` has been changed since. */
  readonly fingerprint?: string | undefined;
}

export interface ContainerSandboxesOptions {
  readonly engine: Pick<Engine, 'inspectContainer'>;
  readonly connection: EngineConnection;
  readonly clock: Clock;
  readonly log: Log;
  readonly run: RunWithInput;
  /** Lists the names of all network namespaces on the host. */
  readonly list: () => Promise<readonly string[]>;
  /** Prefix for the names of container namespaces. */
  readonly prefix: string;
  /** Only containers on networks with this driver are tracked. */
  readonly driver: string;
  /** Returns the engine's IDs of the networks whose containers are tracked. */
  readonly networks: () => Promise<ReadonlySet<string>>;
  /** Called with all running tracked containers after every change. */
  readonly onChange: (containers: readonly SandboxedContainer[]) => void;
}

/**
 * Tracks the network namespaces of Docker Engine containers on cluster networks. While a container runs, its namespace
 * has a name that `ip netns` can find. The class also reports which interface has which address.
 */
export class ContainerSandboxes {
  readonly #options: ContainerSandboxesOptions;
  readonly #stop = new AbortController();
  readonly #containers = new Map<string, SandboxedContainer>();
  /**
   * Containers, running or not, that are or were connected to a tracked network. Events for other containers are
   * ignored, because every inspect request costs the engine time.
   */
  readonly #connected = new Set<string>();
  /** Whether all containers have been listed once. A partial report would release the addresses of the others. */
  #isListed = false;
  /** The containers whose inspection is queued and has not begun. It will also cover the events that arrive until then. */
  readonly #awaitingSync = new Set<string>();
  /** The result of the last `networks` call. Its IDs stay valid, because a network never changes its driver. */
  #trackedNetworks: ReadonlySet<string> = new Set();
  /** Serializes updates so that the most recent inspect result for a container wins. */
  #queue: Promise<void> = Promise.resolve();

  constructor(options: ContainerSandboxesOptions) {
    this.#options = options;
  }

  /** Watches the engine's events until `close` is called, and reconnects when the engine restarts. */
  async watch(): Promise<void> {
    const { log } = this.#options;
    const { signal } = this.#stop;
    while (!signal.aborted) {
      try {
        await this.#watchOnce(signal);
      } catch (error) {
        if (!signal.aborted) log.debug({ error: messageOf(error) }, 'failed to watch containers on cluster networks');
      }
      this.#enqueue(() => this.#forgetExited());
      await sleep(this.#options.clock, RETRY_MS, signal);
    }
  }

  /**
   * Stops watching and deletes the names of namespaces that have no processes, even if the engine has not reported the
   * exit yet. Other namespaces keep their names.
   */
  async close(): Promise<void> {
    const { list, prefix, run } = this.#options;
    this.#stop.abort();
    await this.#queue;
    for (const name of await list())
      if (name.startsWith(prefix) && (await run(['ip', 'netns', 'pids', name], '')).trim() === '')
        await this.#deleteNamespaceName(name);
  }

  /**
   * Removes an address from its previous container before the engine has reported the disconnect, so that the address's
   * next user is not looked up in the old namespace.
   */
  forget(address: string): void {
    for (const [id, container] of this.#containers) {
      const { names, sandboxes } = container;
      if (!sandboxes.has(address)) continue;
      const isOther = ([candidate]: readonly [string, unknown]) => candidate !== address;
      this.#containers.set(id, {
        ...container,
        names: new Map([...names].filter(isOther)),
        sandboxes: new Map([...sandboxes].filter(isOther)),
        fingerprint: undefined,
      });
      this.#options.onChange([...this.#containers.values()]);
    }
  }

  /** Forgets the interfaces of the container with this address. The engine's next event for it restores those that remain. */
  suspend(address: string): void {
    const holder = this.#holderOf(address);
    if (holder === undefined || this.#stop.signal.aborted) return;
    this.#containers.set(holder.id, { ...holder, sandboxes: new Map(), fingerprint: undefined });
    this.#options.onChange([...this.#containers.values()]);
  }

  #holderOf(address: string): SandboxedContainer | undefined {
    return [...this.#containers.values()].find(({ sandboxes }) => sandboxes.has(address));
  }

  /**
   * Forgets an address if its container has exited, even if the engine has not reported that yet. This checks the
   * namespace instead of the engine, because the engine may be waiting for the caller.
   */
  async forgetIfExited(address: string): Promise<void> {
    const holder = this.#holderOf(address);
    if (holder === undefined) return;
    const name = this.#namespaceName(holder.id);
    const pids = await this.#options.run(
      ['sh', '-s'],
      `[ ! -e ${NETNS_DIRECTORY}/${name} ] || ip netns pids ${name}\n`,
    );
    if (pids.trim() === '') this.forget(address);
  }

  /** Resolves when all events received so far have been processed. */
  settled(): Promise<void> {
    return this.#queue;
  }

  async #watchOnce(signal: AbortSignal): Promise<void> {
    const { connection } = this.#options;
    const filters = JSON.stringify({
      type: ['container', 'network'],
      event: ['start', 'die', 'rename', 'destroy', 'connect', 'disconnect'],
    });
    const query = { filters };
    const { body } = await connection.open({ method: 'GET', path: '/events', query, timeoutMs: TIMEOUT_MS, signal });
    this.#enqueue(() => this.#syncAll());
    for await (const event of jsonLines({ address: connection.address, what: 'GET /events' }, body)) {
      const id = this.#trackedContainerId(event);
      if (id === undefined) continue;
      this.#enqueueSync(id);
      // Removing a stopped container may leave its networks unused, so it counts as a change.
      if (event.Action === 'destroy') this.#enqueue(async () => this.#isListed);
    }
  }

  #enqueueSync(id: string): void {
    if (this.#awaitingSync.has(id)) return;
    this.#awaitingSync.add(id);
    this.#enqueue(() => {
      this.#awaitingSync.delete(id);
      return this.#isListed ? this.#syncContainer(id) : this.#syncAll();
    });
  }

  /** Forgets the containers whose processes have exited while the engine is down and cannot report it. */
  async #forgetExited(): Promise<boolean> {
    const exited = [...this.#containers.values()].filter(({ pid }) => !existsSync(`/proc/${pid}`));
    for (const { id } of exited) {
      this.#containers.delete(id);
      await this.#deleteNamespaceName(this.#namespaceName(id));
    }
    return this.#isListed && exited.length > 0;
  }

  /** Returns the event's container ID if it is on a tracked network. A container is connected before it starts. */
  #trackedContainerId({ Type, Action, Actor }: Readonly<Record<string, unknown>>): string | undefined {
    // The Engine API defines this shape.
    const { ID = '', Attributes } = Actor as { ID?: string; Attributes?: { container?: string; type?: string } };
    if (Type === 'network') {
      const { container, type } = Attributes ?? {};
      if (container === undefined || type !== this.#options.driver) return undefined;
      this.#connected.add(container);
      return container;
    }
    const isTracked = this.#connected.has(ID);
    if (Action === 'destroy') this.#connected.delete(ID);
    return isTracked ? ID : undefined;
  }

  #enqueue(work: () => Promise<boolean>): void {
    const { log, onChange } = this.#options;
    this.#queue = this.#queue.then(async () => {
      try {
        if (await work()) onChange([...this.#containers.values()]);
      } catch (error) {
        if (!this.#stop.signal.aborted)
          log.warn({ error: messageOf(error) }, 'failed to inspect a container on a cluster network');
      }
    });
  }

  async #syncAll(): Promise<boolean> {
    const { list, log, networks, prefix } = this.#options;
    const found = await this.#listOnNetworks(await networks());
    for (const { Id } of found) this.#connected.add(Id);
    // A container that never started has no namespace, and inspecting it blocks while its start hangs.
    const started = found.flatMap(({ Id, State }) => (State === 'created' ? [] : Id));
    const ids = new Set([...started, ...this.#containers.keys()]);
    for (const id of ids)
      await this.#syncContainer(id).catch((error: unknown) => {
        // One corrupted container must not prevent the remaining ones from being inspected.
        if (!(error instanceof RucheError) || error.code !== 'engine-returned-failed') throw error;
        log.warn({ container: id, error: error.message }, 'failed to inspect a container on a cluster network');
      });
    const activeNames = new Set([...this.#containers.keys()].map((id) => this.#namespaceName(id)));
    // Delete the namespace names of containers that exited while the event stream was disconnected.
    for (const name of await list())
      if (name.startsWith(prefix) && !activeNames.has(name)) await this.#deleteNamespaceName(name);
    this.#isListed = true;
    return true;
  }

  /** Lists the containers on any of the given networks, including stopped ones. */
  async #listOnNetworks(networks: ReadonlySet<string>): Promise<readonly ContainerListItem[]> {
    // With an empty filter, the engine would return all containers.
    if (networks.size === 0) return [];
    const query = { all: 'true', filters: JSON.stringify({ network: [...networks] }) };
    const { signal } = this.#stop;
    const request = { method: 'GET', path: '/containers/json', query, timeoutMs: TIMEOUT_MS, signal } as const;
    return (await this.#options.connection.call(request)) as readonly ContainerListItem[]; // The Engine API defines this shape.
  }

  async #syncContainer(id: string): Promise<boolean> {
    const container = await this.#options.engine.inspectContainer(id, this.#stop.signal);
    // The Engine API defines this shape.
    const networks = (container?.NetworkSettings?.Networks ?? {}) as Readonly<Record<string, EngineAddresses>>;
    if (container?.State.Running === true) {
      const endpoints = await this.#trackedEndpoints(Object.values(networks));
      const names = dnsNamesByAddress(container, endpoints);
      const subnets = endpoints.map(({ IPAddress, IPPrefixLen }) => `${IPAddress}/${IPPrefixLen}`);
      const servers = await containerNameServers(container, subnets);
      const { Pid: pid } = container.State;
      // Each start has an event per network and one of its own. A reconnected endpoint has a new ID.
      const fingerprint = JSON.stringify([pid, endpoints.map(({ EndpointID }) => EndpointID), [...names], servers]);
      const isNamed = existsSync(`${NETNS_DIRECTORY}/${this.#namespaceName(id)}`);
      if (isNamed && this.#containers.get(id)?.fingerprint === fingerprint) return false;
      if (endpoints.length > 0 && (await this.#register({ id, names, fingerprint, ...servers }, pid))) return true;
    }
    if (!this.#containers.delete(id)) return false;
    if (container?.State.Running === true) await this.#deleteRules(this.#namespaceName(id));
    await this.#deleteNamespaceName(this.#namespaceName(id));
    return true;
  }

  async #trackedEndpoints(endpoints: readonly EngineAddresses[]): Promise<readonly EngineAddresses[]> {
    const isTracked = ({ NetworkID }: EngineAddresses) => this.#trackedNetworks.has(NetworkID);
    if (!endpoints.every(isTracked)) this.#trackedNetworks = await this.#options.networks();
    return endpoints.filter(isTracked);
  }

  /** Stops redirecting the DNS queries of a container that has left its last cluster network. */
  async #deleteRules(name: string): Promise<void> {
    const [path, table] = [`${NETNS_DIRECTORY}/${name}`, tableName('inet')];
    const script = `[ ! -e ${path} ] || nsenter --net=${path} nft 'add table ${table}; delete table ${table}'\n`;
    await this.#options.run(['sh', '-s'], script);
  }

  /** Names the container's namespace and records its addresses. Returns false if the container has exited. */
  async #register(
    {
      otherNameServers,
      needsEngineResolver,
      ...container
    }: Omit<SandboxedContainer, 'pid' | 'sandboxes'> & ContainerNameServers,
    pid: number,
  ): Promise<boolean> {
    const { id, names } = container;
    const name = this.#namespaceName(id);
    try {
      await this.#nameNamespace(name, pid);
      const location = {
        namespace: name,
        hasEngineResolver: true,
        ...(needsEngineResolver && { needsEngineResolver }),
        ...(otherNameServers && { otherNameServers }),
      } as const;
      this.#containers.set(id, { ...container, pid, sandboxes: await this.#addressesIn(location, names) });
      return true;
    } catch (error) {
      await this.#deleteNamespaceName(name);
      const current = await this.#options.engine.inspectContainer(id, this.#stop.signal);
      if (current?.State.Pid === pid) throw error;
      return false;
    }
  }

  #namespaceName(id: string): string {
    return `${this.#options.prefix}${id.slice(0, 12)}`;
  }

  async #nameNamespace(name: string, pid: number): Promise<void> {
    const processNamespace = await readlink(`/proc/${pid}/ns/net`);
    const named = await stat(`${NETNS_DIRECTORY}/${name}`).catch(() => undefined);
    if (named !== undefined && processNamespace === `net:[${named.ino}]`) return;
    if (named !== undefined) await this.#deleteNamespaceName(name);
    await this.#options.run(['ip', 'netns', 'attach', name, String(pid)], '');
  }

  async #deleteNamespaceName(name: string): Promise<void> {
    // An interrupted attach leaves either a name without a namespace or no name at all.
    await this.#options.run(['sh', '-s'], `[ ! -e ${NETNS_DIRECTORY}/${name} ] || ip netns delete ${name}\n`);
  }

  /** Maps the engine-assigned addresses to interfaces. It ignores addresses that the container added itself. */
  async #addressesIn(
    location: Omit<ContainerInterface, 'interface'>,
    assigned: Pick<NamedContainer['names'], 'has'>,
  ): Promise<ReadonlyMap<string, ContainerInterface>> {
    const text = await this.#options.run(
      ['nsenter', `--net=${NETNS_DIRECTORY}/${location.namespace}`, 'ip', '-j', 'address'],
      '',
    );
    const links = parseJsonList<{
      readonly ifname: string;
      readonly addr_info: ReadonlyArray<{ readonly local: string }>;
    }>(text);
    return new Map(
      links.flatMap(({ ifname, addr_info }) => {
        const number = /^eth(\d+)$/.exec(ifname)?.[1];
        if (number === undefined) return [];
        return addr_info
          .filter(({ local }) => assigned.has(local))
          .map(({ local }) => [local, { ...location, interface: Number(number) }] as const);
      }),
    );
  }
}

/** Returns the container's DNS names by address, without the short ID, which is the default hostname and an alias. */
function dnsNamesByAddress(
  { Id, Name, Config }: Pick<ContainerInspect, 'Id' | 'Name' | 'Config'>,
  networks: readonly EngineAddresses[],
): NamedContainer['names'] {
  return new Map(
    networks.flatMap(({ IPAddress = '', GlobalIPv6Address = '', Aliases }) => {
      const aliases = [...(Aliases ?? []), Config.Hostname ?? ''].filter(
        (alias) => alias !== '' && alias !== Id.slice(0, 12),
      );
      const names = [...new Set([Name.replace('/', ''), ...aliases])];
      return [IPAddress, GlobalIPv6Address].filter((address) => address !== '').map((address) => [address, names]);
    }),
  );
}

/** The file that a Docker Engine reads when the host's resolv.conf lists only systemd-resolved. */
const SYSTEMD_RESOLV_CONF = '/run/systemd/resolve/resolv.conf';

export interface ContainerNameServers {
  /** Upstream servers that the node's DNS server uses for this container, if they differ from the host's. */
  readonly nameServers?: readonly string[] | undefined;
  /** Servers that the container queries instead of the node's DNS server. The node intercepts these queries. */
  readonly otherNameServers?: readonly string[];
  /** Whether the container has further servers that only the engine's resolver tries, because its resolv.conf lacks them. */
  readonly needsEngineResolver?: boolean;
}

/** Determines the DNS servers of a Docker Engine container that is currently in the given cluster subnets. */
async function containerNameServers(
  { HostConfig, Config, Mounts }: Pick<ContainerInspect, 'HostConfig' | 'Config' | 'Mounts'>,
  subnets: readonly string[],
): Promise<ContainerNameServers> {
  const configured = HostConfig?.Dns ?? [];
  if (configured.includes(NAME_SERVER))
    return {
      nameServers: upstreamNameServers(
        configured.filter((address) => address !== NAME_SERVER),
        subnets,
        grantsNetAdmin(HostConfig ?? {}),
      ),
      needsEngineResolver: configured.length > 1 && !Mounts?.some(({ Destination }) => Destination === RESOLV_CONF),
    };
  // A container that runs a DNS server may itself be one of the node's upstream servers, which would cause a loop.
  if (hasNameServerInSubnets(configured, subnets) || '53/udp' in (Config.ExposedPorts ?? {})) return {};
  const servers = configured.length > 0 ? configured.filter(isExternalAddress) : await hostUpstreamServers();
  return servers.length === 0 ? {} : { nameServers: servers, otherNameServers: servers };
}

async function hostUpstreamServers(): Promise<readonly string[]> {
  const readServers = async (file?: string) =>
    (await hostNameServers(file)).map(({ address }) => address).filter(isExternalAddress);
  const named = await readServers();
  return named.length > 0 ? named : await readServers(SYSTEMD_RESOLV_CONF);
}

function isExternalAddress(address: string): boolean {
  return isIPv4(address) && !isLoopbackAddress(address);
}
