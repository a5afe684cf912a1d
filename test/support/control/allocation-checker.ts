import type { Instant } from '../../../src/base/index.ts';
import { isAssigned } from '../../../src/control/replicas/tasks/index.ts';
import {
  ADDRESS_COOLDOWN_MS,
  isTerminal,
  type Network,
  type NetworkId,
  type Node,
  type NodeId,
  overlaps,
  type Prefix,
  parsePrefix,
  portKey,
  requestedVxlanIds,
  type Service,
  type Task,
} from '../../../src/model/index.ts';
import type { Changed, Commit, View } from '../../../src/store/index.ts';

/**
 * `reserved` means allocated but never used, so the resource needs no cooldown when it is released. `cooldown` means
 * released.
 */
type Usage = 'used' | 'reserved' | 'cooldown';

/** The allocation of a resource that can have only one owner at a time. */
export interface Allocation {
  /** For example, `address 10.0.1.2 of 5tk…`, `VXLAN id 4097` or `port tcp/8080`. */
  readonly resource: string;
  readonly owner: string;
  readonly usage: Usage;
  /**
   * The node, if the owner is a standalone container. The next standalone container on that node may reuse the address
   * immediately.
   */
  readonly standaloneNodeId?: NodeId | undefined;
}

/**
 * Yields all allocations in the store: the addresses of active tasks, services, nodes and gateways, VXLAN IDs, and
 * ingress ports. It scans the entire store.
 */
export function* listAllocations(view: View): Iterable<Allocation> {
  for (const network of view.list('network')) yield* networkAllocations(network);
  for (const service of view.list('service')) yield* serviceAllocations(service);
  for (const node of view.list('node')) yield* nodeAllocations(node);
  for (const task of view.list('task')) yield* taskAllocations(task);
}

function* networkAllocations({ ID, Allocated }: Network): Iterable<Allocation> {
  for (const id of requestedVxlanIds(Allocated?.Options))
    yield { resource: `VXLAN id ${id}`, owner: ID, usage: 'used' };
  for (const { Gateway = '' } of Allocated?.IPAM.Config ?? [])
    if (Gateway !== '') yield { resource: addressKey(ID, Gateway), owner: `gateway of ${ID}`, usage: 'used' };
}

function* serviceAllocations({ ID, Endpoint }: Service): Iterable<Allocation> {
  for (const { NetworkID, Addr } of Endpoint?.VirtualIPs ?? [])
    yield { resource: addressKey(NetworkID, Addr), owner: ID, usage: 'used' };
  for (const port of Endpoint?.Ports ?? [])
    if (port.PublishMode !== 'host') yield { resource: `port ${portKey(port)}`, owner: ID, usage: 'used' };
}

function* nodeAllocations({ ID, Internal }: Node): Iterable<Allocation> {
  for (const { Network, Addresses, IdleSince } of Internal.Attachments ?? [])
    for (const address of Addresses)
      yield { resource: addressKey(Network, address), owner: ID, usage: IdleSince === undefined ? 'used' : 'cooldown' };
}

function* taskAllocations(task: Task): Iterable<Allocation> {
  if (isTerminal(task.Status.State)) return;
  const usage = isAssigned(task) ? 'used' : 'reserved';
  const standaloneNodeId = task.Internal.Attachment && task.NodeID;
  for (const { Network, Addresses } of task.NetworksAttachments ?? [])
    for (const address of Addresses)
      yield { resource: addressKey(Network, address), owner: task.ID, usage, standaloneNodeId };
}

/** Returns the allocations of an object, or none if the object does not exist. */
function objectAllocations(table: Changed['table'], object: Changed['after']): Iterable<Allocation> {
  if (object === undefined) return [];
  if (table === 'network') return networkAllocations(object as Network);
  if (table === 'service') return serviceAllocations(object as Service);
  if (table === 'node') return nodeAllocations(object as Node);
  return table === 'task' ? taskAllocations(object as Task) : [];
}

/** Only half of the cooldown is enforced, because a release is committed slightly after it is observed. */
const MIN_COOLDOWN_MS = ADDRESS_COOLDOWN_MS / 2;

/** Checks after every commit that no resource has two owners and that no address is reused before its cooldown ends. */
export class AllocationChecker {
  /** The allocations of each resource, by owner. */
  readonly #owners = new Map<string, Map<string, Allocation>>();
  /** Addresses that are no longer in use, in order of release. */
  readonly #released = new Map<string, { readonly last: Allocation; readonly at: Instant }>();

  /** Starts from the current store contents. Earlier releases are not known. */
  constructor(view: View) {
    for (const allocation of listAllocations(view)) this.#add(allocation);
  }

  /**
   * Describes the first duplicate allocation or early reuse in a commit, if any. `view` is the state after the commit.
   */
  check({ changes }: Commit, view: View): string | undefined {
    /** For each affected resource, its user before the commit and the time of its release. */
    const usersBefore = new Map<string, { readonly user: Allocation | undefined; readonly releasedAt: Instant }>();
    for (const changed of changes) {
      const before = [...objectAllocations(changed.table, changed.before)];
      const after = [...objectAllocations(changed.table, changed.after)];
      if (before.length + after.length === 0 || isSame(before, after)) continue;
      for (const { resource } of [...before, ...after])
        if (!usersBefore.has(resource))
          usersBefore.set(resource, {
            user: this.#userOf(resource),
            releasedAt: releaseTime(changed) ?? view.storeTime,
          });
      for (const { resource, owner } of before) this.#remove(resource, owner);
      for (const allocation of after) this.#add(allocation);
    }
    if (usersBefore.size > 0) this.#expireCooldowns(view.storeTime);
    for (const [resource, { user, releasedAt }] of usersBefore) {
      const violation =
        this.#checkDuplicate(resource) ?? this.#checkEarlyReuse(resource, { user, releasedAt }, view.storeTime);
      if (violation !== undefined) return violation;
    }
    return changes.some(({ table }) => table === 'network') ? findSubnetOverlap(view) : undefined;
  }

  #add(allocation: Allocation): void {
    const owners = this.#owners.get(allocation.resource);
    if (owners === undefined) this.#owners.set(allocation.resource, new Map([[allocation.owner, allocation]]));
    else owners.set(allocation.owner, allocation);
  }

  #remove(resource: string, owner: string): void {
    const owners = this.#owners.get(resource);
    owners?.delete(owner);
    if (owners?.size === 0) this.#owners.delete(resource);
  }

  #userOf(resource: string): Allocation | undefined {
    for (const allocation of this.#owners.get(resource)?.values() ?? [])
      if (allocation.usage === 'used') return allocation;
    return undefined;
  }

  #checkDuplicate(resource: string): string | undefined {
    const [first, second] = this.#owners.get(resource)?.keys() ?? [];
    return second === undefined ? undefined : `${resource} belongs to ${first} and to ${second}`;
  }

  #checkEarlyReuse(
    resource: string,
    before: { readonly user: Allocation | undefined; readonly releasedAt: Instant },
    now: Instant,
  ): string | undefined {
    if (!resource.startsWith('address')) return undefined;
    const next = [...(this.#owners.get(resource)?.values() ?? [])].find(({ usage }) => usage !== 'cooldown');
    if (before.user !== undefined && before.user.owner !== next?.owner) {
      this.#released.delete(resource);
      this.#released.set(resource, { last: before.user, at: before.releasedAt });
    }
    const released = this.#released.get(resource);
    if (released === undefined || next === undefined || mayReuseImmediately(next, released.last)) return undefined;
    if (now - released.at >= MIN_COOLDOWN_MS) return undefined;
    return `${resource} went from ${released.last.owner} to ${next.owner} within ${now - released.at} ms`;
  }

  #expireCooldowns(now: Instant): void {
    for (const [resource, { at }] of this.#released) {
      if (now - at < MIN_COOLDOWN_MS) return;
      this.#released.delete(resource);
    }
  }
}

function mayReuseImmediately(next: Allocation, last: Allocation): boolean {
  return (
    next.owner === last.owner ||
    (next.standaloneNodeId !== undefined && next.standaloneNodeId === last.standaloneNodeId)
  );
}

/**
 * Returns when a task or node stopped using its addresses, if it records that. The time can be well before the commit.
 */
function releaseTime({ table, after }: Changed): Instant | undefined {
  if (after === undefined) return undefined;
  if (table === 'task') return isTerminal(after.Status.State) ? after.Internal.AppliedAt : undefined;
  if (table !== 'node') return undefined;
  const idle = (after.Internal.Attachments ?? []).flatMap(({ IdleSince }) => IdleSince ?? []);
  return idle.length === 0 ? undefined : Math.max(...idle);
}

function isSame(before: readonly Allocation[], after: readonly Allocation[]): boolean {
  return (
    before.length === after.length &&
    before.every(
      (allocation, at) =>
        allocation.resource === after[at]?.resource &&
        allocation.owner === after[at].owner &&
        allocation.usage === after[at].usage,
    )
  );
}

/** Describes the first subnet that is invalid or overlaps another subnet. */
function findSubnetOverlap(view: View): string | undefined {
  const subnets: (readonly [NetworkId, Prefix])[] = [];
  for (const { ID, Allocated } of view.list('network')) {
    for (const { Subnet = '' } of Allocated?.IPAM.Config ?? []) {
      const subnet = parsePrefix(Subnet);
      if (subnet === undefined) return `network ${ID} has an invalid subnet: ${Subnet}`;
      const other = subnets.find(([, otherSubnet]) => overlaps(otherSubnet, subnet));
      if (other !== undefined) return `subnet ${Subnet} of network ${ID} overlaps a subnet of network ${other[0]}`;
      subnets.push([ID, subnet]);
    }
  }
  return undefined;
}

function addressKey(network: string, address: string): string {
  return `address ${address.split('/')[0]} of ${network}`;
}
