import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import type { Container } from './container.ts';

/** Halts all processes of a container where they stand. */
export function pauseContainer(context: EngineContext, container: Container): Promise<void> {
  return container.turns.run(async () => {
    const { id, name, state } = container.record;
    if (state.kind !== 'running') throw embeddedError('container-not-running', { id });
    if (container.isPaused) throw embeddedError('container-paused-already', { name });
    // Noted first: a daemon that is killed in between leaves one that can be unpaused.
    await container.become({ ...state, isPaused: true });
    try {
      await context.cgroups.freeze(id);
    } catch (cause) {
      await unfreeze(context, container);
      throw cause;
    }
    context.events.emit(container.record, 'pause');
  });
}

/** Lets them go on. */
export function unpauseContainer(context: EngineContext, container: Container): Promise<void> {
  return container.turns.run(async () => {
    if (!container.isPaused) throw embeddedError('container-not-paused', { name: container.record.name });
    await unfreeze(context, container);
    context.events.emit(container.record, 'unpause');
  });
}

/** To be called in a turn of the container. */
export async function unfreeze(context: EngineContext, container: Container): Promise<void> {
  const { id, state } = container.record;
  await context.cgroups.thaw(id);
  if (state.kind !== 'running') return;
  const { isPaused: _before, ...others } = state;
  await container.become(others);
}
