/** Yields to the event loop, and resolves after pending I/O and timers have run. */
export type NextTurn = () => Promise<void>;

const waiters: (() => void)[] = [];

/**
 * The real implementation; tests and the simulator pass their own. Each waiter gets a separate event loop iteration, in
 * order. Node.js runs all due immediates back to back, so many short steps would otherwise add up and delay timers and
 * I/O.
 */
export const nextTurn: NextTurn = () =>
  new Promise((resolve) => {
    if (waiters.push(resolve) === 1) setImmediate(resumeNextWaiter);
  });

function resumeNextWaiter(): void {
  waiters.shift()?.();
  if (waiters.length > 0) setImmediate(resumeNextWaiter);
}

/** The logger for manager components. The daemon supplies it. */
export interface ManagerLog {
  info(fields: Readonly<Record<string, unknown>>, event: string): void;
  warn(fields: Readonly<Record<string, unknown>>, event: string): void;
  error(fields: Readonly<Record<string, unknown>>, event: string): void;
}
