import { epochAfter } from '../../../src/manager/index.ts';
import { WALL_START } from '../virtual/index.ts';
import type { Backup, Host } from '../world/host.ts';
import type { World } from '../world/world.ts';

/** Nothing where the machine has no manager at work, or that ends over it. */
export function makeBackup(world: World, host: Host): undefined {
  const manager = world.daemon(host)?.manager;
  if (manager?.view().cluster() === undefined) return;
  const { index } = manager.view();
  Array.fromAsync(manager.state(), (chunk) => Uint8Array.from(chunk)).then((chunks) => {
    world.backup = { index, chunks };
  });
}

/** What a person does whose cluster has lost its majority. What this gives starts the other managers' machines again, as workers. */
export function goOnAlone(world: World, survivor: Host, backup: Backup | undefined): (() => void) | undefined {
  if (!survivor.isManager) return undefined;
  const all = [...world.hosts.values()];
  const managers = all.filter(({ isManager }) => isManager);
  for (const host of managers) {
    world.kill(host, { tellsPeers: true });
    host.disturb(survivor.calmFrom);
    host.isManager = host === survivor;
  }
  survivor.survival = { epoch: epochAfter(1, WALL_START + world.timeline.now / 1000), backup };
  world.start(survivor);
  return () => {
    for (const host of managers) world.start(host);
  };
}
