import type { Cancel } from '../../../base/index.ts';
import { engineError } from '../../errors.ts';
import type { EngineContext } from '../context.ts';
import type { Container } from './container.ts';
import { removesItself } from './record.ts';
import { removeContainer } from './stop.ts';

/** A client that takes nothing of an ended container's last words for this long no longer holds its removal up. */
const STALLED_CLIENT_MS = 60_000;

/** Ended, or not to be started at the first try; and not about to be started again by a restart. */
function isOver(container: Container): boolean {
  const { state } = container.record;
  const hasFailed = state.kind === 'created' && container.hasFailedToStart;
  return (state.kind === 'exited' || hasFailed) && container.restarts === 0 && !container.isBeingRemoved;
}

/**
 * Removals of containers that are to go once they have ended. What fails is noted and tried again by the engine's sweep; what the
 * daemon does not live to see is done by its next start.
 */
export class SelfRemovals {
  readonly #underWay = new Map<Container, Promise<void>>();
  readonly #closing = new AbortController();

  /** Begins the removal if it is due; no effect for one that is under way. */
  consider(context: EngineContext, container: Container): void {
    if (!removesItself(container.record) || !isOver(container)) return;
    if (this.#closing.signal.aborted || this.#underWay.has(container)) return;
    const removal = this.#remove(context, container)
      .catch((cause: unknown) => {
        if (!this.#closing.signal.aborted)
          context.log.warn({ container: container.record.id, cause }, 'ended container not removed');
      })
      .finally(() => this.#underWay.delete(container));
    this.#underWay.set(container, removal);
  }

  /** Begins none any more; resolves when those under way have ended. */
  async close(): Promise<void> {
    this.#closing.abort(engineError('engine-closed'));
    await Promise.all(this.#underWay.values());
  }

  async #remove(context: EngineContext, container: Container): Promise<void> {
    const { signal } = this.#closing;
    await lastWordsTaken(context, container, signal);
    // Who reads slowly has left time for another to start it again; the end of that run comes here anew.
    if (isOver(container)) await removeContainer(context, container, signal);
  }
}

/** Resolves when attached clients have read what there is, since the output goes with the container, or have stalled. */
async function lastWordsTaken(context: EngineContext, container: Container, signal: AbortSignal): Promise<void> {
  const { readers } = container;
  for (let isStalled = false; !readers.isEmpty && !isStalled; ) {
    const taken = readers.taken;
    const late = new AbortController();
    const cancel: Cancel = context.clock.after(STALLED_CLIENT_MS, () => late.abort());
    try {
      await readers.emptied(AbortSignal.any([signal, late.signal]));
    } catch (cause) {
      if (signal.aborted || !late.signal.aborted) throw cause;
      isStalled = readers.taken === taken;
    } finally {
      cancel();
    }
  }
}
