import { assert } from '../../base/index.ts';
import {
  type Changed,
  type Commit,
  sizeOf,
  type Transaction,
  type View,
  type WritableTable,
} from '../../store/index.ts';
import { type Loop, type LoopContext, MAX_OBJECTS_PER_PASS } from './loop.ts';
import { PendingChanges } from './pending-changes.ts';
import { restartOnError } from './restart-on-error.ts';
import { StagedView } from './staged-view.ts';
import { interleave, runToCompletion } from './steps.ts';
import { UnwritableObjects } from './unwritable.ts';
import { earliest, QUARANTINE_MS } from './worklist.ts';

/** Startup steps per pass, where one step advances all loops. They take 2 to 5 ms (see the `control` benchmark). */
const STEPS_PER_PASS = 24;

/** The pipeline yields after a loop that examined or changed this many objects. 200 changes take 1 to 4 ms. */
const YIELD_THRESHOLD = 100;

/**
 * Combines several loops into one. In each pass, every loop sees the changes staged by the loops before it, and all
 * changes go into one Raft entry. A new service's tasks are thus created, allocated and scheduled with one fsync
 * instead of three.
 *
 * The loops stay independent: each sees the others' decisions only as changes, as if from a commit. Assignments of
 * already committed tasks are delivered only when they commit, because no loop after the scheduler acts on them.
 *
 * Staged changes that fail to commit are reverted before the next pass, by a change from the expected to the actual
 * state. A loop that throws is quarantined while the others continue.
 */
export function pipeline(name: string, stages: readonly Loop[]): Loop {
  const loops = stages.map(restartOnError);
  const pending = new PendingChanges();
  /** Index of the scheduler loop. It records its own assignments, so it is not notified when they commit. */
  let schedulerIndex: number | undefined;
  const unwritable = new UnwritableObjects();
  /** The remaining startup steps, until all loops have started. */
  let startup: Iterator<unknown> | undefined;

  const notifyFrom = (from: number, commit: Commit) => {
    for (let loopIndex = from; loopIndex < loops.length; loopIndex++) loops[loopIndex]?.mark(commit);
  };

  const revertPending = (view: View) => {
    if (pending.isEmpty) return;
    const changes = pending.revert(view);
    notifyFrom(0, { index: view.index, storeTime: view.storeTime, changes });
  };

  /** Runs one loop and returns the number of changes that it decided. */
  const runLoop = (loopIndex: number, loop: Loop, staged: StagedView, context: LoopContext): number => {
    const stagedChanges: Changed[] = [];
    let decided = 0;
    for (const transaction of loop.reconcile(staged, context)) {
      decided += sizeOf(transaction);
      if (unwritable.shouldSkip(transaction, staged)) continue;
      if (transaction.changes[0]?.kind === 'assign') {
        assert(schedulerIndex === undefined || schedulerIndex === loopIndex, 'only one loop may assign tasks', {
          loop: loop.name,
        });
        schedulerIndex = loopIndex;
      }
      const changes = staged.add(transaction);
      for (const changed of changes ?? unchanged(transaction, staged)) {
        pending.add(changed);
        if (changes !== undefined) stagedChanges.push(changed);
      }
    }
    if (stagedChanges.length > 0)
      notifyFrom(loopIndex, { index: staged.index, storeTime: context.now, changes: stagedChanges });
    return decided;
  };

  function* reconcileInSteps(view: View, context: LoopContext): Generator<undefined, readonly Transaction[]> {
    if (startup !== undefined && runStepBatch(startup)) return [];
    startup = undefined;
    revertPending(view);
    const released = unwritable.takeExpired(view, context.now);
    if (released.length > 0) notifyFrom(0, { index: view.index, storeTime: view.storeTime, changes: released });
    const staged = new StagedView(view);
    const work = { objectsLeft: MAX_OBJECTS_PER_PASS };
    const shared = { ...context, committed: view, work, isQuarantined: (id: string) => unwritable.has(id) };
    for (const [loopIndex, loop] of loops.entries()) {
      const before = work.objectsLeft;
      const changes = runLoop(loopIndex, loop, staged, shared);
      if (changes + before - work.objectsLeft >= YIELD_THRESHOLD) yield;
    }
    const decided = staged.transactions();
    pending.addAssignments(decided);
    return decided;
  }

  return {
    name,
    reconcileInSteps,
    start(view) {
      pending.clear();
      unwritable.clear();
      startup = interleave(loops.map((loop) => loop.start(view) ?? []));
      return undefined;
    },
    mark(commit) {
      const otherChanges: Changed[] = [];
      for (const changed of commit.changes) {
        if (!pending.confirm(changed)) otherChanges.push(changed);
        unwritable.onChange(changed);
      }
      for (const [loopIndex, loop] of loops.entries()) {
        if (loopIndex !== schedulerIndex) loop.mark(commit);
        else if (otherChanges.length > 0) loop.mark({ ...commit, changes: otherChanges });
      }
    },
    reconcile: (view, context) => runToCompletion(reconcileInSteps(view, context)),
    onRejected(transaction, error, context) {
      const until = context.now + QUARANTINE_MS;
      const [key = '*'] = unwritable.quarantine(transaction, until);
      context.onQuarantined?.({ loop: name, key, error, until });
    },
    // A change that no commit confirmed was dropped and must be decided again immediately.
    nextDeadline: () =>
      !pending.isEmpty || startup !== undefined
        ? Number.NEGATIVE_INFINITY
        : earliest(unwritable.nextDeadline(), ...loops.map((loop) => loop.nextDeadline())),
  };
}

/** Runs one pass's share of steps and returns whether more may remain. */
function runStepBatch(steps: Iterator<unknown>): boolean {
  for (let count = 0; count < STEPS_PER_PASS; count++) if (steps.next().done === true) return false;
  return true;
}

/** Returns no-op changes for the objects of a deferred transaction, so that the next pass reconciles them again. */
function unchanged(transaction: Transaction, view: View): readonly Changed[] {
  const currentState = (table: WritableTable, id: string) => {
    const after = view.get(table, id);
    return after === undefined ? [] : [{ table, id, after } as Changed];
  };
  return transaction.changes.flatMap((change) => {
    if (change.kind === 'assign') return change.placements.flatMap(({ taskId }) => currentState('task', taskId));
    return change.kind === 'remove' ? [] : currentState(change.table, change.object.ID);
  });
}
