import type { Instant } from '../../../src/base/index.ts';
import { isAssigned } from '../../../src/control/tasks/index.ts';
import {
  ADDRESS_REST_MS,
  chosenVxlanIds,
  isTerminal,
  type Network,
  type NetworkId,
  type Node,
  type NodeId,
  overlaps,
  type Prefix,
  parsePrefix,
  portKey,
  type Service,
  type Task,
} from '../../../src/model/index.ts';
import type { Changed, Commit, View } from '../../../src/store/index.ts';

/** `held`: given, but used nowhere yet, so that it is free at once when it is given back; `resting`: given back. */
type Use = 'used' | 'held' | 'resting';

/** Something that may have but one owner at a time, and who has it. */
export interface Owned {
  /** E.g. `address 10.0.1.2 of 5tk…`, `VXLAN id 4097`, `port tcp/8080`. */
  readonly thing: string;
  readonly owner: string;
  readonly use: Use;
  /** Of a container that was started by hand: the next one on its node may have its address at once. */
  readonly handRunOn?: NodeId | undefined;
}

/**
 * Everything that the cluster gave out, by what the store says: addresses of tasks that have not ended, of services, nodes and gateways;
 * VXLAN ids; ports on all nodes. For checks: walks the whole store.
 */
export function* owned(view: View): Iterable<Owned> {
  for (const network of view.list('network')) yield* ofNetwork(network);
  for (const service of view.list('service')) yield* ofService(service);
  for (const node of view.list('node')) yield* ofNode(node);
  for (const task of view.list('task')) yield* ofTask(task);
}

function* ofNetwork({ ID, Allocated }: Network): Iterable<Owned> {
  for (const id of chosenVxlanIds(Allocated?.Options)) yield { thing: `VXLAN id ${id}`, owner: ID, use: 'used' };
  for (const { Gateway = '' } of Allocated?.IPAM.Config ?? [])
    if (Gateway !== '') yield { thing: addressOf(ID, Gateway), owner: `gateway of ${ID}`, use: 'used' };
}

function* ofService({ ID, Endpoint }: Service): Iterable<Owned> {
  for (const { NetworkID, Addr } of Endpoint?.VirtualIPs ?? [])
    yield { thing: addressOf(NetworkID, Addr), owner: ID, use: 'used' };
  for (const port of Endpoint?.Ports ?? [])
    if (port.PublishMode !== 'host') yield { thing: `port ${portKey(port)}`, owner: ID, use: 'used' };
}

function* ofNode({ ID, Internal }: Node): Iterable<Owned> {
  for (const { Network, Addresses, IdleSince } of Internal.Attachments ?? [])
    for (const address of Addresses)
      yield { thing: addressOf(Network, address), owner: ID, use: IdleSince === undefined ? 'used' : 'resting' };
}

function* ofTask(task: Task): Iterable<Owned> {
  if (isTerminal(task.Status.State)) return;
  const use = isAssigned(task) ? 'used' : 'held';
  const handRunOn = task.Internal.Attachment && task.NodeID;
  for (const { Network, Addresses } of task.NetworksAttachments ?? [])
    for (const address of Addresses) yield { thing: addressOf(Network, address), owner: task.ID, use, handRunOn };
}

/** What an object has; nothing where there is none. */
function ownedBy(table: Changed['table'], object: Changed['after']): Iterable<Owned> {
  if (object === undefined) return [];
  if (table === 'network') return ofNetwork(object as Network);
  if (table === 'service') return ofService(object as Service);
  if (table === 'node') return ofNode(object as Node);
  return table === 'task' ? ofTask(object as Task) : [];
}

/** Half of the rest is what it must have been: an end is written a little after it was seen. */
const MUST_REST_MS = ADDRESS_REST_MS / 2;

/** Watches commit by commit that nothing has two owners, and that no address gets a new owner before it has rested from the last one. */
export class OwnerWatch {
  /** Who has a thing, and how. */
  readonly #owners = new Map<string, Map<string, Owned>>();
  /** Addresses that were in use and are not any more, in the order of their ends. */
  readonly #ended = new Map<string, { readonly last: Owned; readonly at: Instant }>();

  /** Begins with what the store says: whatever was in use before is not known. */
  constructor(view: View) {
    for (const one of owned(view)) this.#give(one);
  }

  /** What was given twice or again too early, if anything; `view` is as after the commit. */
  look({ changes }: Commit, view: View): string | undefined {
    /** Who used what is touched before the commit, and when that ended, if it did. */
    const usersBefore = new Map<string, { readonly user: Owned | undefined; readonly endedAt: Instant }>();
    for (const changed of changes) {
      const before = [...ownedBy(changed.table, changed.before)];
      const after = [...ownedBy(changed.table, changed.after)];
      if (before.length + after.length === 0 || isSame(before, after)) continue;
      for (const { thing } of [...before, ...after])
        if (!usersBefore.has(thing))
          usersBefore.set(thing, { user: this.#userOf(thing), endedAt: endOf(changed) ?? view.storeTime });
      for (const { thing, owner } of before) this.#takeBack(thing, owner);
      for (const one of after) this.#give(one);
    }
    if (usersBefore.size > 0) this.#forgetRested(view.storeTime);
    for (const [thing, { user, endedAt }] of usersBefore) {
      const wrong = this.#twice(thing) ?? this.#early(thing, { user, endedAt }, view.storeTime);
      if (wrong !== undefined) return wrong;
    }
    return changes.some(({ table }) => table === 'network') ? overlapping(view) : undefined;
  }

  #give(one: Owned): void {
    const owners = this.#owners.get(one.thing);
    if (owners === undefined) this.#owners.set(one.thing, new Map([[one.owner, one]]));
    else owners.set(one.owner, one);
  }

  #takeBack(thing: string, owner: string): void {
    const owners = this.#owners.get(thing);
    owners?.delete(owner);
    if (owners?.size === 0) this.#owners.delete(thing);
  }

  #userOf(thing: string): Owned | undefined {
    for (const one of this.#owners.get(thing)?.values() ?? []) if (one.use === 'used') return one;
    return undefined;
  }

  #twice(thing: string): string | undefined {
    const [first, second] = this.#owners.get(thing)?.keys() ?? [];
    return second === undefined ? undefined : `${thing} belongs to ${first} and to ${second}`;
  }

  #early(
    thing: string,
    before: { readonly user: Owned | undefined; readonly endedAt: Instant },
    now: Instant,
  ): string | undefined {
    if (!thing.startsWith('address')) return undefined;
    const next = [...(this.#owners.get(thing)?.values() ?? [])].find(({ use }) => use !== 'resting');
    if (before.user !== undefined && before.user.owner !== next?.owner) {
      this.#ended.delete(thing);
      this.#ended.set(thing, { last: before.user, at: before.endedAt });
    }
    const ended = this.#ended.get(thing);
    if (ended === undefined || next === undefined || mayFollow(next, ended.last)) return undefined;
    if (now - ended.at >= MUST_REST_MS) return undefined;
    return `${thing} went from ${ended.last.owner} to ${next.owner} within ${now - ended.at} ms`;
  }

  #forgetRested(now: Instant): void {
    for (const [thing, { at }] of this.#ended) {
      if (now - at < MUST_REST_MS) return;
      this.#ended.delete(thing);
    }
  }
}

function mayFollow(next: Owned, last: Owned): boolean {
  return next.owner === last.owner || (next.handRunOn !== undefined && next.handRunOn === last.handRunOn);
}

/** Since when a task or node uses its addresses no more, where it says so: news of that may have waited for the log. */
function endOf({ table, after }: Changed): Instant | undefined {
  if (after === undefined) return undefined;
  if (table === 'task') return isTerminal(after.Status.State) ? after.Internal.AppliedAt : undefined;
  if (table !== 'node') return undefined;
  const idle = (after.Internal.Attachments ?? []).flatMap(({ IdleSince }) => IdleSince ?? []);
  return idle.length === 0 ? undefined : Math.max(...idle);
}

function isSame(before: readonly Owned[], after: readonly Owned[]): boolean {
  return (
    before.length === after.length &&
    before.every(
      (one, at) => one.thing === after[at]?.thing && one.owner === after[at].owner && one.use === after[at].use,
    )
  );
}

/** The first subnet that overlaps one of another network. */
function overlapping(view: View): string | undefined {
  const subnets: (readonly [NetworkId, Prefix])[] = [];
  for (const { ID, Allocated } of view.list('network')) {
    for (const { Subnet = '' } of Allocated?.IPAM.Config ?? []) {
      const subnet = parsePrefix(Subnet);
      if (subnet === undefined) return `network ${ID} has the subnet ${Subnet}`;
      const other = subnets.find(([, one]) => overlaps(one, subnet));
      if (other !== undefined) return `subnet ${Subnet} of network ${ID} overlaps one of ${other[0]}`;
      subnets.push([ID, subnet]);
    }
  }
  return undefined;
}

function addressOf(network: string, address: string): string {
  return `address ${address.split('/')[0]} of ${network}`;
}
