import { type AgentNetwork, type DataPlane, portsPublishedByNode, type TaskNetwork } from '../../../agent/index.ts';
import type { NameServerFor } from '../../../api/docker/proxy/index.ts';
import { type Cancel, type Clock, type Log, messageOf } from '../../../base/index.ts';
import type { DriverPlugin, EngineConnection } from '../../../engine/docker/index.ts';
import type { Engine } from '../../../engine/index.ts';
import type { EndpointRecord, NetworkId, NodeId, ServiceId } from '../../../model/index.ts';
import type { AttachmentPort, NodeEngine } from '../node-engine.ts';
import { type OpenNetworksOptions, openNetworks, openTunnelKeys } from '../node-networks.ts';
import { listTaskContainers, portsOfTasks, requireNetwork } from '../task-containers.ts';
import { ContainerLinks } from './container-links.ts';
import { ContainerSandboxes } from './container-sandboxes.ts';
import { DefaultBridgeFilter, isolatedMacAddress } from './default-bridge.ts';
import { EngineNetworks } from './engine-networks.ts';
import { checkEnginePorts } from './engine-ports.ts';
import { retryMissedStarts } from './missed-starts.ts';
import { StandaloneContainers } from './standalone-containers.ts';

export interface DockerNetworksOptions extends Omit<OpenNetworksOptions, 'loadAllocations' | 'list'> {
  readonly engine: Pick<Engine, 'inspectContainer' | 'listContainers'>;
  readonly connection: EngineConnection;
  /** The driver plugin, already listening. It is closed together with the networks. */
  readonly plugin: DriverPlugin;
  readonly log: Log;
}

export interface DockerNetworks {
  readonly network: AgentNetwork;
  readonly useAttachments: NonNullable<NodeEngine['useAttachments']>;
  readonly onNoSwarm: NonNullable<NodeEngine['onNoSwarm']>;
  /**
   * Creates those of the named networks that belong to the cluster on the engine, for use by a standalone container.
   * Returns the DNS server for that container, or undefined if none is a cluster network. Rejects if a network is not
   * attachable.
   */
  readonly nameServerFor: NameServerFor;
  /** Existing containers stay connected. New ones cannot connect until the next daemon process serves the driver. */
  close(): Promise<void>;
}

/** Connects tasks on a Docker Engine to cluster networks, which it creates on the engine with Ruche's driver. */
export async function dockerNetworks(options: DockerNetworksOptions): Promise<DockerNetworks> {
  const { owner, engine, connection, plugin, clock, log } = options;
  const tunnelKeys = await openTunnelKeys(options);
  const { networks, nameServer, status, run, list } = openNetworks({
    ...options,
    tunnelKeys,
    // A task without cluster networks uses the engine's default network, and the engine publishes its ports.
    loadAllocations: async () => ({
      defaultBridgeAddresses: new Map(),
      ...portsOfTasks(await listTaskContainers(engine), portsPublishedByNode),
    }),
  });
  const closing = new AbortController();
  let attachments: AttachmentPort | undefined;
  const requestedNetworks = new RequestedNetworks(clock, () => void engineNetworks.removeUnused(isNeeded));
  const standalone = new StandaloneContainers({
    ...{ networks, clock, log },
    attachments: () => attachments,
    onAllocate: (address) => sandboxes.forget(address),
  });
  const links = new ContainerLinks({
    ...{ networks, standalone, run },
    forgetIfExited: (address) => sandboxes.forgetIfExited(address),
    suspend: (address) => sandboxes.suspend(address),
  });
  plugin.serve(links);
  const engineNetworks = new EngineNetworks({ connection, driver: owner, log });
  let containerCount = Number.POSITIVE_INFINITY;
  const sandboxes = new ContainerSandboxes({
    ...{ engine, connection, clock, log, run, list },
    prefix: `${owner}-c-`,
    driver: owner,
    networks: () => engineNetworks.idsWithDriver(),
    onChange: (containers) => {
      networks.setContainers(new Map(containers.flatMap(({ sandboxes }) => [...sandboxes])));
      standalone.setRunning(containers);
      // The start of a container leaves no network unused.
      const hasStarted = containers.length > containerCount;
      containerCount = containers.length;
      if (hasUpdate && !hasStarted) void engineNetworks.removeUnused(isNeeded);
    },
  });
  void sandboxes.watch();
  let currentRecords: ReadonlyMap<string, EndpointRecord> = new Map();
  /** The needed networks are unknown until the first update, because a stopped container may still be started. */
  let hasUpdate = false;
  /** Networks in the last update. The node may keep receiving a network after its last container there is gone. */
  let currentNetworkIds: readonly NetworkId[] = [];
  const isNeeded = (id: NetworkId) => currentRecords.has(id) || requestedNetworks.has(id);
  /** The engine resolves names on node-local networks itself, for the containers that it runs. */
  const serviceAliases = (network: NetworkId, service: ServiceId) => {
    const record = currentRecords.get(`${network} service ${service}`);
    return record?.Kind === 'service' ? record.Names.flatMap((name) => [name, `tasks.${name}`]) : [];
  };
  const bridgeFilter = new DefaultBridgeFilter(run);
  // A kernel without bridge filtering can run only tasks without networks, and an upgrade must not stop those.
  const warnAboutFilter = (error: unknown) =>
    log.warn({ error: messageOf(error) }, "failed to change the rules that separate tasks on Docker's default bridge");
  const tasks: TaskNetwork = {
    defaultMacAddress: isolatedMacAddress,
    dns: { address: nameServer, mode: 'forwarded' },
    prepare: async (taskId, ids, ports, signal) => {
      await networks.waitForIngressRelease(ports, signal);
      await networks.checkProgramPorts(taskId, ports);
      if (ids.length > 0) await networks.waitForJoin(taskId, ids, signal);
      else await bridgeFilter.apply().catch(warnAboutFilter);
      const records = ids.map((id) => requireNetwork(currentRecords, id));
      for (const record of records) await engineNetworks.ensure(record);
      const hasOverlay = records.some(({ Driver }) => Driver === undefined);
      if (hasOverlay) return { ports: await networks.publish(taskId, ports) };
      await checkEnginePorts(ports, async () => (await connection.versions(signal)).negotiated);
      return undefined;
    },
    endpoints: ({ ServiceID, NetworksAttachments = [] }) =>
      NetworksAttachments.map(({ Network, Addresses }) => {
        const { Name, Driver } = requireNetwork(currentRecords, Network);
        const endpoint = { network: Name, addresses: Addresses };
        return Driver === undefined ? endpoint : { ...endpoint, aliases: serviceAliases(Network, ServiceID) };
      }),
    // The engine removes the link together with the container.
    release: (taskId) => networks.unpublish(taskId),
    list: () => Promise.resolve([]),
  };
  const dataPlane: DataPlane = {
    update: (records, nodeId, tasks) => {
      currentRecords = records;
      networks.setRecords(records, nodeId, tasks);
      standalone.reconcile();
      const previousIds = currentNetworkIds;
      currentNetworkIds = networkIds(records);
      if (!hasUpdate || previousIds.some((id) => !records.has(id))) void engineNetworks.removeUnused(isNeeded);
      hasUpdate = true;
    },
    applied: () => networks.applied(),
    leave: async () => {
      // A node that leaves must not wait for managers. They release its addresses when the agent withdraws, or else
      // when the node is removed.
      attachments = undefined;
      await engineNetworks.disconnectStandaloneContainers();
      currentRecords = new Map();
      hasUpdate = true;
      requestedNetworks.clear();
      const engineCleanup = sandboxes.settled().then(() => engineNetworks.removeAll());
      await Promise.all([networks.leave(), engineCleanup, bridgeFilter.remove().catch(warnAboutFilter)]);
    },
    close: () => networks.close(),
  };
  return {
    network: { tasks, dataPlane, status: { ...status, isBridgeUnfiltered: () => bridgeFilter.hasFailed } },
    useAttachments: (port) => {
      attachments = port;
      if (port === undefined) return;
      const ids = async () => (await engineNetworks.list()).keys();
      void retryMissedStarts({ connection, driver: owner, networks: ids, clock, log, signal: closing.signal });
    },
    onNoSwarm: () => dataPlane.update(new Map(), '' as NodeId),
    nameServerFor: async (names) => {
      // Query the managers only for networks that the engine does not own, so that local containers need no manager.
      const find = async (name: string) =>
        (await engineNetworks.isEngineOwned(name)) ? undefined : attachments?.find(name);
      const found = await Promise.all(names.map(find));
      const clusterNetworks = found.filter((network) => network !== undefined);
      for (const { id, name, subnets } of clusterNetworks) {
        requestedNetworks.add(id);
        await engineNetworks.ensure({ Network: id, Name: name, Subnets: subnets });
      }
      const resolved = found.flatMap((network, index) =>
        network ? [[names[index] ?? '', network.name] as const] : [],
      );
      return resolved.length > 0 ? { nameServer, names: new Map(resolved) } : undefined;
    },
    close: async () => {
      closing.abort();
      await sandboxes
        .close()
        .catch((error) =>
          log.warn({ error: messageOf(error) }, 'failed to remove the namespace names of exited containers'),
        );
      standalone.close();
      networks.close();
      requestedNetworks.clear();
      // If the engine still has cluster networks, keep the plugin registered so that it finds the next daemon.
      const hasNetworks = await engineNetworks.list().then(
        ({ size }) => size > 0,
        () => true,
      );
      await plugin.close();
      if (!hasNetworks) await plugin.remove();
    },
  };
}

function networkIds(records: ReadonlyMap<string, EndpointRecord>): readonly NetworkId[] {
  return [...records.values()].flatMap((record) => (record.Kind === 'network' ? record.Network : []));
}

/**
 * How long a requested network is retained, in milliseconds. This is twice the engine request timeout, so a container
 * that has not been created by then never will be. Once the container exists, it keeps its networks in use.
 */
const RETENTION_MS = 60_000;

/** Networks that were recently requested for standalone containers that the engine may not have created yet. */
export class RequestedNetworks {
  readonly #clock: Clock;
  readonly #onExpire: () => void;
  readonly #cancels = new Map<NetworkId, Cancel>();

  /** @param onExpire Called when the retention period of a network ends. */
  constructor(clock: Clock, onExpire: () => void) {
    this.#clock = clock;
    this.#onExpire = onExpire;
  }

  /** Starts or restarts the network's retention period. */
  add(id: NetworkId): void {
    this.#cancels.get(id)?.();
    const expire = () => {
      this.#cancels.delete(id);
      this.#onExpire();
    };
    this.#cancels.set(id, this.#clock.after(RETENTION_MS, expire));
  }

  has(id: NetworkId): boolean {
    return this.#cancels.has(id);
  }

  /** Removes all networks without calling `onExpire`. */
  clear(): void {
    for (const cancel of this.#cancels.values()) cancel();
    this.#cancels.clear();
  }
}
