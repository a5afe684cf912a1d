import type { Cancel } from '../../../base/index.ts';
import { engineError } from '../../errors.ts';
import type { AutoRemovals, EngineContext } from '../context.ts';
import type { Container } from './container.ts';
import { isAutoRemove } from './record.ts';
import { removeContainer } from './stop.ts';

/** Removal stops waiting for a client that reads none of the remaining output for this long. */
const STALLED_CLIENT_MS = 60_000;

/** Reports whether the container has exited or failed to start, and is not being restarted or removed. */
function isRemovable(container: Container): boolean {
  const { state } = container.record;
  const hasFailed = state.kind === 'created' && container.hasFailedToStart;
  return (state.kind === 'exited' || hasFailed) && container.restartsInFlight === 0 && !container.isBeingRemoved;
}

/**
 * Removes containers that have `AutoRemove` set once they exit.
 *
 * A failed removal is logged, and the engine's sweep retries it. If the daemon stops first, recovery removes the
 * container.
 */
export class AutoRemover implements AutoRemovals {
  readonly #inFlight = new Map<Container, Promise<void>>();
  readonly #closing = new AbortController();

  /** Starts removing the container if it is due for removal and no removal is in flight. */
  removeIfDue(context: EngineContext, container: Container): void {
    if (!isAutoRemove(container.record) || !isRemovable(container)) return;
    if (this.#closing.signal.aborted || this.#inFlight.has(container)) return;
    const removal = this.#remove(context, container)
      .catch((cause: unknown) => {
        if (!this.#closing.signal.aborted)
          context.log.warn({ container: container.record.id, cause }, 'failed to remove exited container');
      })
      .finally(() => this.#inFlight.delete(container));
    this.#inFlight.set(container, removal);
  }

  /** Stops starting new removals and waits for those in flight. */
  async close(): Promise<void> {
    this.#closing.abort(engineError('engine-closed'));
    await Promise.all(this.#inFlight.values());
  }

  async #remove(context: EngineContext, container: Container): Promise<void> {
    const { signal } = this.#closing;
    await waitForReaders(context, container, signal);
    // The container may have been restarted while a slow client was reading. Its next exit triggers a new removal.
    if (isRemovable(container)) await removeContainer(context, container, signal);
  }
}

/** Waits until attached clients have read all output or have stalled, because removal deletes the output. */
async function waitForReaders(context: EngineContext, container: Container, signal: AbortSignal): Promise<void> {
  const { readers } = container;
  for (let isStalled = false; !readers.isEmpty && !isStalled;) {
    const readBefore = readers.chunksRead;
    const timeout = new AbortController();
    const cancel: Cancel = context.clock.after(STALLED_CLIENT_MS, () => timeout.abort());
    try {
      await readers.waitUntilEmpty(AbortSignal.any([signal, timeout.signal]));
    } catch (cause) {
      if (signal.aborted || !timeout.signal.aborted) throw cause;
      isStalled = readers.chunksRead === readBefore;
    } finally {
      cancel();
    }
  }
}
