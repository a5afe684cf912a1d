import { isTerminal, type Service, type Task, updateDeadlineMs } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { isResult, mayRunGlobal, resultOf } from '../restart/index.ts';
import {
  isDirty,
  isLeaving,
  isLive,
  isOfSpec,
  newestOf,
  parseSlotKey,
  placeOf,
  type SlotKey,
  slotKey,
  slotKeyOf,
  tasksOfPlace,
} from '../tasks/index.ts';
import { endedUnseen } from './failure.ts';
import { Pace } from './progress.ts';
import { rolloutPolicy } from './replace-slot.ts';
import { isRolling } from './status.ts';
import { reachedBy, taskOnTrial } from './monitored-task.ts';

/**
 * Where a roll-out stands, slot by slot: private to the leader and read from the store, whole when the spec is new, part by part, then
 * only for slots whose tasks changed. No question that is asked at every step walks more than what changed since the last one.
 */
export class Rollout {
  /** `Version.Index` of the service: a new one is a new roll-out, even of the same template. */
  readonly version: number;
  readonly isGlobal: boolean;
  /** Tasks that were looked at to read all. */
  tasks = 0;
  /** Tasks that ended and were not judged yet, or failed and are not recorded as failures yet. */
  ended: Task[] = [];
  /** Slots to be replaced, lowest first. */
  readonly waiting = new Set<SlotKey>();
  /** Slots that stay with an older spec: on paused nodes, or since a new task failed there. */
  readonly behind = new Set<SlotKey>();
  /** Slots with several live tasks. */
  readonly handovers = new Set<SlotKey>();
  /** Those of them in which the roll-out made no task. The others are over for it once that has run or failed, though the old one stays until a new one runs. */
  readonly unwatched = new Set<SlotKey>();
  /** The new tasks and when the next may follow. */
  readonly pace: Pace;
  /** Hand-overs in which something changed. */
  readonly #news = new Set<SlotKey>();
  readonly #touched = new Set<SlotKey>();
  /** Slots of a replicated service that were not read yet, the lowest last. */
  #unread: number[] = [];

  constructor(service: Service, isGlobal: boolean) {
    this.version = service.Version.Index;
    this.isGlobal = isGlobal;
    const deadlineMs = updateDeadlineMs(service.Spec) ?? Number.POSITIVE_INFINITY;
    this.pace = new Pace(rolloutPolicy(service).delayMs, deadlineMs);
  }

  /** Begins to read the slots of a service. Those of a global one, as many as nodes, are read at once. */
  static begin(view: View, service: Service, isGlobal: boolean): Rollout {
    const rollout = new Rollout(service, isGlobal);
    if (isGlobal) rollout.#readNodes(view, service);
    else rollout.#unread = [...view.slotsOfService(service.ID)].sort((a, b) => b - a);
    return rollout;
  }

  /** Whether all slots were read. */
  get isRead(): boolean {
    return this.#unread.length === 0;
  }

  /** Whether no slot is to be changed, now or later, unless its tasks change or the spec does. */
  get isSettled(): boolean {
    return this.waiting.size + this.behind.size + this.handovers.size === 0;
  }

  /** Reads further slots until some `limit` tasks were looked at; how many it were. */
  readOn(view: View, service: Service, limit: number): number {
    let looked = 0;
    while (looked < limit) {
      const slot = this.#unread.pop();
      if (slot === undefined) break;
      const tasks = [...view.tasksOfSlot(service.ID, slot)];
      looked += Math.max(1, tasks.length);
      this.#read(view, service, slotKey(service.ID, { kind: 'slot', slot }), tasks);
    }
    this.tasks += looked;
    return looked;
  }

  #readNodes(view: View, service: Service): void {
    const nodes = Map.groupBy(view.tasksOfService(service.ID), slotKeyOf);
    for (const [key, tasks] of [...nodes].sort(([a], [b]) => (a < b ? -1 : 1))) {
      this.tasks += tasks.length;
      this.#read(view, service, key, tasks);
    }
  }

  #read(view: View, service: Service, key: SlotKey, tasks: readonly Task[]): void {
    this.#evaluate(view, service, key, tasks);
    if (isRolling(service)) this.ended.push(...endedUnseen(tasks.filter((task) => isOfSpec(service, task))));
  }

  touch(key: SlotKey): void {
    this.#touched.add(key);
  }

  /** Reads the touched slots again. `committed` is the state without what this act has decided so far. */
  refresh(view: View, service: Service, committed: View): void {
    for (const key of this.#touched) {
      const { serviceId, place } = parseSlotKey(key);
      this.#evaluate(view, service, key, tasksOfPlace(view, serviceId, place), committed);
    }
    this.#touched.clear();
  }

  /** The hand-overs in which something changed since the last call. */
  takeNews(): readonly SlotKey[] {
    const news = [...this.#news];
    this.#news.clear();
    return news;
  }

  #evaluate(view: View, service: Service, key: SlotKey, tasks: readonly Task[], committed = view): void {
    const wasActive = this.pace.forget(key);
    for (const slots of [this.waiting, this.behind, this.handovers, this.unwatched, this.#news]) slots.delete(key);
    // One that leaves a drained node goes by itself; its replacement has the slot.
    const live = tasks.filter((task) => isLive(task) && !isLeaving(task));
    const result = live.length > 0 ? undefined : resultOf(view, service, tasks);
    const occupants = result === undefined ? live : [result];
    const isClean = (task: Task) => !isDirty(view, service, task);
    const made = newestOf(tasks.filter((task) => task.Internal.ByUpdate === true && isClean(task)));
    // Given up with its node, it takes its share until that is committed: see `reachedBy`.
    const mayStay = wasActive && made !== undefined && !isLive(made) && isLive(committed.get('task', made.ID) ?? made);
    if (occupants.length === 0 && !mayStay && !tasks.some(isLive)) return;
    const clean = occupants.filter(isClean).length;
    if (made !== undefined) {
      const hasHeir = clean > 0 && isOfSpec(service, made);
      if (mayStay || hasHeir || this.pace.isOf(key, made.ID) || wasTried(made, service))
        this.pace.follow(
          key,
          made,
          reachedBy(taskOnTrial(made, tasks.filter(isClean), committed), committed),
          wasActive,
        );
    }
    if (live.length > 1) {
      this.handovers.add(key);
      if (made === undefined || !this.pace.isOf(key, made.ID)) this.unwatched.add(key);
      this.#news.add(key);
    } else if (clean === 0 && occupants.length > 0) {
      const isDue = !wasTried(made, service) || isRestartOwed(view, service, tasks.filter(isClean));
      const isNext = isDue && mayReplace(view, service, key);
      (isNext ? this.waiting : this.behind).add(key);
    }
  }
}

/**
 * A slot gets one new task a roll-out; what follows that one is the restart policy's. One that was told to stop before it came to an end of its own,
 * as when its node was away for a moment, says nothing of the new spec.
 */
function wasTried(made: Task | undefined, service: Service): boolean {
  if (made === undefined) return false;
  const hasEnded = isTerminal(made.Status.State) && made.Status.State !== 'shutdown';
  if (!isLive(made) && !hasEnded) return false;
  return isOfSpec(service, made) || (isLive(made) && !isTerminal(made.Status.State));
}

/**
 * Whether the last of a node's `clean` tasks would have been followed by another, had the node not been paused. With the old task still there
 * the node does not look empty when it is active again, so it is the roll-out that has to make one.
 */
function isRestartOwed(view: View, service: Service, clean: readonly Task[]): boolean {
  const last = newestOf(clean);
  return last !== undefined && placeOf(last).kind === 'node' && !isLive(last) && !isResult(view, service, last);
}

function mayReplace(view: View, service: Service, key: SlotKey): boolean {
  const { place } = parseSlotKey(key);
  return place.kind === 'slot' || mayRunGlobal(service, view.get('node', place.nodeId));
}
