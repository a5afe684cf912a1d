/**
 * A hold keeps the tasks of some slots stopped while an operation, such as a move or a restore, works on their data.
 */

import type { Instant } from '../../../base/index.ts';
import { isTerminal, STACK_LABEL, type Task, type VolumeHold } from '../../../model/index.ts';
import type { Change, View } from '../../../store/index.ts';
import {
  isAssigned,
  isLive,
  mayStillRun,
  parseSlotKey,
  type SlotKey,
  slotKeyOf,
  tasksInSlot,
} from '../../replicas/tasks/index.ts';
import { initialMeta } from '../../runtime/write-context.ts';
import { isLoadingDump } from '../records/index.ts';

const holdId = (owner: string) => `hold:${owner}`;

/**
 * Returns the change that holds the slots.
 *
 * @param owner The ID of the operation. It has at most one hold.
 */
export function holdCreation(view: View, owner: string, Spec: VolumeHold['Spec'], now: Instant): Change {
  const object = { ID: holdId(owner), ...initialMeta(view, now), Spec, Internal: { Revision: 0 } };
  return { kind: 'put', table: 'volumeHold', object, newVersion: true };
}

/** Returns the changes that release an operation's hold. There are none if it has no hold. */
export function holdRelease(view: View, owner: string): Change[] {
  const id = holdId(owner);
  return view.get('volumeHold', id) === undefined ? [] : [{ kind: 'remove', table: 'volumeHold', id }];
}

/** Returns the changes that release the slots of all services that need not stay held. */
export function holdReduction(view: View, owner: string, staysHeld: (serviceId: string) => boolean): Change[] {
  const hold = view.get('volumeHold', holdId(owner));
  if (hold === undefined) return [];
  const byService = Map.groupBy(slotsOfHold(view, hold), (key) => parseSlotKey(key).serviceId);
  const Slots = [...byService].flatMap(([serviceId, keys]) => (staysHeld(serviceId) ? keys : []));
  if (Slots.length === 0) return holdRelease(view, owner);
  if (Slots.length === hold.Spec.Slots.length) return [];
  // The version stays, because a new one would replace the tasks that already wait.
  return [{ kind: 'put', table: 'volumeHold', object: { ...hold, Spec: { ...hold.Spec, Slots } } }];
}

/** Returns one of the holds on a slot. */
export function findHold(view: View, slot: SlotKey): VolumeHold | undefined {
  if (view.count('volumeHold') === 0) return undefined;
  const { serviceId, slotRef } = parseSlotKey(slot);
  const isLoading = () => slotRef.kind === 'slot' && isLoadingDump(view, { ServiceID: serviceId, Slot: slotRef.slot });
  const hold = [...view.find('volumeHold', 'slot', slot)].find(({ Spec }) => !(Spec.AllowsLoading && isLoading()));
  const [ofService] = view.find('volumeHold', 'service', serviceId);
  if (hold !== undefined || ofService !== undefined) return hold ?? ofService;
  const stack = view.get('service', serviceId)?.Spec.Labels?.[STACK_LABEL];
  const ofStack = stack === undefined ? [] : [...view.find('volumeHold', 'stack', stack)];
  return ofStack.some(({ Spec }) => Spec.ExemptSlot === slot) ? undefined : ofStack[0];
}

/**
 * Returns the slots that a hold lists. For a hold on a whole stack or service, it adds all their current slots, even those
 * that the hold exempts.
 */
export function slotsOfHold(view: View, { Spec: { Slots, Stack, ServiceIDs = [] } }: VolumeHold): Set<SlotKey> {
  const ofStack = Stack === undefined ? [] : Array.from(view.find('service', 'stack', Stack), ({ ID }) => ID);
  const current = [...ofStack, ...ServiceIDs].flatMap((id) => Array.from(view.tasksOfService(id), slotKeyOf));
  // `holdCreation` takes only the keys of slots.
  return new Set([...(Slots as readonly SlotKey[]), ...current]);
}

export interface HoldStatus {
  /** The tasks that may still run or start, and whose nodes will report when they have stopped. */
  readonly stopping: readonly Task[];
  /** The tasks that may still run on a node that is down. Nothing can confirm that they have stopped. */
  readonly unreachable: readonly Task[];
}

/** Describes the tasks that an operation's hold has not stopped yet. Returns `undefined` if it has no hold. */
export function holdStatus(view: View, owner: string): HoldStatus | undefined {
  const hold = view.get('volumeHold', holdId(owner));
  if (hold === undefined) return undefined;
  const stopping: Task[] = [];
  const unreachable: Task[] = [];
  for (const key of slotsOfHold(view, hold)) {
    // Several holds can cover a slot. The loop that stops the tasks uses the one from `findHold`, so this must too.
    const effective = findHold(view, key);
    if (effective === undefined) continue;
    const { serviceId, slotRef } = parseSlotKey(key);
    for (const task of tasksInSlot(view, serviceId, slotRef)) {
      if (isTerminal(task.Status.State) || isWaiting(task, effective)) continue;
      if (mayStillRun(view, task) || isLive(task)) stopping.push(task);
      else if (isAssigned(task)) unreachable.push(task);
    }
  }
  return { stopping, unreachable };
}

/**
 * Reports whether the scheduler keeps a task pending because of a hold. That is certain only for a task that is newer
 * than the hold. The scheduler may already have queued an older task, so that task must be replaced even if it is
 * unassigned. An object with version 0 is uncommitted, and therefore the newest.
 */
export function isWaiting(task: Task, hold: VolumeHold): boolean {
  if (isAssigned(task)) return false;
  return task.Version.Index === 0 || (hold.Version.Index !== 0 && task.Version.Index > hold.Version.Index);
}
