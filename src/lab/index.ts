/**
 * A cluster of several hosts on one machine: real daemons, each in a network namespace with its own address, name and capacity.
 * - All that a lab makes follows from its record (`plan/`), which is written first and removed last: a lab that was cut short at any
 *   moment is found and removed whole.
 * - `plan/` is pure and says what is made; the files here carry it out, in few batches.
 * - Drives the daemons as people do, over their API. Holds nothing while it runs: no process of its own stays.
 */

export { labError } from './errors.ts';
export type { DaemonSource } from './hosts.ts';
export {
  type BuildOptions,
  type HostState,
  killHosts,
  partLab,
  raiseLab,
  removeLab,
  renewHosts,
  requireNoBuilder,
  restartHosts,
  statesOf,
} from './lab.ts';
export { hostCommand } from './plan/daemon.ts';
export { type Host, hostOf, hostsOf, type Lab, type LabWish, parseSize, requireName } from './plan/lab.ts';
export { addressOf, fileOf, KEPT_IMAGES, pathsOf } from './plan/names.ts';
export { parseGroups } from './plan/partition.ts';
export { requireMachine } from './prerequisites.ts';
export { cutPower } from './processes.ts';
export { findLab, followLab, listLabs } from './state.ts';
export { roleOf } from './swarm.ts';
