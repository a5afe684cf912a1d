import {
  type ConditionType,
  hasSnapshots,
  isClusterEncrypted,
  type NodeId,
  type ServiceId,
  type Task,
  type TaskId,
  type TaskTemplate,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { Changed, Transaction, View } from '../../../store/index.ts';
import {
  isAssigned,
  isLive,
  replaceTask,
  slotKeyOf,
  toleratedConditions,
  withObservedStatus,
} from '../../replicas/tasks/index.ts';
import { Deadlines } from '../../runtime/deadlines.ts';
import { Dependents } from '../../runtime/dependents.ts';
import { type Loop, type LoopContext, MAX_OBJECTS_PER_PASS, type WorkBudget } from '../../runtime/loop.ts';
import { StagedView } from '../../runtime/staged-view.ts';
import { eachInSteps, type Steps } from '../../runtime/steps.ts';
import {
  type Decision,
  earliest,
  MAX_CHANGES_PER_PASS,
  QUARANTINE_MS,
  settled,
  Worklist,
} from '../../runtime/worklist.ts';
import { findHold } from '../../volumes/holds/index.ts';
import { changedOperation, hostnameOfData } from '../../volumes/records/index.ts';
import { hasAffinityRules, RuleGraph, relatedServices } from '../groups/index.ts';
import { Assignments } from './assignments.ts';
import { ChooserCache } from './chooser.ts';
import { GroupQueue } from './group-queue.ts';
import { entryMatches, mayOverlapPredecessor, NodeSet, type SchedulingChanges, type TaskEntry } from './node-set.ts';
import { PendingReleases } from './pending-releases.ts';
import { confirmPreassigned, needsVolumeRecords, placeGroup, type SchedulingPass } from './place.ts';
import { placeAhead } from './place-ahead.ts';
import { placeWithVolumes } from './place-with-volumes.ts';
import { Group, type Request } from './request.ts';
import { awaitedLocations } from './volume-affinity.ts';

/**
 * Creates the loop that assigns pending tasks to nodes.
 *
 * The tasks of one spec form a group. A blocked group is retried when a node changes, or, if it lacked capacity, when a
 * task releases resources. Scheduling a task takes O(log nodes). A large group or a new kind of request costs one scan
 * of the nodes.
 */
export function scheduleLoop(): Loop {
  return new Scheduler();
}

class Scheduler implements Loop {
  readonly name = 'schedule';
  readonly #nodeSet = new NodeSet();
  readonly #choosers = new ChooserCache();
  readonly #queue = new GroupQueue('schedule');
  readonly #pendingReleases = new PendingReleases();
  /** The groups of preassigned tasks. Other groups are stored in their service's state. */
  readonly #preassigned = new Map<TaskId, Group>();
  /** The groups of tasks that may have to follow their local volumes. Each has one task. */
  readonly #withVolumes = new Map<TaskId, Group>();
  /** These groups go first, so that no other task takes the capacity that their predecessors release. */
  readonly #volumeQueue = new GroupQueue('schedule');
  /** Pending tasks that are in no group, because their slots are held. */
  readonly #held = new Set<TaskId>();
  /** Running tasks that have asked for the node of their replacement. They are decided together, under one key. */
  readonly #requests = new Set<TaskId>();
  readonly #unprepared = new Worklist<'requested'>('schedule');
  /** Whether this leader has seen a hold. Until then, no task needs the lookup. */
  #mayHaveHolds = false;
  /** Groups that could not be scheduled and may go to any node. */
  readonly #blocked = new Set<Group>();
  /** Single tasks that wait for a particular node, by the keys of the changes that may end the wait. */
  readonly #waiting = new Dependents<Group>();
  /** Blocked groups of services with affinity rules, by the IDs of the services that they are related to. */
  readonly #awaitingPeers = new Dependents<Group>();
  /** Whether a service was created, removed or relabeled, which may change what the affinity rules refer to. */
  #mayHaveNewRules = false;
  /** The groups in `#waiting` and `#awaitingPeers` that a change has affected since the last retry. */
  readonly #woken = new Set<Group>();
  /** The last priority given to a group, when it was created or made progress. */
  #lastOrder = 0;
  readonly #dirtyNodes = new Set<NodeId>();
  /** Objects that failed to sync are left out of the node set until their retry time. */
  readonly #quarantinedNodes = new Deadlines<NodeId>();
  readonly #quarantinedTasks = new Deadlines<TaskId>();
  readonly #dirtyTasks = new Set<TaskId>();
  /** The tolerated conditions, and the epoch of the node set for which they were computed. */
  #tolerated: { readonly epoch: number; readonly types: readonly ConditionType[] } = { epoch: -1, types: [] };
  /** Whether the cluster is encrypted. A change makes the cached requests stale. */
  #isEncrypted = false;
  #hasStaleRequests = false;

  start(view: View): Steps {
    this.#isEncrypted = isClusterEncrypted(view.cluster()?.Spec);
    this.#queue.clear();
    this.#preassigned.clear();
    this.#withVolumes.clear();
    this.#volumeQueue.clear();
    this.#held.clear();
    this.#requests.clear();
    this.#unprepared.clear();
    this.#mayHaveHolds = view.count('volumeHold') > 0;
    this.#blocked.clear();
    this.#waiting.clear();
    this.#awaitingPeers.clear();
    this.#woken.clear();
    this.#quarantinedNodes.clear();
    this.#quarantinedTasks.clear();
    this.#dirtyTasks.clear();
    this.#dirtyNodes.clear();
    this.#choosers.clear();
    this.#nodeSet.reset();
    return this.#rebuild(view);
  }

  mark(commit: { readonly changes: readonly Changed[] }): void {
    for (const changed of commit.changes) this.#markChange(changed);
  }

  #markChange(changed: Changed): void {
    if (changed.table === 'node') this.#dirtyNodes.add(changed.id as NodeId);
    if (changed.table === 'task') this.#markTask(changed.id as TaskId, changed.after);
    if (changed.table === 'service' && changed.before?.Spec.Labels !== changed.after?.Spec.Labels)
      for (const group of this.#waiting.of(changed.id)) this.#volumeQueue.mark(group);
    if (changed.table === 'service' && changed.before?.Spec !== changed.after?.Spec)
      this.#mayHaveNewRules ||= this.#awaitingPeers.size > 0;
    // The cluster object holds the eviction pause, which extends the wait for a down node. The end of a restore ends a wait.
    if (changed.table === 'cluster' || changedOperation(changed) !== undefined)
      for (const group of this.#withVolumes.values()) this.#volumeQueue.mark(group);
    if (changed.table === 'cluster') this.#markEncryption(isClusterEncrypted(changed.after?.Spec));
    if (changed.table === 'volumeRecord') this.#markRecord(changed.before, changed.after);
    if (changed.table === 'volumeHold') this.#markHeld();
    if (changed.table === 'template') this.#markTemplate(changed.before, changed.after);
  }

  #markTemplate(before: TaskTemplate | undefined, after: TaskTemplate | undefined): void {
    const template = after ?? before;
    if (template !== undefined) this.#nodeSet.services.invalidate(template.ServiceID);
    if (before === undefined || after === undefined) return;
    // This label changes which nodes a task needs, although it does not replace the task.
    if (hasSnapshots({ Labels: before.ServiceLabels }) !== hasSnapshots({ Labels: after.ServiceLabels }))
      this.#hasStaleRequests = true;
  }

  reconcile(view: View, context: LoopContext): readonly Transaction[] {
    const out: Transaction[] = [];
    const work = context.work ?? { objectsLeft: MAX_OBJECTS_PER_PASS };
    const changes: SchedulingChanges = { nodes: false, capacity: false };
    this.#pendingReleases.clear();
    if (this.#hasStaleRequests) this.#renewRequests(view);
    for (const id of this.#quarantinedNodes.takeDue(context.now)) this.#dirtyNodes.add(id);
    for (const id of this.#quarantinedTasks.takeDue(context.now)) this.#dirtyTasks.add(id);
    out.push(...this.#syncTasks(view, context, changes, work));
    // Do not schedule, or add nodes, until all task changes are synced.
    if (this.#dirtyTasks.size > 0) {
      this.#retry(changes);
      return out;
    }
    this.#syncNodes(view, context, changes);
    this.#syncTolerated(view);
    this.#retry(changes);
    const assignments = new Assignments();
    let bound: StagedView | undefined;
    const pass = {
      view,
      boundView: () => (bound ??= new StagedView(view)),
      nodeSet: this.#nodeSet,
      choosers: this.#choosers,
      pendingReleases: this.#pendingReleases,
      assignments,
      context,
      tolerated: this.#tolerated.types,
      ...ruleLookup(view),
    };
    this.#volumeQueue.decide(context, out, assignments, (group) => this.#scheduleWithVolumes(pass, group));
    if (this.#volumeQueue.nextDeadline() !== Number.NEGATIVE_INFINITY)
      this.#queue.decide(context, out, assignments, (group) => this.#scheduleGroup(pass, group));
    out.push(...assignments.transactions(context.now));
    this.#unprepared.decide(context, out, () => this.#placeAhead(pass));
    return out;
  }

  #placeAhead(pass: SchedulingPass): Decision {
    const ids = [...this.#requests].slice(0, MAX_CHANGES_PER_PASS);
    const transactions = placeAhead(
      pass,
      ids.flatMap((id) => pass.view.get('task', id) ?? []),
    );
    for (const id of ids) this.#requests.delete(id);
    return { transactions, more: this.#requests.size > 0 };
  }

  #markRequest(task: Task | undefined): void {
    if (task?.Internal.Preparation?.State !== 'requested') return;
    this.#requests.add(task.ID);
    this.#unprepared.mark('requested');
  }

  nextDeadline() {
    const hasChanges = this.#dirtyTasks.size + this.#dirtyNodes.size + this.#woken.size > 0 || this.#mayHaveNewRules;
    const syncDeadline = hasChanges || this.#hasStaleRequests ? Number.NEGATIVE_INFINITY : undefined;
    return earliest(
      syncDeadline,
      this.#queue.nextDeadline(),
      this.#volumeQueue.nextDeadline(),
      this.#unprepared.nextDeadline(),
      this.#quarantinedNodes.next(),
      this.#quarantinedTasks.next(),
    );
  }

  #markEncryption(isEncrypted: boolean): void {
    if (isEncrypted !== this.#isEncrypted) this.#hasStaleRequests = true;
    this.#isEncrypted = isEncrypted;
  }

  /** Rebuilds the requests of all pending tasks, and retries them. */
  #renewRequests(view: View): void {
    this.#hasStaleRequests = false;
    const { services } = this.#nodeSet;
    for (const group of [...services.invalidateAll(), ...this.#preassigned.values(), ...this.#withVolumes.values()]) {
      const template = view.template(group.request.service.id, group.request.specVersion);
      if (template !== undefined) group.request = services.requestForTemplate(view, template);
      group.blocked = undefined;
      this.#woken.add(group);
    }
  }

  #markRecord(...versions: ReadonlyArray<VolumeRecord | undefined>): void {
    for (const record of versions) if (record !== undefined) this.#wake(record.NodeID);
  }

  /** Examines the held tasks again. Those that are still held return to the set. */
  #markHeld(): void {
    this.#mayHaveHolds = true;
    for (const id of this.#held) this.#dirtyTasks.add(id);
    this.#held.clear();
  }

  /** Most changes to assigned or running tasks do not affect the scheduler. */
  #markTask(id: TaskId, task: Task | undefined): void {
    this.#markRequest(task);
    if (task !== undefined && this.#nodeSet.isUpToDate(task) && !this.#dirtyTasks.has(id)) return;
    this.#dirtyTasks.add(id);
    this.#nodeSet.taskGeneration++;
  }

  /** Rebuilds the node set at the start of a leadership term. Tasks that change during the scan are synced later. */
  *#rebuild(view: View) {
    yield* eachInSteps(view.list('node'), (node) => this.#nodeSet.addNode(node));
    yield* eachInSteps(view.list('task'), (task) => {
      this.#markRequest(task);
      // Check the size first, because hashing the ID reads the string and likely causes a cache miss.
      if (this.#dirtyTasks.size > 0 && this.#dirtyTasks.has(task.ID)) return;
      try {
        this.#nodeSet.addTask(view, task);
        this.#enqueue(view, task, false);
      } catch {
        // Sync the task again in the first pass, which reports the error.
        this.#dirtyTasks.add(task.ID);
      }
      // The scan may not have reached the task's predecessor yet.
      if (mayOverlapPredecessor(task)) this.#dirtyTasks.add(task.ID);
      // The task is shut down later, together with the other changed tasks.
      if (!isAssigned(task) && task.DesiredState === 'shutdown') this.#dirtyTasks.add(task.ID);
    });
  }

  #syncTasks(view: View, context: LoopContext, changes: SchedulingChanges, work: WorkBudget): readonly Transaction[] {
    const shutdowns: Transaction[] = [];
    for (const id of this.#dirtyTasks) {
      if (work.objectsLeft-- <= 0) break;
      this.#dirtyTasks.delete(id);
      if (this.#quarantinedTasks.has(id)) continue;
      try {
        const task = this.#syncTask(view, id, context, changes);
        if (task !== undefined && !isAssigned(task) && task.DesiredState === 'shutdown')
          shutdowns.push(shutDownUnassigned(task, context));
      } catch (error) {
        this.#quarantine(this.#quarantinedTasks, id, error, context);
      }
    }
    return shutdowns;
  }

  #syncTask(view: View, id: TaskId, context: LoopContext, changes: SchedulingChanges): Task | undefined {
    const task = view.get('task', id);
    const wasAssigned = this.#nodeSet.hasTask(id);
    const released = this.#nodeSet.syncTask(view, task, id, context.now, changes);
    if (released !== undefined || task === undefined || !isLive(task))
      this.#recordPendingRelease(view, task, id, released, context);
    if (released !== undefined) this.#wakeForNode(released.nodeId);
    if (released !== undefined && task !== undefined && this.#waiting.size > 0) this.#wake(slotKeyOf(task));
    if (task === undefined || !isLive(task) || isAssigned(task)) this.#wake(id);
    // A task that is assigned or gives up its node changes what the rules of related services allow.
    const hasMoved = released !== undefined || wasAssigned !== this.#nodeSet.hasTask(id);
    const serviceId = task?.ServiceID ?? released?.request.service.id;
    if (serviceId !== undefined && (hasMoved || task === undefined || !isLive(task))) this.#wakePeersOf(serviceId);
    if (task !== undefined) this.#enqueue(view, task, !wasAssigned);
    return task;
  }

  #wakeForNode(id: NodeId): void {
    if (this.#waiting.size === 0) return;
    this.#wake(id);
    const hostname = this.#nodeSet.candidate(id)?.node.Description?.Hostname;
    if (hostname !== undefined) this.#wake(hostname);
  }

  #wake(key: string): void {
    if (this.#waiting.size > 0) for (const group of this.#waiting.of(key)) this.#woken.add(group);
  }

  #wakePeersOf(serviceId: ServiceId): void {
    if (this.#awaitingPeers.size > 0) for (const group of this.#awaitingPeers.of(serviceId)) this.#woken.add(group);
  }

  /** Records which services a blocked group waits for, and wakes those that waited for the tasks that it has placed. */
  #trackPeers(pass: SchedulingPass, group: Group, hasPlaced: boolean, isBlocked: boolean): void {
    const serviceId = group.request.service.id;
    if (this.#awaitingPeers.size > 0) this.#awaitingPeers.delete(group);
    if (hasPlaced) this.#wakePeersOf(serviceId);
    const relations = isBlocked ? pass.relationsOf(serviceId) : undefined;
    if (relations !== undefined) this.#awaitingPeers.set(group, relatedServices(relations));
  }

  /** Records resources that the task releases before the commit. `released` is its previous entry, if that shrank. */
  #recordPendingRelease(
    view: View,
    task: Task | undefined,
    id: TaskId,
    released: TaskEntry | undefined,
    context: LoopContext,
  ): void {
    const committed = context.committed?.get('task', id);
    if (committed === undefined || committed === task) return;
    const reserved =
      released !== undefined && entryMatches(released, committed)
        ? released
        : this.#nodeSet.unrecordedReservation(view, committed);
    if (reserved !== undefined) this.#pendingReleases.record(reserved, committed, !this.#nodeSet.hasTask(id));
  }

  #syncNodes(view: View, context: LoopContext, changes: SchedulingChanges): void {
    for (const id of this.#dirtyNodes) {
      if (this.#quarantinedNodes.has(id)) continue;
      try {
        const { epoch } = this.#nodeSet;
        this.#nodeSet.syncNode(view, id, changes);
        if (this.#nodeSet.epoch !== epoch) this.#wakeForNode(id);
      } catch (error) {
        this.#quarantine(this.#quarantinedNodes, id, error, context);
      }
    }
    this.#dirtyNodes.clear();
  }

  /** A change to one node can make a condition tolerated, which ends the waits for all other nodes that have it. */
  #syncTolerated(view: View): void {
    const { epoch } = this.#nodeSet;
    if (epoch === this.#tolerated.epoch) return;
    const before = this.#tolerated.types;
    this.#tolerated = { epoch, types: toleratedConditions(view) };
    if (this.#tolerated.types.every((type) => before.includes(type))) return;
    for (const { ID } of view.find('node', 'has', 'conditions')) this.#wakeForNode(ID);
  }

  /** Quarantines an object, so that a bug triggered by it does not block scheduling. */
  #quarantine<K extends string>(quarantine: Deadlines<K>, key: K, error: unknown, context: LoopContext): void {
    const until = context.now + QUARANTINE_MS;
    quarantine.set(key, until);
    context.onQuarantined?.({ loop: this.name, key, error, until });
  }

  /** `mayBeQueued` is true if the task may already be in its group. */
  #enqueue(view: View, task: Task, mayBeQueued: boolean): void {
    if (task.Status.State !== 'pending' || !isLive(task)) return;
    if (this.#mayHaveHolds && findHold(view, slotKeyOf(task)) !== undefined) return void this.#held.add(task.ID);
    const request = this.#nodeSet.services.requestForTask(view, task);
    if (request === undefined) return;
    if (request.requirements.hasMounts && this.#enqueueWithVolumes(view, task, request)) return;
    const group = this.#groupOf(task, request);
    if (group.add(task, mayBeQueued, this.#nodeSet.taskGeneration)) this.#queue.mark(group);
  }

  /** Gives a task its own group if it may have data on a node. */
  #enqueueWithVolumes(view: View, task: Task, request: Request): boolean {
    let group = this.#withVolumes.get(task.ID);
    if (group === undefined) {
      if (task.NodeID !== undefined || !needsVolumeRecords(view, task)) return false;
      group = new Group(request, ++this.#lastOrder, task.ID);
      group.followsVolumes = true;
      this.#withVolumes.set(task.ID, group);
    }
    this.#volumeQueue.mark(group);
    return true;
  }

  #scheduleWithVolumes(pass: SchedulingPass, group: Group): Decision {
    const id = group.onlyTask;
    if (id === undefined || this.#withVolumes.get(id) !== group) return settled;
    const task = pass.view.get('task', id);
    const isPending = task?.Status.State === 'pending' && isLive(task) && !pass.nodeSet.hasTask(id);
    // The state of a service without active tasks may have been dropped, and the task must count in the current one.
    if (isPending) group.request = pass.nodeSet.services.requestForTask(pass.view, task) ?? group.request;
    const decision = isPending ? placeWithVolumes(pass, group, task) : settled;
    const isWaiting = isPending && !pass.nodeSet.hasTask(id);
    if (isWaiting) this.#waiting.set(group, volumeWaitKeys(pass.boundView(), task));
    else {
      this.#waiting.delete(group);
      this.#withVolumes.delete(id);
    }
    this.#trackPeers(pass, group, isPending && !isWaiting, isWaiting && group.blocked !== undefined);
    if (isWaiting && group.blocked !== undefined) this.#blocked.add(group);
    else this.#blocked.delete(group);
    return decision;
  }

  #groupOf(task: Task, request: Request): Group {
    const isUnassigned = task.NodeID === undefined;
    const existing = isUnassigned ? request.service.groupOf(request.specVersion) : this.#preassigned.get(task.ID);
    if (existing !== undefined) return existing;
    const group = new Group(request, ++this.#lastOrder, isUnassigned ? undefined : task.ID);
    if (isUnassigned) request.service.add(group);
    else this.#preassigned.set(task.ID, group);
    return group;
  }

  /** Requeues the blocked groups that the changes may unblock, longest waiting first. */
  #retry(changes: SchedulingChanges): void {
    const groups = [...this.#woken];
    this.#woken.clear();
    const mayFit = changes.capacity || this.#mayHaveNewRules;
    this.#mayHaveNewRules = false;
    if (changes.nodes || mayFit)
      for (const group of this.#blocked)
        if (changes.nodes || group.blocked?.dependsOnTasks === true) groups.push(group);
    for (const group of groups.sort((a, b) => a.order - b.order))
      (group.followsVolumes ? this.#volumeQueue : this.#queue).mark(group);
  }

  /** Schedules a group. An assigned task leaves it, and returns through a reverted change if that is dropped. */
  #scheduleGroup(pass: SchedulingPass, group: Group): Decision {
    const { view, nodeSet } = pass;
    const first = group.first(view, nodeSet.hasTask, nodeSet.taskGeneration);
    if (first === undefined) {
      this.#drop(group);
      return settled;
    }
    const waiting = group.size;
    const decision = group.onlyTask === undefined ? placeGroup(pass, group) : confirmPreassigned(pass, group);
    this.#trackPeers(pass, group, group.size < waiting, group.size > 0 && group.blocked !== undefined);
    if (group.size === 0) {
      this.#drop(group);
      return decision;
    }
    // A group that made progress moves behind the others, so that they get the next free capacity.
    if (group.size < waiting) group.order = ++this.#lastOrder;
    if (first.NodeID !== undefined) this.#waiting.set(group, [first.ID, first.NodeID]);
    else if (group.blocked === undefined) this.#blocked.delete(group);
    else this.#blocked.add(group);
    return decision;
  }

  #drop(group: Group): void {
    if (this.#awaitingPeers.size > 0) this.#awaitingPeers.delete(group);
    this.#blocked.delete(group);
    if (group.onlyTask !== undefined) {
      this.#waiting.delete(group);
      this.#preassigned.delete(group.onlyTask);
      return;
    }
    group.request.service.drop(group);
    this.#nodeSet.services.release(group.request.service);
  }
}

/** Finds the relations of services in one pass. Without any rules, it costs one lookup. */
function ruleLookup(view: View): Pick<SchedulingPass, 'relationsOf' | 'takeScannedRules'> {
  let graph: RuleGraph | undefined;
  let hasRules: boolean | undefined;
  return {
    relationsOf(serviceId) {
      hasRules ??= hasAffinityRules(view);
      if (!hasRules) return undefined;
      graph ??= new RuleGraph(view);
      const service = view.get('service', serviceId);
      return service && graph.relationsOf(service);
    },
    takeScannedRules: () => graph?.takeScanned() ?? 0,
  };
}

/**
 * Returns the keys of the changes that may end a task's wait for its volumes: changes to the task, its service, its
 * slot, the node with the data, or another node with the same hostname.
 */
function volumeWaitKeys(view: View, task: Task): readonly string[] {
  const nodeKeys = awaitedLocations(view, task).flatMap((location) => [
    location.NodeID,
    hostnameOfData(view, location),
  ]);
  return [task.ID, task.ServiceID, slotKeyOf(task), ...nodeKeys];
}

/** Marks a task as shut down if it was stopped before assignment, because no agent will report its status. */
function shutDownUnassigned(task: Task, context: LoopContext): Transaction {
  return replaceTask(
    task,
    withObservedStatus(task, { State: 'shutdown', Message: 'shut down before being assigned to a node' }, context),
  );
}
