import { type ConditionType, recordedMounts, type ServiceId, type Task } from '../../../model/index.ts';
import type { Precondition, Transaction, View } from '../../../store/index.ts';
import { PENDING_MESSAGE, replaceTask, taskUnchanged, withObservedStatus } from '../../replicas/tasks/index.ts';
import { type LoopContext, MAX_OBJECTS_PER_PASS } from '../../runtime/loop.ts';
import type { StagedView } from '../../runtime/staged-view.ts';
import { type Decision, MAX_CHANGES_PER_PASS, settled } from '../../runtime/worklist.ts';
import { allOf } from '../../runtime/writes.ts';
import { claimVolumes, effectiveSpec } from '../../volumes/records/index.ts';
import { AffinityCheck, describeGroup } from '../affinity/index.ts';
import type { Relations } from '../groups/index.ts';
import { AffinityChooser, locateInServiceStates } from './affinity-chooser.ts';
import type { Assignments } from './assignments.ts';
import type { Candidate } from './candidate.ts';
import { type Chooser, type ChooserCache, ServiceChooser } from './chooser.ts';
import { explain, hasCapacity, isEligible } from './filters.ts';
import { NodeQueue } from './node-queue.ts';
import type { NodeSet } from './node-set.ts';
import type { PendingReleases } from './pending-releases.ts';
import type { Blocked } from './pending-tasks.ts';
import { type Group, type Request, requestKey, withTolerated } from './request.ts';
import { reservesGeneric } from './requirements.ts';

export const PLACED_MESSAGE = 'scheduler assigned task to node';
const CONFIRMED_MESSAGE = 'scheduler confirmed task can run on preassigned node';

/** The state of one scheduling pass. */
export interface SchedulingPass {
  readonly view: View;
  /** The view with the assignments of this pass that involve volume records. Tasks that share a new volume must see each other. */
  readonly boundView: () => StagedView;
  readonly nodeSet: NodeSet;
  readonly choosers: ChooserCache;
  readonly pendingReleases: PendingReleases;
  readonly assignments: Assignments;
  readonly context: LoopContext;
  /** The node conditions that a task accepts if no healthy node can take it. */
  readonly tolerated: readonly ConditionType[];
  /** Returns the affinity relations of a service, or `undefined` if it has none. */
  readonly relationsOf: (serviceId: ServiceId) => Relations | undefined;
  /** Returns the number of services that `relationsOf` has read since the last call. */
  readonly takeScannedRules: () => number;
}

/** Assigns each task of a group to the currently best node, and records the reason on tasks that stay pending. */
export function placeGroup(pass: SchedulingPass, group: Group): Decision {
  const moves = placeMoves(pass, group);
  if (moves === undefined) return placeByRank(pass, group);
  return { transactions: moves, more: group.size > 0 };
}

/**
 * Assigns the first tasks of a group to the nodes that were chosen for them earlier. Returns `undefined` if the
 * first task has no such node, or if that node cannot take it.
 */
function placeMoves(pass: SchedulingPass, group: Group): Transaction[] | undefined {
  const { view, nodeSet } = pass;
  const { request } = group;
  let transactions: Transaction[] | undefined;
  for (;;) {
    const task = group.first(view, nodeSet.hasTask, nodeSet.taskGeneration);
    const candidate = task && chosenCandidate(pass, task, request);
    if (!task || !candidate) return transactions;
    const conditions = pass.pendingReleases.preconditions(candidate, request);
    transactions ??= [];
    transactions.push(assignIndividually(pass, task, candidate, request, PLACED_MESSAGE, conditions));
    group.dequeue();
  }
}

/** Returns the node that was chosen for a task earlier, if that node can take it now. */
export function chosenCandidate(pass: SchedulingPass, { Internal }: Task, request: Request): Candidate | undefined {
  const { view, nodeSet } = pass;
  const candidate = Internal.MoveTo && nodeSet.candidate(Internal.MoveTo);
  if (!candidate || !isEligible(candidate, request) || !hasCapacity(candidate, request)) return undefined;
  const relations = pass.relationsOf(request.service.id);
  const affinity = relations && new AffinityCheck(view, relations, locateInServiceStates(nodeSet.services));
  return affinity?.blocking(candidate.node) === undefined ? candidate : undefined;
}

function placeByRank(pass: SchedulingPass, group: Group): Decision {
  return withChooser(pass, group, (chooser) => chargedFor(pass, chooser, placeTasks(pass, group, chooser)));
}

/** Adds the cost of choices under affinity rules to a decision, so that a pass makes only as many as it has time for. */
export function chargedFor(pass: SchedulingPass, chooser: Chooser, decision: Decision): Decision {
  if (chooser.scanned === undefined) return decision;
  return { ...decision, scanned: (decision.scanned ?? 0) + chooser.scanned + pass.takeScannedRules() };
}

function placeTasks(pass: SchedulingPass, group: Group, chooser: Chooser): Decision {
  const { view, nodeSet, pendingReleases, assignments } = pass;
  const { request } = group;
  const before = assignments.count;
  const others: Transaction[] = [];
  for (;;) {
    const task = group.first(view, nodeSet.hasTask, nodeSet.taskGeneration);
    if (task === undefined) return others.length === 0 ? settled : { transactions: others };
    const placed = assignments.count - before + others.length;
    if (placed >= MAX_CHANGES_PER_PASS || (chooser.scanned ?? 0) >= MAX_OBJECTS_PER_PASS) {
      group.blocked = undefined;
      return { transactions: others, more: true };
    }
    const best = chooser.best();
    if (best === undefined) {
      group.blocked = explainBlocked(pass, group, chooser, placed > 0);
      const Err = noSuitableNode(group.blocked.text) + group.blocked.advice;
      return reportBlocked(pass, group, { Message: PENDING_MESSAGE, Err }, { transactions: others, placed });
    }
    const previous = nodeSet.previousNode(task.ID);
    const candidate = previous !== undefined && chooser.prefer?.(previous) ? previous : best;
    const conditions = pendingReleases.preconditions(candidate, request);
    if (!reservesGeneric(request.requirements) && conditions.length === 0)
      assignBatched(pass, task, candidate, request, PLACED_MESSAGE);
    else others.push(assignIndividually(pass, task, candidate, request, PLACED_MESSAGE, conditions));
    chooser.placed();
    group.dequeue();
  }
}

export function noSuitableNode(reasons: string): string {
  return reasons === '' ? 'no suitable node' : `no suitable node (${reasons})`;
}

/** Confirms that a preassigned task can run on its node, or records why it must wait. */
export function confirmPreassigned(pass: SchedulingPass, group: Group): Decision {
  const { view, nodeSet, pendingReleases } = pass;
  const { request } = group;
  const task = group.first(view, nodeSet.hasTask, nodeSet.taskGeneration);
  if (task === undefined) return settled;
  const candidate = task.NodeID === undefined ? undefined : nodeSet.candidate(task.NodeID);
  const { epoch } = nodeSet;
  const changeSequence = nodeSet.changedNodes.sequence;
  if (candidate === undefined) {
    group.blocked = { dependsOnTasks: false, text: '', advice: '', epoch, changeSequence };
    return settled;
  }
  const lastResort = withTolerated(request, pass.tolerated);
  if (isEligible(candidate, lastResort) && hasCapacity(candidate, request)) {
    group.dequeue();
    const conditions = pendingReleases.preconditions(candidate, request);
    if (request.requirements.hasMounts && needsVolumeRecords(view, task))
      return { transactions: [assignWithVolumes(pass, task, candidate, request, CONFIRMED_MESSAGE, conditions)] };
    if (reservesGeneric(request.requirements) || conditions.length > 0)
      return { transactions: [assignIndividually(pass, task, candidate, request, CONFIRMED_MESSAGE, conditions)] };
    assignBatched(pass, task, candidate, request, CONFIRMED_MESSAGE);
    return settled;
  }
  const { text, advice, dependsOnTasks } = explain([candidate], lastResort);
  group.blocked = { dependsOnTasks, text, advice, epoch, changeSequence };
  return reportBlocked(pass, group, { Message: PENDING_MESSAGE, Err: text + advice }, { transactions: [], placed: 0 });
}

/** Calls `place` with a group's node chooser. It offers nodes with tolerated conditions once the healthy ones are full. */
export function withChooser<T>(pass: SchedulingPass, group: Group, place: (chooser: Chooser) => T): T {
  const { nodeSet, tolerated, context } = pass;
  const relations = pass.relationsOf(group.request.service.id);
  if (relations !== undefined) return place(new AffinityChooser(pass, group.request, relations));
  if (tolerated.length === 0) return withHealthyChooser(pass, group, place);
  return withHealthyChooser(pass, group, (healthy) => {
    let lastResort: Chooser | undefined;
    return place({
      best() {
        const candidate = lastResort === undefined ? healthy.best() : undefined;
        if (candidate !== undefined) return candidate;
        lastResort ??= new ServiceChooser(nodeSet, withTolerated(group.request, tolerated), group.size, context.now);
        return lastResort.best();
      },
      placed: () => (lastResort ?? healthy).placed(),
    });
  });
}

/** For a blocked group, the chooser considers only the nodes that changed since. */
function withHealthyChooser<T>(pass: SchedulingPass, group: Group, place: (chooser: Chooser) => T): T {
  const { nodeSet, choosers, context } = pass;
  const { blocked, request } = group;
  const changedNodes =
    blocked?.epoch === nodeSet.epoch && request.requirements.spread.length === 0
      ? nodeSet.changedNodes.since(blocked.changeSequence)
      : undefined;
  if (changedNodes !== undefined) {
    const changed = changedNodes.filter((candidate) => isEligible(candidate, request));
    return place(new NodeQueue(changed, request, requestKey(request), context.now));
  }
  const chooser = choosers.take(nodeSet, request, group.size, context.now);
  const result = place(chooser);
  choosers.keep(chooser);
  return result;
}

/** Scans all nodes to explain why a group is blocked, unless no node changed and no task was assigned since. */
export function explainBlocked(pass: SchedulingPass, group: Group, chooser: Chooser, hasPlaced: boolean): Blocked {
  if (chooser instanceof AffinityChooser) return explainBlockedByAffinity(pass, chooser);
  const { nodeSet, tolerated } = pass;
  const { blocked } = group;
  const request = withTolerated(group.request, tolerated);
  const reason = blocked?.epoch === nodeSet.epoch && !hasPlaced ? blocked : explain(nodeSet.candidates(), request);
  return {
    dependsOnTasks: reason.dependsOnTasks,
    text: reason.text,
    advice: reason.advice,
    epoch: nodeSet.epoch,
    changeSequence: nodeSet.changedNodes.sequence,
  };
}

/** The epoch of a result that depends on other services. It matches no node set, so the next attempt scans all nodes. */
const NO_EPOCH = -1;

function explainBlockedByAffinity({ nodeSet, tolerated }: SchedulingPass, chooser: AffinityChooser): Blocked {
  const state = { dependsOnTasks: true, epoch: NO_EPOCH, changeSequence: nodeSet.changedNodes.sequence };
  const group = chooser.oversizedGroup;
  if (group === undefined) {
    const { text, advice } = explain(nodeSet.candidates(), chooser.currentRequest(tolerated));
    return { ...state, text, advice };
  }
  const text = `no ${group.topology ?? 'node'} can take all tasks that ${describeGroup(group)} keeps together`;
  return { ...state, text, advice: '' };
}

/** Writes the reason to the tasks of a blocked group that do not have it yet, up to the change limit of the pass. */
function reportBlocked(
  { view, context }: SchedulingPass,
  group: Group,
  status: { readonly Message: string; readonly Err: string },
  { transactions, placed }: { readonly transactions: Transaction[]; readonly placed: number },
): Decision {
  let scanned = 0;
  let changes = placed;
  const { reason, heldUntil } = group.reasonToReport(status.Err, context.now);
  for (const task of group.takeUnreported(view, reason)) {
    scanned++;
    const updates = stayPending(task, { ...status, Err: reason }, context);
    transactions.push(...updates);
    changes += updates.length;
    if (changes >= MAX_CHANGES_PER_PASS) return { transactions, more: true, scanned };
  }
  return { transactions, scanned, recheckAt: heldUntil };
}

function assignBatched(
  { nodeSet, assignments }: SchedulingPass,
  task: Task,
  candidate: Candidate,
  request: Request,
  message: string,
): void {
  nodeSet.assign(task.ID, candidate, request);
  assignments.add(message, { taskId: task.ID, revision: task.Internal.Revision, nodeId: candidate.node.ID, task });
}

/** Assigns one task in its own transaction, with extra preconditions and the generic resources selected for it. */
export function assignIndividually(
  { nodeSet, context }: SchedulingPass,
  task: Task,
  candidate: Candidate,
  request: Request,
  message: string,
  conditions: readonly Precondition[],
): Transaction {
  const generic = candidate.chooseGeneric(request.requirements);
  nodeSet.assign(task.ID, candidate, request, generic);
  const assigned: Task = {
    ...withObservedStatus(task, { State: 'assigned', Message: message }, context),
    NodeID: candidate.node.ID,
    ...(generic.length === 0 ? {} : { GenericResources: generic }),
  };
  return {
    preconditions: [taskUnchanged(task), { kind: 'exists', table: 'node', id: candidate.node.ID }, ...conditions],
    changes: [{ kind: 'put', table: 'task', object: assigned }],
  };
}

export function needsVolumeRecords(view: View, task: Task): boolean {
  return recordedMounts(effectiveSpec(view, task)).length > 0;
}

/** Like `assignIndividually`, but the same transaction binds the task to the volume records of its node. */
export const assignWithVolumes: typeof assignIndividually = (pass, task, candidate, ...rest) => {
  const bound = claimVolumes(pass.boundView(), task, candidate.node, pass.context);
  const transaction = allOf([assignIndividually(pass, bound.task, candidate, ...rest), bound.transaction]);
  pass.boundView().add(transaction);
  return transaction;
};

export function stayPending(task: Task, { Message, Err }: { Message: string; Err?: string }, context: LoopContext) {
  if (task.Status.Message === Message && task.Status.Err === Err) return [];
  return [replaceTask(task, withObservedStatus(task, { State: 'pending', Message, Err }, context))];
}
