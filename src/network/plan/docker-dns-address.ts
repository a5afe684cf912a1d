import type { LocalTask } from './desired-state.ts';
import type { Item } from './items.ts';
import { isIpv4, stripPrefixLength } from './names.ts';
import { interfaceName, type TaskNetwork } from './sandbox.ts';

/** The address of Docker's embedded DNS server, which many nginx and HAProxy configurations hard-code. */
export const DOCKER_NAME_SERVER = '127.0.0.11';

/**
 * Whether the node answers the task's queries to 127.0.0.11 through this endpoint. A Docker Engine has its own server at
 * that address. The node takes its place if it can, because that server knows no stacks, and returns any container that has
 * the name as its hostname.
 */
export function servesDockerNameServer(task: LocalTask): boolean {
  return (task.hasDefaultRoute || task.hasDnsRoute) && !(task.hasEngineResolver && task.needsEngineResolver);
}

/**
 * Returns the route that makes a task send queries for 127.0.0.11 from its own address. The source would otherwise be
 * 127.0.0.1, which cannot leave the namespace unless `route_localnet` exposes the task's loopback to its neighbors.
 *
 * The route also cuts the task off from a Docker Engine's server. The engine adds it before the task's process starts, whereas the
 * node can add its rules only afterward. A query in between is lost and repeated, and never gets the engine's response.
 */
export function dockerNameServerItems({ nodeAddresses }: TaskNetwork, task: LocalTask): readonly Item[] {
  const gateway = nodeAddresses.find(isIpv4);
  if (gateway === undefined || !servesDockerNameServer(task)) return [];
  const via = stripPrefixLength(gateway);
  return [{ kind: 'route', family: 4, to: DOCKER_NAME_SERVER, via, device: interfaceName(task) }];
}
