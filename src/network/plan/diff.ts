import {
  type Batch,
  type BridgePort,
  batchesOf,
  type Command,
  configureLinkCommand,
  createLinkCommands,
  createPortCommand,
  creationNamespace,
  deleteLinksBatch,
  isBridgePort,
  netlinkBatch,
  peerCommands,
  removeCommands,
  replaceCommands,
  waitBatch,
} from './commands.ts';
import { deviceOf, type Item, keyOf, type Link, type Peer, type Rules, textOf, type Veth } from './items.ts';
import { changedElements, memoize } from './memoize.ts';
import { HOST_NAMESPACE, isIpv4 } from './names.ts';
import type { NodePlan } from './plan.ts';
import { ruleLines } from './rules.ts';

/** The actual state of Ruche's objects, in the same form as a plan. A namespace that does not exist has no key. */
export type NodeState = ReadonlyMap<string, readonly Item[]>;

/** The changes to apply in one namespace. */
interface Changes {
  readonly namespace: string;
  readonly removedLinks: readonly string[];
  readonly newLinks: readonly Link[];
  /** The new links that `commands` creates. These are the ports of a bridge that already exists. */
  readonly newPorts: readonly BridgePort[];
  readonly commands: readonly Command[];
}

interface NamespaceComparison {
  readonly namespace: string;
  readonly planned: readonly Item[];
  readonly found: readonly Item[];
  /** The veth ends whose planned peer is missing. */
  readonly orphaned: ReadonlySet<string>;
  /** Whether unplanned items are removed. */
  readonly isManaged: boolean;
}

/**
 * Returns the stages of batches that turn `state` into `plan`, or none if they match. Batches within a stage may run
 * concurrently, and stages run in order.
 *
 * Ruche manages sandboxes entirely. Task namespaces are created and removed with their tasks, and unplanned items in
 * them are left alone.
 */
export function diffPlan(
  plan: NodePlan,
  state: NodeState,
  isSandbox: (namespace: string) => boolean,
): readonly (readonly Batch[])[] {
  const removed = [...state.keys()].filter((name) => isSandbox(name) && !plan.has(name));
  const missing = missingSandboxes(plan, state, isSandbox);
  const changes = diffNamespaces(plan, state, isSandbox);
  const late = lateEnds(changes, plan);
  // A task's end of a link exists only after its sandbox's batch has created the port.
  const portPeers = new Set(changes.flatMap(({ newPorts }) => newPorts).map(({ peer }) => peer.namespace));
  const isShared = (namespace: string) => namespace === HOST_NAMESPACE || isSandbox(namespace);
  const batchFor = (wanted: CommandGroup, { namespace, commands }: Changes) =>
    batchesOf(
      namespace,
      commands.filter((command) => groupOf(command) === wanted),
    );
  return [
    netlinkBatch(HOST_NAMESPACE, [
      ...removed.map((name) => ({ object: 'namespace', action: 'delete', name }) as const),
      ...missing.map((name) => ({ object: 'namespace', action: 'add', name }) as const),
    ]),
    changes.flatMap(({ namespace, removedLinks }) => deleteLinksBatch(namespace, removedLinks, isSandbox(namespace))),
    createLinkBatches(changes),
    // Some sysctls must be set before their link is configured. For example, `disable_ipv6` rejects addresses.
    changes
      .filter(({ namespace }) => isShared(namespace))
      .flatMap((change) => [...batchFor('sysctls', change), ...batchFor('peers', change)]),
    // The host's rules restrict who may send packets, so they must be in place as soon as the links are.
    changes.flatMap((change) => [
      ...(isShared(change.namespace) ? [] : batchFor('sysctls', change)),
      ...(portPeers.has(change.namespace) ? [] : batchFor('links', change)),
      ...(change.namespace === HOST_NAMESPACE ? batchFor('rules', change) : []),
    ]),
    // FDB entries can be added only after their device is a bridge port.
    changes.flatMap((change) => [
      ...batchFor('fdb', change),
      ...(portPeers.has(change.namespace) ? batchFor('links', change) : []),
    ]),
    // Load balancers come last. If one chose a task that is not reachable yet, the first packet would be lost and the
    // client delayed by a second.
    changes.flatMap((change) => [
      ...(change.namespace === HOST_NAMESPACE ? [] : batchFor('rules', change)),
      ...waitBatch(
        change.namespace,
        change.newLinks.filter(({ name }) => !late.has(`${change.namespace} ${name}`)),
      ),
    ]),
  ].filter((stage) => stage.length > 0);
}

/** The commands of a namespace that run in the same stage. `links` includes their addresses, routes and neighbors. */
type CommandGroup = 'sysctls' | 'peers' | 'links' | 'fdb' | 'rules';

function groupOf(command: Command): CommandGroup {
  switch (command.object) {
    case 'line':
      return command.program === 'wg' ? 'peers' : 'rules';
    case 'sysctl':
      return 'sysctls';
    case 'fdb':
      return 'fdb';
    default:
      return 'links';
  }
}

/** Returns the task namespaces that differ from the plan, possibly because a container used CAP_NET_ADMIN. */
export function unconvergedTaskNamespaces(
  plan: NodePlan,
  state: NodeState,
  isSandbox: (namespace: string) => boolean,
): readonly string[] {
  return diffNamespaces(plan, state, isSandbox).flatMap(({ namespace, removedLinks, newLinks, commands }) =>
    namespace === HOST_NAMESPACE ||
    isSandbox(namespace) ||
    removedLinks.length + newLinks.length + commands.length === 0
      ? []
      : [namespace],
  );
}

function missingSandboxes(plan: NodePlan, state: NodeState, isSandbox: (namespace: string) => boolean) {
  return [...plan.keys()].filter((name) => isSandbox(name) && !state.has(name));
}

function diffNamespaces(
  plan: NodePlan,
  state: NodeState,
  isSandbox: (namespace: string) => boolean,
): readonly Changes[] {
  const exists = (name: string) => state.has(name) || (isSandbox(name) && plan.has(name));
  const canCreate = (link: Link) => linkedNamespaces(link).every(exists);
  const orphaned = orphanedEnds(plan, state, exists);
  const changes: Changes[] = [];
  for (const [namespace, planned] of plan) {
    const found = state.get(namespace) ?? [];
    if (!exists(namespace) || (found === planned && !orphaned.has(namespace))) continue;
    // Ignore a link whose peer the engine has not yet moved into the container's namespace.
    const awaited = new Set(
      linksOf(planned).flatMap((link) => (link.type === 'veth' && !canCreate(link) ? link.name : [])),
    );
    changes.push(
      diffNamespace({
        namespace,
        planned: withoutLinks(planned, canCreate),
        found: withoutLinks(found, ({ name }) => !awaited.has(name)),
        orphaned: orphaned.get(namespace) ?? new Set(),
        isManaged: namespace === HOST_NAMESPACE || isSandbox(namespace),
      }),
    );
  }
  return changes;
}

/** Returns the links among the items of a namespace. */
export const linksOf = memoize((items: readonly Item[]): readonly Link[] =>
  items.filter((item) => item.kind === 'link'),
);

const linkNames = memoize((items: readonly Item[]) => new Set(linksOf(items).map(({ name }) => name)));

function createLinkBatches(changes: readonly Changes[]): readonly Batch[] {
  const links = changes.flatMap(({ namespace, newLinks, newPorts }) =>
    [...new Set(newLinks).difference(new Set(newPorts))].map((link) => ({ link, namespace })),
  );
  return [...Map.groupBy(links, ({ link }) => creationNamespace(link))].flatMap(([createdIn, group]) => {
    const commands = group.flatMap(({ link, namespace }) => [
      ...createLinkCommands(link, namespace),
      ...(isFirstEnd(link, namespace) ? [configureLinkCommand(link)] : []),
    ]);
    return batchesOf(createdIn, commands);
  });
}

/**
 * Whether this is the host's end of a veth pair to a task. It is brought up first, so that the task's end forwards
 * packets as soon as it is up.
 */
function isFirstEnd(link: Link, namespace: string): link is Veth & { readonly peer: NonNullable<Veth['peer']> } {
  return namespace === HOST_NAMESPACE && link.type === 'veth' && link.peer !== undefined;
}

/**
 * Returns the veth ends that come up after their peers, and so need no wait. IPv6 is the exception, because it starts on
 * a link only when the kernel has updated the link's state.
 */
function lateEnds(changes: readonly Changes[], plan: NodePlan): ReadonlySet<string> {
  const hasIpv6 = (namespace: string) =>
    (plan.get(namespace) ?? []).some((item) => item.kind === 'address' && !isIpv4(item.address));
  const ports = changes.flatMap(({ newPorts }) => newPorts).filter(({ peer }) => !hasIpv6(peer.namespace));
  const links = changes.flatMap(({ namespace, newLinks }) => newLinks.filter((link) => isFirstEnd(link, namespace)));
  return new Set([...links, ...ports].map(({ peer }) => `${peer.namespace} ${peer.name}`));
}

/** Returns the other namespace that a link depends on: that of its veth peer, or that of its VXLAN socket. */
export function linkedNamespaces(link: Link): readonly string[] {
  if (link.type === 'vxlan') return link.socketNamespace === undefined ? [] : [link.socketNamespace];
  return link.type === 'veth' && link.peer !== undefined ? [link.peer.namespace] : [];
}

/** Removes the links that fail the predicate, and all items that depend on them. */
export function withoutLinks(items: readonly Item[], isRetained: (link: Link) => boolean): readonly Item[] {
  const removed = linksOf(items).filter((link) => !isRetained(link));
  return withoutDevices(
    items,
    removed.map(({ name }) => name),
  );
}

function withoutDevices(items: readonly Item[], names: readonly string[]): readonly Item[] {
  if (names.length === 0) return items;
  const removed = new Set(names);
  return items.filter((item) => !removed.has(deviceOf(item) ?? ''));
}

/** Finds the planned veth pairs of which only one end exists. Returns those ends by namespace. */
function orphanedEnds(
  plan: NodePlan,
  state: NodeState,
  exists: (namespace: string) => boolean,
): ReadonlyMap<string, ReadonlySet<string>> {
  const orphaned = new Map<string, Set<string>>();
  const has = (namespace: string, name: string) => linkNames(state.get(namespace) ?? []).has(name);
  for (const [namespace, items] of plan)
    for (const item of linksOf(items)) {
      if (item.type !== 'veth' || item.peer === undefined) continue;
      const { peer, name } = item;
      if (!exists(peer.namespace)) continue;
      const [near, far] = [has(namespace, name), has(peer.namespace, peer.name)];
      if (near === far) continue;
      const [where, which] = near ? [namespace, name] : [peer.namespace, peer.name];
      orphaned.set(where, (orphaned.get(where) ?? new Set()).add(which));
    }
  return orphaned;
}

function diffNamespace({ namespace, planned, found, orphaned, isManaged }: NamespaceComparison): Changes {
  const plannedLinks = new Map(linksOf(planned).map((link) => [link.name, link]));
  const isStale = (link: Link) => {
    const other = plannedLinks.get(link.name);
    if (orphaned.has(link.name)) return true;
    return other === undefined ? isManaged : !isSameDevice(link, other);
  };
  const stale = linksOf(found)
    .filter(isStale)
    .map(({ name }) => name);
  // Deleting a link also deletes the items that depend on it.
  const retained = withoutDevices(found, stale);
  // Items that were reused from the last applied plan need no comparison.
  const [remaining, candidates] = changedElements(retained, planned);
  const plannedKeys = new Set(candidates.map(keyOf));
  // Rule sets are long, so they are diffed separately.
  const texts = new Map(remaining.map((item) => [keyOf(item), item.kind === 'rules' ? '' : textOf(item)]));
  const rules = remaining.filter((item) => item.kind === 'rules');
  const different = candidates.filter((item) => item.kind === 'rules' || texts.get(keyOf(item)) !== textOf(item));
  const extra = isManaged ? remaining.filter((item) => !plannedKeys.has(keyOf(item))) : [];
  const newLinks = different.filter((item) => item.kind === 'link').filter((link) => !texts.has(keyOf(link)));
  // The ports of a new bridge must exist before the bridge comes up, so they are created together with it.
  const hasNewBridge = newLinks.some(({ type }) => type === 'bridge');
  const newPorts = hasNewBridge ? [] : newLinks.filter(isBridgePort);
  const portCommands = new Map<Item, Command>(newPorts.map((port) => [port, createPortCommand(port, port.peer)]));
  const commandsFor = (item: Item): readonly Command[] => {
    if (item.kind === 'peer') return [];
    const createPort = portCommands.get(item);
    return createPort === undefined ? applyCommands(item, rules) : [createPort];
  };
  return {
    namespace,
    removedLinks: stale,
    newLinks,
    newPorts,
    commands: [
      ...extra.flatMap((item) => (item.kind === 'peer' ? [] : removeCommands(item))),
      ...different.flatMap(commandsFor),
      ...flushedNeighbors(planned, different).flatMap(commandsFor),
      ...peerCommands(extra.filter(isPeer), different.filter(isPeer)),
    ],
  };
}

/**
 * Returns the unchanged neighbor entries that must be added again. Configuring a link, even for a new MTU, sets its MAC
 * address, and the kernel then flushes all of its entries, including the permanent ones.
 */
function flushedNeighbors(planned: readonly Item[], different: readonly Item[]): readonly Item[] {
  const devices = new Set(different.flatMap((item) => (item.kind === 'link' && item.mac ? item.name : [])));
  if (devices.size === 0) return [];
  const applied = new Set(different);
  return planned.filter((item) => item.kind === 'neighbor' && devices.has(item.device) && !applied.has(item));
}

function isPeer(item: Item): item is Peer {
  return item.kind === 'peer';
}

function applyCommands(item: Exclude<Item, Peer>, rules: readonly Rules[]): readonly Command[] {
  if (item.kind === 'link') return [configureLinkCommand(item)];
  if (item.kind !== 'rules') return replaceCommands(item);
  const before = rules.find(({ family }) => family === item.family)?.rules;
  const lines = item.rules === undefined ? [] : ruleLines(before, item.rules);
  return lines.map((line) => ({ object: 'line', program: 'nft', line }));
}

/** Whether a link can be updated in place to match the other item. */
function isSameDevice(link: Link, other: Link): boolean {
  if (other.type !== link.type) return false;
  if (link.type === 'wireguard' && other.type === 'wireguard') return link.port === other.port;
  if (link.type !== 'vxlan' || other.type !== 'vxlan') return true;
  return link.vxlanId === other.vxlanId && link.port === other.port && link.local === other.local;
}
