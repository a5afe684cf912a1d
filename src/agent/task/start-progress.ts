import { type Clock, formatMs, type Instant } from '../../base/index.ts';
import type { TaskId, TaskTemplate } from '../../model/index.ts';

/** A node that completes no create, or no start, for this long while a task waits for one has stalled. */
export const STALLED_AFTER_MS = 20_000;

/**
 * The leader moves the waiting tasks away, which leaves nothing to show that the node is still broken. A stall is
 * therefore reported for this much longer, unless a step succeeds. The node then gets tasks again.
 */
export const STALL_HOLD_MS = 60_000;

type StartStep = 'create' | 'start';

interface Attempt {
  readonly step: StartStep;
  readonly since: Instant;
}

/** Detects that a node starts no containers, whatever the cause is. A node that is only busy still completes steps. */
export class StartProgress {
  readonly #clock: Pick<Clock, 'now'>;
  /** The steps that are running or waiting for a retry. */
  readonly #attempts = new Map<TaskId, Attempt>();
  readonly #progressAt: Record<StartStep, Instant>;
  #stall: { readonly step: StartStep; readonly text: string; readonly until: Instant } | undefined;

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
    this.#progressAt = { create: clock.now(), start: clock.now() };
  }

  /** Records that a step has begun. A retry continues the earlier attempt. */
  begin(taskId: TaskId, step: StartStep, template: TaskTemplate | undefined): void {
    if (template === undefined || mayHangOnItsOwn(template) || this.#attempts.get(taskId)?.step === step) return;
    this.#attempts.set(taskId, { step, since: this.#clock.now() });
  }

  succeed(taskId: TaskId, step: StartStep): void {
    this.#attempts.delete(taskId);
    this.#progressAt[step] = this.#clock.now();
    if (step === 'start' || this.#stall?.step === step) this.#stall = undefined;
  }

  /** Records that a task no longer waits for its container to be created or started. */
  forget(taskId: TaskId): void {
    this.#attempts.delete(taskId);
  }

  /** Disregards the time until now. Call it while another problem explains why tasks do not start. */
  reset(): void {
    this.#progressAt.create = this.#clock.now();
    this.#progressAt.start = this.#clock.now();
    this.#stall = undefined;
  }

  /** Describes the stall, or returns `undefined` if there is none. Call it every few seconds. */
  problem(): string | undefined {
    const now = this.#clock.now();
    for (const { step, since } of this.#attempts.values()) {
      if (now - Math.max(since, this.#progressAt[step]) < STALLED_AFTER_MS) continue;
      // All users see the conditions of a node, so the text must not quote the error of a task.
      const text = `the node could not ${step} a container within ${formatMs(STALLED_AFTER_MS)}`;
      this.#stall = { step, text, until: now + STALL_HOLD_MS };
      break;
    }
    return this.#stall !== undefined && now < this.#stall.until ? this.#stall.text : undefined;
  }
}

/** Reports whether a task can wait for something that its spec names, such as a file share. That is not the node's fault. */
function mayHangOnItsOwn({ Spec }: TaskTemplate): boolean {
  const hasMounts = (Spec.ContainerSpec?.Mounts ?? []).some(({ Type }) => Type !== 'tmpfs');
  const logDriver = Spec.LogDriver?.Name ?? '';
  return hasMounts || !['', 'json-file', 'local', 'none'].includes(logDriver);
}
