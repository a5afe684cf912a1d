import { type Clock, formatMs, type Log, messageOf, sleep } from '../../base/index.ts';
import {
  type ConditionType,
  conditionTraits,
  conditionTypes,
  MAX_CONDITION_MESSAGE,
  type NodeCondition,
} from '../../model/index.ts';

/** The pause between two runs of a check. A problem must outlast it, so that a quick restart is not reported. */
export const CHECK_INTERVAL_MS = 4_000;

/** Any check fails with one of these errors when the node is out of file descriptors or PIDs, and its own fix would not help. */
const LIMIT_ERROR = /\b(EMFILE|ENFILE|spawn \S+ EAGAIN|uv_interface_addresses returned Unknown system error 2[34])\b/;

/** Looks for one type of condition. See docs/checklists/new-node-condition.md. */
export interface ConditionCheck {
  readonly type: ConditionType;
  /** Returns the cause, or `undefined` if the node does not have the condition. An error also counts as a cause. */
  readonly run: (signal: AbortSignal) => Promise<string | undefined> | string | undefined;
  /**
   * Required if `run` may hang. The timeout aborts its signal, but the next run still waits for it to settle. A hung disk
   * therefore occupies only one I/O thread.
   */
  readonly timeout?: {
    readonly ms: number;
    /** What did not finish, such as `a write to /var/lib/ruche`. */
    readonly what: () => string;
    /** The condition to report, if it differs from `type`. */
    readonly type?: ConditionType;
  };
  /** Set if `run` returns only problems that have already lasted, so that they need no second run. */
  readonly isConfirmed?: true;
}

export interface ConditionMonitorOptions {
  readonly clock: Clock;
  readonly log: Pick<Log, 'info' | 'warn'>;
  readonly onChange: () => void;
}

/** Runs a node's checks independently of each other, and holds the conditions that they have found. */
export class ConditionMonitor {
  readonly #options: ConditionMonitorOptions;
  readonly #found = new Map<ConditionCheck, NodeCondition>();
  readonly #stopping = new AbortController();

  constructor(options: ConditionMonitorOptions) {
    this.#options = options;
  }

  /** The current conditions, at most one of each type. */
  get conditions(): readonly NodeCondition[] {
    const found = [...this.#found.values()];
    return conditionTypes.flatMap((type) => found.find(({ Type }) => Type === type) ?? []);
  }

  start(checks: readonly ConditionCheck[]): void {
    for (const check of checks) void this.#poll(check);
  }

  /** Does not wait for running checks, because they may hang. Their results are ignored. */
  stop(): void {
    this.#stopping.abort();
  }

  /** Never rejects. */
  async #poll(check: ConditionCheck): Promise<void> {
    const { clock } = this.#options;
    const { signal } = this.#stopping;
    let hasFailedBefore = false;
    for (;;) {
      await sleep(clock, CHECK_INTERVAL_MS, signal);
      if (signal.aborted) return;
      const outcome = await this.#run(check);
      if (outcome === undefined) this.#set(check, undefined);
      else if (outcome !== 'timeout' && (hasFailedBefore || check.isConfirmed === true)) this.#set(check, outcome);
      hasFailedBefore = outcome !== undefined;
    }
  }

  /** Runs a check once. A timeout is reported as soon as it expires, because the run may never end. */
  async #run(check: ConditionCheck): Promise<NodeCondition | 'timeout' | undefined> {
    const { type, run, timeout } = check;
    const timedOut = new AbortController();
    const stop = () => {
      cancelTimer?.();
      timedOut.abort();
    };
    const cancelTimer =
      timeout &&
      this.#options.clock.after(timeout.ms, () => {
        const Message = `${timeout.what()} did not finish within ${formatMs(timeout.ms)}`;
        this.#set(check, { Type: timeout.type ?? type, Message });
        timedOut.abort();
      });
    this.#stopping.signal.addEventListener('abort', stop);
    let cause: string | undefined;
    try {
      cause = await run(timedOut.signal);
    } catch (error) {
      cause = messageOf(error);
    }
    cancelTimer?.();
    this.#stopping.signal.removeEventListener('abort', stop);
    if (timedOut.signal.aborted) return 'timeout';
    if (cause === undefined) return undefined;
    return { Type: LIMIT_ERROR.test(cause) ? 'limit-reached' : type, Message: cause };
  }

  /** A condition keeps its first message, because errors often vary and each change is a Raft write. */
  #set(check: ConditionCheck, condition: NodeCondition | undefined): void {
    const { log, onChange } = this.#options;
    const before = this.#found.get(check);
    if (before?.Type === condition?.Type || this.#stopping.signal.aborted) return;
    if (condition === undefined) {
      this.#found.delete(check);
      log.info({ condition: before?.Type }, 'a node condition has ended');
    } else {
      const { Type, Message } = condition;
      this.#found.set(check, { Type, Message: toOneLine(Message) });
      log.warn({ condition: Type, reason: Message, fix: conditionTraits[Type].fix }, 'the node has a condition');
    }
    onChange();
  }
}

/** Makes a program's output acceptable to the managers, which close the session if it is not. */
export function toOneLine(text: string): string {
  return text
    .slice(0, MAX_CONDITION_MESSAGE)
    .replaceAll(/[\p{C}\s]+/gu, ' ')
    .trim();
}
