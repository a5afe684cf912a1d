import { messageOf } from '../../../src/base/index.ts';
import { nodeRemoval } from '../../../src/control/index.ts';
import type { NodeId } from '../../../src/model/index.ts';
import type { Fault } from '../plan/fault.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { Host } from '../world/host.ts';
import { nextVersion } from '../world/versions.ts';
import type { World } from '../world/world.ts';

/** The longest routine restart. The rest of the 15 s grace period is left for the shutdown and the new session. */
const MAX_ROUTINE_RESTART_MS = 8_000;

/** An operator who restarts one daemon at a time waits this long after each one. */
const RESTART_RECOVERY_TIME: Micros = ms(10_000);

/** An operator removes the former node of a rejoined host after this time, if its data has failed over, and else later by force. */
const CLEANUP_DELAY: Micros = ms(60_000);

const POLL_INTERVAL: Micros = ms(1_000);

/** Returns whether the fault is an operation that must restart no task if it starts now. */
export function isRoutine(world: World, fault: Fault): boolean {
  if (fault.kind === 'restart' || fault.kind === 'upgrade')
    return fault.forMs <= MAX_ROUTINE_RESTART_MS && world.timeline.now >= world.restartingUntil;
  return fault.kind === 'renew' || fault.kind === 'leave' || fault.kind === 'backup';
}

/** Stops the daemon gracefully, and starts it again `downtime` after it has exited. */
export function restartDaemon(world: World, host: Host, downtime: Micros, isUpgrade: boolean): undefined {
  const { timeline } = world;
  const version = isUpgrade ? nextVersion(world, host) : host.version;
  world.restartingUntil = Math.max(world.restartingUntil, timeline.now + downtime + RESTART_RECOVERY_TIME);
  world.stop(host, () => {
    host.version = version;
    host.markBusyUntil(timeline.now + downtime);
    timeline.after(downtime, () => world.start(host));
  });
}

/** Makes a worker leave the swarm. Does nothing on a manager, or if the daemon is not running. */
export function leaveSwarm(world: World, host: Host): undefined {
  const daemon = world.daemon(host);
  const { nodeId, name } = host;
  if (daemon === undefined || host.isManager || host.isLeaving) return;
  if (world.view()?.get('node', nodeId)?.Spec.Role !== 'worker') return;
  host.isLeaving = true;
  daemon.process.receive(daemon.leave()).then(
    () => {
      for (const observer of world.observers) observer.onLeft?.(host);
      world.count('branch node left');
      world.kill(host, { resetsConnections: true });
    },
    (error: unknown) => world.fail('stops-cleanly', `${name}: ${messageOf(error)}`),
  );
  const removeAndRejoin = (): void => {
    const view = world.daemon(host) === undefined ? world.view() : undefined;
    const node = view?.get('node', nodeId);
    if ((view !== undefined && node === undefined) || host.nodeId !== nodeId) {
      host.isLeaving = false;
      if (host.nodeId === nodeId) world.rejoin(host);
      return;
    }
    // A client may have promoted the node while it was leaving.
    if (node?.Spec.Role === 'manager') world.submit({ kind: 'role', node: name, to: 'worker' });
    else if (node !== undefined) world.submit({ kind: 'removeNode', node: name, rejoinAs: 'worker' });
    host.markBusyUntil(world.timeline.now + POLL_INTERVAL);
    world.timeline.after(POLL_INTERVAL, removeAndRejoin);
  };
  removeAndRejoin();
}

/** Plays an operator who removes a node whose host has another identity now. */
export function cleanUpFormerNode(world: World, id: NodeId, { mayForce }: { readonly mayForce: boolean }): void {
  const attempt = (isForced: boolean) => {
    const view = world.view();
    const former = view?.get('node', id);
    if (view !== undefined && former === undefined) return;
    world.timeline.after(CLEANUP_DELAY, () => attempt(mayForce));
    const leader = [...world.managers()].find((running) => running.host === world.leader());
    const hasData = [...(view?.find('volumeRecord', 'node', id) ?? [])].length > 0;
    if (former === undefined || leader === undefined || (hasData && !isForced)) return;
    void leader.process.receive(leader.manager.update((latest, now) => nodeRemoval(latest, former, isForced, now)));
  };
  world.timeline.after(CLEANUP_DELAY, () => attempt(false));
}

/** Takes a worker out of the swarm. Returns the function that joins it again as a new node. */
export function rejoinWithVolumes(
  world: World,
  host: Host,
  after: 'leave' | 'wipe' | 'reboot',
): (() => void) | undefined {
  const daemon = world.daemon(host);
  if (daemon === undefined || host.isManager) return undefined;
  const { nodeId: formerId } = host;
  const join = () => {
    // The end of another fault can have started the former node again.
    if (world.daemon(host) !== undefined) world.kill(host, { resetsConnections: true });
    host.isLocked = false;
    world.joinAsNewNode(host);
    host.markBusyUntil(world.timeline.now + CLEANUP_DELAY);
    // After a wipe, the old tasks still run, so the operator must not force the removal.
    cleanUpFormerNode(world, formerId, { mayForce: after !== 'wipe' });
  };
  if (after !== 'leave') {
    world.kill(host, { resetsConnections: false });
    if (after === 'wipe') return join;
    host.losePower();
    host.powerOn();
    // The new node ignores the stopped containers of the former one, so the operator removes them.
    for (const { id } of host.engine.containers()) void host.engine.removeContainer(id, new AbortController().signal);
    return join;
  }

  const left = daemon.process.receive(daemon.leave()).then(() => {
    world.kill(host, { resetsConnections: true });
    host.isLocked = true;
  });
  left.catch((error: unknown) => world.fail('stops-cleanly', `${host.name}: ${messageOf(error)}`));
  return () => void left.then(join);
}
