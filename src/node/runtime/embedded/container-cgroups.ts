import { pidsInCgroups, tryRemoveCgroups } from '../../../os/index.ts';

const monitorCgroups = (owners: readonly string[]) => owners.map((owner) => `${owner}-monitors`);

/**
 * Returns the PIDs of the monitors and containers of the daemons with these prefixes (see `ownerName`). The monitors come
 * first, so that killing the processes in this order records no exit status.
 */
export function containerPids(owners: readonly string[]): number[] {
  return [...pidsInCgroups(monitorCgroups(owners)), ...pidsInCgroups(owners)];
}

/** Removes the cgroups of stopped daemons with these prefixes. Resolves to false if one stays in use. */
export function tryRemoveContainerCgroups(owners: readonly string[]): Promise<boolean> {
  return tryRemoveCgroups([...owners, ...monitorCgroups(owners)]);
}
