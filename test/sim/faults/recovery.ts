import { isLeftBehind } from '../../../src/control/index.ts';
import { nextEpoch } from '../../../src/manager/index.ts';
import type { View } from '../../../src/store/index.ts';
import { ms, WALL_START } from '../virtual/index.ts';
import { generationKey } from '../world/cluster-data.ts';
import type { Backup, Host } from '../world/host.ts';
import type { World } from '../world/world.ts';
import { cleanUpFormerNode } from './lifecycle.ts';

/** The tasks of a forgotten state have stopped this long after the restore of an older one. */
const RESTORE_TIME = ms(30_000);

function describeVolumes(view: View): string {
  const places = Array.from(view.list('volumeRecord'), (record) => `${generationKey(record)} ${isLeftBehind(record)}`);
  return places.sort().join();
}

/**
 * Takes a backup of the host's manager state. Does nothing if no manager is running there or if it exits during the
 * backup.
 */
export function takeBackup(world: World, host: Host): undefined {
  const manager = world.daemon(host)?.manager;
  if (manager?.view().cluster() === undefined) return;
  const { index } = manager.view();
  const volumes = describeVolumes(manager.view());
  const nodeIds = Array.from(manager.view().list('node'), ({ ID }) => ID);
  Array.fromAsync(manager.state(), (chunk) => Uint8Array.from(chunk)).then((chunks) => {
    world.backup = { index, chunks, volumes, nodeIds };
  });
}

/**
 * Simulates an operator running `--force-new-cluster` after quorum is lost. Returns a function that restarts the other
 * managers as workers.
 */
export function forceNewCluster(world: World, remaining: Host, backup: Backup | undefined): (() => void) | undefined {
  if (!remaining.isManager) return undefined;
  const view = world.view();
  if (backup !== undefined) world.data.isStoreOlder = true;
  // A user who restores a state from before a failover, a move or a reset goes back to the data of that state.
  if (backup !== undefined && (view === undefined || describeVolumes(view) !== backup.volumes)) {
    for (const name of world.data.acknowledged.keys())
      world.data.discardedUntil.set(name, world.timeline.now + RESTORE_TIME);
    world.data.lastEntries.clear();
  }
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
