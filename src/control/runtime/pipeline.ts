import { assert } from '../../base/index.ts';
import {
  type Changed,
  type Commit,
  sizeOf,
  type Transaction,
  type View,
  type WritableTable,
} from '../../store/index.ts';
import { type Loop, type LoopContext, MAX_OBJECTS_PER_ACT } from './loop.ts';
import { Expected } from './pending-changes.ts';
import { guarded } from './restart-on-error.ts';
import { StagedView } from './staged-view.ts';
import { resultOf, sideBySide } from './steps.ts';
import { Unwritable } from './unwritable.ts';
import { earliest, QUARANTINE_MS } from './worklist.ts';

/** Steps of a beginning, of all loops together, that one act takes: 2 to 5 ms (bench `control`). */
const STEPS_PER_ACT = 24;

/** Objects that a loop has looked at or changed when its part of an act is a step of its own: 200 changes take one loop 1 to 4 ms. */
const LARGE_PART = 100;

/**
 * Several loops as one: in each act, every loop decides on the view that those before it leave, and all of it goes into one log
 * entry. So a new service's tasks are created, allocated and placed with one sync of the disk, not with three.
 * The loops stay apart: a loop sees of the others only changes, as from a commit. That a committed task is placed it hears when that is
 * committed, for no loop behind the scheduler has anything to do about it. Changes that turn out not to be applied are taken back with a
 * change from what was expected to what is, before the next act. One that throws rests, and the others go on.
 */
export function pipeline(name: string, parts: readonly Loop[]): Loop {
  const loops = parts.map(guarded);
  const expected = new Expected();
  /** The loop that places tasks: it has them in its account when it decides, and is not told that they came to be there. */
  let placer: number | undefined;
  const unwritable = new Unwritable();
  /** How its loops begin, as long as they have not. */
  let beginning: Iterator<unknown> | undefined;

  const tell = (from: number, commit: Commit) => {
    for (let at = from; at < loops.length; at++) loops[at]?.mark(commit);
  };

  const takeBack = (view: View) => {
    if (expected.isEmpty) return;
    const changes = expected.takeBack(view);
    tell(0, { index: view.index, storeTime: view.storeTime, changes });
  };

  /** Gives how many changes it decided. */
  const runLoop = (at: number, loop: Loop, staged: StagedView, context: LoopContext): number => {
    const told: Changed[] = [];
    let decided = 0;
    for (const transaction of loop.act(staged, context)) {
      decided += sizeOf(transaction);
      if (unwritable.leavesOut(transaction, staged)) continue;
      if (transaction.changes[0]?.kind === 'assign') {
        assert(placer === undefined || placer === at, 'one loop places tasks', { loop: loop.name });
        placer = at;
      }
      const changes = staged.add(transaction);
      for (const changed of changes ?? unchanged(transaction, staged)) {
        expected.add(changed);
        if (changes !== undefined) told.push(changed);
      }
    }
    if (told.length > 0) tell(at, { index: staged.index, storeTime: context.now, changes: told });
    return decided;
  };

  function* actInSteps(view: View, context: LoopContext): Generator<undefined, readonly Transaction[]> {
    if (beginning !== undefined && takeSome(beginning)) return [];
    beginning = undefined;
    takeBack(view);
    const rested = unwritable.takeRested(view, context.now);
    if (rested.length > 0) tell(0, { index: view.index, storeTime: view.storeTime, changes: rested });
    const staged = new StagedView(view);
    const work = { objectsLeft: MAX_OBJECTS_PER_ACT };
    const shared = { ...context, committed: view, work, isResting: (id: string) => unwritable.has(id) };
    for (const [at, loop] of loops.entries()) {
      const before = work.objectsLeft;
      const changes = runLoop(at, loop, staged, shared);
      if (changes + before - work.objectsLeft >= LARGE_PART) yield;
    }
    const decided = staged.transactions();
    expected.addPlaces(decided);
    return decided;
  }

  return {
    name,
    actInSteps,
    start(view) {
      expected.clear();
      unwritable.clear();
      beginning = sideBySide(loops.map((loop) => loop.start(view) ?? []));
      return undefined;
    },
    mark(commit) {
      const news: Changed[] = [];
      for (const changed of commit.changes) {
        if (!expected.note(changed)) news.push(changed);
        unwritable.note(changed);
      }
      for (const [at, loop] of loops.entries()) {
        if (at !== placer) loop.mark(commit);
        else if (news.length > 0) loop.mark({ ...commit, changes: news });
      }
    },
    act: (view, context) => resultOf(actInSteps(view, context)),
    refuse(transaction, error, context) {
      const until = context.now + QUARANTINE_MS;
      const [key = '*'] = unwritable.rest(transaction, until);
      context.quarantined?.({ loop: name, key, error, until });
    },
    // What no commit told of was not applied, and has to be decided anew at once.
    nextDeadline: () =>
      !expected.isEmpty || beginning !== undefined
        ? Number.NEGATIVE_INFINITY
        : earliest(unwritable.nextDeadline(), ...loops.map((loop) => loop.nextDeadline())),
  };
}

/** Takes as many steps as an act may, and says whether there are more. */
function takeSome(steps: Iterator<unknown>): boolean {
  for (let taken = 0; taken < STEPS_PER_ACT; taken++) if (steps.next().done === true) return false;
  return true;
}

/** The objects of a transaction that is put off: they are looked at again in the next act. */
function unchanged(transaction: Transaction, view: View): readonly Changed[] {
  const shown = (table: WritableTable, id: string) => {
    const after = view.get(table, id);
    return after === undefined ? [] : [{ table, id, after } as Changed];
  };
  return transaction.changes.flatMap((change) => {
    if (change.kind === 'assign') return change.places.flatMap(({ taskId }) => shown('task', taskId));
    return change.kind === 'remove' ? [] : shown(change.table, change.object.ID);
  });
}
