import { aloneItems } from './default-bridge.ts';
import { clientRules, fallbackRules, hasFallback, questionRules } from './load-balancer.ts';
import { frameRules } from './bridge-filter.ts';
import type { Item } from './items.ts';
import { hasNetworks, type KnownNetwork, type KnownNetworks } from './desired-state.ts';
import { machineRules, restingRules } from './host-rules.ts';
import { meshRules, withFreshStarts } from './mesh.ts';
import { MACHINE, sandboxOf } from './names.ts';
import type { RuleSet } from './rules.ts';
import { sandboxItems, taskItems } from './sandbox.ts';
import { isEncrypted, tunnelItems, tunnelsOf } from './wireguard.ts';
import { machineItems } from './uplink.ts';

/** What the kernel of a node is to hold, by the name of the namespace; under `MACHINE` what is ours in its own. */
export type NodePlan = ReadonlyMap<string, readonly Item[]>;

/** Without what tasks have that only their machine is linked to: what else happens there is the task's own business, and nobody has to watch it. */
export function sharedPart(plan: NodePlan, { alone }: Pick<KnownNetworks, 'alone'>): NodePlan {
  const own = new Set(alone.map(({ namespace }) => namespace));
  return new Map([...plan].filter(([namespace]) => !own.has(namespace)));
}

/** The plan that follows from what a node knows. Equal knowledge gives equal plans, in whatever order it came. */
export function planNode(known: KnownNetworks): NodePlan {
  const plan = new Map<string, Item[]>([[MACHINE, []]]);
  const add = (namespace: string, items: readonly Item[]) => {
    const found = plan.get(namespace);
    if (found === undefined) plan.set(namespace, [...items]);
    else found.push(...items);
  };
  const { closedLinks = [] } = known;
  if (hasNetworks(known)) add(MACHINE, [...machineSettings, tableItem(machineRules(known))]);
  else if (closedLinks.length > 0) add(MACHINE, [tableItem(restingRules(closedLinks))]);
  for (const network of [...known.networks].sort(byId)) {
    // Without an address of its own the node can be no gateway yet.
    if (network.own.length === 0) continue;
    add(MACHINE, machineItems(network, known.reached));
    const sandbox = sandboxOf(known.owner, network.id);
    add(sandbox, [...sandboxItems(network, known), tableItem(frameRules(network))]);
    if (network.published !== undefined) add(sandbox, meshRules(network).map(tableItem));
    if (hasFallback(network)) add(sandbox, [tableItem(fallbackRules(network))]);
    for (const task of network.tasks) add(task.namespace, taskItems(network, task));
  }
  if (known.networks.some((network) => network.own.length > 0 && isEncrypted(network)))
    add(tunnelsOf(known.owner), tunnelItems(known));
  const withPorts = new Set(known.hostPorts.map(({ address }) => address));
  for (const task of [...known.alone].sort(byId)) {
    const items = aloneItems(task, withPorts.has(task.address));
    add(MACHINE, items.machine);
    add(task.namespace, items.task);
  }
  // The node passes no questions on for those in internal networks alone.
  const leaving = known.networks.flatMap(({ tasks }) => tasks.filter(({ isWayOut }) => isWayOut));
  const questions = new Map(leaving.map((task) => [task.namespace, questionRules(task)]));
  // Tasks of the same networks share their rules, which are made, and compared, once for all of them.
  const made = new Map<string, Item>();
  for (const [namespace, networks] of clientsOf(known)) {
    const toNames = questions.get(namespace) ?? [];
    const key = [...networks.map(({ id }) => id), ...toNames].join();
    const rules = made.get(key) ?? tableItem(taskRules(networks, toNames, known));
    made.set(key, rules);
    add(namespace, [rules]);
  }
  return plan;
}

/** In the network of published ports a task reaches no services, but is reached. */
function taskRules(
  networks: readonly KnownNetwork[],
  toNames: readonly string[],
  { lacksTproxy }: KnownNetworks,
): RuleSet {
  const mesh = networks.find(({ published }) => published !== undefined);
  const others = networks.filter((network) => network !== mesh);
  const rules = clientRules(others, toNames);
  return mesh === undefined || lacksTproxy === true ? rules : withFreshStarts(rules, mesh, others.length > 0);
}

/** The namespaces of tasks, each with its networks. */
function clientsOf({ networks }: KnownNetworks): ReadonlyMap<string, readonly KnownNetwork[]> {
  const clients = new Map<string, KnownNetwork[]>();
  for (const network of [...networks].sort(byId))
    for (const { namespace } of network.own.length === 0 ? [] : network.tasks)
      clients.set(namespace, [...(clients.get(namespace) ?? []), network]);
  return clients;
}

function tableItem(rules: RuleSet): Item {
  return { kind: 'rules', family: rules.family, rules };
}

/** What leaves a network passes through the machine. */
const machineSettings: readonly Item[] = [{ kind: 'setting', name: 'ipv4/ip_forward', value: '1' }];

function byId(a: { readonly id: string }, b: { readonly id: string }): number {
  return a.id < b.id ? -1 : 1;
}
