import type { Instant } from '../../../base/index.ts';
import type { Network, NetworkAttachment, NetworkId } from '../../../model/index.ts';
import { Deadlines } from '../../runtime/deadlines.ts';
import { MAX_OBJECTS_PER_PASS } from '../../runtime/loop.ts';
import { NetworkPool } from './network-pool.ts';

const noAttachments: readonly NetworkAttachment[] = [];

/**
 * Tracks the owner of every IP address.
 *
 * State is keyed by owner and each update replaces the owner's entry, so updates are idempotent. A terminated owner
 * keeps its addresses until their cooldown expires.
 */
export class AddressState {
  readonly #pools = new Map<NetworkId, NetworkPool>();
  readonly #byOwner = new Map<string, readonly NetworkAttachment[]>();
  readonly #cooldowns = new Deadlines<string>();
  /** Number of addresses freed in each network since the last call to `takeFreed`. */
  #freed = new Map<NetworkId, number>();

  clear(): void {
    this.#pools.clear();
    this.#byOwner.clear();
    this.#cooldowns.clear();
    this.#freed.clear();
  }

  /** Creates or drops a network's pool. The subnets of a network never change once they are allocated. */
  syncNetwork(network: Network | undefined, id: NetworkId): void {
    if (network === undefined) this.#pools.delete(id);
    else if (network.Allocated !== undefined && !this.#pools.has(id)) this.#pools.set(id, new NetworkPool(network));
  }

  isAllocated(id: NetworkId): boolean {
    return this.#pools.has(id);
  }

  /** Sets an owner's addresses, to be released at `until` if set. See `NumberSpace.restore` for `isInitialLoad`. */
  setOwned(owner: string, attachments: readonly NetworkAttachment[], until?: Instant, isInitialLoad = false): void {
    const before = this.#byOwner.get(owner) ?? noAttachments;
    if (before !== attachments) {
      // A node has an attachment for each of its networks, and a write changes few of them.
      const dropped = [...before];
      for (const attachment of attachments) {
        const at = dropped.findIndex((other) => hasSameAddresses(attachment, other));
        if (at < 0) this.#claim(attachment, isInitialLoad);
        else dropped.splice(at, 1);
      }
      for (const attachment of dropped) this.#release(attachment);
      if (attachments.length === 0) this.#byOwner.delete(owner);
      else this.#byOwner.set(owner, attachments);
    }
    if (until === undefined || attachments.length === 0) this.#cooldowns.delete(owner);
    else this.#cooldowns.set(owner, until);
  }

  /** Prevents an address that has no owner from being allocated before `until`. */
  startCooldown(id: NetworkId, address: string, until: Instant): void {
    this.setOwned(`cooldown ${id} ${address}`, [{ Network: id, Addresses: [address] }], until);
  }

  /** Allocates addresses as `NetworkPool.allocate` does. The caller must record their owner afterward. */
  allocate(id: NetworkId, requested?: readonly string[], reusable?: readonly string[]): readonly string[] | undefined {
    return this.#pools.get(id)?.allocate(requested, reusable);
  }

  /** Returns how many more owners the network has addresses for. */
  freeCount(id: NetworkId): number {
    return this.#pools.get(id)?.free ?? 0;
  }

  /** Releases addresses from `allocate` that were not assigned to an owner. */
  deallocate(attachments: readonly NetworkAttachment[]): void {
    for (const { Network: id, Addresses } of attachments)
      for (const address of Addresses) this.#pools.get(id)?.release(address);
  }

  /** Records the owner of addresses from `allocate`. The owner must not have any addresses yet. */
  recordOwner(owner: string, attachments: readonly NetworkAttachment[]): void {
    if (attachments.length > 0) this.#byOwner.set(owner, attachments);
  }

  /** Releases the addresses whose cooldown has expired. A large backlog takes several calls. */
  expireCooldowns(now: Instant): void {
    for (const owner of this.#cooldowns.takeDue(now, MAX_OBJECTS_PER_PASS)) this.setOwned(owner, noAttachments);
  }

  nextCooldownExpiry(): Instant | undefined {
    return this.#cooldowns.next();
  }

  /** Returns the number of addresses freed in each network since the last call. */
  takeFreed(): ReadonlyMap<NetworkId, number> {
    const freed = this.#freed;
    this.#freed = new Map();
    return freed;
  }

  #claim({ Network: id, Addresses }: NetworkAttachment, isInitialLoad: boolean): void {
    const pool = this.#pools.get(id);
    if (pool !== undefined) for (const address of Addresses) pool.claim(address, isInitialLoad);
  }

  #release({ Network: id, Addresses }: NetworkAttachment): void {
    const pool = this.#pools.get(id);
    if (pool === undefined) return;
    for (const address of Addresses) pool.release(address);
    this.#freed.set(id, (this.#freed.get(id) ?? 0) + 1);
  }
}

function hasSameAddresses(a: NetworkAttachment, b: NetworkAttachment): boolean {
  if (a.Network !== b.Network) return false;
  if (a.Addresses === b.Addresses) return true;
  return a.Addresses.length === b.Addresses.length && a.Addresses.every((address, at) => address === b.Addresses[at]);
}
