/**
 * Implements `docker volume prune` on a node that has data of the cluster. Data is required if its services must never
 * start without it.
 */
import type { LocalVolume } from '../../engine/index.ts';
import { hasLabel, parseFlagValues } from '../../model/filters/index.ts';
import type { NodeCopies } from '../copies/node-copies.ts';
import type { VolumeMarks } from './marks.ts';
import type { VolumeEngine } from './volume-engine.ts';

/** The filters of `POST /volumes/prune` in API 1.42. */
export type PruneFilters = ReadonlyMap<string, readonly string[]>;

export interface PruneReport {
  readonly VolumesDeleted: readonly string[];
  readonly SpaceReclaimed: number;
}

const ANONYMOUS_VOLUME_LABEL = 'com.docker.volume.anonymous';

/**
 * Does what an engine's prune does, but spares required data and the trash, and moves the cluster's other data to the
 * trash. Engines cannot exclude a volume by its name.
 *
 * @returns `undefined` if the request is left to the engine, because the node has no such data or because the engine will reject it.
 */
export async function pruneUnprotected(
  volumes: VolumeEngine,
  { marks, copies }: { readonly marks: VolumeMarks; readonly copies: NodeCopies },
  filters: PruneFilters,
  signal: AbortSignal,
): Promise<PruneReport | undefined> {
  const includesNamed = parseFlagValues(filters.get('all'));
  if (includesNamed === 'invalid' || [...filters.keys()].some((key) => !['all', 'label', 'label!'].includes(key)))
    return undefined;
  const plain = (await volumes.list(signal)).filter(
    ({ Driver, Options }) => Driver === 'local' && Object.keys(Options ?? {}).length === 0,
  );
  const unprotected: LocalVolume[] = [];
  const marked = new Set<string>();
  for (const volume of plain) {
    const mark = await marks.markOf(volume.Name, signal);
    if (mark !== undefined) marked.add(volume.Name);
    if (!mark?.IsRequired) unprotected.push(volume);
  }
  if (marked.size === 0) return undefined;

  const required = [...(filters.get('label') ?? []), ...(includesNamed ? [] : [ANONYMOUS_VOLUME_LABEL])];
  const matching = unprotected.filter(({ Labels }) => {
    const has = (label: string) => hasLabel(Labels ?? {}, label);
    return required.every(has) && !filters.get('label!')?.some(has);
  });
  const usage = matching.length === 0 ? [] : await volumes.usage(signal);
  const VolumesDeleted: string[] = [];
  for (const { Name } of matching) {
    // Measuring takes time, in which a task may have used the volume.
    if ((await volumes.containersOf(Name)).length > 0 || (await marks.isProtected(Name, signal))) continue;
    await copies.removeVolume(Name, false, signal);
    VolumesDeleted.push(Name);
  }
  const sizes = usage
    .filter(({ Name }) => VolumesDeleted.includes(Name) && !marked.has(Name))
    .map(({ UsageData }) => Number(UsageData?.Size ?? 0));
  return { VolumesDeleted, SpaceReclaimed: sizes.reduce((sum, bytes) => sum + Math.max(0, bytes), 0) };
}
