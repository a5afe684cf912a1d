import {
  type Cluster,
  type Config,
  type Network,
  type Node,
  present,
  presentSwarm,
  type Secret,
  type Service,
  type Task,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import type { ManagerPort } from '../ports.ts';
import { statusWithPortConflicts } from './port-conflicts.ts';

/**
 * An object as the API returns it to a client of a particular API version. The model's `present` does the conversion;
 * the functions in this file supply the related data that it needs.
 */
export type ApiObject = Readonly<Record<string, unknown>>;

export function toApiService(service: Service, apiMinor: number): ApiObject {
  return present('service', service, apiMinor);
}

/** Converts a task, adding the spec from its template. The template is retained for as long as the task exists. */
export function toApiTask(view: View, task: Task, apiMinor: number): ApiObject {
  const template = view.template(task.ServiceID, task.Internal.SpecVersion);
  return present('task', task, apiMinor, { template, networkOf: (id) => view.get('network', id) });
}

/** Converts a node, adding the leader flag and any port conflicts. */
export function toApiNode(manager: ManagerPort, node: Node, apiMinor: number): ApiObject {
  const Status = statusWithPortConflicts(node);
  if (node.ManagerStatus === undefined) return present('node', { ...node, Status }, apiMinor);
  const { Leader: _, ...status } = node.ManagerStatus;
  const ManagerStatus = manager.leader() === node.ID ? { Leader: true, ...status } : status;
  return present('node', { ...node, Status, ManagerStatus }, apiMinor);
}

/** Converts the cluster without its join tokens, which only `GET /swarm` returns. */
export function toApiCluster(cluster: Cluster, apiMinor: number): ApiObject {
  return present('cluster', cluster, apiMinor);
}

/** Converts the cluster, including its join tokens. */
export function toApiSwarm(cluster: Cluster, apiMinor: number): ApiObject {
  return presentSwarm(cluster, apiMinor);
}

export function toApiNetwork(network: Network, apiMinor: number): ApiObject {
  return present('network', network, apiMinor);
}

/** Converts a secret, omitting its data. */
export function toApiSecret(secret: Secret, apiMinor: number): ApiObject {
  return present('secret', secret, apiMinor);
}

export function toApiConfig(config: Config, apiMinor: number): ApiObject {
  return present('config', config, apiMinor);
}
