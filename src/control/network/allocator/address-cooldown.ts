import type { Instant } from '../../../base/index.ts';
import { cooldownEnd, type Network, type NetworkAttachment, type NetworkId } from '../../../model/index.ts';
import type { Change, Precondition, View } from '../../../store/index.ts';
import { unchanged } from '../../runtime/writes.ts';

/** Preconditions and changes to merge into one transaction. */
export interface Writes {
  readonly preconditions: readonly Precondition[];
  readonly changes: readonly Change[];
}

/** The networks that earlier decisions added cooldowns to. Those decisions share a view and are applied together. */
export type StagedNetworks = Map<NetworkId, Network>;

/**
 * Starts the reuse cooldown for IP addresses whose owner this transaction deletes.
 *
 * The cooldown is stored on the network, because the owner will no longer exist and a new leader must still honor it.
 * If `stagedNetworks` has a newer copy of a network, the write builds on that copy.
 */
export function cooldownWrites(
  view: View,
  attachments: Iterable<NetworkAttachment>,
  now: Instant,
  stagedNetworks: StagedNetworks = new Map(),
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
    const network = stagedNetworks.get(id) ?? view.get('network', id);
    if (network === undefined || addresses.length === 0) continue;
    const object = withCooldowns(network, addresses, now);
    stagedNetworks.set(id, object);
    preconditions.push(unchanged('network', network));
    changes.push({ kind: 'put', table: 'network', object });
  }
  return { preconditions, changes };
}

function withCooldowns(network: Network, addresses: readonly string[], now: Instant): Network {
  const unexpired = (network.Internal.Cooldowns ?? []).filter(({ Until }) => Until > now);
  const added = addresses.map((Address) => ({ Address, Until: cooldownEnd(now) }));
  return { ...network, Internal: { ...network.Internal, Cooldowns: [...unexpired, ...added] } };
}
