/** Finds volume operations, which are moves, restores and imports. */
import {
  cancellationOfOperation,
  isChangingData,
  isDumpPhase,
  locksOf,
  OPERATION_NOUNS,
  type OperationPhase,
  STACK_LABEL,
  type Task,
  type VolumeOperation,
} from '../../../model/index.ts';
import type { Changed, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { slotKeyOf } from '../../replicas/tasks/index.ts';
import { isForeign, mountsOfTask, namedAfter } from './mounts.ts';
import { recordsOfSlot } from './records.ts';

/** Returns the operations that are in progress or have ended within a day. */
export function listOperations(view: View): VolumeOperation[] {
  // This is called for each task, and there are usually none.
  return view.count('volumeOperation') === 0 ? [] : [...view.list('volumeOperation')];
}

export function findOperation(view: View, id: string): VolumeOperation | undefined {
  return view.get('volumeOperation', id);
}

/**
 * Returns the operation before and after a change in the store, or `undefined` if the change is to another kind of
 * object.
 */
export function changedOperation({ table, before, after }: Changed) {
  return table === 'volumeOperation' ? { before, after } : undefined;
}

/** Returns the operations that can still change data. */
export function activeOperations(view: View): VolumeOperation[] {
  return listOperations(view).filter(isChangingData);
}

/** Like `activeOperations`, without the moves. */
export function activeRestores(view: View): VolumeOperation[] {
  return activeOperations(view).filter(({ Spec }) => Spec.Source.Kind !== 'node');
}

/**
 * Returns the operation that has one of the locks. A lock is a key for something that only one operation may change at
 * a time, such as a volume on a node.
 */
export function findLockHolder(view: View, locks: readonly string[]): VolumeOperation | undefined {
  return activeOperations(view).find((operation) => locksOf(operation).some((lock) => locks.includes(lock)));
}

/** @throws {RucheError} `volume-operation-conflict` if an operation has one of the locks. */
export function requireUnlocked(view: View, locks: readonly string[]): void {
  const holder = findLockHolder(view, locks);
  if (holder === undefined) return;
  throw controlError('volume-operation-conflict', {
    kind: OPERATION_NOUNS[holder.Spec.Source.Kind],
    id: holder.ID,
    cancellation: cancellationOfOperation(holder),
  });
}

/**
 * Returns a restore or an import that a task must wait for, because the task would begin to use its volume. The
 * operation stops only the replicas that used the volume when it was planned. Any other task would start with the old
 * data or an empty volume, and keep it.
 */
export function findAwaitedRestore(view: View, task: Task): VolumeOperation | undefined {
  const restores = activeRestores(view);
  if (restores.length === 0) return undefined;
  const key = slotKeyOf(task);
  const claimed = recordsOfSlot(view, key).map(({ Name }) => Name);
  const writable = mountsOfTask(view, task, undefined).filter(({ isWritable }) => isWritable);
  const newUses = writable.filter(({ name }) => !claimed.includes(name));
  return restores.find((restore) => {
    const { HeldSlots, Volumes } = restore.Spec;
    if (HeldSlots.includes(key)) return false;
    // No hold stops a job that has used the volume before, and its writes would stay in the replaced data.
    const uses = restore.Status.Phase !== 'staging' ? writable : newUses;
    return Volumes.some(({ Volume: { Name, Labels } }) => {
      const owner = namedAfter({ name: Name, stack: Labels[STACK_LABEL] });
      return uses.some((mount) => mount.name === Name && !isForeign(owner, mount));
    });
  });
}

export function activeDumpRestores(view: View): VolumeOperation[] {
  return activeOperations(view).filter(({ Spec }) => Spec.Source.Kind === 'dump');
}

type InSlot = Pick<Task, 'ServiceID' | 'Slot'>;

function phaseOfLoader(view: View, { ServiceID, Slot }: InSlot): OperationPhase | undefined {
  return activeOperations(view).find(
    ({ Spec: { Source } }) => Source.Kind === 'dump' && Source.ServiceID === ServiceID && Source.Slot === Slot,
  )?.Status.Phase;
}

/**
 * Reports whether a task is in a slot that is loading a dump. It gets no traffic, because its data is incomplete and
 * may be discarded.
 */
export function isLoadingDump(view: View, task: InSlot): boolean {
  const phase = phaseOfLoader(view, task);
  return phase !== undefined && isDumpPhase(phase);
}

/** Reports whether a task is in a slot whose volumes have been emptied for a dump that has yet to be loaded. */
export function isAwaitingDump(view: View, task: InSlot): boolean {
  return phaseOfLoader(view, task) === 'initializing';
}
