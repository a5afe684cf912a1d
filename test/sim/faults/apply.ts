import { unreachable } from '../../../src/base/index.ts';
import { engineError } from '../../../src/engine/index.ts';
import type { Fault } from '../plan/fault.ts';
import { happens, type Micros, ms, type Process, streamOf } from '../virtual/index.ts';
import { hardwareOf } from '../world/hardware.ts';
import type { Host } from '../world/host.ts';
import { versionAfter } from '../world/versions.ts';
import type { World } from '../world/world.ts';
import { goOnAlone, makeBackup } from './recovery.ts';

/** After a lost message nothing arrives on its connection any more, and so long nobody may know. */
const LOSS_NOTICED: Micros = ms(5_000);

/** Does to a machine what a fault says, and takes it back when its time is over. */
export function applyFault(world: World, fault: Fault): void {
  const hosts = hostsOf(world, fault.node);
  if (hosts.length === 0) world.count('fault on no machine');
  for (const host of hosts) strike(world, host, fault);
}

/** The machine of that name, or those that are the leader's, those of most managers, or those of all workers at present. */
function hostsOf(world: World, name: string): readonly Host[] {
  const leader = world.leader();
  if (name === 'leader') return leader === undefined ? [] : [leader];
  const all = [...world.hosts.values()];
  if (name === 'allWorkers') return all.filter((host) => !host.isManager);
  if (name === 'majority') {
    const managers = all.filter((host) => host.isManager);
    const others = managers.filter((host) => host !== leader);
    const count = Math.floor(managers.length / 2) + 1;
    if (managers.length > 1) world.count('branch majority lost');
    return [...(leader === undefined ? [] : [leader]), ...others].slice(0, count);
  }
  return name.split(',').flatMap((one) => world.host(one) ?? []);
}

function strike(world: World, host: Host, fault: Fault): void {
  const { kind, node: _named, ...facts } = fault;
  const node = host.name;
  world.count(`fault ${kind}`);
  world.trace.note(node, `fault ${kind} ${JSON.stringify(facts)}`);
  const lasts: Micros = 'forMs' in fault ? ms(fault.forMs) : 0;
  host.disturb(world.timeline.now + lasts + (kind === 'loss' ? LOSS_NOTICED : 0));
  const over = befall(world, host, fault, lasts);
  if (over === undefined) return;
  world.timeline.after(lasts, () => {
    world.trace.note(node, `fault ${kind} over`);
    over();
  });
}

/** Begins the fault; what it gives is called at its end. */
function befall(world: World, host: Host, fault: Fault, lasts: Micros): (() => void) | undefined {
  const { link, engine, diskTraits } = host;
  switch (fault.kind) {
    case 'crash':
      world.kill(host, { tellsPeers: true });
      return () => world.start(host);
    case 'restart':
    case 'upgrade': {
      const version = fault.kind === 'upgrade' ? versionAfter(world, host) : host.runs;
      world.stop(host, () => {
        host.runs = version;
        host.disturb(world.timeline.now + lasts);
        world.timeline.after(lasts, () => world.start(host));
      });
      return undefined;
    }
    case 'powerLoss':
      return losePower(world, host);
    case 'powerLossInSync':
      diskTraits.ambushes.set(fault.point, {
        isAfter: fault.isAfter,
        strike: () => {
          world.count(`branch power lost in the sync of a ${fault.point}`);
          host.disturb(world.timeline.now + lasts);
          const over = losePower(world, host);
          if (over !== undefined) world.timeline.after(lasts, over);
        },
      });
      return undefined;
    case 'pause':
      return stand(world.daemon(host)?.threads ?? []);
    case 'busy': {
      const daemon = world.daemon(host);
      return stand(daemon === undefined ? [] : [daemon.process]);
    }
    case 'slow': {
      const threads = world.daemon(host)?.threads ?? [];
      for (const thread of threads) thread.slow(ms(fault.byMs));
      return () => {
        for (const thread of threads) thread.slow(0);
      };
    }
    case 'partition':
      link.heldUntil = Math.max(link.heldUntil, world.timeline.now + lasts);
      return undefined;
    case 'unheard':
      return unheard(world, host, fault);
    case 'cut':
      world.network.cut(link);
      world.members.cut(link);
      return undefined;
    case 'loss':
      link.lossShare = fault.share;
      return () => {
        link.lossShare = 0;
      };
    case 'late':
      link.lateness = ms(fault.byMs);
      return () => {
        link.lateness = 0;
      };
    case 'double':
      link.doubleShare = fault.share;
      return () => {
        link.doubleShare = 0;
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
    case 'unhealthy':
      for (const container of engine.containers()) {
        const random = streamOf(world.scenario.seed, `unhealthy ${container.name} at ${world.timeline.now}`);
        if (happens(random, fault.share)) container.setHealth('unhealthy');
      }
      return undefined;
    case 'engineMute':
      host.muteness.isMute = true;
      return () => {
        host.muteness.isMute = false;
      };
    case 'registryDown':
    case 'registryHangs':
      engine.registry = fault.kind === 'registryDown' ? 'down' : 'hangs';
      return () => {
        engine.registry = 'up';
      };
    case 'shrink':
      engine.description = hardwareOf(host.name, fault.share);
      return () => {
        engine.description = hardwareOf(host.name);
      };
    case 'clockJump':
      host.wallOffsetMs += fault.byMs;
      return undefined;
    case 'diskSlow':
      diskTraits.slowness = ms(fault.byMs);
      return () => {
        diskTraits.slowness = 0;
      };
    case 'diskHangs':
      diskTraits.hangs++;
      return () => {
        diskTraits.hangs--;
        if (diskTraits.hangs === 0) for (const goOn of diskTraits.held.splice(0)) goOn();
      };
    case 'diskFull':
      host.disk.faults = { ...host.disk.faults, capacityBytes: host.disk.usedBytes };
      return () => {
        const { capacityBytes: _full, ...faults } = host.disk.faults;
        host.disk.faults = faults;
      };
    case 'diskFails':
      host.disk.faults = { ...host.disk.faults, failSync: 'batch' };
      return undefined;
    case 'backup':
      return makeBackup(world, host);
    case 'survive':
      return goOnAlone(world, host, undefined);
    case 'restore':
      return world.backup && goOnAlone(world, host, world.backup);
    default:
      return unreachable(fault);
  }
}

function stand(threads: readonly Process[]): () => void {
  for (const thread of threads) thread.pause();
  return () => {
    for (const thread of threads) thread.resume();
  };
}

function unheard(world: World, host: Host, { by, areBothDeaf }: Extract<Fault, { kind: 'unheard' }>) {
  const other = world.host(by);
  if (other === undefined) return undefined;
  other.disturb(host.calmFrom);
  world.count(areBothDeaf ? 'branch managers apart' : 'branch manager heard by some only');
  const over = [world.members.silence(host.nodeId, other.nodeId)];
  if (areBothDeaf) over.push(world.members.silence(other.nodeId, host.nodeId));
  return () => {
    for (const end of over) end();
  };
}

function losePower(world: World, host: Host): (() => void) | undefined {
  if (!host.hasPower) return undefined;
  // Nobody is told: the other sides find out by themselves.
  world.kill(host, { tellsPeers: false });
  host.losePower();
  return () => {
    host.getPower();
    world.start(host);
  };
}

function failNext({ engine }: Host, fault: Extract<Fault, { kind: 'engineFails' }>): void {
  const text = `simulated failure of ${fault.operation}`;
  for (let count = 0; count < fault.count; count++) {
    const error = fault.isOutage ? engineError('simulated-outage') : engineError('simulated-refusal', { text });
    engine.failNext(fault.operation, error);
  }
}
