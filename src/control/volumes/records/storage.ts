/**
 * Decides which volumes belong in the pool. The claims alone cannot tell, because a deployment creates and removes the
 * writers of a volume one at a time. For example, a migration job runs before the service with snapshots exists.
 */
import {
  hasSnapshots,
  liveRevisionOf,
  type Node,
  type ServiceSpec,
  type StoredStack,
  stackId,
  stackRevisionId,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { mountsOfReplica } from './mounts.ts';

/** A volume on a node. `slots` are those of its writers, for which a template in the name of a mount is expanded. */
export interface PlacedVolume {
  readonly name: string;
  readonly node: Node | undefined;
  readonly slots: ReadonlyArray<number | undefined>;
}

interface Candidate {
  readonly ID?: string | undefined;
  readonly Spec: ServiceSpec;
}

export function placedVolumeOf(view: View, { Name, NodeID, Claims, Released }: VolumeRecord): PlacedVolume {
  return {
    name: Name,
    node: view.get('node', NodeID),
    slots: [Released?.Slot ?? 1, ...Claims.map(({ Slot }) => Slot)],
  };
}

export function takesSnapshotsOf(service: Candidate, volume: PlacedVolume): boolean {
  return hasSnapshots(service.Spec) && writesTo(service, volume);
}

export function writesTo(service: Candidate, { name, node, slots }: PlacedVolume): boolean {
  const mounts = [1, ...slots].flatMap((slot) => mountsOfReplica(service, slot, node));
  return mounts.some((mount) => mount.isWritable && mount.name === name);
}

/** Reports whether a service of a stack takes snapshots of a volume, or will when the stack has reached its revision. */
export function isPooledByStack(view: View, name: string | undefined, volume: PlacedVolume): boolean {
  if (name === undefined) return false;
  const stack = view.get('stack', stackId(name));
  const revisions = stack === undefined ? [] : pendingRevisions(stack);
  const planned = revisions.flatMap(
    (number) => view.get('stackRevision', stackRevisionId(name, number))?.Internal.Content.Services ?? [],
  );
  const live = [...view.find('service', 'stack', name)].filter(({ Internal }) => Internal.Run === undefined);
  return [...live, ...planned].some((service) => takesSnapshotsOf(service, volume));
}

/** Returns the revisions whose services may be missing only for now. After a failure, the user can choose either one. */
function pendingRevisions(stack: StoredStack): number[] {
  const { History, Current } = stack;
  const latest = History.at(-1);
  if (latest === undefined || latest.State === 'succeeded' || latest.State === 'rolled-back') return [];
  const current = Current === undefined ? [] : [Current];
  // A removal must not copy the data of the service that happens to go last.
  if (latest.Origin === 'removal') return [liveRevisionOf(stack) ?? latest.Number];
  if (latest.State === 'rolling-back') return current;
  return latest.State === 'deploying' ? [latest.Number] : [latest.Number, ...current];
}
