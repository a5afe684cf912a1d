import { type AgentNetwork, type DataPlane, portsBesideEngine, type TaskNetwork } from '../../../agent/index.ts';
import type { NameServerFor } from '../../../api/proxy/index.ts';
import { type Cancel, type Clock, messageOf } from '../../../base/index.ts';
import type { DriverPlugin, EngineConnection } from '../../../engine/docker/index.ts';
import type { Engine } from '../../../engine/index.ts';
import type { NetworkFact, NetworkId, NodeId, ServiceId } from '../../../model/index.ts';
import type { Log } from '../../context.ts';
import type { AttachmentPort, NodeEngine } from '../node-engine.ts';
import { type OpenNetworksOptions, openNetworks, openTunnelKeys } from '../node-networks.ts';
import { containersOfTasks, portsOfTasks, toldNetwork } from '../task-containers.ts';
import { ContainerLinks } from './container-links.ts';
import { ContainerPlaces } from './container-sandboxes.ts';
import { EngineNetworks } from './engine-networks.ts';
import { startMissed } from './missed-starts.ts';
import { HandRunContainers } from './standalone-containers.ts';

export interface DockerNetworksOptions extends Omit<OpenNetworksOptions, 'left' | 'list'> {
  readonly engine: Pick<Engine, 'inspectContainer' | 'listContainers'>;
  readonly connection: EngineConnection;
  /** Listens already; it is closed with the networks. */
  readonly plugin: DriverPlugin;
  readonly log: Log;
}

export interface DockerNetworks {
  readonly network: AgentNetwork;
  readonly useAttachments: NonNullable<NodeEngine['useAttachments']>;
  readonly noteNoSwarm: NonNullable<NodeEngine['noteNoSwarm']>;
  /**
   * Sees to it that the engine has those of these networks that are the cluster's, for a container that somebody starts by hand. Gives where such
   * a container asks for names; nothing where none is. Rejects for one that is not attachable.
   */
  readonly nameServerFor: NameServerFor;
  /** Containers stay connected; new ones can't be until the next process serves them. */
  close(): Promise<void>;
}

/** Tasks on a Docker Engine in the networks of the cluster: the engine has them too, with a driver of ours. */
export async function dockerNetworks(options: DockerNetworksOptions): Promise<DockerNetworks> {
  const { owner, engine, connection, plugin, clock, log } = options;
  const tunnelKeys = await openTunnelKeys(options);
  const { networks, nameServer, status, run, list } = openNetworks({
    ...options,
    tunnelKeys,
    // Who is in no network is on the engine's own, which publishes the ports.
    left: async () => ({ alone: new Map(), ...portsOfTasks(await containersOfTasks(engine), portsBesideEngine) }),
  });
  const closing = new AbortController();
  let attachments: AttachmentPort | undefined;
  const byHand = new AskedNetworks(clock, () => void onEngine.removeOthers(isNeeded));
  const handRun = new HandRunContainers({
    ...{ networks, clock, log },
    attachments: () => attachments,
    onTake: (address) => places.forget(address),
  });
  const links = new ContainerLinks({ networks, handRun, run, clock, log });
  plugin.serve(links);
  const onEngine = new EngineNetworks({ connection, driver: owner, log });
  const places = new ContainerPlaces({
    ...{ engine, connection, clock, log, run, list },
    prefix: `${owner}-c-`,
    driver: owner,
    networks: () => onEngine.withDriver(),
    onChange: (containers) => {
      networks.place(new Map(containers.flatMap(({ places }) => [...places])));
      handRun.note(containers);
      if (isTold) void onEngine.removeOthers(isNeeded);
    },
  });
  void places.follow();
  let told: ReadonlyMap<string, NetworkFact> = new Map();
  /** Until then nobody knows which networks are needed: a container that does not run now may be started in them. */
  let isTold = false;
  /** The node may be told of one for longer than it has containers there. */
  let toldIds: readonly NetworkId[] = [];
  const isNeeded = (id: NetworkId) => told.has(id) || byHand.has(id);
  /** The engine answers for names in its own networks, as far as it has the containers. */
  const namesOf = (network: NetworkId, service: ServiceId) => {
    const fact = told.get(`${network} service ${service}`);
    return fact?.Kind === 'service' ? fact.Names.flatMap((name) => [name, `tasks.${name}`]) : [];
  };
  const tasks: TaskNetwork = {
    dns: { address: nameServer, mode: 'through the engine' },
    prepare: async (taskId, ids, wanted, signal) => {
      if (ids.length === 0) return undefined;
      await networks.joined(taskId, ids, signal);
      const facts = ids.map((id) => toldNetwork(told, id));
      for (const fact of facts) await onEngine.make(fact);
      if (facts.every(({ Driver }) => Driver !== undefined)) return undefined;
      return { ports: await networks.publish(taskId, wanted) };
    },
    endpoints: ({ ServiceID, NetworksAttachments = [] }) =>
      NetworksAttachments.map(({ Network, Addresses }) => {
        const { Name, Driver } = toldNetwork(told, Network);
        const endpoint = { network: Name, addresses: Addresses };
        return Driver === undefined ? endpoint : { ...endpoint, aliases: namesOf(Network, ServiceID) };
      }),
    // The engine takes the link away with the container.
    release: (taskId) => networks.unpublish(taskId),
    list: () => Promise.resolve([]),
  };
  const dataPlane: DataPlane = {
    update: (facts, nodeId) => {
      told = facts;
      networks.know(facts, nodeId);
      handRun.look();
      const before = toldIds;
      toldIds = networksIn(facts);
      if (!isTold || before.some((id) => !facts.has(id))) void onEngine.removeOthers(isNeeded);
      isTold = true;
    },
    applied: () => networks.known(),
    leave: async () => {
      told = new Map();
      isTold = true;
      byHand.clear();
      const offEngine = places.settled().then(() => onEngine.removeAll());
      await Promise.all([networks.leave(), offEngine]);
    },
    close: () => networks.close(),
  };
  return {
    network: { tasks, dataPlane, status },
    useAttachments: (port) => {
      attachments = port;
      if (port === undefined) return;
      const ids = async () => (await onEngine.list()).keys();
      void startMissed({ connection, driver: owner, networks: ids, clock, log, signal: closing.signal });
    },
    noteNoSwarm: () => dataPlane.update(new Map(), '' as NodeId),
    nameServerFor: async (names) => {
      // The cluster is asked for what the engine does not have itself: local containers need no manager.
      const find = async (name: string) => ((await onEngine.isEngines(name)) ? undefined : attachments?.find(name));
      const found = await Promise.all(names.map(find));
      const ours = found.filter((one) => one !== undefined);
      for (const { id, name, subnets } of ours) {
        byHand.add(id);
        await onEngine.make({ Network: id, Name: name, Subnets: subnets });
      }
      return ours.length > 0 ? { nameServer, subnets: ours.flatMap(({ subnets }) => subnets) } : undefined;
    },
    close: async () => {
      closing.abort();
      await places
        .close()
        .catch((error) => log.warn({ error: messageOf(error) }, 'names of ended containers not removed'));
      handRun.close();
      networks.close();
      byHand.clear();
      // An engine that has networks of ours is to find the next process under the same name.
      const isNeeded = await onEngine.list().then(
        ({ size }) => size > 0,
        () => true,
      );
      await plugin.close();
      if (!isNeeded) await plugin.remove();
    },
  };
}

function networksIn(facts: ReadonlyMap<string, NetworkFact>): readonly NetworkId[] {
  return [...facts.values()].flatMap((fact) => (fact.Kind === 'network' ? fact.Network : []));
}

/** Twice as long as an engine is waited for, ms: a container that is not made by then never will be. One that is keeps its networks itself. */
const KEPT_MS = 60_000;

/** The networks that somebody has lately asked for, for a container by hand that the engine may not have made yet. */
export class AskedNetworks {
  readonly #clock: Clock;
  readonly #onOver: () => void;
  readonly #cancels = new Map<NetworkId, Cancel>();

  /** `onOver`: one of them is no longer. */
  constructor(clock: Clock, onOver: () => void) {
    this.#clock = clock;
    this.#onOver = onOver;
  }

  /** Its time begins anew. */
  add(id: NetworkId): void {
    this.#cancels.get(id)?.();
    const end = () => {
      this.#cancels.delete(id);
      this.#onOver();
    };
    this.#cancels.set(id, this.#clock.after(KEPT_MS, end));
  }

  has(id: NetworkId): boolean {
    return this.#cancels.has(id);
  }

  /** Without a word. */
  clear(): void {
    for (const cancel of this.#cancels.values()) cancel();
    this.#cancels.clear();
  }
}
