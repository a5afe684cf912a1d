import { isLeftBehind } from '../../../src/control/index.ts';
import { nextEpoch } from '../../../src/manager/index.ts';
import { copyHolderOf } from '../../../src/model/index.ts';
import { WALL_START } from '../virtual/index.ts';
import { copyKey, generationKey } from '../world/cluster-data.ts';
import type { Backup, Host } from '../world/host.ts';
import type { World } from '../world/world.ts';
import { cleanUpFormerNode } from './lifecycle.ts';

/**
 * Takes a backup of the host's manager state. Does nothing if no manager is running there or if it exits during the
 * backup.
 */
export function takeBackup(world: World, host: Host): undefined {
  const manager = world.daemon(host)?.manager;
  if (manager?.view().cluster() === undefined) return;
  const { index } = manager.view();
  const records = [...manager.view().list('volumeRecord')];
  const nodeIds = Array.from(manager.view().list('node'), ({ ID }) => ID);
  Array.fromAsync(manager.state(), (chunk) => Uint8Array.from(chunk)).then((chunks) => {
    world.backup = { index, chunks, records, nodeIds };
  });
}

/**
 * Simulates an operator running `--force-new-cluster` after quorum is lost. Returns a function that restarts the other
 * managers as workers.
 */
export function forceNewCluster(world: World, remaining: Host, backup: Backup | undefined): (() => void) | undefined {
  if (!remaining.isManager) return undefined;
  if (backup !== undefined) expectOlderState(world, backup);
  const all = [...world.hosts.values()];
  const formerIds = backup?.nodeIds.filter((id) => all.every(({ nodeId }) => nodeId !== id)) ?? [];
  for (const id of formerIds) cleanUpFormerNode(world, id, { mayForce: true });
  const managers = all.filter(({ isManager }) => isManager);
  for (const host of managers) {
    world.kill(host, { resetsConnections: true });
    host.markFaultyUntil(remaining.faultFreeFrom);
    host.isManager = host === remaining;
  }
  remaining.forceNewCluster = { epoch: nextEpoch(1, WALL_START + world.timeline.now / 1000), backup };
  world.start(remaining);
  return () => {
    for (const host of managers) world.start(host);
  };
}

/**
 * Excuses what no node can know once the store has gone back to a backup. If the data has left its node since, and that
 * node has not been told, tasks can start with its volume again. `data-survives` checks that they do not while
 * another holder can object.
 */
function expectOlderState(world: World, { records }: Backup): void {
  const { acknowledged, lastEntries, releasedCopies } = world.data;
  world.data.isStoreOlder = true;
  const current = [...(world.view()?.list('volumeRecord') ?? [])];
  for (const [name, entries] of acknowledged) {
    const [restored, forgotten] = [records, current].map((list) =>
      list.find((record) => record.Name === name && !isLeftBehind(record)),
    );
    const disk = world.hostOf(restored?.NodeID)?.data;
    if (restored !== undefined && (restored.NodeID === forgotten?.NodeID || disk?.isSuperseded(name))) continue;
    const onDisk = new Set(disk?.volumes.get(name)?.entries);
    acknowledged.set(
      name,
      entries.filter((entry) => onDisk.has(entry)),
    );
  }

  // The store can give a forgotten generation to other data.
  for (const key of lastEntries.keys()) if (!records.map(generationKey).includes(key)) lastEntries.delete(key);

  for (const record of records) {
    const holder = world.hostOf(copyHolderOf(record));
    const copy = holder?.data.standbyCopyOf(record.ID);
    if (holder !== undefined && (copy === undefined || copy.trashedAt !== undefined))
      releasedCopies.add(copyKey(holder.nodeId, record.ID));
  }
}
