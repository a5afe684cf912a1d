import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { assert } from '../base/index.ts';
import { removeTree } from '../os/index.ts';
import { runBatch } from './command.ts';
import { labError } from './errors.ts';
import { type DaemonLaunchOptions, isUp, startDaemon } from './hosts.ts';
import { createNetwork, hasNetwork, removeNetwork, resetHostNetwork } from './network.ts';
import { checkDaemonSettings } from './plan/daemon.ts';
import { type Host, type Lab, type LabSpec, matchesSpec } from './plan/lab.ts';
import { hostPaths } from './plan/names.ts';
import { linkStateBatch, partitionBatch, waitForLinkBatches } from './plan/network.ts';
import { blockedPairs, describePartition } from './plan/partition.ts';
import { checkSimulatedWorkers } from './plan/simulated.ts';
import {
  isLabCommand,
  ownerPrefixes,
  powerOff,
  removeCgroups,
  startPortForwarder,
  stopDaemon,
  stopPortForwarder,
} from './processes.ts';
import { ensureSimulatedWorkers, stopSimulatedWorkers } from './simulated/launch.ts';
import { claimLab, listLabs, removeLabFiles, unmountBelow, writeLab } from './state.ts';
import { initSwarm, joinSwarm, waitForRejoin } from './swarm.ts';

export interface BuildOptions extends DaemonLaunchOptions {
  /** Cancels the operation. A partially built lab is removed, but a lab that already existed is kept. */
  readonly signal: AbortSignal;
  /** Called when `count` of `total` nodes have completed a step. */
  readonly onProgress: (
    step: 'network' | 'daemons' | 'swarm' | 'simulated workers',
    count: number,
    total: number,
  ) => void;
}

/**
 * Returns the requested lab with all hosts running. Creates the lab, or restarts its stopped hosts if it already
 * exists.
 *
 * @throws {RucheError} `lab-exists` if a lab with the same name has a different spec.
 */
export async function ensureLab(spec: LabSpec, options: BuildOptions): Promise<Lab> {
  checkSimulatedWorkers(spec);
  checkDaemonSettings(spec);
  if (spec.engine === 'docker' && spec.keepsImages === true) throw labError('lab-images-need-embedded');
  if (spec.separatesImages === true && spec.keepsImages === true) throw labError('lab-images-not-shared');
  const existing = (await listLabs()).find(({ name }) => name === spec.name);
  if (existing === undefined) return buildLab(spec, options);
  requireNoBuilder(existing);
  if (existing.builder !== undefined) {
    await removeLab(existing);
    return buildLab(spec, options);
  }
  if (!matchesSpec(existing, spec)) throw labError('lab-exists', { name: spec.name });
  await restartHosts(existing, existing.hosts, options, options.signal);
  await Promise.all(existing.hosts.map((host) => waitForRejoin(existing, host, options.signal)));
  await ensureSimulatedWorkers(existing, options);
  return existing;
}

/** Creates a lab and waits for its hosts to respond. On failure, it removes everything that it created. */
async function buildLab(spec: LabSpec, options: BuildOptions): Promise<Lab> {
  const lab = await claimLab(spec);
  try {
    // If the files of an earlier lab with this number were deleted manually, its processes and network may still exist.
    await removeRuntimeState(lab);
    await createNetwork(lab);
    options.onProgress('network', lab.hosts.length, lab.hosts.length);
    await startHosts(lab, options);
    await ensureSimulatedWorkers(lab, options);
    const { builder: _, ...built } = lab;
    await writeLab(built);
    await startPortForwarder(built);
    return built;
  } catch (error) {
    await removeLab(lab);
    throw error;
  }
}

/** Starts all daemons concurrently and forms the swarm around the first manager. One failure aborts all hosts. */
async function startHosts(lab: Lab, options: BuildOptions): Promise<void> {
  const failed = new AbortController();
  const signal = AbortSignal.any([options.signal, failed.signal]);
  const counts = { daemons: 0, swarm: 0 };
  const reportProgress = (step: keyof typeof counts) => options.onProgress(step, ++counts[step], lab.hosts.length);
  const [first, ...others] = lab.hosts;
  assert(first !== undefined, 'a lab must have at least one manager');
  const startFirstHost = async (): Promise<void> => {
    await startDaemon(lab, first, options, signal);
    reportProgress('daemons');
    if (!lab.isSwarm) return;
    await initSwarm(lab, first, signal);
    reportProgress('swarm');
  };
  const firstHostReady = startFirstHost();
  const startAndJoin = async (host: Host): Promise<void> => {
    await startDaemon(lab, host, options, signal);
    reportProgress('daemons');
    if (!lab.isSwarm) return;
    await firstHostReady;
    await joinSwarm(lab, host, first, signal);
    reportProgress('swarm');
  };
  const all = [firstHostReady, ...others.map(startAndJoin)].map((work) =>
    work.catch((error: unknown) => {
      // The other hosts abort with the same error.
      failed.abort(error);
      throw error;
    }),
  );
  await Promise.allSettled(all);
  signal.throwIfAborted();
}

/** Kills all processes of a lab and removes its resources. Also works on a partially built lab. */
export async function removeLab(lab: Lab): Promise<void> {
  await removeRuntimeState(lab);
  await removeLabFiles(lab);
}

async function removeRuntimeState(lab: Lab): Promise<void> {
  await stopPortForwarder(lab);
  await stopSimulatedWorkers(lab);
  const owners = await ownerPrefixes(lab, lab.hosts);
  await powerOff(lab, lab.hosts);
  await Promise.all([removeNetwork(lab), removeCgroups(owners)]);
  // Daemons on a Docker Engine register their network drivers here.
  for (const owner of owners) await rm(`/run/docker/plugins/${owner}.sock`, { force: true });
}

/** Simulates a power failure. The links go down first, so peers see no connection close. */
export async function killHosts(lab: Lab, hosts: readonly Host[]): Promise<void> {
  const running = hosts.filter((host) => !isOff(lab, host));
  if (hasNetwork(lab)) await Promise.all(running.map((host) => runBatch(linkStateBatch(lab, host, 'down'))));
  await powerOff(lab, hosts);
  await Promise.all(hosts.map((host) => markOff(lab, host)));
}

/** Kills hosts and empties their disks. They start again as machines that belong to no cluster. */
export async function wipeHosts(lab: Lab, hosts: readonly Host[]): Promise<void> {
  await killHosts(lab, hosts);
  for (const host of hosts) {
    const { directory, state, docker, srv } = hostPaths(lab, host);
    await unmountBelow(directory);
    for (const path of [state, docker, srv]) await removeTree(path);
    // The host's cgroups are named after the real path of this directory.
    await mkdir(state, { mode: 0o700 });
  }
}

/**
 * Starts the given hosts with their existing state, skipping those that are running. After a reboot of the machine, it
 * first recreates the lab's network.
 *
 * @returns The hosts that were started.
 */
export async function restartHosts(
  lab: Lab,
  hosts: readonly Host[],
  launch: DaemonLaunchOptions,
  signal?: AbortSignal,
): Promise<readonly Host[]> {
  if (!hasNetwork(lab)) {
    await removeNetwork(lab);
    await createNetwork(lab);
  }
  const down = (await getHostStates(lab))
    .filter(({ host, isUp }) => !isUp && hosts.includes(host))
    .map(({ host }) => host);
  await Promise.all(
    down.map(async (host) => {
      if (isOff(lab, host)) await resetVolatileState(lab, host);
      await runBatch(linkStateBatch(lab, host, 'up'));
      await Promise.all(waitForLinkBatches(lab, host).map(runBatch));
      await startDaemon(lab, host, launch, signal);
    }),
  );
  await startPortForwarder(lab);
  return down;
}

/** Restarts the daemons with the current binary, waiting for each to rejoin in turn. Containers keep running. */
export async function upgradeHosts(lab: Lab, hosts: readonly Host[], launch: DaemonLaunchOptions): Promise<void> {
  for (const host of hosts) {
    await stopDaemon(lab, host);
    await restartHosts(lab, [host], launch);
    await waitForRejoin(lab, host);
  }
}

/**
 * Partitions the hosts into groups that cannot reach each other, replacing any previous partition. Passing fewer than
 * two groups heals the partition.
 */
export async function partitionLab(lab: Lab, groups: readonly (readonly Host[])[], isOneWay: boolean): Promise<void> {
  await runBatch(partitionBatch(lab, blockedPairs(groups, isOneWay)));
  const { partition: _, ...unpartitioned } = lab;
  await writeLab(
    groups.length < 2 ? unpartitioned : { ...unpartitioned, partition: describePartition(groups, isOneWay) },
  );
}

export interface HostState {
  readonly host: Host;
  readonly isUp: boolean;
  /** The host's current swarm role, if it reports one. */
  readonly role?: Host['role'];
}

/** Checks which of the lab's daemons are responding. */
export function getHostStates(lab: Lab): Promise<HostState[]> {
  return Promise.all(lab.hosts.map(async (host) => ({ host, isUp: await isUp(hostPaths(lab, host).socket) })));
}

/** Throws if another process is still building the lab, because that process would continue to modify it. */
export function requireNoBuilder({ name, builder }: Lab): void {
  if (builder !== undefined && isLabCommand(builder)) throw labError('lab-being-built', { name, pid: builder });
}

/** Marks a host as powered off and changes its boot ID, so that its next daemon detects a reboot. */
async function markOff(lab: Lab, host: Host): Promise<void> {
  const { directory, bootIdFile, off } = hostPaths(lab, host);
  await mkdir(directory, { recursive: true, mode: 0o755 });
  await writeFile(off, '');
  await writeFile(bootIdFile, `${randomUUID()}\n`);
}

function isOff(lab: Lab, host: Host): boolean {
  return existsSync(hostPaths(lab, host).off);
}

/**
 * Clears the state that a real host loses in a reboot: mounted secrets, links and firewall rules. The host stays marked
 * as off until this completes.
 */
async function resetVolatileState(lab: Lab, host: Host): Promise<void> {
  const { docker, run, off } = hostPaths(lab, host);
  // Kill anything that `lab exec` started while the host was off. It would otherwise be orphaned in the deleted network
  // namespace.
  await powerOff(lab, [host]);
  await resetHostNetwork(lab, host);
  await unmountBelow(run);
  await unmountBelow(docker);
  await rm(run, { recursive: true, force: true });
  await rm(off);
}
