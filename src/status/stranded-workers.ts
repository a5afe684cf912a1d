import type { Node } from '../model/index.ts';
import type { View } from '../store/index.ts';

/** A worker that does not connect to a restarted manager is marked down within this time. */
const DETECTION_MS = 5 * 60_000;

/**
 * Returns the addresses that a worker still calls, if it is down and all managers have changed their addresses since it
 * was last connected. A worker learns of a new address only from a manager, so it cannot return by itself.
 */
export function formerManagerAddresses(view: View, { Internal: { Role, DownSince, HasLeft } }: Node): string[] {
  if (Role === 'manager' || DownSince === undefined || HasLeft) return [];
  const managers = [...view.find('node', 'has', 'managerStatus')];
  const missed = managers.flatMap(({ Internal: { FormerManagerAddr: former } }) =>
    former !== undefined && former.Until > DownSince - DETECTION_MS ? former.Addr : [],
  );
  return missed.length === managers.length ? missed : [];
}
