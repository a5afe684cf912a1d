import { newOverlaps } from '../control/index.ts';
import { newVolumeNotice } from '../model/index.ts';
import type { ManagerLog } from '../replication/index.ts';
import type { Commit, View } from '../store/index.ts';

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
