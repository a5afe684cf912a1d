import { formerPrimaries } from '../plan/conntrack.ts';
import type { DesiredNetwork } from '../plan/desired-state.ts';
import type { LostTaskOptions } from './lost-tasks.ts';

/**
 * Resets the connections that reached a former primary through its service. Direct connections, such as those of the replication,
 * stay. Nothing is reset until there is a successor, so a slow probe breaks no connection. Never rejects.
 *
 * @param after The networks that the kernel now has.
 */
export async function resetFormerPrimaries(
  { resetter, log }: LostTaskOptions,
  before: readonly DesiredNetwork[],
  after: readonly DesiredNetwork[],
): Promise<void> {
  const affected = after.filter(({ primaries, nodeAddresses }) => primaries !== undefined && nodeAddresses.length > 0);
  const resets = affected.map(async (network) => {
    const previous = before.find(({ id }) => id === network.id);
    const addresses = formerPrimaries(previous, network);
    if (addresses.length === 0) return;
    const closed = await resetter.resetBalanced({ network, addresses });
    if (closed.length > 0)
      log.warn({ networkId: network.id, connections: closed.length }, 'reset the connections to a former primary');
    await resetter.resetRemoteEnds(closed);
  });
  await Promise.all(resets);
}
