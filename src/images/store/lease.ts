import type { Digest } from '../digest.ts';

/** Counts the leases that pin each blob or layer digest. */
export class Pins {
  readonly #counts = new Map<Digest, number>();

  has(digest: Digest): boolean {
    return this.#counts.has(digest);
  }

  add(digest: Digest): void {
    this.#counts.set(digest, (this.#counts.get(digest) ?? 0) + 1);
  }

  remove(digest: Digest): void {
    const count = (this.#counts.get(digest) ?? 0) - 1;
    if (count > 0) this.#counts.set(digest, count);
    else this.#counts.delete(digest);
  }
}

/**
 * Protects content that a running operation needs, and that no image references yet, from garbage collection. Pin a
 * digest before checking that it exists, so that it cannot be collected after the check.
 */
export class Lease {
  readonly #pins: Pins;
  readonly #pinned = new Set<Digest>();

  constructor(pins: Pins) {
    this.#pins = pins;
  }

  pin(digest: Digest): void {
    if (this.#pinned.has(digest)) return;
    this.#pinned.add(digest);
    this.#pins.add(digest);
  }

  release(): void {
    for (const digest of this.#pinned) this.#pins.remove(digest);
    this.#pinned.clear();
  }
}
