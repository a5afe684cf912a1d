/** Resolves in a later turn of the event loop, after what is waiting there had its turn. */
export type NextTurn = () => Promise<void>;

const waiting: (() => void)[] = [];

/**
 * The event loop's own; tests and the simulator pass theirs. Each who waits gets a turn for itself, in order: Node.js runs all immediates
 * that are due in one go, so that the steps of deciding, applying and telling, each of them short, would add up before a timer or a
 * connection is heard (bench `agents`).
 */
export const nextTurn: NextTurn = () =>
  new Promise((resolve) => {
    if (waiting.push(resolve) === 1) setImmediate(giveTurn);
  });

function giveTurn(): void {
  waiting.shift()?.();
  if (waiting.length > 0) setImmediate(giveTurn);
}

/** What a manager notes for operators; the daemon gives its logger. */
export interface ManagerLog {
  info(facts: Readonly<Record<string, unknown>>, event: string): void;
  warn(facts: Readonly<Record<string, unknown>>, event: string): void;
  error(facts: Readonly<Record<string, unknown>>, event: string): void;
}
