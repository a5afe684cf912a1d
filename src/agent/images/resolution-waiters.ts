import type { Clock } from '../../base/index.ts';
import type { TaskTemplate } from '../../model/index.ts';
import { agentError } from '../errors.ts';

/** A task reports that it waits for its image after this many milliseconds. A shorter wait is normal. */
const WAIT_NOTICE_MS = 1_000;

/** Holds the steps of tasks whose image tag the leader is still resolving, until their template has the outcome. */
export class ResolutionWaiters {
  readonly #clock: Clock;
  readonly #checks = new Set<() => void>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Call this when templates have arrived. */
  recheck(): void {
    for (const check of [...this.#checks]) check();
  }

  /**
   * Resolves with a task's template once its image is no longer being resolved.
   *
   * @param current Returns the latest version of the template.
   * @param onWaiting Receives the text for the task's status if the wait is long.
   * @throws {RucheError} `step-canceled` if the signal aborts.
   */
  wait(
    current: () => TaskTemplate | undefined,
    onWaiting: (text: string) => void,
    signal: AbortSignal,
  ): Promise<TaskTemplate> {
    const { promise, resolve, reject } = Promise.withResolvers<TaskTemplate>();
    const what = `waiting for the managers to resolve ${current()?.Spec.ContainerSpec?.Image}`;
    const cancelNotice = this.#clock.after(WAIT_NOTICE_MS, () =>
      onWaiting(`${what}: its registry has not responded yet`),
    );
    const check = () => {
      const template = current();
      if (signal.aborted) reject(agentError('step-canceled', { what, cause: signal.reason }));
      else if (template !== undefined && !isResolving(template)) resolve(template);
      else return;
      cancelNotice();
      this.#checks.delete(check);
      signal.removeEventListener('abort', check);
    };
    this.#checks.add(check);
    signal.addEventListener('abort', check);
    check();
    return promise;
  }
}

export function isResolving(template: TaskTemplate | undefined): boolean {
  return template?.Image?.State === 'resolving';
}
