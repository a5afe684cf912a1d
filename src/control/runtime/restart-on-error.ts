import { Backoff, type Instant } from '../../base/index.ts';
import type { Loop } from './loop.ts';
import { type Steps, takeAll } from './steps.ts';

/** The backoff before a loop that threw is restarted. */
const RESTART_BACKOFF = { initialMs: 1_000, maxMs: 60_000 };

interface Failure {
  readonly error: unknown;
  readonly until: Instant;
}

/**
 * A loop that throws outside its decision about one object lost its state: it rests, then begins anew from the store, and those that
 * share a pipeline with it go on meanwhile.
 */
export function guarded(loop: Loop): Loop {
  let failure: Failure | undefined;
  let isReported = true;
  const backoff = new Backoff(RESTART_BACKOFF);

  /** Whether it did not throw. */
  const attempt = (now: Instant, run: () => void): boolean => {
    try {
      run();
      return true;
    } catch (error) {
      failure = { error, until: now + backoff.next() };
      isReported = false;
      return false;
    }
  };

  function* attemptEach(now: Instant, steps: Steps): Generator<undefined> {
    const left = steps[Symbol.iterator]();
    let isDone = false;
    while (!isDone && failure === undefined) {
      attempt(now, () => {
        isDone = left.next().done === true;
      });
      yield;
    }
  }

  return {
    name: loop.name,
    start(view) {
      failure = undefined;
      backoff.reset();
      let steps: Steps | undefined;
      attempt(view.storeTime, () => {
        steps = loop.start(view);
      });
      return attemptEach(view.storeTime, steps ?? []);
    },
    mark(commit) {
      if (failure === undefined) attempt(commit.storeTime, () => loop.mark(commit));
    },
    act(view, context) {
      const { now } = context;
      let transactions: ReturnType<Loop['act']> = [];
      const acts = () => {
        transactions = loop.act(view, context);
        backoff.reset();
      };
      if (failure === undefined) attempt(now, acts);
      else if (now >= failure.until) {
        failure = undefined;
        // In one step, for the others have their turn in this act: what a bug in a loop costs.
        if (attempt(now, () => takeAll(loop.start(view)))) attempt(now, acts);
      }
      if (failure !== undefined && !isReported) {
        isReported = true;
        context.quarantined?.({ loop: loop.name, key: '*', error: failure.error, until: failure.until });
      }
      return transactions;
    },
    nextDeadline: () => failure?.until ?? loop.nextDeadline(),
  };
}
