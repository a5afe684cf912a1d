import { readlink, stat } from 'node:fs/promises';
import { isIPv4 } from 'node:net';
import { type Clock, messageOf, RucheError, sleep } from '../../../base/index.ts';
import { type EngineConnection, jsonLines } from '../../../engine/docker/index.ts';
import type { ContainerInspect, Engine } from '../../../engine/index.ts';
import { askedByNode, hasOwnNameServer, isLoopbackAddress } from '../../../model/index.ts';
import {
  type ContainerPlace,
  listed,
  machineNameServers,
  NAME_SERVER,
  type RunOnText,
} from '../../../network/index.ts';
import type { Log } from '../../context.ts';
import type { NamedContainer } from './standalone-containers.ts';

const TIMEOUT_MS = 30_000;
/** Between two tries to follow the engine while it is away, ms. */
const RETRY_MS = 1_000;

const NAMESPACES = '/run/netns';

/** What the engine says of a container on a network. */
interface EngineAddresses {
  readonly NetworkID: string;
  readonly IPAddress?: string;
  readonly IPPrefixLen?: number;
  readonly GlobalIPv6Address?: string;
  readonly Aliases?: readonly string[] | null;
}

/** What its list says of a container. */
interface Listed {
  readonly Id: string;
  readonly State: string;
}

/** A running container and which of its interfaces has which address. */
export interface PlacedContainer extends NamedContainer {
  readonly places: ReadonlyMap<string, ContainerPlace>;
}

export interface ContainerPlacesOptions {
  readonly engine: Pick<Engine, 'inspectContainer'>;
  readonly connection: EngineConnection;
  readonly clock: Clock;
  readonly log: Log;
  readonly run: RunOnText;
  /** Names of all namespaces of the machine. */
  readonly list: () => Promise<readonly string[]>;
  /** Begins the names that containers' namespaces get. */
  readonly prefix: string;
  /** Of the networks whose containers count. */
  readonly driver: string;
  /** Ids of the engine's networks whose containers count. */
  readonly networks: () => Promise<ReadonlySet<string>>;
  /** Told of all that run, whenever that changed. */
  readonly onChange: (containers: readonly PlacedContainer[]) => void;
}

/**
 * Gives the network namespaces that a Docker Engine has made for containers names where `ip` finds them, as long as they run, and tells which
 * interface has which address.
 */
export class ContainerPlaces {
  readonly #options: ContainerPlacesOptions;
  readonly #stop = new AbortController();
  readonly #containers = new Map<string, PlacedContainer>();
  /** Containers that are, or were, on such networks, running or not. All others are nobody's business here: each question costs the engine time. */
  readonly #connected = new Set<string>();
  /** One at a time: what the engine says last of a container holds. */
  #work: Promise<void> = Promise.resolve();

  constructor(options: ContainerPlacesOptions) {
    this.#options = options;
  }

  /** Follows the engine until `close`, also over its restarts. */
  async follow(): Promise<void> {
    const { log } = this.#options;
    const { signal } = this.#stop;
    while (!signal.aborted) {
      try {
        await this.#followOnce(signal);
      } catch (error) {
        if (!signal.aborted) log.debug({ error: messageOf(error) }, 'containers on networks not followed');
      }
      await sleep(this.#options.clock, RETRY_MS, signal);
    }
  }

  /** Takes the names back of namespaces in which nothing runs any more, also where the engine has not said so yet. The others keep theirs. */
  async close(): Promise<void> {
    const { list, prefix, run } = this.#options;
    this.#stop.abort();
    await this.#work;
    for (const name of await list())
      if (name.startsWith(prefix) && (await run(['ip', 'netns', 'pids', name], '')).trim() === '')
        await this.#forgetName(name);
  }

  /** Whoever had the address has left it, though the engine has not said so yet: the next one is not to be looked for there. */
  forget(address: string): void {
    for (const [id, container] of this.#containers) {
      const { names, places } = container;
      if (!places.has(address)) continue;
      const isOther = ([one]: readonly [string, unknown]) => one !== address;
      this.#containers.set(id, {
        ...container,
        names: new Map([...names].filter(isOther)),
        places: new Map([...places].filter(isOther)),
      });
      this.#options.onChange([...this.#containers.values()]);
    }
  }

  /** Resolves when what has happened until now is dealt with. */
  settled(): Promise<void> {
    return this.#work;
  }

  async #followOnce(signal: AbortSignal): Promise<void> {
    const { connection } = this.#options;
    const filters = JSON.stringify({
      type: ['container', 'network'],
      event: ['start', 'die', 'rename', 'destroy', 'connect', 'disconnect'],
    });
    const query = { filters };
    const { body } = await connection.open({ method: 'GET', path: '/events', query, timeoutMs: TIMEOUT_MS, signal });
    this.#enqueue(() => this.#lookAtAll());
    for await (const event of jsonLines({ address: connection.address, what: 'GET /events' }, body)) {
      const id = this.#concerned(event);
      if (id === undefined) continue;
      // With a stopped one may go what its networks were kept for.
      this.#enqueue(async () => (await this.#lookAt(id)) || event.Action === 'destroy');
    }
  }

  /** The container that an event is about, where it is on one of the networks: the engine connects it before it starts. */
  #concerned({ Type, Action, Actor }: Readonly<Record<string, unknown>>): string | undefined {
    // The Engine API's own shape.
    const { ID = '', Attributes } = Actor as { ID?: string; Attributes?: { container?: string; type?: string } };
    if (Type === 'network') {
      const { container, type } = Attributes ?? {};
      if (container === undefined || type !== this.#options.driver) return undefined;
      this.#connected.add(container);
      return container;
    }
    const isConcerned = this.#connected.has(ID);
    if (Action === 'destroy') this.#connected.delete(ID);
    return isConcerned ? ID : undefined;
  }

  #enqueue(work: () => Promise<boolean>): void {
    const { log, onChange } = this.#options;
    this.#work = this.#work.then(async () => {
      try {
        if (await work()) onChange([...this.#containers.values()]);
      } catch (error) {
        if (!this.#stop.signal.aborted) log.warn({ error: messageOf(error) }, 'container on a network not found');
      }
    });
  }

  async #lookAtAll(): Promise<boolean> {
    const { list, log, networks, prefix } = this.#options;
    const found = await this.#onAny(await networks());
    for (const { Id } of found) this.#connected.add(Id);
    // One that was never started has no namespace, and the engine shows nothing of it while its start hangs.
    const started = found.flatMap(({ Id, State }) => (State === 'created' ? [] : Id));
    const ids = new Set([...started, ...this.#containers.keys()]);
    for (const id of ids)
      await this.#lookAt(id).catch((error: unknown) => {
        // One that is damaged must not hide those behind it.
        if (!(error instanceof RucheError) || error.code !== 'engine-said-failed') throw error;
        log.warn({ container: id, error: error.message }, 'container on a network not found');
      });
    const known = new Set([...this.#containers.keys()].map((id) => this.#nameOf(id)));
    // Of containers that ended while nobody looked.
    for (const name of await list()) if (name.startsWith(prefix) && !known.has(name)) await this.#forgetName(name);
    return true;
  }

  /** Containers on any of these networks, also those that don't run. */
  async #onAny(networks: ReadonlySet<string>): Promise<readonly Listed[]> {
    // Without a name the engine would give all that it has.
    if (networks.size === 0) return [];
    const query = { all: 'true', filters: JSON.stringify({ network: [...networks] }) };
    return (await this.#get('/containers/json', query)) as readonly Listed[]; // the Engine API's own shape
  }

  async #lookAt(id: string): Promise<boolean> {
    const container = await this.#options.engine.inspectContainer(id, this.#stop.signal);
    // The Engine API's own shape.
    const networks = (container?.NetworkSettings?.Networks ?? {}) as Readonly<Record<string, EngineAddresses>>;
    if (container?.State.Running === true) {
      const ours = await this.#options.networks();
      const own = Object.values(networks).filter(({ NetworkID }) => ours.has(NetworkID));
      const names = namesOf(container, own);
      const subnets = own.map(({ IPAddress, IPPrefixLen }) => `${IPAddress}/${IPPrefixLen}`);
      const servers = await containerNameServers(container, subnets);
      if (own.length > 0 && (await this.#find({ id, names, ...servers }, container.State.Pid))) return true;
    }
    if (!this.#containers.delete(id)) return false;
    await this.#forgetName(this.#nameOf(id));
    return true;
  }

  /** False when the container has ended meanwhile. */
  async #find(
    { otherNameServers, ...container }: NamedContainer & ContainerNameServers,
    pid: number,
  ): Promise<boolean> {
    const { id, names } = container;
    const name = this.#nameOf(id);
    try {
      await this.#nameNamespace(name, pid);
      const where = { namespace: name, ...(otherNameServers && { otherNameServers }) };
      this.#containers.set(id, { ...container, places: await this.#addressesIn(where, names) });
      return true;
    } catch (error) {
      await this.#forgetName(name);
      const now = await this.#options.engine.inspectContainer(id, this.#stop.signal);
      if (now?.State.Pid === pid) throw error;
      return false;
    }
  }

  #nameOf(id: string): string {
    return `${this.#options.prefix}${id.slice(0, 12)}`;
  }

  async #nameNamespace(name: string, pid: number): Promise<void> {
    const own = await readlink(`/proc/${pid}/ns/net`);
    const named = await stat(`${NAMESPACES}/${name}`).catch(() => undefined);
    if (named !== undefined && own === `net:[${named.ino}]`) return;
    if (named !== undefined) await this.#forgetName(name);
    await this.#options.run(['ip', 'netns', 'attach', name, String(pid)], '');
  }

  async #forgetName(name: string): Promise<void> {
    // What was cut short leaves a name without namespace, or none.
    await this.#options.run(['sh', '-s'], `[ ! -e ${NAMESPACES}/${name} ] || ip netns delete ${name}\n`);
  }

  /** Of those that the engine gave: a container may give itself any other. */
  async #addressesIn(
    where: Omit<ContainerPlace, 'interface'>,
    given: Pick<NamedContainer['names'], 'has'>,
  ): Promise<ReadonlyMap<string, ContainerPlace>> {
    const text = await this.#options.run(['ip', '-j', '-n', where.namespace, 'address'], '');
    const links = listed<{
      readonly ifname: string;
      readonly addr_info: ReadonlyArray<{ readonly local: string }>;
    }>(text);
    return new Map(
      links.flatMap(({ ifname, addr_info }) => {
        const number = /^eth(\d+)$/.exec(ifname)?.[1];
        if (number === undefined) return [];
        return addr_info
          .filter(({ local }) => given.has(local))
          .map(({ local }) => [local, { ...where, interface: Number(number) }] as const);
      }),
    );
  }

  #get(path: string, query = {}): Promise<unknown> {
    const { signal } = this.#stop;
    return this.#options.connection.call({ method: 'GET', path, query, timeoutMs: TIMEOUT_MS, signal });
  }
}

/** The engine itself counts the beginning of its id among what others call it. */
function namesOf(
  { Id, Name }: { readonly Id: string; readonly Name: string },
  networks: readonly EngineAddresses[],
): NamedContainer['names'] {
  return new Map(
    networks.flatMap(({ IPAddress = '', GlobalIPv6Address = '', Aliases }) => {
      const aliases = (Aliases ?? []).filter((alias) => !Id.startsWith(alias));
      const names = [...new Set([Name.replace('/', ''), ...aliases])];
      return [IPAddress, GlobalIPv6Address].filter((address) => address !== '').map((address) => [address, names]);
    }),
  );
}

/** What a Docker Engine reads where the machine's own file names systemd-resolved alone. */
const BEHIND_RESOLVED = '/run/systemd/resolve/resolv.conf';

export interface ContainerNameServers {
  /** Whom its node asks for other names, where not the machine's. */
  readonly nameServers?: readonly string[] | undefined;
  /** Whom it asks instead of its node, which answers in their place. */
  readonly otherNameServers?: readonly string[];
}

/** Of a container of a Docker Engine that is in these subnets of the cluster now. */
async function containerNameServers(
  { HostConfig, Config }: Pick<ContainerInspect, 'HostConfig' | 'Config'>,
  subnets: readonly string[],
): Promise<ContainerNameServers> {
  const given = HostConfig?.Dns ?? [];
  if (given.includes(NAME_SERVER))
    return { nameServers: askedByNode(given.filter((address) => address !== NAME_SERVER)) };
  // One that serves names itself may be among those whom the node would ask for it.
  if (hasOwnNameServer(given, subnets) || '53/udp' in (Config.ExposedPorts ?? {})) return {};
  const servers = given.length > 0 ? given.filter(isOutside) : await ofMachine();
  return servers.length === 0 ? {} : { nameServers: servers, otherNameServers: servers };
}

async function ofMachine(): Promise<readonly string[]> {
  const inFile = async (file?: string) =>
    (await machineNameServers(file)).map(({ address }) => address).filter(isOutside);
  const named = await inFile();
  return named.length > 0 ? named : await inFile(BEHIND_RESOLVED);
}

function isOutside(address: string): boolean {
  return isIPv4(address) && !isLoopbackAddress(address);
}
