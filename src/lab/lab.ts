import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { assert } from '../base/index.ts';
import { runBatch } from './command.ts';
import { labError } from './errors.ts';
import { type DaemonSource, isUp, startDaemon } from './hosts.ts';
import { hasNetwork, makeNetwork, removeNetwork, renewNetwork } from './network.ts';
import { type Host, isWished, type Lab, type LabWish } from './plan/lab.ts';
import { pathsOf } from './plan/names.ts';
import { cableBatch, partitionBatch, passingBatches } from './plan/network.ts';
import { partedPairs, partitionText } from './plan/partition.ts';
import {
  cutPower,
  isLabCommand,
  ownersOf,
  removeGroups,
  startPortForwarder,
  stopDaemon,
  stopPortForwarder,
} from './processes.ts';
import { claimLab, forgetLab, listLabs, unmountBelow, writeLab } from './state.ts';
import { initSwarm, joinSwarm, untilBack } from './swarm.ts';

export interface BuildOptions extends DaemonSource {
  /** Ends it: a lab that was begun is taken down, one that was there before stays. */
  readonly signal: AbortSignal;
  /** Told what is done: of `total` hosts `count` are so far. */
  readonly onProgress: (step: 'network' | 'daemons' | 'swarm', count: number, total: number) => void;
}

/**
 * Gives the lab that is asked for, with all hosts up: makes it, or starts what is down where it is there already. Refuses when there is
 * another one of that name.
 */
export async function raiseLab(wish: LabWish, options: BuildOptions): Promise<Lab> {
  const there = (await listLabs()).find(({ name }) => name === wish.name);
  if (there === undefined) return buildLab(wish, options);
  requireNoBuilder(there);
  if (there.builder !== undefined) {
    await removeLab(there);
    return buildLab(wish, options);
  }
  if (!isWished(there, wish)) throw labError('lab-exists', { name: wish.name });
  await restartHosts(there, there.hosts, options, options.signal);
  await Promise.all(there.hosts.map((host) => untilBack(there, host, options.signal)));
  return there;
}

/** Makes a lab whose hosts answer, or leaves nothing of it. */
async function buildLab(wish: LabWish, options: BuildOptions): Promise<Lab> {
  const lab = await claimLab(wish);
  try {
    // Whoever removed a lab's files by hand has left the rest.
    await clear(lab);
    await makeNetwork(lab);
    options.onProgress('network', lab.hosts.length, lab.hosts.length);
    await startHosts(lab, options);
    const { builder: _, ...built } = lab;
    await writeLab(built);
    await startPortForwarder(built);
    return built;
  } catch (error) {
    await removeLab(lab);
    throw error;
  }
}

/** Starts all daemons at once; the swarm begins with the first that is to manage it. When one fails none goes on. */
async function startHosts(lab: Lab, options: BuildOptions): Promise<void> {
  const failed = new AbortController();
  const signal = AbortSignal.any([options.signal, failed.signal]);
  const counts = { daemons: 0, swarm: 0 };
  const count = (step: keyof typeof counts) => options.onProgress(step, ++counts[step], lab.hosts.length);
  const [first, ...others] = lab.hosts;
  assert(first !== undefined, 'a lab has a manager');
  const begin = async (): Promise<void> => {
    await startDaemon(lab, first, options, signal);
    count('daemons');
    if (!lab.isSwarm) return;
    await initSwarm(lab, first, signal);
    count('swarm');
  };
  const begun = begin();
  const follow = async (host: Host): Promise<void> => {
    await startDaemon(lab, host, options, signal);
    count('daemons');
    if (!lab.isSwarm) return;
    await begun;
    await joinSwarm(lab, host, first, signal);
    count('swarm');
  };
  const all = [begun, ...others.map(follow)].map((work) =>
    work.catch((error: unknown) => {
      // The others fail for this reason.
      failed.abort(error);
      throw error;
    }),
  );
  await Promise.allSettled(all);
  signal.throwIfAborted();
}

/** Ends all that runs in a lab and removes all that it made, however much there is of it. */
export async function removeLab(lab: Lab): Promise<void> {
  await clear(lab);
  await forgetLab(lab);
}

async function clear(lab: Lab): Promise<void> {
  await stopPortForwarder(lab);
  const owners = await ownersOf(lab, lab.hosts);
  await cutPower(lab, lab.hosts);
  await Promise.all([removeNetwork(lab), removeGroups(owners)]);
}

/** Hosts end in one moment, and nobody hears from them that they do. */
export async function killHosts(lab: Lab, hosts: readonly Host[]): Promise<void> {
  const running = hosts.filter((host) => !isOff(lab, host));
  if (hasNetwork(lab)) await Promise.all(running.map((host) => runBatch(cableBatch(lab, host, 'down'))));
  await cutPower(lab, hosts);
  await Promise.all(hosts.map((host) => markOff(lab, host)));
}

/** Starts hosts with what they had before; those that run are left alone. After a reboot it makes the lab's network first. */
export async function restartHosts(
  lab: Lab,
  hosts: readonly Host[],
  source: DaemonSource,
  signal?: AbortSignal,
): Promise<readonly Host[]> {
  if (!hasNetwork(lab)) {
    await removeNetwork(lab);
    await makeNetwork(lab);
  }
  const down = (await statesOf(lab)).filter(({ host, isUp }) => !isUp && hosts.includes(host)).map(({ host }) => host);
  await Promise.all(
    down.map(async (host) => {
      if (isOff(lab, host)) await boot(lab, host);
      await runBatch(cableBatch(lab, host, 'up'));
      await Promise.all(passingBatches(lab, host).map(runBatch));
      await startDaemon(lab, host, source, signal);
    }),
  );
  await startPortForwarder(lab);
  return down;
}

/** Starts the daemons of hosts anew, with this version of Ruche, each when the one before is back; what they run runs on. */
export async function renewHosts(lab: Lab, hosts: readonly Host[], source: DaemonSource): Promise<void> {
  for (const host of hosts) {
    await stopDaemon(lab, host);
    await restartHosts(lab, [host], source);
    await untilBack(lab, host);
  }
}

/** Parts hosts into groups that do not reach each other, in place of how they were parted before; one group or none: all reach all. */
export async function partLab(lab: Lab, groups: readonly (readonly Host[])[], isOneWay: boolean): Promise<void> {
  await runBatch(partitionBatch(lab, partedPairs(groups, isOneWay)));
  const { partition: _, ...whole } = lab;
  await writeLab(groups.length < 2 ? whole : { ...whole, partition: partitionText(groups, isOneWay) });
}

export interface HostState {
  readonly host: Host;
  readonly isUp: boolean;
  /** In its swarm; absent where it tells none. */
  readonly role?: Host['role'];
}

export function statesOf(lab: Lab): Promise<HostState[]> {
  return Promise.all(lab.hosts.map(async (host) => ({ host, isUp: await isUp(pathsOf(lab, host).socket) })));
}

/** Refuses to change a lab that another process is building: it would go on with it. */
export function requireNoBuilder({ name, builder }: Lab): void {
  if (builder !== undefined && isLabCommand(builder)) throw labError('lab-being-built', { name, pid: builder });
}

/** Notes that the power of a host was cut: its next daemon finds a machine that was restarted. */
async function markOff(lab: Lab, host: Host): Promise<void> {
  const { directory, bootIdFile, off } = pathsOf(lab, host);
  await mkdir(directory, { recursive: true, mode: 0o755 });
  await writeFile(off, '');
  await writeFile(bootIdFile, `${randomUUID()}\n`);
}

function isOff(lab: Lab, host: Host): boolean {
  return existsSync(pathsOf(lab, host).off);
}

/** Takes from a host that is off what a machine has in its memory: secrets, links and rules. It is off until all of that is done. */
export async function boot(lab: Lab, host: Host): Promise<void> {
  const { run, off } = pathsOf(lab, host);
  // What `lab exec` began there meanwhile would stay in a network that nobody finds any more.
  await cutPower(lab, [host]);
  await renewNetwork(lab, host);
  await unmountBelow(run);
  await rm(run, { recursive: true, force: true });
  await rm(off);
}
