/**
 * The state of the cluster is saved when a deployment has ended, and a continuous backup also runs during it. If all
 * servers are lost in between, the newest data may have migrations that no saved revision can run with.
 */
import { formatTimestamp } from '../../../base/index.ts';
import { type BackupSnapshot, stackId } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { type Warning, warning } from '../../runtime/write-context.ts';

/** Beyond this, the lost writes would probably cost more than deploying the missing revision again. */
const MAX_SKIPPED_MS = 10 * 60_000;

/**
 * Leaves out the backups of each stack from the start of a revision that a saved state of the cluster lacks.
 *
 * @param view That state, which was saved at `savedAt`.
 * @param snapshots The snapshots of its cluster, oldest first.
 */
export function withKnownRevisions(
  view: View,
  savedAt: string,
  snapshots: readonly BackupSnapshot[],
): { readonly snapshots: BackupSnapshot[]; readonly warnings: Warning[] } {
  const skipped = new Set<BackupSnapshot>();
  const warnings: Warning[] = [];
  for (const [stack, ofStack] of Map.groupBy(snapshots, ({ Stack }) => Stack)) {
    const known = stack === undefined ? undefined : view.get('stack', stackId(stack))?.History.at(-1)?.Number;
    if (stack === undefined || known === undefined) continue;
    const first = ofStack.find(({ Chain, Time }) => (Chain?.Revision ?? known) > known && Time > savedAt);
    if (first === undefined) continue;

    const later = ofStack.filter(({ Time }) => Time >= first.Time);
    const isRecent = later.every(({ Time }) => Date.parse(Time) - Date.parse(first.Time) <= MAX_SKIPPED_MS);
    const earlierVolumes = new Set(ofStack.filter(({ Time }) => Time < first.Time).map(({ Volume }) => Volume));
    const knownLater = later.filter(({ VolumeIDs = [] }) => VolumeIDs.some((id) => view.get('volumeRecord', id)));
    const cause = `the saved state of the cluster lacks revision ${first.Chain?.Revision} of ${stack}`;
    if (isRecent && knownLater.every(({ Volume }) => earlierVolumes.has(Volume))) {
      for (const snapshot of later) skipped.add(snapshot);
      const message = `${cause}, so its backups from ${formatTimestamp(first.Time)} on are not used; to get them, deploy that revision again, and restore them by their IDs`;
      warnings.push(warning('backup-doubtful', stack, message));
    } else warnings.push(warning('backup-doubtful', stack, `${cause}, which has written its data; deploy it again`));
  }
  return { snapshots: snapshots.filter((snapshot) => !skipped.has(snapshot)), warnings };
}
