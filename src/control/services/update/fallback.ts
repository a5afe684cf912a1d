import type { Instant } from '../../../base/index.ts';
import {
  ADDRESS_COOLDOWN_MS,
  clockOffsetMs,
  creationTime,
  type Node,
  type Service,
  stopGraceMs,
  type Task,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { freesAddressForTask, networkExhaustedReason } from '../../network/allocator/index.ts';
import { fitsOnNode } from '../../placement/scheduler/index.ts';
import {
  asUnprepared,
  extraDrainMs,
  isDirty,
  isLive,
  isRolling,
  parseSlotKey,
  prepareReplacement,
  put,
  replaceTask,
  type SlotKey,
  STOP_WAIT_MS,
  slotRefOf,
  specUnchanged,
  startDelayForSlot,
  stopAndReplace,
  tasksInSlot,
  taskUnchanged,
  withDesiredState,
  withObservedStatus,
  withPreparation,
} from '../../replicas/tasks/index.ts';
import type { LoopContext } from '../../runtime/loop.ts';
import { type Decision, MAX_CHANGES_PER_PASS } from '../../runtime/worklist.ts';
import { allOf } from '../../runtime/writes.ts';
import { rolloutPolicy } from './replace-slot.ts';
import { isBlocked, type Rollout } from './rollout.ts';
import { recordFallback } from './status.ts';

/** How often a blocked slot is checked again. A change on its node can make the old task the only obstacle. */
const RECHECK_INTERVAL_MS = 2_000;

/** How long the allocator and the scheduler get to use the resources that another task released. */
const RELEASE_MARGIN_MS = 1_000;

/** Each slot takes three changes. */
const MAX_SLOTS_PER_PASS = Math.floor(MAX_CHANGES_PER_PASS / 3);

/**
 * Switches a slot from start-first to stop-first if its old task holds the host port, reservation, place on the node or
 * IP address that the new task needs. The old task keeps running if stopping it would not let the new task start.
 */
export function decideFallback(view: View, service: Service, rollout: Rollout, context: LoopContext): Decision {
  const { now } = context;
  const transactions: Transaction[] = [];
  const preparations: Transaction[] = [];
  let releaseTime: Instant | undefined;
  for (const [index, key] of [...rollout.blocked.takeDue(now)].entries()) {
    rollout.blocked.set(key, index < MAX_SLOTS_PER_PASS ? now + RECHECK_INTERVAL_MS : now);
    if (index >= MAX_SLOTS_PER_PASS) continue;
    const conflict = findConflict(view, service, key);
    if (conflict === undefined) continue;
    const { blocked, old } = conflict;
    const needsAddress = blocked.Status.State === 'new';
    // The capacity of other nodes is of no use to a task that has its node, as every global one does.
    if (needsAddress || blocked.NodeID === undefined) {
      releaseTime ??= rollout.releases.lastTime(view);
      const usableAt = releaseTime + RELEASE_MARGIN_MS + (needsAddress ? ADDRESS_COOLDOWN_MS : 0);
      if (now < Math.min(usableAt, waitLimit(view, service, blocked))) continue;
    }
    if (needsAddress && !rollout.isGlobal && !freesAddress(view, blocked, old, now)) continue;
    const unprepared = awaitPreparation(view, service, blocked, old, context);
    if (unprepared !== undefined) preparations.push(...unprepared);
    else if (admit(service, rollout, key)) transactions.push(stopFirst(view, service, blocked, old, context));
  }
  if (transactions.length > 0 || rollout.hasVolumeFallback) transactions.push(...recordFallback(service));
  return { transactions: [...transactions, ...preparations] };
}

/** Returns the tasks of a slot, if only the old ones keep the new one from starting. */
function findConflict(view: View, service: Service, key: SlotKey): { blocked: Task; old: Task[] } | undefined {
  const live = tasksInSlot(view, service.ID, parseSlotKey(key).slotRef).filter(isLive);
  const blocked = live.find((task) => isBlocked(task) && !isDirty(view, service, task));
  const old = live.filter((task) => isDirty(view, service, task));
  if (blocked === undefined || old.length !== live.length - 1) return undefined;
  return isBlockedBy(view, blocked, old) ? { blocked, old } : undefined;
}

/** Returns the writes that come before the old tasks may stop, or `undefined` once they may. */
function awaitPreparation(
  view: View,
  service: Service,
  blocked: Task,
  [old]: readonly Task[],
  context: LoopContext,
): readonly Transaction[] | undefined {
  const preparation = prepareReplacement(view, service, old, context.now);
  if (old === undefined || preparation.state === 'done') return undefined;
  if (preparation.state === 'waiting') return preparation.writes;
  const rejection = replaceTask(blocked, asUnprepared(blocked, preparation, context));
  return [allOf([rejection, replaceTask(old, withPreparation(old, undefined))])];
}

/**
 * Counts a slot against the parallelism before its old task stops, and returns false if the limit is reached. A slot
 * whose new task missed the update deadline no longer counts, so the update may have moved on to other slots.
 */
function admit(service: Service, rollout: Rollout, key: SlotKey): boolean {
  const { progress } = rollout;
  if (!isRolling(service) || progress.isActive(key)) return true;
  const { parallelism } = rolloutPolicy(service);
  if (parallelism > 0 && progress.active >= parallelism) return false;
  progress.activate(key);
  rollout.markDirty(key);
  return true;
}

/** Reports whether the task could start if, and only if, the old tasks stopped. */
export function isBlockedBy(view: View, task: Task, old: readonly Task[]): boolean {
  if (task.Status.ErrReason === 'predecessor-running') return true;
  const fitsWithoutOld = (node: Node) => fitsOnNode(view, node, task, (other) => isLive(other) && !old.includes(other));
  const nodesOf = (tasks: readonly Task[]) => tasks.flatMap(({ NodeID }) => view.get('node', NodeID ?? '') ?? []);
  if (task.Status.State === 'pending')
    return nodesOf(old).some((node) => fitsWithoutOld(node) && !fitsOnNode(view, node, task, isLive));
  const holdsAddress = old
    .flatMap(({ NetworksAttachments = [] }) => NetworksAttachments)
    .some(({ Network }) => task.Status.Err === networkExhaustedReason(view, Network));
  return holdsAddress && (task.NodeID === undefined ? [...view.list('node')] : nodesOf([task])).some(fitsWithoutOld);
}

/** Reports whether the blocked task may use an address that the old tasks release in the full network. */
function freesAddress(view: View, blocked: Task, old: readonly Task[], now: Instant): boolean {
  return old.some((task) =>
    (task.NetworksAttachments ?? []).some(({ Network }) => {
      const network = view.get('network', Network);
      const isFull = blocked.Status.Err === networkExhaustedReason(view, Network);
      return network !== undefined && isFull && freesAddressForTask(view, network, task, now);
    }),
  );
}

/** Returns the time after which a task no longer waits for other slots, which may be stuck themselves. */
function waitLimit(view: View, service: Service, task: Task): Instant {
  const graceMs = stopGraceMs(service.Spec.TaskTemplate?.ContainerSpec ?? {});
  return creationTime(task, clockOffsetMs(view)) + graceMs + STOP_WAIT_MS + extraDrainMs(view);
}

/**
 * Shuts down the old tasks, and replaces the blocked task with one that waits for them to stop. The blocked task stays
 * in the history with the explanation, unless it is a restart, in which case it would use up an attempt.
 */
function stopFirst(
  view: View,
  service: Service,
  blocked: Task,
  old: readonly Task[],
  context: LoopContext,
): Transaction {
  const byUpdate = blocked.Internal.ByUpdate === true;
  const isRestart = blocked.Internal.IsRestart === true;
  const status = {
    State: 'shutdown',
    Message: 'replaced by a task that starts after the old task has stopped',
    Err: `fell back to stop-first, because the old task blocked this one: ${blocked.Status.Err}`,
  } as const;
  const startDelay = startDelayForSlot(view, old, context.now);
  const successor = { slotRef: slotRefOf(blocked), startDelay, byUpdate, isRestart };
  return {
    preconditions: [specUnchanged(service), taskUnchanged(blocked), ...old.map(taskUnchanged)],
    changes: [
      put(withDesiredState(withObservedStatus(blocked, status, context), byUpdate ? 'shutdown' : 'remove')),
      ...stopAndReplace(view, { service, cause: 'choice', replaced: old, successor }, context),
    ],
  };
}
