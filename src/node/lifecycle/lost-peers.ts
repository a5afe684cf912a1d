import type { Clock } from '../../base/index.ts';
import type { Node, NodeId } from '../../model/index.ts';
import type { Peers } from '../../rpc/index.ts';
import type { Commit } from '../../store/index.ts';

/** What a node may take to read that it was removed, or to come again with its new certificate, ms. */
const LAST_WORDS_MS = 500;

/**
 * Closes the connections of nodes that a commit removed, or that are no managers any more, and those with a certificate that was replaced: what
 * is open on them was allowed before.
 */
export function disconnectLost(
  { changes }: Commit,
  peers: Pick<Peers, 'disconnect' | 'disconnectRefused'>,
  clock: Clock,
): void {
  for (const changed of changes) {
    if (changed.table !== 'node' || changed.before === undefined) continue;
    const nodeId = changed.id as NodeId; // of the table of nodes
    const { before, after } = changed;
    if (after === undefined)
      clock.after(LAST_WORDS_MS, () => peers.disconnect(nodeId, 'the node was removed from the swarm'));
    else if (before.Internal.Role === 'manager' && after.Internal.Role === 'worker')
      peers.disconnect(nodeId, 'the node is no manager any more');
    else if (isOneReplaced(before, after)) clock.after(LAST_WORDS_MS, () => peers.disconnectRefused(nodeId));
  }
}

/** The same for what a snapshot changed. */
export function reconsiderSoon(peers: Pick<Peers, 'reconsider'>, clock: Clock): void {
  clock.after(LAST_WORDS_MS, () => peers.reconsider());
}

function isOneReplaced({ Internal: { Certificates: before = [] } }: Node, { Internal: after }: Node): boolean {
  if (before === after.Certificates) return false;
  const listed = new Set(after.Certificates?.map(({ Fingerprint }) => Fingerprint));
  return before.some(({ Fingerprint }) => !listed.has(Fingerprint));
}
