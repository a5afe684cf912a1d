import { type AgentNetwork, type DataPlane, publishedPorts, type TaskNetwork } from '../../../agent/index.ts';
import { messageOf } from '../../../base/index.ts';
import { type EndpointRecord, isId, type TaskId } from '../../../model/index.ts';
import {
  DeviceLinks,
  hasGatewayBridge,
  hostAddressFor,
  type NodeBridges,
  type NodeNetworks,
  recoverDefaultBridgeAddresses,
} from '../../../network/index.ts';
import { type OpenNetworksOptions, openNetworks } from '../node-networks.ts';
import {
  addressesOfTasks,
  type Containers,
  listTaskContainers,
  portsOfTasks,
  requireNetwork,
  requireNoOverlay,
} from '../task-containers.ts';
import type { ConfigNetworks } from './config-networks.ts';

export interface TaskNamespacesOptions extends Omit<OpenNetworksOptions, 'loadAllocations'> {
  readonly engine: Containers;
  readonly configNetworks: Pick<ConfigNetworks, 'settingsOf'>;
  readonly bridges: Pick<NodeBridges, 'addBridgeRecords' | 'confirm' | 'flush'>;
}

export interface TaskNamespaces extends AgentNetwork {
  readonly dataPlane: DataPlane;
  readonly networks: NodeNetworks;
  /** Lists this daemon's network namespaces, without the owner's prefix. */
  readonly listNamespaces: () => Promise<readonly string[]>;
}

/** Gives each task its own network namespace, connected to the task's networks. */
export function taskNamespaces({ engine, configNetworks, bridges, ...options }: TaskNamespacesOptions): TaskNamespaces {
  const prefix = `${options.owner}-`;
  const listNamespaces = async () =>
    (await list()).filter((name) => name.startsWith(prefix)).map((name) => name.slice(prefix.length));
  // These namespaces were named after task IDs.
  const listTasks = async () => (await listNamespaces()).filter(isId).map((id) => id as TaskId);
  const loadAllocations = async () => {
    const tasks = await listTasks();
    const containers = await listTaskContainers(engine);
    const recoveredAddresses = addressesOfTasks(containers);
    const ports = portsOfTasks(containers, publishedPorts);
    if (tasks.length === 0) return { defaultBridgeAddresses: new Map(), ...ports, recoveredAddresses };
    const existing = new Set(tasks);
    // Merge both sources: a link may have been destroyed since, and a task may have a link before it has a container.
    const defaultBridgeAddresses = new Map([
      ...[...recoveredAddresses].filter(([id]) => existing.has(id)),
      ...recoverDefaultBridgeAddresses(await kernel.readHost(), tasks),
    ]);
    return { defaultBridgeAddresses, ...ports, recoveredAddresses };
  };
  const { networks, nameServer, status, kernel, run, list } = openNetworks({ ...options, loadAllocations });
  const namespaces = async () => (await listTasks()).map((id) => prefix + id);
  let currentRecords: ReadonlyMap<string, EndpointRecord> = new Map();
  const deviceLinks = new DeviceLinks({ run, kernel, namespaces });
  const tasks: TaskNetwork = {
    // Only firewall rules route queries to the DNS server.
    dns: options.unsupportedReason === undefined ? { address: nameServer, mode: 'direct' } : undefined,
    prepare: async (taskId, ids, ...rest) => {
      if (options.unsupportedReason !== undefined) requireNoOverlay(currentRecords, ids, options.unsupportedReason);
      await bridges.confirm(taskId);
      const sandbox = await networks.prepare(taskId, ids, ...rest);
      // Confirm again, because the task's network records may have arrived only during `prepare`.
      await bridges.confirm(taskId);
      const records = ids.map((id) => requireNetwork(currentRecords, id));
      // As in Docker, the router of a LAN takes precedence over cluster networks. Replies to the clients of published
      // ports still return the way they came.
      const firstLan = records.findIndex(({ Driver, Internal }) => Driver !== undefined && !Internal);
      for (const [index, { Driver, Internal, Network: network }] of records.entries()) {
        if (Driver === undefined) continue;
        const { ConfigFrom, Name: driver } = Driver;
        const settings = ConfigFrom === undefined ? Driver : configNetworks.settingsOf(ConfigFrom);
        const externalRouting = index === firstLan ? 'default' : 'replies';
        await deviceLinks.connect({
          namespace: prefix + taskId,
          interface: index,
          network,
          driver,
          settings,
          routing: Internal ? 'none' : externalRouting,
        });
      }
      const hostAddress = hostAddressFor(records.some(({ Ingress }) => Ingress));
      return { ...sandbox, hostAddress, hasGatewayBridge: hasGatewayBridge(currentRecords, taskId, ids) };
    },
    release: (taskId) => networks.release(taskId),
    endpoints: () => [],
    list: listTasks,
  };
  const dataPlane: DataPlane = {
    update: (records, nodeId, tasks) => {
      currentRecords = bridges.addBridgeRecords(records, nodeId);
      networks.setRecords(currentRecords, nodeId, tasks);
      bridges
        .flush()
        .catch((error: unknown) =>
          options.log.warn({ error: messageOf(error) }, 'failed to persist bridge address allocations'),
        );
    },
    applied: () => networks.applied(),
    leave: () => networks.leave(),
    close: () => networks.close(),
  };
  return { tasks, dataPlane, status, networks, listNamespaces };
}
