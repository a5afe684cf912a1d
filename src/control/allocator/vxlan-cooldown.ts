import type { Instant } from '../../base/index.ts';
import {
  ADDRESS_REST_MS,
  type Cluster,
  chosenVxlanIds,
  INGRESS,
  type Network,
  type RestingVxlanIds,
  restsUntil,
} from '../../model/index.ts';
import type { Transaction, View } from '../../store/index.ts';
import { type Decision, settled } from '../runtime/worklist.ts';
import { heldBy } from './task-addresses.ts';

/**
 * The removal of a network that no service uses. Tasks of removed services may run on in it for as long as they take to stop, or their
 * node to be reached: its VXLAN ids rest until then, for with them another network's traffic would come to these tasks, and theirs to it.
 */
export function networkRemoval(view: View, network: Network, now: Instant): Transaction {
  const { ID: id, Allocated, Spec } = network;
  const Ids = chosenVxlanIds(Allocated?.Options);
  const cluster = view.cluster();
  const removal: Transaction = {
    preconditions: [
      { kind: 'exists', table: 'network', id },
      { kind: 'unused', table: 'network', id },
    ],
    changes: [{ kind: 'remove', table: 'network', id }],
  };
  if (Ids.length === 0 || cluster === undefined) return removal;
  const entry = {
    Network: id,
    Ids,
    Until: restsUntil(now),
    ...(Spec.Ingress === true && { IsIngress: true as const }),
  };
  const write = withResting(cluster, [...(cluster.Internal.RestingVxlanIds ?? []), entry]);
  return {
    preconditions: [...removal.preconditions, ...write.preconditions],
    changes: [...removal.changes, ...write.changes],
  };
}

/** Lets go of VXLAN ids of which no task is left. Looks every few seconds while there is one, up to the first that it finds. */
export function endVxlanRests(view: View, now: Instant): Decision {
  const cluster = view.cluster();
  const resting = cluster?.Internal.RestingVxlanIds ?? [];
  if (cluster === undefined || resting.length === 0) return settled;
  const work = { walked: 0 };
  let again = Number.POSITIVE_INFINITY;
  const kept = resting.filter((entry) => {
    if (entry.Until <= now && !isUsed(view, entry, now, work)) return false;
    again = Math.min(again, entry.Until > now ? entry.Until : now + ADDRESS_REST_MS);
    return true;
  });
  const transactions = kept.length === resting.length ? [] : [withResting(cluster, kept)];
  return { transactions, walked: work.walked, again: kept.length === 0 ? undefined : again };
}

/** Whether a task is left that has an address in the network: one that has not ended, or did so a moment ago. */
function isUsed(
  view: View,
  { Network: id, IsIngress }: RestingVxlanIds,
  now: Instant,
  work: { walked: number },
): boolean {
  for (const { ServiceID, SpecVersion } of view.find('template', 'network', IsIngress === true ? INGRESS : id)) {
    for (const task of view.tasksOfService(ServiceID)) {
      work.walked++;
      if (task.Internal.SpecVersion !== SpecVersion) continue;
      if (heldBy(task, now).attachments.some(({ Network: held }) => held === id)) return true;
    }
  }
  return false;
}

function withResting(cluster: Cluster, resting: readonly RestingVxlanIds[]): Transaction {
  const { RestingVxlanIds: _before, ...internal } = cluster.Internal;
  const Internal = resting.length === 0 ? internal : { ...internal, RestingVxlanIds: resting };
  return {
    preconditions: [{ kind: 'revision', table: 'cluster', id: cluster.ID, revision: cluster.Internal.Revision }],
    changes: [{ kind: 'put', table: 'cluster', object: { ...cluster, Internal } }],
  };
}
