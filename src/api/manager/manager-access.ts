import { type Instant, RucheError } from '../../base/index.ts';
import { modelError } from '../../model/index.ts';
import { type Outcome, storeError, type Transaction, type View } from '../../store/index.ts';
import { apiError } from '../errors.ts';
import type { ManagerPort, SwarmControl } from '../ports.ts';

/** Maximum number of attempts at a write that conflicts with concurrent writes, before the client receives an error. */
const MAX_ATTEMPTS = 10;

/** Returns the local manager. On any other node, throws the error that Docker returns in that state. */
export function requireManager(swarm: SwarmControl): ManagerPort {
  const manager = swarm.manager();
  if (manager !== undefined) return manager;
  const membership = swarm.membership();
  switch (membership.kind) {
    case 'inactive':
      throw apiError('not-a-manager');
    case 'locked':
      throw modelError('swarm-locked');
    case 'pending':
      // A worker that is still connecting to its managers must not report "manager is being prepared".
      throw apiError(membership.isManager === false ? 'worker-not-manager' : 'manager-not-ready');
    case 'error':
      if (membership.certificatesExpired === true) throw apiError('swarm-certificates-expired');
      throw apiError('swarm-state-unusable', { reason: membership.error });
    case 'active':
      throw apiError(membership.role === 'worker' ? 'worker-not-manager' : 'manager-not-ready');
  }
}

/** Returns a view that includes everything committed before the call (a linearizable read). */
export async function consistentView(swarm: SwarmControl, signal: AbortSignal): Promise<View> {
  const manager = requireManager(swarm);
  await manager.readBarrier(signal);
  return manager.view();
}

/**
 * Like `consistentView`, but returns this manager's last known state while the swarm has no leader. It is meant for
 * requests that also cover the local engine, which must stay usable without quorum.
 */
export async function latestView(swarm: SwarmControl, signal: AbortSignal): Promise<View> {
  await tryCatchUp(swarm, signal);
  return requireManager(swarm).view();
}

/** Waits until the local state includes all earlier commits. Returns false instead if the swarm has no leader. */
export async function tryCatchUp(swarm: SwarmControl, signal: AbortSignal): Promise<boolean> {
  try {
    await requireManager(swarm).readBarrier(signal);
    return true;
  } catch (error) {
    if (error instanceof RucheError && error.code === 'no-leader') return false;
    throw error;
  }
}

/**
 * Commits the transaction that `build` creates from the current view.
 *
 * A failed `version` precondition means that the client's version is stale, and is reported as Swarm's `update out of
 * sequence`. After any other failed precondition, `build` runs again on the new state, where it either succeeds or
 * throws a specific error.
 */
export async function commit(
  swarm: SwarmControl,
  signal: AbortSignal,
  objectLabel: string,
  build: (view: View, now: Instant) => Transaction,
): Promise<Extract<Outcome, { applied: true }>> {
  const manager = requireManager(swarm);
  // The client may have read newer state from another manager, so catch up first.
  await manager.readBarrier(signal);
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
    const outcome = await manager.update(build, signal);
    if (outcome.applied) return outcome;
    if (outcome.failed.kind === 'version') throw apiError('update-out-of-sequence');
  }
  throw storeError('concurrent-update', { object: objectLabel });
}
