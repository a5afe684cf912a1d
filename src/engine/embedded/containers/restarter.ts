import type { Cancel } from '../../../base/index.ts';
import type { EngineContext, Restarts } from '../context.ts';
import type { Container } from './container.ts';
import { isRestarting, restartPolicyName } from './restart-policy.ts';
import { startByPolicy } from './start.ts';

/** As in Docker, the delay doubles from 100 ms to one minute, and a run of ten seconds resets it. */
const MIN_DELAY_MS = 100;
const MAX_DELAY_MS = 60_000;
const STABLE_RUN_MS = 10_000;

/**
 * Restarts containers according to their restart policy (`docker run --restart`).
 *
 * Unlike Docker, it also retries a restart that fails. After a reboot, a container's network or device may not be
 * available yet.
 */
export class Restarter implements Restarts {
  readonly #timers = new Map<Container, Cancel>();
  readonly #lastDelaysMs = new WeakMap<Container, number>();
  readonly #closing = new AbortController();

  /** Schedules the restarts that are due at daemon startup. The policy `always` includes containers that a user stopped. */
  async open(context: EngineContext): Promise<void> {
    for (const container of context.containers.all()) {
      const { id, isStopped, create } = container.record;
      if (isStopped && restartPolicyName(create.HostConfig) === 'always')
        await container.lock
          .run(() => container.amend({ isStopped: false }))
          .catch((cause: unknown) => context.log.warn({ container: id, cause }, 'failed to restart container'));
      this.restartIfDue(context, container);
    }
  }

  /** Schedules a restart if the policy asks for one. Call it after each exit. */
  restartIfDue(context: EngineContext, container: Container): void {
    const { state, restartCount } = container.record;
    const ranMs = state.kind === 'exited' ? Date.parse(state.finishedAt) - Date.parse(state.startedAt) : 0;
    if (ranMs >= STABLE_RUN_MS || !restartCount) this.#lastDelaysMs.delete(container);
    this.#schedule(context, container);
  }

  close(): void {
    this.#closing.abort();
    for (const cancel of this.#timers.values()) cancel();
  }

  #schedule(context: EngineContext, container: Container): void {
    const { signal } = this.#closing;
    if (signal.aborted || !isRestarting(container.record)) return;
    const delayMs = Math.min(MAX_DELAY_MS, Math.max(MIN_DELAY_MS, 2 * (this.#lastDelaysMs.get(container) ?? 0)));
    this.#lastDelaysMs.set(container, delayMs);
    this.#timers.get(container)?.();
    const cancel = context.clock.after(delayMs, () => {
      this.#timers.delete(container);
      startByPolicy(context, container, signal).catch((cause: unknown) => {
        if (signal.aborted) return;
        context.log.warn({ container: container.record.id, cause }, 'failed to restart container');
        this.#schedule(context, container);
      });
    });
    this.#timers.set(container, cancel);
  }
}
