import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import type { Container } from './container.ts';

/** What Docker takes; nothing else could stand in a path or on a command line. */
const NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]+$/;

/** Refuses what can be no name of a container. */
export function requireName(name: string): void {
  if (!NAME.test(name)) throw embeddedError('container-name-invalid', { name });
}

/** Gives a container another name. Nobody else can take the old one before the disk has the new one. */
export function renameContainer(context: EngineContext, container: Container, name: string): Promise<void> {
  requireName(name);
  const { containers, events } = context;
  return container.turns.run(async () => {
    const { id, name: before } = container.record;
    if (container.isGone) throw embeddedError('container-unknown', { name: id });
    if (name === before) throw embeddedError('container-name-same', { name });
    containers.reserveName(name, id);
    try {
      await container.rename(name);
    } catch (cause) {
      containers.releaseName(name, id);
      throw cause;
    }
    containers.releaseName(before, id);
    events.emit(container.record, 'rename', { oldName: `/${before}` });
  });
}
