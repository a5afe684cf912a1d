import { deriveMac } from '../../model/index.ts';
import { bridgeFilterRules } from './bridge-filter.ts';
import { defaultBridgeItems } from './default-bridge.ts';
import {
  type DefaultBridgeTask,
  type DesiredNetwork,
  type DesiredNetworks,
  hasExternalIpv6,
  hasNetworks,
  type LocalTask,
} from './desired-state.ts';
import { DOCKER_NAME_SERVER, dockerNameServerItems } from './docker-dns-address.ts';
import { hostRules, idleHostRules } from './host-rules.ts';
import type { Item } from './items.ts';
import { acceptRouterAdvertisements, hostLimits, natSysctls } from './kernel-defaults.ts';
import { loadBalancerRules } from './load-balancer.ts';
import { memoize } from './memoize.ts';
import { meshRules } from './mesh.ts';
import { defaultBridgeLinkName, HOST_NAMESPACE, sandboxName, stripPrefixLength } from './names.ts';
import type { PublishedLink } from './reply-routing.ts';
import type { RuleSet } from './rules.ts';
import { interfaceName, sandboxItems, taskItems } from './sandbox.ts';
import { taskRules } from './task-rules.ts';
import { forwardingItem, hostUplinkItems, NAME_SERVER } from './uplink.ts';
import { isEncrypted, tunnelItems, tunnelNamespace } from './wireguard.ts';

/** The items that a node's kernel should have, by namespace. For the host, only Ruche's own items are listed. */
export type NodePlan = ReadonlyMap<string, readonly Item[]>;

/** Omits the namespaces of tasks without networks from the plan, because changes there affect only that task. */
export function watchedPlan(
  plan: NodePlan,
  { defaultBridgeTasks }: Pick<DesiredNetworks, 'defaultBridgeTasks'>,
): NodePlan {
  const unwatched = new Set(defaultBridgeTasks.map(({ namespace }) => namespace));
  return new Map([...plan].filter(([namespace]) => !unwatched.has(namespace)));
}

/**
 * Computes the plan for a node's desired state. The result does not depend on the order of the inputs. Items, and the
 * lists of whole namespaces, are reused from earlier plans for the networks, tasks and endpoints that are unchanged.
 */
export function planNode(desired: DesiredNetworks): NodePlan {
  const { owner, dataPath, isolatedLinks = [], isolatedIpv6Links = [], hostRoutes = [] } = desired;
  // These settings come first, because they must be in place when IPv6 forwarding is enabled.
  const host: Item[] = isolatedIpv6Links.map(acceptRouterAdvertisements);
  const plan = new Map<string, readonly Item[]>([[HOST_NAMESPACE, host]]);
  if (hasNetworks(desired)) host.push(...forwardingSysctls(desired), ...hostLimits, tableItem(hostRules(desired)));
  else if (isolatedLinks.length + isolatedIpv6Links.length > 0) host.push(tableItem(idleHostRules(desired)));
  // The node cannot be the gateway until it has an address on the network.
  const networks = desired.networks.filter(({ nodeAddresses }) => nodeAddresses.length > 0).sort(byId);
  const withPorts = new Set(desired.hostPorts.map(({ address }) => address));
  const endpoints: TaskEndpoint[] = [];
  for (const network of networks) {
    host.push(...planUplink(network, hostRoutes));
    plan.set(sandboxName(owner, network.id), planSandbox(network, owner, dataPath.address, dataPath.port));
    const { mtu, subnets, nodeAddresses, published } = network;
    const reusesTimeWait = published !== undefined && desired.isTproxyMissing !== true;
    for (const task of network.tasks) {
      const hasPorts = published !== undefined || task.addresses.some((cidr) => withPorts.has(stripPrefixLength(cidr)));
      endpoints.push(planEndpoint(task, mtu, subnets, nodeAddresses, reusesTimeWait, hasPorts));
    }
  }
  for (const [namespace, [first, ...others]] of Map.groupBy(endpoints, ({ task }) => task.namespace))
    if (first !== undefined) plan.set(namespace, planTask(first, others));
  if (networks.some(isEncrypted)) plan.set(tunnelNamespace(owner), tunnelItems(desired));
  for (const task of [...desired.defaultBridgeTasks].sort(byId)) {
    const items = planDefaultBridgeTask(task, withPorts.has(task.address));
    host.push(...items.host);
    plan.set(task.namespace, items.task);
  }
  return plan;
}

const planUplink = memoize((network: DesiredNetwork, hostRoutes: readonly string[]) =>
  hostUplinkItems(network, hostRoutes),
);

const planDefaultBridgeTask = memoize((task: DefaultBridgeTask, hasPorts: boolean) => {
  const items = defaultBridgeItems(task, hasPorts);
  return { ...items, host: [...items.host, forwardingItem(defaultBridgeLinkName(task.id))] };
});

const planSandbox = memoize(
  (network: DesiredNetwork, owner: string, address: string, port: number): readonly Item[] => {
    const balancer = network.published === undefined ? [loadBalancerRules(network)] : meshRules(network);
    const tables = [bridgeFilterRules(network), ...balancer].map(tableItem);
    return sandboxItems(network, { owner, dataPath: { address, port } }).concat(natSysctls, tables);
  },
);

/** The part of a task's plan that belongs to one network. */
interface TaskEndpoint {
  readonly task: LocalTask;
  readonly items: readonly Item[];
  /** See `taskRules`. */
  readonly ingressSubnets: readonly string[];
  readonly publishedLink: PublishedLink | undefined;
}

const planEndpoint = memoize(
  (
    task: LocalTask,
    mtu: number,
    subnets: readonly string[],
    nodeAddresses: readonly string[],
    reusesTimeWait: boolean,
    hasPorts: boolean,
  ): TaskEndpoint => {
    const network = { mtu, subnets, nodeAddresses };
    const managed = [...taskItems(network, task), ...dockerNameServerItems(network, task)];
    const items = task.ownsRoutes ? managed.map(leaveRouteToTask) : managed;
    const publishedLink = hasPorts
      ? { device: interfaceName(task), mtu, gatewayMac: deriveMac(nodeAddresses) }
      : undefined;
    return { task, items, publishedLink, ingressSubnets: reusesTimeWait ? subnets : [] };
  },
);

/** Moves the routes to the DNS server out of the way of a task's own routes and rules. It may change all others. */
function leaveRouteToTask(item: Item): Item {
  if (item.kind !== 'route') return item;
  return [NAME_SERVER, DOCKER_NAME_SERVER].includes(item.to)
    ? { ...item, table: 'local' }
    : { ...item, isInitial: true };
}

const planTask = memoize((first: TaskEndpoint, others: readonly TaskEndpoint[]): readonly Item[] => {
  const all = [first, ...others];
  const rules = taskRules(
    all.map(({ task }) => task),
    all.flatMap(({ ingressSubnets }) => ingressSubnets),
    all.find(({ task }) => task.hasDefaultRoute)?.publishedLink,
  );
  return [...all.flatMap(({ items }) => items), tableItem(rules)];
});

function tableItem(rules: RuleSet): Item {
  return { kind: 'rules', family: rules.family, rules };
}

/** The host forwards all traffic that leaves a network. */
function forwardingSysctls({ networks, externalLinks = [] }: DesiredNetworks): readonly Item[] {
  const enable = (name: string): Item => ({ kind: 'setting', name, value: '1' });
  return [
    enable('ipv4/ip_forward'),
    ...externalLinks.map(forwardingItem),
    ...(networks.some(hasExternalIpv6) ? [enable('ipv6/conf/all/forwarding')] : []),
  ];
}

function byId(a: { readonly id: string }, b: { readonly id: string }): number {
  return a.id < b.id ? -1 : 1;
}
