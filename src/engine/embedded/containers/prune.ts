import type { ContainerId } from '../../../model/index.ts';
import type { EngineFilters } from '../../port/volumes.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import { hasLabel, untilSeconds } from '../filters.ts';
import { treeSizes } from '../host/tree-size.ts';
import type { Container } from './container.ts';
import { secondsOf } from './inspect.ts';
import { isOfTask } from './record.ts';
import { removeContainer } from './stop.ts';

const FILTERS = ['label', 'label!', 'until'];

/**
 * Removes the containers that do not run and pass the filters, but not their volumes. Containers of tasks are among them, as in
 * Docker: their logs and exit codes are known to the swarm by then. One that can't be removed is noted and left.
 */
export async function pruneContainers(
  context: EngineContext,
  filters: EngineFilters,
  signal: AbortSignal,
): Promise<{ readonly ContainersDeleted: ContainerId[]; readonly SpaceReclaimed: number }> {
  const passes = pruneFilter(context, filters);
  const found = context.containers.all().filter((container) => isOver(container) && passes(container));
  const trees = found.map(({ bundle }) => `${bundle}/upper`);
  const sizes = await treeSizes(context.launcher, trees, signal);
  const ContainersDeleted: ContainerId[] = [];
  let SpaceReclaimed = 0;
  for (const [at, container] of found.entries()) {
    signal.throwIfAborted();
    const { id } = container.record;
    if (context.containers.get(id) !== container || !isOver(container)) continue;
    try {
      await context.volumes.keep(id);
      await removeContainer(context, container, signal);
    } catch (cause) {
      signal.throwIfAborted();
      context.log.error({ container: id, cause }, 'container not pruned');
      continue;
    }
    ContainersDeleted.push(id);
    SpaceReclaimed += Math.max(0, sizes[at] ?? 0);
  }
  return { ContainersDeleted, SpaceReclaimed };
}

function isOver({ record, isBeingRemoved }: Container): boolean {
  if (isBeingRemoved) return false;
  // A task's container that is there and has not run is about to be started.
  return record.state.kind === 'exited' || (record.state.kind === 'created' && !isOfTask(record));
}

function pruneFilter(context: EngineContext, filters: EngineFilters): (container: Container) => boolean {
  for (const [name, values] of filters)
    if (!FILTERS.includes(name)) throw embeddedError('container-filter-invalid', { name, value: values.join(',') });
  const [text] = filters.get('until') ?? [];
  const until = text === undefined ? undefined : untilSeconds(text, context.clock.now());
  if (text !== undefined && until === undefined)
    throw embeddedError('container-filter-invalid', { name: 'until', value: text });
  return ({ record }) => {
    const labels: Readonly<Record<string, string>> = { ...record.image.config.Labels, ...record.create.Labels };
    return (
      (until === undefined || secondsOf(record.createdAt) <= until) &&
      (filters.get('label') ?? []).every((label) => hasLabel(labels, label)) &&
      !(filters.get('label!') ?? []).some((label) => hasLabel(labels, label))
    );
  };
}

/**
 * Bytes that each container has written beside its image, in order; -1 where that could not be read. Looks at every file of theirs:
 * for questions that ask for it alone.
 */
export async function writtenSizes(
  context: EngineContext,
  ids: readonly ContainerId[],
  signal: AbortSignal,
): Promise<number[]> {
  const trees = ids.map((id) => `${context.journal.bundle(id)}/upper`);
  return await treeSizes(context.launcher, trees, signal);
}
