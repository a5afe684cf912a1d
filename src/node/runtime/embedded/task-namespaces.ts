import { type AgentNetwork, type DataPlane, portsOf, type TaskNetwork } from '../../../agent/index.ts';
import { messageOf } from '../../../base/index.ts';
import { isId, type NetworkFact, type TaskId } from '../../../model/index.ts';
import { aloneTasks, DeviceLinks, type NodeBridges } from '../../../network/index.ts';
import { type OpenNetworksOptions, openNetworks } from '../node-networks.ts';
import {
  addressesOfTasks,
  type Containers,
  containersOfTasks,
  portsOfTasks,
  requireNoOverlay,
  toldNetwork,
} from '../task-containers.ts';
import type { ConfigNetworks } from './config-networks.ts';

export interface TaskNamespacesOptions extends Omit<OpenNetworksOptions, 'left'> {
  readonly engine: Containers;
  readonly configNetworks: Pick<ConfigNetworks, 'settingsOf'>;
  readonly bridges: Pick<NodeBridges, 'complete' | 'confirm' | 'durable'>;
}

/** A network namespace of its own for each task, joined to the task's networks. */
export function taskNamespaces({ engine, configNetworks, bridges, ...options }: TaskNamespacesOptions): AgentNetwork {
  const prefix = `${options.owner}-`;
  const listTasks = async () => {
    const ours = (await list()).filter((name) => name.startsWith(prefix)).map((name) => name.slice(prefix.length));
    // Brands what this function named after a task.
    return ours.filter(isId).map((id) => id as TaskId);
  };
  const left = async () => {
    const tasks = await listTasks();
    const containers = await containersOfTasks(engine);
    const promised = addressesOfTasks(containers);
    const ports = portsOfTasks(containers, portsOf);
    if (tasks.length === 0) return { alone: new Map(), ...ports, promised };
    const there = new Set(tasks);
    // A link may have been broken meanwhile, and a task may have one before it has a container.
    const alone = new Map([
      ...[...promised].filter(([id]) => there.has(id)),
      ...aloneTasks(await kernel.readMachine(), tasks),
    ]);
    return { alone, ...ports, promised };
  };
  const { networks, nameServer, status, kernel, run, list } = openNetworks({ ...options, left });
  const namespaces = async () => (await listTasks()).map((id) => prefix + id);
  let told: ReadonlyMap<string, NetworkFact> = new Map();
  const deviceLinks = new DeviceLinks({ run, kernel, namespaces });
  const tasks: TaskNetwork = {
    // Only firewall rules route queries to the DNS server.
    dns: options.lack === undefined ? { address: nameServer, mode: 'directly' } : undefined,
    prepare: async (taskId, ids, ...more) => {
      if (options.lack !== undefined) requireNoOverlay(told, ids, options.lack);
      await bridges.confirm(taskId);
      const place = await networks.prepare(taskId, ids, ...more);
      // The node may have been told of its networks only meanwhile.
      await bridges.confirm(taskId);
      const facts = ids.map((id) => toldNetwork(told, id));
      // Answers to who came through the cluster go back there.
      let hasWayOut = facts.some(({ Driver, Internal }) => Driver === undefined && !Internal);
      for (const [at, { Driver, Internal, Network: network }] of facts.entries()) {
        if (Driver === undefined) continue;
        const { ConfigFrom, Name: driver } = Driver;
        const settings = ConfigFrom === undefined ? Driver : configNetworks.settingsOf(ConfigFrom);
        const isWayOut = !hasWayOut && !Internal;
        await deviceLinks.connect({ namespace: prefix + taskId, interface: at, network, driver, settings, isWayOut });
        hasWayOut ||= isWayOut;
      }
      return place;
    },
    release: (taskId) => networks.release(taskId),
    endpoints: () => [],
    list: listTasks,
  };
  const dataPlane: DataPlane = {
    update: (facts, nodeId) => {
      told = bridges.complete(facts, nodeId);
      networks.know(told, nodeId);
      bridges
        .durable()
        .catch((error: unknown) =>
          options.log.warn({ error: messageOf(error) }, 'addresses in bridges not written down'),
        );
    },
    applied: () => networks.known(),
    leave: () => networks.leave(),
    close: () => networks.close(),
  };
  return { tasks, dataPlane, status };
}
