import { readFileSync, readlinkSync } from 'node:fs';
import { open, readdir, realpath } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { containerPids, ownerName, tryRemoveContainerCgroups } from '../node/index.ts';
import {
  findHelperProcesses,
  helperProgram,
  ignoreMissing,
  killNow,
  releaseHelper,
  startHelperProcess,
  tryKillAll,
  waitUntilReady,
} from '../os/index.ts';
import { labError } from './errors.ts';
import type { Host, Lab } from './plan/lab.ts';
import { hostNamespace, hostPaths, labDirectory, labRecordFile } from './plan/names.ts';

/** Daemons are not children of this process, so their exit is detected by polling. */
const POLL_MS = 10;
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
  const owners = await ownerPrefixes(lab, hosts);
  const areGone = await tryKillAll(
    async () => [...(await pidsInNamespaces(namespaces)), ...containerPids(owners)],
    owners,
  );
  if (!areGone)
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

/** Removes the cgroups of daemons whose processes have exited. */
export async function removeCgroups(owners: readonly string[]): Promise<void> {
  if (!(await tryRemoveContainerCgroups(owners)))
    throw labError('lab-command-failed', { command: 'rmdir', reason: "the lab's cgroups are still in use" });
}
