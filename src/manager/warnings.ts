import { addressUsage, addressWarning, NEARLY_FULL, newOverlaps } from '../control/index.ts';
import { type NetworkId, newVolumeNotice } from '../model/index.ts';
import type { ManagerLog } from '../replication/index.ts';
import type { Changed, Commit, View } from '../store/index.ts';

/** The maximum number of networks listed in one log event. */
const MAX_LOGGED_OVERLAPS = 5;

/**
 * Logs a warning when a node gains a host address or route that overlaps the subnet of an existing network. Containers
 * on that network cannot reach the overlapping destinations. Nothing is rejected or moved, because an operator must
 * decide which of the two to change.
 */
export function warnOnSubnetOverlaps({ changes }: Commit, view: View, log: ManagerLog): void {
  for (const { table, before, after } of changes) {
    if (table !== 'node' || after?.Description?.Internal === before?.Description?.Internal || after === undefined)
      continue;
    const found = newOverlaps(view, before, after);
    if (found.length === 0) continue;
    const overlaps = found
      .slice(0, MAX_LOGGED_OVERLAPS)
      .map(({ network, subnet, description }) => `${description} overlaps ${network} (${subnet})`);
    log.warn(
      { nodeId: after.ID, node: after.Description?.Hostname, overlaps, count: found.length },
      'node overlaps networks',
    );
  }
}

/** Logs a warning when so many nodes were lost at once that the eviction of their tasks is paused. */
export function warnOnEvictionPause({ changes, storeTime }: Commit, log: ManagerLog): void {
  for (const { table, before, after } of changes) {
    const pause = table === 'cluster' ? after?.Internal.EvictionPause : undefined;
    if (pause === undefined || table !== 'cluster' || pause === before?.Internal.EvictionPause) continue;
    const { Lost: lost, Total: total, Until } = pause;
    log.warn({ lost, total, pauseMs: Until - storeTime }, 'many nodes were lost at once; task eviction is paused');
  }
}

const VOLUME_EVENTS = {
  waiting: 'task is waiting for the node that has its volumes',
  moved: 'task moved away from its local volumes',
  'stop-first': 'stopping the old task first to keep its replacement with its volumes',
} as const;

/** Logs a warning when a task waits for the node that has its local volumes, or moves away from that node. */
export function warnOnVolumeAffinity({ changes }: Commit, log: ManagerLog): void {
  for (const { table, before, after } of changes) {
    if (table !== 'task' || after === undefined) continue;
    const notice = newVolumeNotice(before, after);
    if (notice === undefined) continue;
    const { Kind, ServiceName: service, Hostname: dataNode, Volumes: volumes, Message: detail } = notice;
    log.warn({ service, slot: after.Slot, taskId: after.ID, dataNode, volumes, detail }, VOLUME_EVENTS[Kind]);
  }
}

/** The share of a network's addresses below which its warnings are reset. The gap keeps churn from repeating them. */
const RECOVERED = 0.7;

/** Logs one warning when a network becomes nearly full, and another when it runs out of IP addresses. */
export class AddressWarnings {
  readonly #logged = new Map<NetworkId, 'nearly full' | 'full'>();

  onCommit({ changes }: Commit, view: View, log: ManagerLog): void {
    const ids = new Set<NetworkId>();
    for (const changed of changes) for (const id of networksAffectedBy(changed)) ids.add(id);
    for (const id of ids) {
      const network = view.get('network', id);
      const usage = network && addressUsage(view, network);
      if (network === undefined || usage === undefined || usage.used < usage.capacity * RECOVERED) {
        this.#logged.delete(id);
        continue;
      }
      const level = usage.used >= usage.capacity ? 'full' : 'nearly full';
      const logged = this.#logged.get(id);
      if (usage.used < usage.capacity * NEARLY_FULL || logged === level || logged === 'full') continue;
      this.#logged.set(id, level);
      const fields = { network: network.Spec.Name, ...usage, detail: addressWarning(view, network) };
      log.warn(fields, level === 'full' ? 'network has run out of addresses' : 'network is running out of addresses');
    }
  }
}

/** Returns the networks in which a change may have taken or released an address. */
function networksAffectedBy({ table, id, before, after }: Changed): readonly NetworkId[] {
  if (table === 'task') return (after ?? before)?.NetworksAttachments?.map(({ Network }) => Network) ?? [];
  if (table === 'node') return (after ?? before)?.Internal.Attachments?.map(({ Network }) => Network) ?? [];
  if (table === 'service') return (after ?? before)?.Endpoint?.VirtualIPs?.map(({ NetworkID }) => NetworkID) ?? [];
  return table === 'network' ? [id as NetworkId] : [];
}
