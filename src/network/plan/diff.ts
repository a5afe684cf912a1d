import {
  type Batch,
  batch,
  birthplaceOf,
  type Command,
  commandsFor,
  making,
  peering,
  removing,
  setting,
  waiting,
} from './commands.ts';
import { deviceOf, type Item, keyOf, type Link, type Peer, type Rules, textOf, type Veth } from './items.ts';
import { MACHINE } from './names.ts';
import type { NodePlan } from './plan.ts';
import { ruleLines } from './rules.ts';

/** What a node's kernel holds of ours, as a plan is written. Namespaces that are not there are no keys. */
export type NodeState = ReadonlyMap<string, readonly Item[]>;

/** What is to be done in one namespace. */
interface Changes {
  readonly namespace: string;
  readonly goneLinks: readonly string[];
  readonly newLinks: readonly Link[];
  readonly commands: readonly Command[];
}

interface Compared {
  readonly namespace: string;
  readonly planned: readonly Item[];
  readonly found: readonly Item[];
  /** Links whose other end is not the planned one. */
  readonly loose: ReadonlySet<string>;
  /** What is there and not planned goes. */
  readonly isOurs: boolean;
}

/**
 * The batches that make `state` what is planned: those of a stage may run at the same time, stages one after the other. Nothing where nothing
 * differs. Sandboxes are ours as a whole. Namespaces of tasks come and go with their tasks, and what else is in them is the tasks' own.
 */
export function differences(
  plan: NodePlan,
  state: NodeState,
  isSandbox: (namespace: string) => boolean,
): readonly (readonly Batch[])[] {
  const gone = [...state.keys()].filter((name) => isSandbox(name) && !plan.has(name));
  const missing = missingSandboxes(plan, state, isSandbox);
  const changes = changesIn(plan, state, isSandbox);
  const late = lateEnds(changes);
  const by = (program: Batch['program']) => (one: Changes) =>
    batch(
      program,
      one.namespace,
      one.commands.flatMap((command) => (command.program === program ? command.line : [])),
    );
  return [
    batch('ip', MACHINE, [
      ...gone.map((name) => `netns delete ${name}`),
      ...missing.map((name) => `netns add ${name}`),
    ]),
    changes.flatMap((one) =>
      batch(
        'ip',
        one.namespace,
        one.goneLinks.map((name) => `link delete ${name}`),
      ),
    ),
    births(changes),
    // The machine's own rules say from whom packets are taken, as soon as there are links.
    changes.flatMap((one) => [
      ...by('sh')(one),
      ...by('ip')(one),
      ...(one.namespace === MACHINE ? by('nft')(one) : []),
    ]),
    // A bridge has entries of its ports only.
    changes.flatMap(by('bridge')),
    // A balancer that chose a task before there is a way to it would lose the first packet, and its client a second.
    changes.flatMap((one) => [
      ...(one.namespace === MACHINE ? [] : by('nft')(one)),
      ...batch(
        'wait',
        one.namespace,
        waiting(one.newLinks.filter(({ name }) => !late.has(`${one.namespace} ${name}`))),
      ),
    ]),
  ].filter((stage) => stage.length > 0);
}

/**
 * The namespaces of tasks that are not as planned. What else is in them is the tasks' own, and one that may change its network may have put
 * something in the way.
 */
export function unsettledTasks(
  plan: NodePlan,
  state: NodeState,
  isSandbox: (namespace: string) => boolean,
): readonly string[] {
  return changesIn(plan, state, isSandbox).flatMap(({ namespace, goneLinks, newLinks, commands }) =>
    namespace === MACHINE || isSandbox(namespace) || goneLinks.length + newLinks.length + commands.length === 0
      ? []
      : [namespace],
  );
}

function missingSandboxes(plan: NodePlan, state: NodeState, isSandbox: (namespace: string) => boolean) {
  return [...plan.keys()].filter((name) => isSandbox(name) && !state.has(name));
}

function changesIn(plan: NodePlan, state: NodeState, isSandbox: (namespace: string) => boolean): readonly Changes[] {
  const missing = missingSandboxes(plan, state, isSandbox);
  const isThere = (name: string) => state.has(name) || missing.includes(name);
  const isDue = (link: Link) => leadsTo(link).every(isThere);
  // Its other end is on its way there: an engine puts it into a namespace of its own making.
  const isNotAwaited = (planned: readonly Item[]) => {
    const awaited = new Set(planned.flatMap((item) => (isVeth(item) && !isDue(item) ? item.name : [])));
    return ({ name }: Link) => !awaited.has(name);
  };
  const loose = looseEnds(plan, state, isThere);
  return [...plan.keys()].filter(isThere).map((namespace) =>
    changesOf({
      namespace,
      planned: withoutLinks(plan.get(namespace) ?? [], isDue),
      found: withoutLinks(state.get(namespace) ?? [], isNotAwaited(plan.get(namespace) ?? [])),
      loose: loose.get(namespace) ?? new Set(),
      isOurs: namespace === MACHINE || isSandbox(namespace),
    }),
  );
}

function births(changes: readonly Changes[]): readonly Batch[] {
  const all = changes.flatMap(({ namespace, newLinks }) =>
    newLinks.flatMap((link) =>
      [...making(link, namespace), ...(isFirstEnd(link, namespace) ? [setting(link)] : [])].map((command) => ({
        ...command,
        place: birthplaceOf(link),
      })),
    ),
  );
  return [...Map.groupBy(all, ({ program, place }) => `${program} ${place}`).values()].flatMap((some) =>
    some[0] === undefined
      ? []
      : batch(
          some[0].program,
          some[0].place,
          some.map(({ line }) => line),
        ),
  );
}

/** Of a pair between the machine and a task: up before the other end, which then passes packets on as soon as it is up itself. */
function isFirstEnd(link: Link, namespace: string): link is Veth & { readonly peer: NonNullable<Veth['peer']> } {
  return namespace === MACHINE && link.type === 'veth' && link.peer !== undefined;
}

function lateEnds(changes: readonly Changes[]): ReadonlySet<string> {
  const links = changes.flatMap(({ namespace, newLinks }) => newLinks.filter((link) => isFirstEnd(link, namespace)));
  return new Set(links.map(({ peer }) => `${peer.namespace} ${peer.name}`));
}

/** The other namespace without which a link can't be: that of a pair's other end, or that through which it sends. */
export function leadsTo(link: Link): readonly string[] {
  if (link.type === 'vxlan') return link.through === undefined ? [] : [link.through];
  return link.type === 'veth' && link.peer !== undefined ? [link.peer.namespace] : [];
}

/** The items of a namespace without links that are not `left`, and without what depends on these. */
export function withoutLinks(items: readonly Item[], isLeft: (link: Link) => boolean): readonly Item[] {
  const gone = new Set(items.flatMap((item) => (item.kind === 'link' && !isLeft(item) ? item.name : [])));
  return gone.size === 0 ? items : items.filter((item) => !gone.has(deviceOf(item) ?? ''));
}

/** Of planned pairs of which one end is there: that one, by its namespace. */
function looseEnds(
  plan: NodePlan,
  state: NodeState,
  isThere: (namespace: string) => boolean,
): ReadonlyMap<string, ReadonlySet<string>> {
  const loose = new Map<string, Set<string>>();
  const links = new Set<string>();
  for (const [namespace, items] of state)
    for (const item of items) if (item.kind === 'link') links.add(`${namespace} ${item.name}`);
  const has = (namespace: string, name: string) => links.has(`${namespace} ${name}`);
  for (const [namespace, items] of plan)
    for (const item of items) {
      if (item.kind !== 'link' || item.type !== 'veth' || item.peer === undefined) continue;
      const { peer, name } = item;
      if (!isThere(peer.namespace)) continue;
      const [near, far] = [has(namespace, name), has(peer.namespace, peer.name)];
      if (near === far) continue;
      const [where, which] = near ? [namespace, name] : [peer.namespace, peer.name];
      loose.set(where, (loose.get(where) ?? new Set()).add(which));
    }
  return loose;
}

function changesOf({ namespace, planned, found, loose, isOurs }: Compared): Changes {
  const wanted = new Map(planned.map((item) => [keyOf(item), item]));
  const isStale = (link: Link) => {
    const other = wanted.get(keyOf(link));
    if (loose.has(link.name)) return true;
    return other === undefined ? isOurs : !isSameDevice(link, other);
  };
  const stale = new Set(found.flatMap((item) => (item.kind === 'link' && isStale(item) ? item.name : [])));
  // With a link goes all that depends on it.
  const left = found.filter((item) => !stale.has(deviceOf(item) ?? ''));
  // Rules are long, and compared line by line.
  const texts = new Map(left.map((item) => [keyOf(item), item.kind === 'rules' ? '' : textOf(item)]));
  const rules = left.filter((item) => item.kind === 'rules');
  const different = planned.filter((item) => item.kind === 'rules' || texts.get(keyOf(item)) !== textOf(item));
  const extra = isOurs ? left.filter((item) => !wanted.has(keyOf(item))) : [];
  return {
    namespace,
    goneLinks: [...stale],
    newLinks: different.filter((item) => item.kind === 'link').filter((link) => !texts.has(keyOf(link))),
    commands: [
      ...extra.flatMap((item) => (item.kind === 'peer' ? [] : removing(item))),
      ...different.flatMap((item) => (item.kind === 'peer' ? [] : putting(item, rules))),
      ...peering(extra.filter(isPeer), different.filter(isPeer)),
    ],
  };
}

function isVeth(item: Item): item is Veth {
  return item.kind === 'link' && item.type === 'veth';
}

function isPeer(item: Item): item is Peer {
  return item.kind === 'peer';
}

function putting(item: Exclude<Item, Peer>, rules: readonly Rules[]): readonly Command[] {
  if (item.kind === 'link') return [setting(item)];
  if (item.kind !== 'rules') return commandsFor(item);
  const before = rules.find(({ family }) => family === item.family)?.rules;
  return item.rules === undefined ? [] : ruleLines(before, item.rules).map((line) => ({ program: 'nft', line }));
}

/** Whether a device can be made the other by changing it. */
function isSameDevice(link: Link, other: Item): boolean {
  if (other.kind !== 'link' || other.type !== link.type) return false;
  if (link.type === 'wireguard' && other.type === 'wireguard') return link.port === other.port;
  if (link.type !== 'vxlan' || other.type !== 'vxlan') return true;
  return link.vxlanId === other.vxlanId && link.port === other.port && link.local === other.local;
}
