import { unreachable } from '../../../src/base/index.ts';
import { isLeftBehind } from '../../../src/control/index.ts';
import { copyHolderOf, taskIdOf } from '../../../src/model/index.ts';
import { simulatedError } from '../../support/engine/simulated/errors.ts';
import type { Fault } from '../plan/fault.ts';
import { type Micros, ms, type Process, randomStream, withProbability } from '../virtual/index.ts';
import { findDataHost } from '../workload/data.ts';
import { generationKey } from '../world/cluster-data.ts';
import { describeHardware } from '../world/hardware.ts';
import type { Host } from '../world/host.ts';
import { UNREADY_DURATION } from '../world/prober.ts';
import type { World } from '../world/world.ts';
import { isRoutine, leaveSwarm, rejoinWithVolumes, restartDaemon } from './lifecycle.ts';
import { forceNewCluster, takeBackup } from './recovery.ts';

/** A lost message stalls its connection. Both ends can take this long to detect the stall. */
const LOSS_DETECTION_TIME: Micros = ms(5_000);

/** Injects a fault into its target hosts and reverts it when its duration has passed. */
export function applyFault(world: World, fault: Fault): void {
  const hosts = resolveTargets(world, fault.node);
  if (hosts.length === 0) world.count('fault matched no host');
  for (const host of hosts) injectFault(world, host, fault);
}

/**
 * Resolves a fault target to hosts. The target is a list of host names, the current leader, a quorum of managers, all
 * workers, or the primary or the standby of the database.
 */
function resolveTargets(world: World, name: string): readonly Host[] {
  const leader = world.leader();
  if (name === 'leader') return leader === undefined ? [] : [leader];
  const all = [...world.hosts.values()];
  if (name === 'allWorkers') return all.filter((host) => !host.isManager);
  if (name === 'quorum') {
    const managers = all.filter((host) => host.isManager);
    const others = managers.filter((host) => host !== leader);
    const count = Math.floor(managers.length / 2) + 1;
    if (managers.length > 1) world.count('branch quorum lost');
    return [...(leader === undefined ? [] : [leader]), ...others].slice(0, count);
  }
  return name.split(',').flatMap((hostName) => world.host(hostName) ?? findDataHost(world, hostName) ?? []);
}

function injectFault(world: World, host: Host, fault: Fault): void {
  const { kind, node: _target, ...parameters } = fault;
  const node = host.name;
  world.count(`fault ${kind}`);
  world.trace.record(node, `fault ${kind} ${JSON.stringify(parameters)}`);
  for (const observer of world.observers) observer.onFault?.(host, fault);
  const duration: Micros = 'forMs' in fault ? ms(fault.forMs) : 0;
  if (kind !== 'startsHang') host.otherFaultsUntil = Math.max(host.otherFaultsUntil, world.timeline.now + duration);
  if (isRoutine(world, fault)) host.markBusyUntil(world.timeline.now + duration);
  else host.markFaultyUntil(world.timeline.now + duration + (kind === 'loss' ? LOSS_DETECTION_TIME : 0));
  const revert = startFault(world, host, fault, duration);
  if (revert === undefined) return;
  world.timeline.after(duration, () => {
    world.trace.record(node, `fault ${kind} ended`);
    revert();
  });
}

/** Starts the fault. Returns the function that reverts it, if there is one. */
function startFault(world: World, host: Host, fault: Fault, duration: Micros): (() => void) | undefined {
  const { link, engine, diskFaults } = host;
  switch (fault.kind) {
    case 'crash':
      world.kill(host, { resetsConnections: true });
      return () => world.start(host);
    case 'restart':
    case 'upgrade':
      return restartDaemon(world, host, duration, fault.kind === 'upgrade');
    case 'renew':
      world.daemon(host)?.renewCertificate(fault.count);
      return undefined;
    case 'leave':
      return leaveSwarm(world, host);
    case 'lock':
      host.isLocked = true;
      return () => {
        host.isLocked = false;
        world.start(host);
      };
    case 'rejoin':
      return rejoinWithVolumes(world, host, fault.after);
    case 'shutdown':
      return shutDownHost(world, host, duration);
    case 'powerLoss':
      return losePower(world, host);
    case 'diskImage':
      host.data.saveImage();
      return undefined;
    case 'olderDisk':
      return restoreOlderDisk(world, host);
    case 'powerLossInSync':
      diskFaults.syncTriggers.set(fault.point, {
        isAfter: fault.isAfter,
        fire: () => {
          world.count(`branch power lost during ${fault.point} sync`);
          host.markFaultyUntil(world.timeline.now + duration);
          const revert = losePower(world, host);
          if (revert !== undefined) world.timeline.after(duration, revert);
        },
      });
      return undefined;
    case 'pause':
      return pauseThreads(world.daemon(host)?.threads ?? []);
    case 'busy': {
      const daemon = world.daemon(host);
      return pauseThreads(daemon === undefined ? [] : [daemon.process]);
    }
    case 'slow': {
      const threads = world.daemon(host)?.threads ?? [];
      for (const thread of threads) thread.setExtraDelay(ms(fault.byMs));
      return () => {
        for (const thread of threads) thread.setExtraDelay(0);
      };
    }
    case 'throttle': {
      const mainThread = world.daemon(host)?.process;
      mainThread?.setCallbackCost(ms(fault.byMs));
      return () => mainThread?.setCallbackCost(0);
    }
    case 'partition':
      link.partitionedUntil = Math.max(link.partitionedUntil, world.timeline.now + duration);
      return undefined;
    case 'managerPartition':
      return partitionManagers(world, host, fault);
    case 'disconnect':
      world.network.disconnect(link);
      world.members.disconnect(link);
      return undefined;
    case 'loss':
      link.lossProbability = fault.fraction;
      return () => {
        link.lossProbability = 0;
      };
    case 'delay':
      link.extraLatency = ms(fault.byMs);
      return () => {
        link.extraLatency = 0;
      };
    case 'duplicate':
      link.duplicateProbability = fault.fraction;
      return () => {
        link.duplicateProbability = 0;
      };
    case 'engineFails':
      failNext(host, fault);
      return undefined;
    case 'engineDown':
    case 'engineHangs':
      if (!host.hasPower) return undefined;
      engine.setAvailability(fault.kind === 'engineDown' ? 'down' : 'hangs');
      return () => {
        if (host.hasPower) engine.setAvailability('up');
      };
    case 'startsHang':
      return host.startGate.close();
    case 'unhealthy':
      for (const container of engine.containers()) {
        const random = randomStream(world.scenario.seed, `unhealthy ${container.name} at ${world.timeline.now}`);
        if (!withProbability(random, fault.fraction)) continue;
        container.setHealth('unhealthy');
        const taskId = taskIdOf(container.create.Labels);
        if (taskId !== undefined) host.unreadyUntil.set(taskId, world.timeline.now + UNREADY_DURATION);
      }
      return undefined;
    case 'engineDropsEvents':
      host.eventFilter.isDropping = true;
      return () => {
        host.eventFilter.isDropping = false;
      };
    case 'registryDown':
    case 'registryHangs':
      engine.registry = fault.kind === 'registryDown' ? 'down' : 'hangs';
      return () => {
        engine.registry = 'up';
      };
    case 'reduceResources':
      engine.description = describeHardware(host.name, fault.fraction);
      return () => {
        engine.description = describeHardware(host.name);
      };
    case 'clockJump':
      host.wallOffsetMs += fault.byMs;
      return undefined;
    case 'diskSlow':
      diskFaults.extraLatency = ms(fault.byMs);
      return () => {
        diskFaults.extraLatency = 0;
      };
    case 'diskHangs':
      diskFaults.hangs++;
      return () => {
        diskFaults.hangs--;
        if (diskFaults.hangs === 0) for (const resume of diskFaults.blockedSyncs.splice(0)) resume();
      };
    case 'diskFull':
      host.disk.faults = { ...host.disk.faults, capacityBytes: host.disk.usedBytes };
      return () => {
        const { capacityBytes: _capacity, ...faults } = host.disk.faults;
        host.disk.faults = faults;
      };
    case 'diskFails':
      host.disk.faults = { ...host.disk.faults, failSync: 'batch' };
      return undefined;
    case 'poolDead':
      return killDisk(host);
    case 'poolReadOnly':
      host.data.pool.readOnlyFaults++;
      return () => host.data.pool.readOnlyFaults--;
    case 'poolErrors':
      host.data.pool.errorCount++;
      return () => host.data.pool.errorCount--;
    case 'poolFull':
      host.data.pool.fullUntil = host.wall() + fault.forMs;
      return undefined;
    case 'backup':
      return takeBackup(world, host);
    case 'forceNewCluster':
      return forceNewCluster(world, host, undefined);
    case 'restore':
      return world.backup && forceNewCluster(world, host, world.backup);
    default:
      return unreachable(fault);
  }
}

function killDisk({ data, agentFile }: Host): () => void {
  const reopenPool = data.pool.disk.close();
  const reopenFile = agentFile.disk.close();
  return () => {
    reopenPool();
    reopenFile();
  };
}

function pauseThreads(threads: readonly Process[]): () => void {
  for (const thread of threads) thread.pause();
  return () => {
    for (const thread of threads) thread.resume();
  };
}

function partitionManagers(
  world: World,
  host: Host,
  { by, isBidirectional }: Extract<Fault, { kind: 'managerPartition' }>,
) {
  const other = world.host(by);
  if (other === undefined) return undefined;
  other.markFaultyUntil(host.faultFreeFrom);
  world.count(isBidirectional ? 'branch two-way manager partition' : 'branch one-way manager partition');
  const reverts = [world.members.block(host.nodeId, other.nodeId)];
  if (isBidirectional) reverts.push(world.members.block(other.nodeId, host.nodeId));
  return () => {
    for (const revert of reverts) revert();
  };
}

function shutDownHost(world: World, host: Host, downtime: Micros): undefined {
  const daemon = world.daemon(host);
  if (daemon === undefined) return;
  const switchOff = () => {
    host.markFaultyUntil(world.timeline.now + downtime);
    host.otherFaultsUntil = Math.max(host.otherFaultsUntil, world.timeline.now + downtime);
    const boot = losePower(world, host);
    if (boot !== undefined) world.timeline.after(downtime, boot);
  };
  void daemon.process.receive(daemon.handOver()).then(() => world.stop(host, switchOff));
}

function losePower(world: World, host: Host): (() => void) | undefined {
  if (!host.hasPower) return undefined;
  // Peers get no connection reset and must detect the failure by timeout.
  world.kill(host, { resetsConnections: false });
  host.losePower();
  return () => {
    host.powerOn();
    world.start(host);
  };
}

function restoreOlderDisk(world: World, host: Host): (() => void) | undefined {
  const boot = losePower(world, host);
  if (boot === undefined) return undefined;
  return () => {
    const { acknowledged, lastEntries, lostWithDisk } = world.data;
    // The trash counts too, because an older state of the cluster can make its generation the current one again.
    const entriesOnDisk = () => {
      const written = host.data.describeDisk().filter(({ key }) => !host.data.pool.snapshots.get(key)?.isReceived);
      return new Set(written.flatMap(({ entries }) => entries));
    };
    const before = entriesOnDisk();
    host.data.restoreImage();
    for (const entry of before.difference(entriesOnDisk())) lostWithDisk.add(entry);
    for (const record of world.view()?.find('volumeRecord', 'node', host.nodeId) ?? []) {
      const onDisk = new Set(host.data.volumes.get(record.Name)?.entries);
      lastEntries.delete(generationKey(record));
      if (isLeftBehind(record)) continue;
      // A task may start without the later writes only if no standby can tell it about them.
      const holder = copyHolderOf(record);
      const copied = new Set(holder && world.data.reach(holder)?.data.standbyCopyOf(record.ID)?.entries);
      const kept = acknowledged.get(record.Name)?.filter((entry) => onDisk.has(entry) || copied.has(entry));
      acknowledged.set(record.Name, kept ?? []);
    }
    boot();
  };
}

function failNext({ engine }: Host, fault: Extract<Fault, { kind: 'engineFails' }>): void {
  const text = `simulated failure of ${fault.operation}`;
  for (let count = 0; count < fault.count; count++) {
    const error = fault.isOutage ? simulatedError('simulated-outage') : simulatedError('simulated-error', { text });
    engine.failNext(fault.operation, error);
  }
}
