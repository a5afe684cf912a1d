import { nextEpoch } from '../../../src/manager/index.ts';
import { WALL_START } from '../virtual/index.ts';
import type { Backup, Host } from '../world/host.ts';
import type { World } from '../world/world.ts';

/**
 * Takes a backup of the host's manager state. Does nothing if no manager is running there or if it exits during the
 * backup.
 */
export function takeBackup(world: World, host: Host): undefined {
  const manager = world.daemon(host)?.manager;
  if (manager?.view().cluster() === undefined) return;
  const { index } = manager.view();
  Array.fromAsync(manager.state(), (chunk) => Uint8Array.from(chunk)).then((chunks) => {
    world.backup = { index, chunks };
  });
}

/**
 * Simulates an operator running `--force-new-cluster` after quorum is lost. Returns a function that restarts the other
 * managers as workers.
 */
export function forceNewCluster(world: World, remaining: Host, backup: Backup | undefined): (() => void) | undefined {
  if (!remaining.isManager) return undefined;
  const all = [...world.hosts.values()];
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
