import type { Instant } from '../../base/index.ts';
import { type Network, type NetworkAttachment, type NetworkId, restsUntil } from '../../model/index.ts';
import type { Change, Precondition, View } from '../../store/index.ts';

/** Writes that go into one transaction. */
export interface Writes {
  readonly preconditions: readonly Precondition[];
  readonly changes: readonly Change[];
}

/** Networks as they were written to let addresses rest, by decisions on one view that are to be applied together. */
export type Rested = Map<NetworkId, Network>;

/**
 * Lets addresses rest whose owner is deleted with this very transaction, so that nothing else would say that they were in use a
 * moment ago. Written into their networks: a new leader finds it there. What `rested` has of a network is built upon.
 */
export function restOf(
  view: View,
  attachments: Iterable<NetworkAttachment>,
  now: Instant,
  rested: Rested = new Map(),
): Writes {
  const byNetwork = new Map<NetworkId, string[]>();
  for (const { Network: id, Addresses } of attachments) {
    const addresses = byNetwork.get(id) ?? [];
    addresses.push(...Addresses);
    byNetwork.set(id, addresses);
  }
  const preconditions: Precondition[] = [];
  const changes: Change[] = [];
  for (const [id, addresses] of byNetwork) {
    const network = rested.get(id) ?? view.get('network', id);
    if (network === undefined || addresses.length === 0) continue;
    const object = withResting(network, addresses, now);
    rested.set(id, object);
    preconditions.push({ kind: 'revision', table: 'network', id, revision: network.Internal.Revision });
    changes.push({ kind: 'put', table: 'network', object });
  }
  return { preconditions, changes };
}

function withResting(network: Network, addresses: readonly string[], now: Instant): Network {
  const old = (network.Internal.Resting ?? []).filter(({ Until }) => Until > now);
  const fresh = addresses.map((Address) => ({ Address, Until: restsUntil(now) }));
  return { ...network, Internal: { ...network.Internal, Resting: [...old, ...fresh] } };
}
