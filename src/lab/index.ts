/**
 * Runs a multi-node cluster on one machine. Each lab host is a real daemon in a network namespace with its own address,
 * hostname and capacity.
 * - Every resource of a lab is derived from its record, which is written first and removed last. A lab that was
 *   interrupted at any point can therefore be found and removed completely.
 * - `plan/` contains pure functions that describe the resources. The files in this directory apply those plans in a few
 *   batches.
 * - The lab drives the daemons through their public API. No supervisor process stays running, only the daemons and a
 *   port forwarder.
 * - `simulated/` contains workers that have no host. They use the real protocol, and each process runs a pool of them.
 */

export { serveDashboard } from './dashboard/server.ts';
export { labError } from './errors.ts';
export type { DaemonLaunchOptions } from './hosts.ts';
export {
  ensureLab,
  getHostStates,
  type HostState,
  killHosts,
  partitionLab,
  removeLab,
  requireNoBuilder,
  restartHosts,
  upgradeHosts,
  wipeHosts,
} from './lab.ts';
export { hostCommand, withOwnSrv } from './plan/daemon.ts';
export { findHost, type Host, type Lab, type LabSpec, parseSize, planHosts, requireName } from './plan/lab.ts';
export { hostPaths, labHostAddress, RETAINED_IMAGES_DIRECTORY } from './plan/names.ts';
export { parseGroups } from './plan/partition.ts';
export { SIMULATED_LABEL } from './plan/simulated.ts';
export { checkPrerequisites } from './prerequisites.ts';
export { powerOff } from './processes.ts';
export { fetchPoolStatuses, POOL_COMMAND } from './simulated/launch.ts';
export { type PoolStatus, runPool } from './simulated/pool.ts';
export { findLab, listLabs, watchLab } from './state.ts';
export { fetchRole } from './swarm.ts';
