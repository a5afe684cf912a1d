import { newOverlaps } from '../control/index.ts';
import type { ManagerLog } from '../replication/index.ts';
import type { Commit, View } from '../store/index.ts';

/** Networks that one event of the log names at most. */
const MAX_NAMED = 5;

/**
 * Tells the log when a machine comes to have an address or route of its own that lies over the subnet of a network that is there:
 * containers in that network do not reach what is behind it. Nobody is refused anything for it, and nothing is moved: which of the two
 * has to give way is for a person to decide.
 */
export function noteOverlaps({ changes }: Commit, view: View, log: ManagerLog): void {
  for (const { table, before, after } of changes) {
    if (table !== 'node' || after?.Description?.Internal === before?.Description?.Internal || after === undefined)
      continue;
    const found = newOverlaps(view, before, after);
    if (found.length === 0) continue;
    const overlaps = found
      .slice(0, MAX_NAMED)
      .map(({ network, subnet, what }) => `${what} over ${network} (${subnet})`);
    log.warn(
      { nodeId: after.ID, node: after.Description?.Hostname, overlaps, count: found.length },
      'node overlaps networks',
    );
  }
}

/** Tells the log when so many nodes vanished together that what they ran is left there for a while. */
export function noteBrake({ changes, storeTime }: Commit, log: ManagerLog): void {
  for (const { table, before, after } of changes) {
    const brake = table === 'cluster' ? after?.Internal.Brake : undefined;
    if (brake === undefined || table !== 'cluster' || brake === before?.Internal.Brake) continue;
    const { Lost: lost, Of: of, Until } = brake;
    log.warn({ lost, of, holdMs: Until - storeTime }, 'many nodes lost at once: their tasks are not replaced yet');
  }
}
