import { type Dirent, readdirSync, readFileSync, readlinkSync, rmdirSync } from 'node:fs';
import { open, readdir, realpath } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { ownerOf } from '../node/index.ts';
import {
  findHelperProcesses,
  helperProgram,
  killNow,
  releaseHelper,
  startHelperProcess,
  waitUntilReady,
} from '../os/index.ts';
import { labError } from './errors.ts';
import type { Host, Lab } from './plan/lab.ts';
import { directoryOf, fileOf, namespaceOf, pathsOf } from './plan/names.ts';
import { codeOf } from './state.ts';

const CGROUPS = '/sys/fs/cgroup';
/** The kernel tells nobody when a killed process has gone: it is asked. */
const POLL_MS = 10;
const TRIES = 1_000;
/** A daemon gives itself 30 s to stop. */
const STOP_TRIES = 3_500;

/** What the daemon of a host names its tasks' control groups and network namespaces by. */
export async function ownersOf(lab: Lab, hosts: readonly Host[]): Promise<string[]> {
  return Promise.all(
    hosts.map(async (host) => {
      const { state } = pathsOf(lab, host);
      // The daemon goes by the real path; one that never started has made nothing.
      return ownerOf(await realpath(state).catch(() => state));
    }),
  );
}

/**
 * Ends all that runs on these hosts at once, as a power cut would: the daemon, containers, what `lab exec` began. Monitors go before
 * their containers, so that nobody notes an exit.
 */
export async function cutPower(lab: Lab, hosts: readonly Host[]): Promise<void> {
  const owners = await ownersOf(lab, hosts);
  const namespaces = hosts.map((host) => namespaceOf(lab, host));
  for (let tries = 0; tries < TRIES; tries++) {
    const found = [...(await inNamespaces(namespaces)), ...inGroups(owners, '-monitors'), ...inGroups(owners, '')];
    for (const pid of found) killNow(pid);
    if (found.length === 0) return;
    await delay(POLL_MS);
  }
  throw labError('lab-command-failed', { command: 'kill', why: 'processes of the lab do not end' });
}

/** Ends the daemon of a host as an init system would. */
export async function stopDaemon(lab: Lab, host: Host): Promise<void> {
  const { configuration } = pathsOf(lab, host);
  const all = await inNamespaces([namespaceOf(lab, host)]);
  const daemons = all.filter((pid) => argumentsOf(pid).includes(configuration));
  for (const pid of daemons) ifThere(() => process.kill(pid, 'SIGTERM'));
  for (let tries = 0; daemons.some((pid) => argumentsOf(pid).includes(configuration)); tries++) {
    if (tries === STOP_TRIES)
      throw labError('lab-command-failed', { command: 'kill', why: `the daemon of ${host.name} does not stop` });
    await delay(POLL_MS);
  }
}

function argumentsOf(pid: number): readonly string[] {
  return (ifThere(() => readFileSync(`/proc/${pid}/cmdline`, 'utf8')) ?? '').split('\0');
}

/** Starts the process that forwards the lab's published ports, unless it is already running. It exits when the lab is removed. */
export async function startPortForwarder(lab: Lab): Promise<void> {
  if ((await findHelperProcesses('lab-ports', fileOf(lab))).length > 0) return;
  const log = await open(`${directoryOf(lab)}/ports.log`, 'a', 0o600);
  try {
    const options = { args: [fileOf(lab)], env: process.env, detached: true, stderr: log.fd } as const;
    const child = startHelperProcess(helperProgram('lab-ports'), options);
    await waitUntilReady('lab-ports', child);
    releaseHelper(child);
  } finally {
    await log.close();
  }
}

export async function stopPortForwarder(lab: Lab): Promise<void> {
  for (const pid of await findHelperProcesses('lab-ports', fileOf(lab))) killNow(pid);
}

/** Whether a process that began a lab is still at it: its number may be another's by now. */
export function isLabCommand(pid: number): boolean {
  return argumentsOf(pid).includes('lab');
}

/** Processes whose network is that of one of these hosts. */
async function inNamespaces(names: readonly string[]): Promise<number[]> {
  const lines = ifThere(() => readFileSync('/proc/self/mountinfo', 'utf8')) ?? '';
  const networks = new Set(
    lines.split('\n').flatMap((line) => {
      const [, , , root, path = ''] = line.split(' ');
      return names.some((name) => path === `/run/netns/${name}`) ? [root] : [];
    }),
  );
  if (networks.size === 0) return [];
  const pids = (await readdir('/proc')).filter((name) => /^\d+$/.test(name));
  // The networks of some strangers may be closed to us, whoever we are.
  const networkOf = (pid: string) => ifThere(() => readlinkSync(`/proc/${pid}/ns/net`), ['EACCES']);
  return pids.filter((pid) => networks.has(networkOf(pid))).map(Number);
}

/** Processes in the control groups that daemons with these names made. */
function inGroups(owners: readonly string[], ending: string): number[] {
  return groupsOf(owners, [ending]).flatMap(processesBelow);
}

function processesBelow(directory: string): number[] {
  const text = ifThere(() => readFileSync(join(directory, 'cgroup.procs'), 'utf8')) ?? '';
  const own = text
    .split('\n')
    .map(Number)
    .filter((pid) => pid > 0);
  return [...own, ...below(directory).flatMap(processesBelow)];
}

/** Removes the control groups of daemons whose processes have ended. */
export async function removeGroups(owners: readonly string[]): Promise<void> {
  for (let tries = 0; tries < TRIES; tries++) {
    const left = groupsOf(owners, ['', '-monitors']);
    if (left.length === 0) return;
    if (tries > 0) await delay(POLL_MS);
    for (const directory of left) removeGroup(directory);
  }
  throw labError('lab-command-failed', { command: 'rmdir', why: 'control groups of the lab are still in use' });
}

/** A process that was killed may be in its group for a moment more. */
function removeGroup(directory: string): void {
  for (const child of below(directory)) removeGroup(child);
  ifThere(() => rmdirSync(directory), ['EBUSY']);
}

/** In every hierarchy: version 1 of control groups has several, version 2 one. */
function groupsOf(owners: readonly string[], endings: readonly string[]): string[] {
  const wanted = new Set(owners.flatMap((owner) => endings.map((ending) => `${owner}${ending}`)));
  return [CGROUPS, ...below(CGROUPS)].flatMap((hierarchy) =>
    below(hierarchy).filter((directory) => wanted.has(directory.slice(hierarchy.length + 1))),
  );
}

function below(directory: string): string[] {
  const entries: Dirent[] = ifThere(() => readdirSync(directory, { withFileTypes: true })) ?? [];
  return entries.filter((entry) => entry.isDirectory()).map(({ name }) => join(directory, name));
}

/** What is asked of processes and groups that may go at any moment; nothing when they have. */
function ifThere<T>(ask: () => T, alsoPassedOver: readonly string[] = []): T | undefined {
  try {
    return ask();
  } catch (error) {
    if (['ENOENT', 'ESRCH', 'ENODEV', ...alsoPassedOver].includes(String(codeOf(error)))) return undefined;
    throw error;
  }
}
