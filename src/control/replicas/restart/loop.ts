import type { Instant } from '../../../base/index.ts';
import {
  expectsOneWriter,
  isTerminal,
  maxUnavailable,
  type Node,
  type NodeId,
  type Service,
  type ServiceId,
  type Task,
  type TaskId,
  unreachableTimeoutMs,
} from '../../../model/index.ts';
import type { Changed, Transaction, View } from '../../../store/index.ts';
import { Dependents } from '../../runtime/dependents.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { type Decision, earliest, MAX_CHANGES_PER_PASS, settled, Worklist } from '../../runtime/worklist.ts';
import {
  awaitsPreStop,
  hasStaleVolume,
  isFinished,
  isLive,
  isMigrating,
  isShutdownReverted,
  isTerminationReverted,
  replaceTask,
  type SlotKey,
  slotKeyOf,
  withObservedStatus,
} from '../tasks/index.ts';
import { hasDrainError } from './blocked-drain.ts';
import { decideRestart, isInvalidNode } from './decide.ts';
import { isOnDrained } from './migration.ts';
import { SlowStops } from './slow-stops.ts';

/** Reports whether a running task on a drained node is left running, because a move of its data will stop it. */
export type AwaitsMove = (view: View, task: Task, now: Instant) => boolean;

/** The tasks that are left to a move notice within this time that it cannot happen. */
const MOVE_POLL_MS = 500;

/**
 * Creates the loop that replaces tasks that have terminated or lost their node, and starts delayed tasks. Deadlines are
 * stored on the tasks (`StartAt`, `StartBy`), so a new leader continues with the remaining time.
 */
export function restartLoop(awaitsMove: AwaitsMove): Loop {
  const tasks = new Worklist<TaskId>('restart');
  /** Stopped tasks that other tasks may be waiting for. */
  const stopped = new Worklist<TaskId>('restart');
  /** Tasks that may keep their traffic for a `pre_stop` hook. */
  const stopping = new Worklist<TaskId>('restart');
  const nodes = new Worklist<NodeId>('restart');
  /** Nodes from which a volume has gone to another node. */
  const formerDataNodes = new Worklist<NodeId>('restart');
  /** Services whose unreachable timeout was shortened. */
  const shortenedTimeouts = new Worklist<ServiceId>('restart');
  /** Tasks on drained nodes that are waiting for their replacement to run. */
  const migrating = new Dependents<TaskId>();
  /** Tasks on drained nodes that are left to a move. */
  const awaitingMove = new Set<TaskId>();

  const slowStops = new SlowStops();

  const trackMigration = (task: Task) => migrating.set(task.ID, [slotKeyOf(task), task.ServiceID, task.NodeID ?? '']);

  /** Marks a migrating task when its slot, service or node changes. */
  const markMigrating = (changed: Changed) => {
    let key = changed.id;
    if (changed.table === 'task') {
      const task = changed.after ?? changed.before;
      if (task === undefined) return;
      key = slotKeyOf(task);
      if (changed.after !== undefined && isMigrating(changed.after)) trackMigration(changed.after);
      else migrating.delete(task.ID);
    }
    for (const id of migrating.of(key)) tasks.mark(id);
  };

  const markTask = (task: Task) => {
    if (isLive(task) && (task.DesiredState === 'ready' || isTerminal(task.Status.State) || hasDrainError(task)))
      tasks.mark(task.ID);
    if (isLive(task) && task.Internal.Preparation !== undefined) tasks.mark(task.ID);
    if (!isLive(task) && task.Status.State === 'running') stopping.mark(task.ID);
    if (isFinished(task)) stopped.mark(task.ID);
  };

  const markDataChange = ({ table, before, after }: Changed) => {
    if (table === 'volumeRecord' && before && after && before.NodeID !== after.NodeID)
      formerDataNodes.mark(before.NodeID);
    if (table !== 'volumeHold') return;
    // The members that the hold does not cover must begin to stop in the same pass, or it would not wait for them.
    for (const id of awaitingMove) tasks.mark(id);
    awaitingMove.clear();
  };

  const markChanged = (changed: Changed) => {
    slowStops.markChanged(changed);
    if (migrating.size > 0 || (changed.table === 'task' && changed.after?.Internal.LeaveBy !== undefined))
      markMigrating(changed);
    if (changed.table === 'node' && isInvalidNode(changed.after) && becameInvalid(changed.before, changed.after))
      nodes.mark(changed.id as NodeId);
    if (changed.table === 'service' && isTimeoutShortened(changed.before, changed.after))
      shortenedTimeouts.mark(changed.id as ServiceId);
    markDataChange(changed);
    if (changed.table !== 'task') return;
    if (changed.after === undefined) stopped.mark(changed.id as TaskId);
    else markTask(changed.after);
    if (isShutdownReverted(changed.before, changed.after)) tasks.mark(changed.after.ID);
    if (isTerminationReverted(changed.before, changed.after) && changed.after.NodeID !== undefined)
      nodes.mark(changed.after.NodeID);
    // The task may have been assigned just as its node was lost.
    if (changed.after?.NodeID !== undefined && changed.after.NodeID !== changed.before?.NodeID)
      tasks.mark(changed.after.ID);
  };

  const wakeDependents = (view: View, id: TaskId): Decision => {
    for (const waiting of view.find('task', 'startAfter', id))
      if (waiting.DesiredState === 'ready') tasks.mark(waiting.ID);
    return settled;
  };

  const markUnreachable = (view: View, id: ServiceId): Decision => {
    let scanned = 0;
    for (const task of view.tasksOfService(id)) {
      scanned++;
      if (isLive(task) && task.NodeID !== undefined && isInvalidNode(view.get('node', task.NodeID)))
        tasks.mark(task.ID);
    }
    return { transactions: [], scanned };
  };

  const markStale = (view: View, id: NodeId): Decision => {
    const ofNode = [...view.tasksOfNode(id)];
    for (const task of ofNode) if (isLive(task) && hasStaleVolume(view, task)) tasks.mark(task.ID);
    return { transactions: [], scanned: ofNode.length };
  };

  const decideInvalidNode = (view: View, id: NodeId, context: LoopContext): Decision => {
    const node = view.get('node', id);
    if (!isInvalidNode(node)) return settled;
    const orphaned: Transaction[] = [];
    let scanned = 0;
    for (const task of view.tasksOfNode(id)) {
      scanned++;
      // The next pass skips the tasks that are orphaned now.
      if (orphaned.length >= MAX_CHANGES_PER_PASS) return { transactions: orphaned, more: true, scanned };
      if (node === undefined && !isTerminal(task.Status.State)) orphaned.push(orphan(task, context));
      if (isLive(task)) tasks.mark(task.ID);
      else stopped.mark(task.ID);
      if (awaitsPreStop(view, task)) stopping.mark(task.ID);
    }
    return { transactions: orphaned, scanned };
  };

  /**
   * Decides at most one change per slot per pass, because two decisions based on the same view could conflict. With an
   * availability budget, that applies to the whole service.
   */
  const decide = (view: View, id: TaskId, context: LoopContext, decided: Set<SlotKey | ServiceId>): Decision => {
    const task = view.get('task', id);
    awaitingMove.delete(id);
    if (task === undefined) return settled;
    const isDraining = isLive(task) && task.Status.State === 'running' && isOnDrained(view, task);
    if (isDraining && awaitsMove(view, task, context.now)) {
      awaitingMove.add(id);
      return { transactions: [], recheckAt: context.now + MOVE_POLL_MS };
    }
    const hasBudget = maxUnavailable(view.get('service', task.ServiceID)?.Spec ?? {}) !== undefined;
    const key = hasBudget ? task.ServiceID : slotKeyOf(task);
    if (decided.has(key)) return { transactions: [], more: true };
    const decision = decideRestart(view, task, context);
    if (decision.transactions.length > 0) decided.add(key);
    return decision;
  };

  function* initialScan(view: View) {
    yield* eachInSteps(view.list('node'), (node) => {
      if (isInvalidNode(node)) nodes.mark(node.ID);
    });
    // Find the tasks that have terminated, are delayed, or whose node was deleted.
    yield* eachInSteps(view.list('task'), (task) => {
      if (isLive(task)) markTask(task);
      else slowStops.markTask(task);
      if (isLive(task) && hasStaleVolume(view, task)) tasks.mark(task.ID);
      if (isMigrating(task)) {
        trackMigration(task);
        tasks.mark(task.ID);
      }
      if (task.NodeID !== undefined && view.get('node', task.NodeID) === undefined) nodes.mark(task.NodeID);
    });
  }

  const worklists = [tasks, stopped, stopping, nodes, formerDataNodes, shortenedTimeouts, slowStops];
  return {
    name: 'restart',
    start(view) {
      for (const list of [...worklists, migrating, awaitingMove]) list.clear();
      return initialScan(view);
    },
    mark(commit) {
      commit.changes.forEach(markChanged);
    },
    reconcile(view, context) {
      const out: Transaction[] = [];
      nodes.decide(context, out, (id) => decideInvalidNode(view, id, context));
      if (out.length > 0) return out;
      stopped.decide(context, out, (id) => wakeDependents(view, id));
      shortenedTimeouts.decide(context, out, (id) => markUnreachable(view, id));
      formerDataNodes.decide(context, out, (id) => markStale(view, id));
      const decided = new Set<SlotKey | ServiceId>();
      tasks.decide(context, out, (id) => decide(view, id, context, decided));
      stopping.decide(context, out, (id) => abandonPreStop(view, id, context));
      slowStops.decide(view, context, out);
      return out;
    },
    nextDeadline: () => earliest(...worklists.map((list) => list.nextDeadline())),
  };
}

/** A node that is down cannot report the end of a hook, so its task would keep its traffic forever. */
function abandonPreStop(view: View, id: TaskId, context: LoopContext): Decision {
  const task = view.get('task', id);
  if (task === undefined || !awaitsPreStop(view, task)) return settled;
  if (view.get('node', task.NodeID ?? '')?.Status.State !== 'down') return settled;
  const status = {
    State: 'running',
    Message: 'the node went down before the pre_stop hook ended',
    Reason: 'pre-stop-ended',
  } as const;
  return { transactions: [replaceTask(task, withObservedStatus(task, status, context))] };
}

function isTimeoutShortened(before: Service | undefined, after: Service | undefined): boolean {
  if (before === undefined || after === undefined || before.Spec === after.Spec) return false;
  if (expectsOneWriter(before.Spec) && !expectsOneWriter(after.Spec)) return true;
  return unreachableTimeoutMs(after.Spec) < unreachableTimeoutMs(before.Spec);
}

function becameInvalid(before: Node | undefined, after: Node | undefined): boolean {
  return (
    !isInvalidNode(before) ||
    before?.Status.State !== after?.Status.State ||
    before?.Spec.Availability !== after?.Spec.Availability
  );
}

/** Orphans a task whose node was deleted, because no agent will report its status again. */
function orphan(task: Task, context: LoopContext): Transaction {
  const status = { State: 'orphaned', Message: 'Task belonged to a node that has been deleted' } as const;
  return replaceTask(task, withObservedStatus(task, status, context));
}
