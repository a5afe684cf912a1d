import { type Dirent, readdirSync, readFileSync, readlinkSync, rmdirSync } from 'node:fs';
import { open, readdir, realpath } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { ownerName } from '../node/index.ts';
import {
  errorCode,
  findHelperProcesses,
  helperProgram,
  killNow,
  releaseHelper,
  startHelperProcess,
  waitUntilReady,
} from '../os/index.ts';
import { labError } from './errors.ts';
import type { Host, Lab } from './plan/lab.ts';
import { hostNamespace, hostPaths, labDirectory, labRecordFile } from './plan/names.ts';

const CGROUPS = '/sys/fs/cgroup';
/** Killed processes are not children of this process, so their exit is detected by polling. */
const POLL_MS = 10;
const MAX_ATTEMPTS = 1_000;
/** Allows 35 s, because a daemon may take up to 30 s to shut down. */
const MAX_STOP_ATTEMPTS = 3_500;

/** Returns the prefix that each host's daemon uses to name its tasks' cgroups and network namespaces. */
export async function ownerPrefixes(lab: Lab, hosts: readonly Host[]): Promise<string[]> {
  return Promise.all(
    hosts.map(async (host) => {
      const { state } = hostPaths(lab, host);
      // The daemon derives its prefix from the real path. If the directory is missing, the daemon never started and
      // created nothing.
      return ownerName(await realpath(state).catch(() => state));
    }),
  );
}

/**
 * Kills everything on these hosts, as a power failure would: the daemon, containers, and processes started by `lab
 * exec`. Monitors are killed before their containers, so that no exit status is recorded.
 */
export async function powerOff(lab: Lab, hosts: readonly Host[]): Promise<void> {
  const namespaces = hosts.map((host) => hostNamespace(lab, host));
  await killAll(await ownerPrefixes(lab, hosts), namespaces);
}

/** Kills the containers and monitors of the stopped daemon with this prefix, and removes their cgroups. */
export async function killContainers(owner: string): Promise<void> {
  await killAll([owner], []);
  await removeCgroups([owner]);
}

async function killAll(owners: readonly string[], namespaces: readonly string[]): Promise<void> {
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const found = [
      ...(await pidsInNamespaces(namespaces)),
      ...pidsInCgroups(owners, '-monitors'),
      ...pidsInCgroups(owners, ''),
    ];
    for (const pid of found) killNow(pid);
    if (found.length === 0) return;
    await delay(POLL_MS);
  }
  throw labError('lab-command-failed', { command: 'kill', reason: 'lab processes are still running after SIGKILL' });
}

/** Stops a host's daemon with SIGTERM, as an init system would, and waits for it to exit. */
export async function stopDaemon(lab: Lab, host: Host): Promise<void> {
  const { configuration } = hostPaths(lab, host);
  const all = await pidsInNamespaces([hostNamespace(lab, host)]);
  const daemons = all.filter((pid) => readCmdline(pid).includes(configuration));
  for (const pid of daemons) ignoreMissing(() => process.kill(pid, 'SIGTERM'));
  for (let attempt = 0; daemons.some((pid) => readCmdline(pid).includes(configuration)); attempt++) {
    if (attempt === MAX_STOP_ATTEMPTS)
      throw labError('lab-command-failed', {
        command: 'kill',
        reason: `timed out waiting for the daemon on ${host.name} to stop`,
      });
    await delay(POLL_MS);
  }
}

function readCmdline(pid: number): readonly string[] {
  return (ignoreMissing(() => readFileSync(`/proc/${pid}/cmdline`, 'utf8')) ?? '').split('\0');
}

/** Starts the process that forwards the lab's published ports, unless it is running. It exits with the lab. */
export async function startPortForwarder(lab: Lab): Promise<void> {
  if ((await findHelperProcesses('lab-ports', labRecordFile(lab))).length > 0) return;
  const log = await open(`${labDirectory(lab)}/ports.log`, 'a', 0o600);
  try {
    const options = { args: [labRecordFile(lab)], env: process.env, detached: true, stderr: log.fd } as const;
    const child = startHelperProcess(helperProgram('lab-ports'), options);
    await waitUntilReady('lab-ports', child);
    releaseHelper(child);
  } finally {
    await log.close();
  }
}

export async function stopPortForwarder(lab: Lab): Promise<void> {
  for (const pid of await findHelperProcesses('lab-ports', labRecordFile(lab))) killNow(pid);
}

/** Returns whether the PID belongs to a running `lab` command. The PID of a lab's builder may have been reused. */
export function isLabCommand(pid: number): boolean {
  return readCmdline(pid).includes('lab');
}

/** Returns the PIDs of the processes in any of these network namespaces. */
async function pidsInNamespaces(names: readonly string[]): Promise<number[]> {
  const lines = ignoreMissing(() => readFileSync('/proc/self/mountinfo', 'utf8')) ?? '';
  const networks = new Set(
    lines.split('\n').flatMap((line) => {
      const [, , , root, path = ''] = line.split(' ');
      return names.some((name) => path === `/run/netns/${name}`) ? [root] : [];
    }),
  );
  if (networks.size === 0) return [];
  const pids = (await readdir('/proc')).filter((name) => /^\d+$/.test(name));
  // Even root may be denied access to the namespace links of some unrelated processes.
  const networkOf = (pid: string) => ignoreMissing(() => readlinkSync(`/proc/${pid}/ns/net`), ['EACCES']);
  return pids.filter((pid) => networks.has(networkOf(pid))).map(Number);
}

/** Returns the PIDs of the processes in the cgroups of the daemons with these prefixes. */
function pidsInCgroups(owners: readonly string[], suffix: string): number[] {
  return findCgroups(owners, [suffix]).flatMap(pidsInCgroupTree);
}

function pidsInCgroupTree(directory: string): number[] {
  const text = ignoreMissing(() => readFileSync(join(directory, 'cgroup.procs'), 'utf8')) ?? '';
  const own = text
    .split('\n')
    .map(Number)
    .filter((pid) => pid > 0);
  return [...own, ...subdirectories(directory).flatMap(pidsInCgroupTree)];
}

/** Removes the cgroups of daemons whose processes have exited. */
export async function removeCgroups(owners: readonly string[]): Promise<void> {
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const remaining = findCgroups(owners, ['', '-monitors']);
    if (remaining.length === 0) return;
    if (attempt > 0) await delay(POLL_MS);
    for (const directory of remaining) removeCgroup(directory);
  }
  throw labError('lab-command-failed', { command: 'rmdir', reason: "the lab's cgroups are still in use" });
}

/** Ignores EBUSY, because a killed process may remain in its cgroup briefly. */
function removeCgroup(directory: string): void {
  for (const child of subdirectories(directory)) removeCgroup(child);
  ignoreMissing(() => rmdirSync(directory), ['EBUSY']);
}

/** Searches every hierarchy. cgroup v1 has several, and cgroup v2 has one. */
function findCgroups(owners: readonly string[], suffixes: readonly string[]): string[] {
  const names = new Set(owners.flatMap((owner) => suffixes.map((suffix) => `${owner}${suffix}`)));
  return [CGROUPS, ...subdirectories(CGROUPS)].flatMap((hierarchy) =>
    subdirectories(hierarchy).filter((directory) => names.has(directory.slice(hierarchy.length + 1))),
  );
}

function subdirectories(directory: string): string[] {
  const entries: Dirent[] = ignoreMissing(() => readdirSync(directory, { withFileTypes: true })) ?? [];
  return entries.filter((entry) => entry.isDirectory()).map(({ name }) => join(directory, name));
}

/** Runs an operation on a process or cgroup. Returns `undefined` if it no longer exists. */
function ignoreMissing<T>(operation: () => T, extraIgnoredCodes: readonly string[] = []): T | undefined {
  try {
    return operation();
  } catch (error) {
    if (['ENOENT', 'ESRCH', 'ENODEV', ...extraIgnoredCodes].includes(String(errorCode(error)))) return undefined;
    throw error;
  }
}
