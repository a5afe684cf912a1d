import { existsSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';

const ROOT = '/sys/fs/cgroup';
/** The kernel's default, which `docker run --cpus` also uses. */
const PERIOD_MICROS = 100_000;

/** Moves all threads of a process into a new cgroup that may use this many CPUs. The caller removes the cgroup. */
export async function limitCpu(name: string, pid: number, cpus: number): Promise<void> {
  const isUnified = existsSync(`${ROOT}/cgroup.controllers`);
  const cgroup = isUnified ? `${ROOT}/${name}` : `${ROOT}/cpu/${name}`;
  const quotaMicros = Math.round(cpus * PERIOD_MICROS);
  await mkdir(cgroup);
  await writeFile(`${cgroup}/${isUnified ? 'cpu.max' : 'cpu.cfs_quota_us'}`, String(quotaMicros));
  await writeFile(`${cgroup}/cgroup.procs`, String(pid));
}
