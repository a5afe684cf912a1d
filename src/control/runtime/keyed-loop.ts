import type { Changed, Transaction, View } from '../../store/index.ts';
import type { Loop, LoopContext } from './loop.ts';
import type { Steps } from './steps.ts';
import type { Decision, Worklist } from './worklist.ts';

/** What is a loop's own that decides about one key after the other. */
export interface KeyedLoop<K extends string> {
  readonly name: string;
  /** What is to be looked at. Cleared before `start`. */
  readonly keys: Worklist<K>;
  /** Forgets all else, and marks what the store holds. */
  readonly start: (view: View) => Steps;
  readonly mark: (changed: Changed) => void;
  readonly decide: (view: View, key: K, context: LoopContext) => Decision;
}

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
    act(view, context) {
      const out: Transaction[] = [];
      keys.decide(context, out, (key) => decide(view, key, context));
      return out;
    },
    nextDeadline: () => keys.nextDeadline(),
  };
}
