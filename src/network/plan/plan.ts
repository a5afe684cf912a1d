import { bridgeFilterRules } from './bridge-filter.ts';
import { defaultBridgeItems } from './default-bridge.ts';
import { type DesiredNetwork, type DesiredNetworks, hasNetworks, type LocalTask } from './desired-state.ts';
import { dockerNameServerItems, dockerNameServerRule, servesDockerNameServer } from './docker-dns-address.ts';
import { hostRules, idleHostRules } from './host-rules.ts';
import type { Item } from './items.ts';
import { hostLimits, natSysctls } from './kernel-defaults.ts';
import { clientRules, dnsRedirectRules, fallbackRules, hasFallback } from './load-balancer.ts';
import { meshRules, withTimeWaitReuse } from './mesh.ts';
import { HOST_NAMESPACE, sandboxName } from './names.ts';
import type { RuleSet } from './rules.ts';
import { sandboxItems, taskItems } from './sandbox.ts';
import { hostUplinkItems } from './uplink.ts';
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

/** Computes the plan for a node's desired state. The result does not depend on the order of the inputs. */
export function planNode(desired: DesiredNetworks): NodePlan {
  const plan = new Map<string, Item[]>([[HOST_NAMESPACE, []]]);
  const add = (namespace: string, items: readonly Item[]) => {
    const found = plan.get(namespace);
    if (found === undefined) plan.set(namespace, [...items]);
    else found.push(...items);
  };
  const { isolatedLinks = [] } = desired;
  if (hasNetworks(desired)) add(HOST_NAMESPACE, [...hostSysctls, ...hostLimits, tableItem(hostRules(desired))]);
  else if (isolatedLinks.length > 0) add(HOST_NAMESPACE, [tableItem(idleHostRules(isolatedLinks))]);
  for (const network of [...desired.networks].sort(byId)) {
    // The node cannot be the gateway until it has an address on the network.
    if (network.nodeAddresses.length === 0) continue;
    add(HOST_NAMESPACE, hostUplinkItems(network, desired.hostRoutes));
    const sandbox = sandboxName(desired.owner, network.id);
    add(sandbox, [...sandboxItems(network, desired), ...natSysctls, tableItem(bridgeFilterRules(network))]);
    if (network.published !== undefined) add(sandbox, meshRules(network).map(tableItem));
    if (hasFallback(network)) add(sandbox, [tableItem(fallbackRules(network))]);
    for (const task of network.tasks)
      add(task.namespace, [...taskItems(network, task), ...dockerNameServerItems(network, task)]);
  }
  if (desired.networks.some((network) => network.nodeAddresses.length > 0 && isEncrypted(network)))
    add(tunnelNamespace(desired.owner), tunnelItems(desired));
  const withPorts = new Set(desired.hostPorts.map(({ address }) => address));
  for (const task of [...desired.defaultBridgeTasks].sort(byId)) {
    const items = defaultBridgeItems(task, withPorts.has(task.address));
    add(HOST_NAMESPACE, items.host);
    add(task.namespace, items.task);
  }
  const dnsRulesByNamespace = new Map(
    desired.networks
      .flatMap(({ tasks }) => tasks.filter(({ hasDefaultRoute, hasDnsRoute }) => hasDefaultRoute || hasDnsRoute))
      .map((task) => [task.namespace, dnsRulesOf(task)]),
  );
  // Tasks on the same networks share one rule set, which is built and compared only once.
  const rulesByKey = new Map<string, Item>();
  for (const [namespace, networks] of networksByTaskNamespace(desired)) {
    const dnsRules = dnsRulesByNamespace.get(namespace) ?? [];
    const key = [...networks.map(({ id }) => id), ...dnsRules].join();
    const rules = rulesByKey.get(key) ?? tableItem(taskRules(networks, dnsRules, desired));
    rulesByKey.set(key, rules);
    const isBalancing = networks.some(({ published }) => published === undefined);
    add(namespace, [...(isBalancing ? natSysctls : []), rules]);
  }
  return plan;
}

/** Returns the rules that redirect a task's DNS queries to the node, given its endpoint that leads to the DNS server. */
function dnsRulesOf(task: LocalTask): readonly string[] {
  return [
    ...(servesDockerNameServer(task) ? [dockerNameServerRule] : []),
    // The node does not forward DNS queries for tasks that are only on internal networks.
    ...(task.hasDefaultRoute ? dnsRedirectRules(task) : []),
  ];
}

/** Returns the rules for a task's namespace. The ingress network is inbound only, so it is not load-balanced. */
function taskRules(
  networks: readonly DesiredNetwork[],
  dnsRules: readonly string[],
  { isTproxyMissing }: DesiredNetworks,
): RuleSet {
  const mesh = networks.find(({ published }) => published !== undefined);
  const others = networks.filter((network) => network !== mesh);
  const rules = clientRules(others, dnsRules);
  if (mesh === undefined || isTproxyMissing === true) return rules;
  return withTimeWaitReuse(rules, mesh, others.length > 0 || dnsRules.length > 0);
}

function networksByTaskNamespace({ networks }: DesiredNetworks): ReadonlyMap<string, readonly DesiredNetwork[]> {
  const clients = new Map<string, DesiredNetwork[]>();
  for (const network of [...networks].sort(byId))
    for (const { namespace } of network.nodeAddresses.length === 0 ? [] : network.tasks)
      clients.set(namespace, [...(clients.get(namespace) ?? []), network]);
  return clients;
}

function tableItem(rules: RuleSet): Item {
  return { kind: 'rules', family: rules.family, rules };
}

/** The host forwards all traffic that leaves a network. */
const hostSysctls: readonly Item[] = [{ kind: 'setting', name: 'ipv4/ip_forward', value: '1' }];

function byId(a: { readonly id: string }, b: { readonly id: string }): number {
  return a.id < b.id ? -1 : 1;
}
