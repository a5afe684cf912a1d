import type { Instant } from '../../base/index.ts';
import type { TunnelKey } from '../../model/index.ts';

/** How long a key serves before the next one is made, ms; as long as Swarm's. */
export const LIFE_MS = 12 * 60 * 60_000;
/** Nodes hear of a new key within a second. So long is waited for those that are away for a moment, ms. */
export const OVERLAP_MS = 5 * 60_000;

export interface HeldKey extends TunnelKey {
  readonly madeAt: Instant;
  /** When the node first heard from the cluster that it knows the key, and so tells it to the others. */
  readonly knownSince?: Instant;
}

/**
 * What is to change of a node's keys, the older first. Others send by a new key as soon as they hear of it. The node itself does so when they
 * surely have, and lets go of the old one as much later: at no time does anybody send by a key that the other does not know.
 */
export function nextTurn([older, newer]: readonly HeldKey[], now: Instant): 'make' | 'drop' | undefined {
  if (older === undefined) return 'make';
  if (newer === undefined) return now - older.madeAt >= LIFE_MS ? 'make' : undefined;
  return isKnownFor(newer, 2 * OVERLAP_MS, now) ? 'drop' : undefined;
}

/** The key by which the node sends. */
export function sendingKey([older, newer]: readonly HeldKey[], now: Instant): HeldKey | undefined {
  return newer !== undefined && isKnownFor(newer, OVERLAP_MS, now) ? newer : older;
}

function isKnownFor({ knownSince }: HeldKey, ms: number, now: Instant): boolean {
  return knownSince !== undefined && now - knownSince >= ms;
}
