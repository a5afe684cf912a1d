import type { Instant } from '../../base/index.ts';
import { modelError } from '../../model/index.ts';
import { type Outcome, storeError, type Transaction, type View } from '../../store/index.ts';
import { apiError } from '../errors.ts';
import type { ManagerPort, SwarmControl } from '../ports.ts';

/** A write that lost against another one is decided again on the new state this often before the client is told. */
const MAX_ATTEMPTS = 10;

/** The cluster's state, or the reason why this node can't show it (behaviour reference 2.2). */
export function managerOf(swarm: SwarmControl): ManagerPort {
  const manager = swarm.manager();
  if (manager !== undefined) return manager;
  const membership = swarm.membership();
  switch (membership.kind) {
    case 'inactive':
      throw apiError('not-a-manager');
    case 'locked':
      throw modelError('swarm-locked');
    case 'pending':
      // A worker that looks for its managers is no manager that is being prepared.
      throw apiError(membership.isManager === false ? 'worker-not-manager' : 'manager-not-ready');
    case 'error':
      if (membership.certificatesExpired === true) throw apiError('swarm-certificates-expired');
      throw apiError('swarm-state-unusable', { reason: membership.error });
    case 'active':
      throw apiError(membership.role === 'worker' ? 'worker-not-manager' : 'manager-not-ready');
  }
}

/** A view that holds everything committed before the call. */
export async function freshView(swarm: SwarmControl, signal: AbortSignal): Promise<View> {
  const manager = managerOf(swarm);
  await manager.readBarrier(signal);
  return manager.view();
}

/**
 * Commits what `build` makes of the view. A lost `version` precondition is the client's stale version (Swarm's `update out of
 * sequence`); any other is decided again on what is there now, where `build` finds the true reason or none.
 */
export async function commit(
  swarm: SwarmControl,
  signal: AbortSignal,
  what: string,
  build: (view: View, now: Instant) => Transaction,
): Promise<Extract<Outcome, { applied: true }>> {
  const manager = managerOf(swarm);
  // What the client was told by another manager need not be here yet.
  await manager.readBarrier(signal);
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
    const outcome = await manager.update(build, signal);
    if (outcome.applied) return outcome;
    if (outcome.failed.kind === 'version') throw apiError('update-out-of-sequence');
  }
  throw storeError('changed-meanwhile', { object: what });
}
