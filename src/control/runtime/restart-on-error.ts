import { Backoff, type Instant } from '../../base/index.ts';
import type { Loop } from './loop.ts';
import { runSteps, type Steps } from './steps.ts';

/** The backoff before a loop that threw is restarted. */
const RESTART_BACKOFF = { initialMs: 1_000, maxMs: 60_000 };

interface Failure {
  readonly error: unknown;
  readonly until: Instant;
}

/**
 * Wraps a loop so that it restarts after an exception outside a per-object decision.
 *
 * Such an exception may corrupt the loop's state, so the loop backs off and then rebuilds its state from the store. The
 * other loops of the pipeline keep running.
 */
export function restartOnError(loop: Loop): Loop {
  let failure: Failure | undefined;
  let isReported = true;
  const backoff = new Backoff(RESTART_BACKOFF);

  /** Returns false if `run` threw. */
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
    const iterator = steps[Symbol.iterator]();
    let isDone = false;
    while (!isDone && failure === undefined) {
      attempt(now, () => {
        isDone = iterator.next().done === true;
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
    reconcile(view, context) {
      const { now } = context;
      let transactions: ReturnType<Loop['reconcile']> = [];
      const runPass = () => {
        transactions = loop.reconcile(view, context);
        backoff.reset();
      };
      if (failure === undefined) attempt(now, runPass);
      else if (now >= failure.until) {
        failure = undefined;
        // The restart blocks this pass. That delay is acceptable, because it happens only after a bug.
        if (attempt(now, () => runSteps(loop.start(view)))) attempt(now, runPass);
      }
      if (failure !== undefined && !isReported) {
        isReported = true;
        context.onQuarantined?.({ loop: loop.name, key: '*', error: failure.error, until: failure.until });
      }
      return transactions;
    },
    nextDeadline: () => failure?.until ?? loop.nextDeadline(),
  };
}
