import { existsSync } from 'node:fs';
import type { LabSwarm } from '../../test/support/lab-swarm.ts';
import { statOf } from './process-stat.ts';

/** Returns the CPU time of a host's daemon and helpers, including the programs that they have run. */
export async function cpuMsOf(swarm: LabSwarm, host: string): Promise<number> {
  const pids = await swarm.hostPids(host);
  const stats = pids.flatMap((pid) => (existsSync(`/proc/${pid}`) ? statOf(pid) : []));
  return stats.reduce((sum, { cpuMs, childrenCpuMs }) => sum + cpuMs + childrenCpuMs, 0);
}
