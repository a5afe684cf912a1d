import { wallTime } from '../../../base/index.ts';
import { hasLabel, parseUntilSeconds } from '../../../model/filters/index.ts';
import type { ContainerId } from '../../../model/index.ts';
import type { EngineFilters } from '../../interface/volumes.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import { treeSizes } from '../host/tree-size.ts';
import type { Container } from './container.ts';
import { toUnixSeconds } from './inspect.ts';
import { isTaskContainer } from './record.ts';
import { isRestarting } from './restart-policy.ts';
import { removeContainer } from './stop.ts';

const FILTERS = ['label', 'label!', 'until'];

/**
 * Removes stopped containers that match the filters, and keeps their volumes.
 *
 * As in Docker, this includes task containers, whose logs and exit codes the swarm already has. A container that cannot
 * be removed is logged and skipped.
 */
export async function pruneContainers(
  context: EngineContext,
  filters: EngineFilters,
  signal: AbortSignal,
): Promise<{ readonly ContainersDeleted: ContainerId[]; readonly SpaceReclaimed: number }> {
  const matches = pruneFilter(context, filters);
  const candidates = context.containers.all().filter((container) => isPrunable(container) && matches(container));
  const trees = candidates.map(({ bundle }) => `${bundle}/upper`);
  const sizes = await treeSizes(context.launcher, trees, signal);
  const ContainersDeleted: ContainerId[] = [];
  let SpaceReclaimed = 0;
  for (const [index, container] of candidates.entries()) {
    signal.throwIfAborted();
    const { id } = container.record;
    if (context.containers.get(id) !== container || !isPrunable(container)) continue;
    try {
      await context.volumes.disown(id);
      await removeContainer(context, container, signal);
    } catch (cause) {
      signal.throwIfAborted();
      context.log.error({ container: id, cause }, 'failed to prune container');
      continue;
    }
    ContainersDeleted.push(id);
    SpaceReclaimed += Math.max(0, sizes[index] ?? 0);
  }
  return { ContainersDeleted, SpaceReclaimed };
}

function isPrunable({ record, isBeingRemoved }: Container): boolean {
  if (isBeingRemoved || isRestarting(record) || record.isBuildStep) return false;
  // A task container that has been created but has not run is about to be started.
  return record.state.kind === 'exited' || (record.state.kind === 'created' && !isTaskContainer(record));
}

function pruneFilter(context: EngineContext, filters: EngineFilters): (container: Container) => boolean {
  for (const name of filters.keys())
    if (!FILTERS.includes(name)) throw embeddedError('container-filter-invalid', { filter: name });
  const [text] = filters.get('until') ?? [];
  const until = text === undefined ? undefined : parseUntilSeconds(text, wallTime(context.clock));
  if (text !== undefined && until === undefined)
    throw embeddedError('container-filter-invalid', { filter: `until=${text}` });
  return ({ record }) => {
    const labels: Readonly<Record<string, string>> = { ...record.image.config.Labels, ...record.create.Labels };
    return (
      (until === undefined || toUnixSeconds(record.createdAt) <= until) &&
      (filters.get('label') ?? []).every((label) => hasLabel(labels, label)) &&
      !(filters.get('label!') ?? []).some((label) => hasLabel(labels, label))
    );
  };
}

/** Returns the size in bytes of each writable layer, or -1 if unreadable. This is slow because it visits every file. */
export async function writableLayerSizes(
  context: EngineContext,
  ids: readonly ContainerId[],
  signal: AbortSignal,
): Promise<number[]> {
  const trees = ids.map((id) => `${context.journal.bundle(id)}/upper`);
  return await treeSizes(context.launcher, trees, signal);
}
