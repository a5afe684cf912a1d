import type { Instant } from '../../../base/index.ts';
import { nameOf, type Rebalance, type RebalanceState, type Service, type TaskMove } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { isKnownToRun, isLive } from '../../replicas/tasks/index.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { findObstacle } from './obstacles.ts';

/**
 * Decides the start of a rebalancing with the given moves. They may come from a client. Whether a node can take its
 * task is checked when the move is due.
 *
 * @throws {RucheError} `rebalance-refused` if the service has an obstacle, or if a move does not match the cluster.
 */
export function rebalanceStart(view: View, service: Service, moves: readonly TaskMove[], now: Instant): Transaction {
  const reason = findObstacle(view, service)?.reason ?? findInvalidMove(view, service, moves);
  if (reason !== undefined) throw controlError('rebalance-refused', { service: nameOf('service', service), reason });
  return withPlan(service, moves, now);
}

/** Like `rebalanceStart`, without its checks. */
export function withPlan(service: Service, moves: readonly TaskMove[], now: Instant): Transaction {
  return withRebalance(service, {
    State: 'moving',
    Version: service.Version.Index,
    Moves: moves.map(({ Task, To }) => ({ Task, To })),
    Planned: moves.length,
    Moved: 0,
    ChangedAt: now,
  });
}

function findInvalidMove(view: View, service: Service, moves: readonly TaskMove[]): string | undefined {
  if (new Set(moves.map(({ Task }) => Task)).size < moves.length) return 'the plan moves a task twice';
  const isCurrent = ({ Task, To }: TaskMove) => {
    const task = view.get('task', Task);
    return task?.ServiceID === service.ID && isLive(task) && task.NodeID !== To && view.get('node', To) !== undefined;
  };
  return moves.every(isCurrent) ? undefined : 'its tasks or the nodes have changed since the plan was made';
}

/**
 * Decides the cancellation of a rebalancing. Tasks that have moved stay on their new nodes.
 *
 * @throws {RucheError} `rebalance-not-running` if the service is not being rebalanced.
 */
export function rebalanceCancellation(view: View, service: Service, now: Instant): Transaction {
  const { Rebalance: rebalance } = service.Internal;
  if (rebalance?.State !== 'moving')
    throw controlError('rebalance-not-running', { service: nameOf('service', service) });
  return ended(view, service, rebalance, { State: 'canceled', Reason: 'a user canceled it' }, now);
}

export interface Ending {
  readonly State: Exclude<RebalanceState, 'moving'>;
  readonly Reason?: string;
}

/** Ends a rebalancing. The restart loop then stops the replacements that do not run yet, and keeps their old tasks. */
export function ended(view: View, service: Service, rebalance: Rebalance, ending: Ending, now: Instant): Transaction {
  // A replacement that runs has taken over, even if its monitor period is not over.
  const made = rebalance.Moves.filter(({ Replacement = '', To }) => {
    const replacement = view.get('task', Replacement);
    return replacement?.NodeID === To && isLive(replacement) && isKnownToRun(view, replacement);
  });
  const Moved = rebalance.Moved + made.length;
  return withRebalance(service, { ...rebalance, ...ending, Moves: [], Moved, ChangedAt: now });
}

export function withRebalance(service: Service, rebalance: Rebalance): Transaction {
  return putIfUnchanged('service', { ...service, Internal: { ...service.Internal, Rebalance: rebalance } });
}
