import type { Instant } from '../../../base/index.ts';
import {
  ADDRESS_COOLDOWN_MS,
  type Cluster,
  cooldownEnd,
  INGRESS,
  type Network,
  requestedVxlanIds,
  type VxlanIdCooldown,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { type Decision, settled } from '../../runtime/worklist.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { ownedAddresses } from './task-addresses.ts';

/**
 * Returns the transaction that removes an unused network and starts the cooldown of its VXLAN IDs.
 *
 * Tasks of removed services may keep running until they stop or their node is reachable again. Reusing the IDs before
 * then would mix their traffic with that of another network.
 */
export function networkRemoval(view: View, network: Network, now: Instant): Transaction {
  const { ID: id, Allocated, Spec } = network;
  const Ids = requestedVxlanIds(Allocated?.Options);
  const cluster = view.cluster();
  const keys = Spec.Ingress === true ? [id, INGRESS] : [id];
  const removal: Transaction = {
    preconditions: [
      { kind: 'exists', table: 'network', id },
      ...keys.map((key) => ({ kind: 'unused', table: 'network', id: key }) as const),
    ],
    changes: [{ kind: 'remove', table: 'network', id }],
  };
  if (Ids.length === 0 || cluster === undefined) return removal;
  const entry = {
    Network: id,
    Ids,
    Subnets: (Allocated?.IPAM.Config ?? []).flatMap(({ Subnet }) => Subnet ?? []),
    Until: cooldownEnd(now),
    ...(Spec.Ingress === true && { IsIngress: true as const }),
  };
  const write = withCooldowns(cluster, [...(cluster.Internal.VxlanIdCooldowns ?? []), entry]);
  return {
    preconditions: [...removal.preconditions, ...write.preconditions],
    changes: [...removal.changes, ...write.changes],
  };
}

/**
 * Releases the VXLAN IDs of removed networks that have no tasks left. Otherwise it checks again every few seconds; each
 * scan stops at the first remaining task.
 */
export function expireVxlanCooldowns(view: View, now: Instant): Decision {
  const cluster = view.cluster();
  const cooldowns = cluster?.Internal.VxlanIdCooldowns ?? [];
  if (cluster === undefined || cooldowns.length === 0) return settled;
  const work = { scanned: 0 };
  let recheckAt = Number.POSITIVE_INFINITY;
  const remaining = cooldowns.filter((entry) => {
    if (entry.Until <= now && !isUsed(view, entry, now, work)) return false;
    recheckAt = Math.min(recheckAt, entry.Until > now ? entry.Until : now + ADDRESS_COOLDOWN_MS);
    return true;
  });
  const transactions = remaining.length === cooldowns.length ? [] : [withCooldowns(cluster, remaining)];
  return { transactions, scanned: work.scanned, recheckAt: remaining.length === 0 ? undefined : recheckAt };
}

/** Returns whether any task still owns an address in the network, including addresses in cooldown. */
function isUsed(
  view: View,
  { Network: id, IsIngress }: VxlanIdCooldown,
  now: Instant,
  work: { scanned: number },
): boolean {
  for (const { ServiceID, SpecVersion } of view.find('template', 'network', IsIngress === true ? INGRESS : id)) {
    for (const task of view.tasksOfService(ServiceID)) {
      work.scanned++;
      if (task.Internal.SpecVersion !== SpecVersion) continue;
      if (ownedAddresses(task, now).attachments.some(({ Network: networkId }) => networkId === id)) return true;
    }
  }
  return false;
}

function withCooldowns(cluster: Cluster, cooldowns: readonly VxlanIdCooldown[]): Transaction {
  const { VxlanIdCooldowns: _before, ...internal } = cluster.Internal;
  const Internal = cooldowns.length === 0 ? internal : { ...internal, VxlanIdCooldowns: cooldowns };
  return putIfUnchanged('cluster', { ...cluster, Internal });
}
