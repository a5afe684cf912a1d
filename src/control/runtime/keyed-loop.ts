import type { Changed, Transaction, View } from '../../store/index.ts';
import type { Loop, LoopContext } from './loop.ts';
import type { Steps } from './steps.ts';
import type { Decision, Worklist } from './worklist.ts';

/** The definition of a loop that reconciles one key at a time. */
export interface KeyedLoop<K extends string> {
  readonly name: string;
  /** The keys to reconcile. The list is cleared before `start` is called. */
  readonly keys: Worklist<K>;
  /** Resets any other private state and marks the objects in the store. */
  readonly start: (view: View) => Steps;
  readonly mark: (changed: Changed) => void;
  readonly decide: (view: View, key: K, context: LoopContext) => Decision;
}

/** Builds a `Loop` that reconciles the keys of one worklist. */
export function keyedLoop<K extends string>({ name, keys, start, mark, decide }: KeyedLoop<K>): Loop {
  return {
    name,
    start(view) {
      keys.clear();
      return start(view);
    },
    mark(commit) {
      commit.changes.forEach(mark);
    },
    reconcile(view, context) {
      const out: Transaction[] = [];
      keys.decide(context, out, (key) => decide(view, key, context));
      return out;
    },
    nextDeadline: () => keys.nextDeadline(),
  };
}
