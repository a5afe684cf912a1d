import { compareText, type Instant } from '../../../base/index.ts';
import { isReady, isTerminal, type Service, type Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { mayUpdateGlobal } from '../../replicas/restart/index.ts';
import {
  currentPreparation,
  finalTask,
  isAssigned,
  isCreatedForCurrentSpec,
  isDirty,
  isFinalTask,
  isKnownToRun,
  isLive,
  isMigrating,
  isOutdated,
  isRolling,
  newestOf,
  parseSlotKey,
  type SlotKey,
  slotKey,
  slotKeyOf,
  slotRefOf,
  tasksInSlot,
} from '../../replicas/tasks/index.ts';
import { Deadlines } from '../../runtime/deadlines.ts';
import { rolloutDeadlineMs } from './deployment.ts';
import { monitoredTask, settledTime } from './monitored-task.ts';
import { UpdateProgress } from './progress.ts';
import { Releases } from './releases.ts';
import { rolloutPolicy } from './replace-slot.ts';

/**
 * The leader's in-memory, per-slot state of a rolling update.
 *
 * After a spec change, all slots are read from the store in batches. After that, only slots whose tasks changed are
 * read again, so the cost of each step is proportional to what changed.
 */
export class Rollout {
  /** The service's `Version.Index`. A new version starts a new rollout, even if the task template is the same. */
  readonly version: number;
  /** Whether the rollout is limited to a canary. The promotion starts a new one. */
  readonly isCanary: boolean;
  readonly isGlobal: boolean;
  /** The number of tasks visited by the initial scan. */
  scannedTasks = 0;
  /** Terminated or unready tasks that have not been evaluated yet, or whose failure has not been recorded yet. */
  failed: Task[] = [];
  /** Slots that are waiting to be replaced, lowest first. */
  readonly waiting = new Set<SlotKey>();
  /** Waiting slots whose replacement is being prepared, and when that times out. They count against the parallelism. */
  readonly preparing = new Map<SlotKey, Instant>();
  /** Waiting slots whose preparation has succeeded. */
  readonly prepared = new Set<SlotKey>();
  /** Waiting slots whose preparation has failed or timed out. */
  readonly unprepared = new Set<SlotKey>();
  /** Slots that keep an older spec, because their node accepts no new tasks or their new task failed. */
  readonly outdated = new Set<SlotKey>();
  /** Slots with more than one live task. */
  readonly overlapping = new Set<SlotKey>();
  /**
   * Overlapping slots in which this rollout did not create a task. The rollout is done with any other overlapping slot
   * once its new task has run or failed, although the old task stays until a new one runs.
   */
  readonly unmonitored = new Set<SlotKey>();
  /** Overlapping slots whose new task cannot be allocated or scheduled, and when to check each for a fallback. */
  readonly blocked = new Deadlines<SlotKey>();
  /** Whether the scheduler has stopped an old task first, so that its replacement fits on the node with its volumes. */
  hasVolumeFallback = false;
  /** Slots that have live tasks, none of which is running. */
  readonly unavailable = new Set<SlotKey>();
  /** Unavailable slots in which no live task is assigned to a node. */
  readonly unassigned = new Set<SlotKey>();
  /** Unassigned slots whose only task was created by the update and cannot be allocated or scheduled. */
  readonly unplaced = new Map<SlotKey, Task>();
  /** Overlapping slots whose new task has a node. */
  readonly placed = new Set<SlotKey>();
  /** Slots whose new task is ready. */
  readonly ready = new Set<SlotKey>();
  readonly progress: UpdateProgress;
  readonly releases = new Releases();
  /** Overlapping slots that changed since the last call to `takeChangedOverlaps`. */
  readonly #changedOverlaps = new Set<SlotKey>();
  readonly #dirty = new Set<SlotKey>();
  /** The slots of a replicated service that have not been scanned yet, in descending order. */
  #unscanned: number[] = [];

  constructor(service: Service, isGlobal: boolean, deadlineMs = Number.POSITIVE_INFINITY) {
    this.version = service.Version.Index;
    this.isCanary = service.Internal.Canary !== undefined;
    this.isGlobal = isGlobal;
    this.progress = new UpdateProgress(rolloutPolicy(service).delayMs, deadlineMs);
  }

  /** Creates a rollout and starts its initial scan. A global service is scanned immediately. */
  static create(view: View, service: Service, isGlobal: boolean): Rollout {
    const rollout = new Rollout(service, isGlobal, rolloutDeadlineMs(view, service));
    if (isGlobal) rollout.#scanNodes(view, service);
    else rollout.#unscanned = [...view.slotsOfService(service.ID)].sort((a, b) => b - a);
    return rollout;
  }

  /** True once the initial scan has read all slots. */
  get isScanned(): boolean {
    return this.#unscanned.length === 0;
  }

  /** True if no slot needs to change unless its tasks or the spec change. */
  get isSettled(): boolean {
    return this.waiting.size + this.outdated.size + this.overlapping.size === 0;
  }

  /** Continues the initial scan until about `limit` tasks have been visited. */
  continueScan(view: View, service: Service, limit: number): void {
    let visited = 0;
    while (visited < limit) {
      const slot = this.#unscanned.pop();
      if (slot === undefined) break;
      const tasks = [...view.tasksOfSlot(service.ID, slot)];
      visited += Math.max(1, tasks.length);
      this.#scanSlot(view, service, slotKey(service.ID, { kind: 'slot', slot }), tasks);
    }
    this.scannedTasks += visited;
  }

  #scanNodes(view: View, service: Service): void {
    const nodes = Map.groupBy(view.tasksOfService(service.ID), slotKeyOf);
    for (const [key, tasks] of [...nodes].sort(([a], [b]) => compareText(a, b))) {
      this.scannedTasks += tasks.length;
      this.#scanSlot(view, service, key, tasks);
    }
  }

  #scanSlot(view: View, service: Service, key: SlotKey, tasks: readonly Task[]): void {
    this.#evaluate(view, service, key, tasks);
    if (isRolling(service))
      this.failed.push(...possiblyMissedFailures(tasks.filter((task) => isCreatedForCurrentSpec(service, task))));
  }

  markDirty(key: SlotKey): void {
    this.#dirty.add(key);
  }

  /** Reads the dirty slots again. `committed` is the state without the changes staged by this reconcile pass. */
  refresh(view: View, service: Service, committed: View): void {
    for (const key of this.#dirty) {
      const { serviceId, slotRef } = parseSlotKey(key);
      this.#evaluate(view, service, key, tasksInSlot(view, serviceId, slotRef), committed);
    }
    this.#dirty.clear();
  }

  /** Returns the overlapping slots that changed since the last call. */
  takeChangedOverlaps(): readonly SlotKey[] {
    const changed = [...this.#changedOverlaps];
    this.#changedOverlaps.clear();
    return changed;
  }

  #evaluate(view: View, service: Service, key: SlotKey, tasks: readonly Task[], committed = view): void {
    const wasActive = this.progress.reset(key);
    this.releases.record(key, tasks);
    for (const slots of [this.waiting, this.outdated, this.overlapping, this.unmonitored, this.#changedOverlaps])
      slots.delete(key);
    for (const slots of [this.blocked, this.unavailable, this.unassigned, this.unplaced]) slots.delete(key);
    for (const slots of [this.preparing, this.prepared, this.unprepared, this.placed, this.ready]) slots.delete(key);
    // Ignore a task that is migrating off a drained node. It stops separately, and its replacement has the slot.
    const live = tasks.filter((task) => isLive(task) && !isMigrating(task));
    const result = live.length > 0 ? undefined : finalTask(view, service, tasks);
    const occupants = result === undefined ? live : [result];
    const isUpToDate = (task: Task) => !isDirty(view, service, task);
    const updateTask = newestOf(tasks.filter((task) => task.Internal.ByUpdate === true && isUpToDate(task)));
    // An abandoned task counts against the parallelism until its shutdown commits. See `settledTime`.
    const isShutdownUncommitted =
      wasActive &&
      updateTask !== undefined &&
      !isLive(updateTask) &&
      isLive(committed.get('task', updateTask.ID) ?? updateTask);
    if (occupants.length === 0 && !isShutdownUncommitted && !tasks.some(isLive)) return;
    const upToDate = occupants.filter(isUpToDate).length;
    if (updateTask !== undefined) {
      this.hasVolumeFallback ||= updateTask.Internal.VolumeNotice?.Kind === 'stop-first';
      const hasSuccessor = upToDate > 0 && isCreatedForCurrentSpec(service, updateTask);
      if (
        isShutdownUncommitted ||
        hasSuccessor ||
        this.progress.isTracking(key, updateTask.ID) ||
        wasAttempted(updateTask, service)
      )
        this.progress.track(
          key,
          updateTask,
          settledTime(monitoredTask(updateTask, tasks.filter(isUpToDate), committed), committed),
          wasActive,
          tasks.filter((task) => !isLive(task) && !isUpToDate(task)),
        );
    }
    // The stable tasks beside a canary are up to date too, but they say nothing about the new version.
    if (updateTask !== undefined && live.includes(updateTask) && !isOutdated(view, service, updateTask))
      this.#recordNewTask(key, live, updateTask);
    this.#recordUnavailable(key, live, updateTask);
    if (live.length > 1) this.#recordOverlap(key, live, updateTask);
    else if (upToDate === 0 && occupants.length > 0) {
      const needsTask = !wasAttempted(updateTask, service) || needsRestart(view, service, tasks.filter(isUpToDate));
      const isReplaceable = needsTask && mayReplace(view, service, key);
      (isReplaceable ? this.waiting : this.outdated).add(key);
      if (isReplaceable) this.#recordPreparation(view, service, key, live);
    }
  }

  #recordNewTask(key: SlotKey, live: readonly Task[], task: Task): void {
    if (isReady(task.Status)) this.ready.add(key);
    if (live.length > 1 && isAssigned(task)) this.placed.add(key);
  }

  #recordPreparation(view: View, service: Service, key: SlotKey, [task]: readonly Task[]): void {
    const preparation = task && isKnownToRun(view, task) ? currentPreparation(view, task) : undefined;
    if (preparation === undefined) return;
    if (preparation.State === 'done') this.prepared.add(key);
    else if (preparation.State === 'failed') this.unprepared.add(key);
    else this.preparing.set(key, preparation.Since + (rolloutDeadlineMs(view, service) ?? Number.POSITIVE_INFINITY));
  }

  /** Reports whether a waiting slot has asked for the preparation of its replacement. */
  hasBegun(key: SlotKey): boolean {
    return this.preparing.has(key) || this.prepared.has(key) || this.unprepared.has(key);
  }

  /**
   * Yields the waiting slots that can take a step now.
   *
   * @param stopsTogether Whether no slot may stop before all are prepared, because the versions may be unable to run side by side.
   */
  *nextSlots(now: Instant, stopsTogether: boolean): Iterable<SlotKey> {
    for (const [key, deadline] of this.preparing) {
      if (now < deadline) continue;
      this.preparing.delete(key);
      this.unprepared.add(key);
    }
    // A failure can end the update, so no other slot stops before it has been counted.
    if (this.unprepared.size > 0) return yield* this.unprepared;
    if (!stopsTogether) yield* this.prepared;
    for (const key of this.waiting) if (!this.hasBegun(key)) yield key;
    if (stopsTogether && this.preparing.size === 0) yield* this.prepared;
  }

  /** The time at which the next preparation times out. */
  get preparationDeadline(): Instant | undefined {
    const first = [...this.preparing.values()].reduce((a, b) => Math.min(a, b), Number.POSITIVE_INFINITY);
    return Number.isFinite(first) ? first : undefined;
  }

  /** Records a slot that has live tasks, of which none is running. */
  #recordUnavailable(key: SlotKey, live: readonly Task[], updateTask: Task | undefined): void {
    if (live.length === 0 || live.some(({ Status }) => Status.State === 'running')) return;
    this.unavailable.add(key);
    if (!live.some(isAssigned)) this.unassigned.add(key);
    if (live.length === 1 && updateTask !== undefined && isBlocked(updateTask)) this.unplaced.set(key, updateTask);
  }

  /** Records a slot that has several live tasks, as during a start-first update. */
  #recordOverlap(key: SlotKey, live: readonly Task[], updateTask: Task | undefined): void {
    this.overlapping.add(key);
    if (live.some(isBlocked)) this.blocked.set(key, 0);
    if (updateTask === undefined || !this.progress.isTracking(key, updateTask.ID)) this.unmonitored.add(key);
    this.#changedOverlaps.add(key);
  }
}

/** Reports whether a task is due to start, but the allocator or the scheduler has reported why it cannot. */
export function isBlocked(task: Task): boolean {
  if (task.DesiredState !== 'running' || task.Status.Err === undefined) return false;
  return !isAssigned(task) || task.Status.ErrReason === 'predecessor-running';
}

/**
 * Reports whether the slot has had its one attempt in this rollout; further tasks are up to the restart policy. A task
 * that was shut down before it terminated on its own, for example because its node was briefly down, does not count as
 * an attempt.
 */
function wasAttempted(updateTask: Task | undefined, service: Service): boolean {
  if (updateTask === undefined) return false;
  const hasEnded = isTerminal(updateTask.Status.State) && updateTask.Status.State !== 'shutdown';
  if (!isLive(updateTask) && !hasEnded) return false;
  return isCreatedForCurrentSpec(service, updateTask) || (isLive(updateTask) && !isTerminal(updateTask.Status.State));
}

/**
 * Reports whether the node's last up-to-date task would have been restarted if the node had not been paused. The old
 * task is still there when the node becomes active, so the slot does not look empty and the rollout has to create the
 * task.
 */
function needsRestart(view: View, service: Service, upToDate: readonly Task[]): boolean {
  const last = newestOf(upToDate);
  return last !== undefined && slotRefOf(last).kind === 'node' && !isLive(last) && !isFinalTask(view, service, last);
}

function mayReplace(view: View, service: Service, key: SlotKey): boolean {
  const { slotRef } = parseSlotKey(key);
  return slotRef.kind === 'slot' || mayUpdateGlobal(view, service, view.get('node', slotRef.nodeId));
}

/** Returns the tasks that may have terminated on their own or lost their readiness while the cluster had no leader. */
function possiblyMissedFailures(tasks: readonly Task[]): readonly Task[] {
  return tasks.filter(({ DesiredState, Status: { State }, Internal }) => {
    const hasEnded = isTerminal(State) && State !== 'shutdown';
    return DesiredState !== 'remove' && (hasEnded || Internal.FirstUnreadyAt !== undefined);
  });
}
