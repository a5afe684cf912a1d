import type { Instant } from '../../base/index.ts';
import type { Network, NetworkAttachment, NetworkId } from '../../model/index.ts';
import { Deadlines } from '../runtime/deadlines.ts';
import { NetworkPool } from './network-pool.ts';

const nothing: readonly NetworkAttachment[] = [];

/**
 * Who has which address. Kept owner by owner: reading an owner again replaces its entry, so it may be read as often as one likes.
 * What an owner that ended still rests on is its own until the rest is over.
 */
export class AddressBooks {
  readonly #pools = new Map<NetworkId, NetworkPool>();
  readonly #held = new Map<string, readonly NetworkAttachment[]>();
  readonly #rests = new Deadlines<string>();
  /** Networks in which an address became free since they were last asked for, and how many. */
  #freed = new Map<NetworkId, number>();

  clear(): void {
    this.#pools.clear();
    this.#held.clear();
    this.#rests.clear();
    this.#freed.clear();
  }

  /** A network as it is now. Addresses are the same as long as it lives: they are laid down once. */
  readNetwork(network: Network | undefined, id: NetworkId): void {
    if (network === undefined) this.#pools.delete(id);
    else if (network.Allocated !== undefined && !this.#pools.has(id)) this.#pools.set(id, new NetworkPool(network));
  }

  isAllocated(id: NetworkId): boolean {
    return this.#pools.has(id);
  }

  /** What an owner has now; with `until` it gives all of it back then. `isFirstReading`: see `NumberSpace.restore`. */
  hold(owner: string, attachments: readonly NetworkAttachment[], until?: Instant, isFirstReading = false): void {
    const before = this.#held.get(owner) ?? nothing;
    if (before !== attachments && isSame(before, attachments)) {
      // Other objects that say the same: what was meant to be written, and what was.
      this.#held.set(owner, attachments);
    } else if (before !== attachments) {
      for (const one of attachments) this.#claim(one, isFirstReading);
      for (const one of before) this.#release(one);
      if (attachments.length === 0) this.#held.delete(owner);
      else this.#held.set(owner, attachments);
    }
    if (until === undefined || attachments.length === 0) this.#rests.delete(owner);
    else this.#rests.set(owner, until);
  }

  /** Keeps an address that nobody has any more from new owners until then. */
  rest(id: NetworkId, address: string, until: Instant): void {
    this.hold(`rest ${id} ${address}`, [{ Network: id, Addresses: [address] }], until);
  }

  /** Addresses in one network for a new owner, noted under its name by `hold` later; `undefined` when there are none. See `NetworkPool.take`. */
  take(id: NetworkId, wanted?: readonly string[], inherited?: readonly string[]): readonly string[] | undefined {
    return this.#pools.get(id)?.take(wanted, inherited);
  }

  /** For how many more owners a network has addresses. */
  freeIn(id: NetworkId): number {
    return this.#pools.get(id)?.free ?? 0;
  }

  /** Gives back what `take` gave and nobody got. */
  untake(attachments: readonly NetworkAttachment[]): void {
    for (const { Network: id, Addresses } of attachments)
      for (const address of Addresses) this.#pools.get(id)?.release(address);
  }

  /** As `hold`, for addresses that `take` gave for this owner, which has nothing yet. */
  enter(owner: string, attachments: readonly NetworkAttachment[]): void {
    if (attachments.length > 0) this.#held.set(owner, attachments);
  }

  /** Lets go of what has rested. */
  endRests(now: Instant): void {
    for (const owner of this.#rests.takeDue(now)) this.hold(owner, nothing);
  }

  nextRest(): Instant | undefined {
    return this.#rests.next();
  }

  /** How many addresses became free in each network since the last call. */
  takeFreed(): ReadonlyMap<NetworkId, number> {
    const freed = this.#freed;
    this.#freed = new Map();
    return freed;
  }

  #claim({ Network: id, Addresses }: NetworkAttachment, isFirstReading: boolean): void {
    const pool = this.#pools.get(id);
    if (pool !== undefined) for (const address of Addresses) pool.claim(address, isFirstReading);
  }

  #release({ Network: id, Addresses }: NetworkAttachment): void {
    const pool = this.#pools.get(id);
    if (pool === undefined) return;
    for (const address of Addresses) pool.release(address);
    this.#freed.set(id, (this.#freed.get(id) ?? 0) + 1);
  }
}

function isSame(a: readonly NetworkAttachment[], b: readonly NetworkAttachment[]): boolean {
  return (
    a.length === b.length &&
    a.length > 0 &&
    a.every((one, at) => {
      const other = b[at];
      return (
        one.Network === other?.Network &&
        one.Addresses.length === other.Addresses.length &&
        one.Addresses.every((address, place) => address === other.Addresses[place])
      );
    })
  );
}
