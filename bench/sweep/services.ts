import type { Json } from '../lifecycle/client.ts';
import { image, stopSignal } from '../lifecycle/workload.ts';
import type { SweepNode } from './node.ts';

export const UPDATE_PARALLELISM = 10;
const UPDATE_MONITOR_NS = 1_000_000;

export interface Service {
  readonly name: string;
  readonly replicas: number;
  readonly network?: string;
  /** The ports to publish through the routing mesh. */
  readonly ports?: readonly number[];
  /** Fields to add to the container spec. */
  readonly container?: Json;
}

interface ServiceView {
  readonly Version: { readonly Index: number };
  readonly Spec: { readonly Name: string; readonly TaskTemplate: { readonly ForceUpdate?: number } };
  readonly UpdateStatus?: { readonly State: string; readonly StartedAt: string };
  readonly ServiceStatus?: { readonly RunningTasks: number };
}

const filter = (name: string, value: string): string =>
  `filters=${encodeURIComponent(JSON.stringify({ [name]: { [value]: true } }))}`;

/** Returns the numbers from `from` up to, but not including, `to`. */
export const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, i) => from + i);

export async function createNetwork(node: SweepNode, name: string): Promise<void> {
  await node.client.call('POST', '/networks/create', { Name: name, Driver: 'overlay' });
}

/** Creates a service that runs a web server, and waits until all of its replicas are running. */
export async function startService(node: SweepNode, service: Service): Promise<void> {
  const { name, replicas, network, ports = [], container } = service;
  const { ID } = await node.client.call<{ ID: string }>('POST', '/services/create', {
    Name: name,
    TaskTemplate: {
      ContainerSpec: { Image: image, Command: ['httpd', '-f'], StopSignal: stopSignal, ...container },
      Networks: network === undefined ? [] : [{ Target: network }],
    },
    Mode: { Replicated: { Replicas: replicas } },
    UpdateConfig: { Parallelism: UPDATE_PARALLELISM, Monitor: UPDATE_MONITOR_NS },
    EndpointSpec: { Ports: ports.map((port) => ({ TargetPort: 80, PublishedPort: port })) },
  });
  if (replicas === 0) return;
  await node.waitFor(`${replicas} replicas of ${name} are running`, async () => {
    const [found] = await node.client.call<ServiceView[]>('GET', `/services?status=true&${filter('id', ID)}`);
    return found?.ServiceStatus?.RunningTasks === replicas;
  });
}

/** Replaces all tasks of a service, ten at a time, as `docker service update --force` does. */
export async function rollService(node: SweepNode, name: string): Promise<void> {
  const inspect = () => node.client.call<ServiceView>('GET', `/services/${name}`);
  const { Spec, Version, UpdateStatus: previous } = await inspect();
  const TaskTemplate = { ...Spec.TaskTemplate, ForceUpdate: (Spec.TaskTemplate.ForceUpdate ?? 0) + 1 };
  await node.client.call('POST', `/services/${name}/update?version=${Version.Index}`, { ...Spec, TaskTemplate });
  await node.waitFor(`the update of ${name} is complete`, async () => {
    const { UpdateStatus: status } = await inspect();
    if (status?.State === 'paused') throw new Error(`the update of ${name} failed`);
    return status?.State === 'completed' && status.StartedAt !== previous?.StartedAt;
  });
}

/** Returns the IDs of a service's containers, including the stopped ones. */
export async function containersOf(node: SweepNode, name: string, limit = 0): Promise<string[]> {
  const label = filter('label', `com.docker.swarm.service.name=${name}`);
  const containers = await node.client.call<{ Id: string }[]>('GET', `/containers/json?all=1&limit=${limit}&${label}`);
  return containers.map(({ Id }) => Id);
}

/** Removes a service and waits until its containers are removed. */
export async function removeService(node: SweepNode, name: string): Promise<void> {
  await node.client.call('DELETE', `/services/${name}`);
  await node.waitFor(
    `the containers of ${name} are removed`,
    async () => (await containersOf(node, name, 1)).length === 0,
  );
}
