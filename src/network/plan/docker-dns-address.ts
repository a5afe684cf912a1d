import type { LocalTask } from './desired-state.ts';
import type { Item } from './items.ts';
import { isIpv4, stripPrefixLength } from './names.ts';
import { interfaceName, type TaskNetwork } from './sandbox.ts';

/** The address of Docker's embedded DNS server, which many nginx and HAProxy configurations hard-code. */
export const DOCKER_NAME_SERVER = '127.0.0.11';

/**
 * Whether the node answers the task's queries to 127.0.0.11 through this endpoint. A Docker Engine has its own server at
 * that address, which forwards queries to the node.
 */
export function servesDockerNameServer({ hasDefaultRoute, hasDnsRoute, hasEngineResolver }: LocalTask): boolean {
  return (hasDefaultRoute || hasDnsRoute) && hasEngineResolver !== true;
}

/**
 * Returns the route that makes a task send queries for 127.0.0.11 from its own address. The source would otherwise be
 * 127.0.0.1, which cannot leave the namespace unless `route_localnet` exposes the task's loopback to its neighbors.
 */
export function dockerNameServerItems({ nodeAddresses }: TaskNetwork, task: LocalTask): readonly Item[] {
  const gateway = nodeAddresses.find(isIpv4);
  if (gateway === undefined || !servesDockerNameServer(task)) return [];
  const via = stripPrefixLength(gateway);
  return [{ kind: 'route', family: 4, to: DOCKER_NAME_SERVER, via, device: interfaceName(task) }];
}
