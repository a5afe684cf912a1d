/** Replaces a backup that a rollback has made useless, because the earlier version may not be able to open its data. */
import { clockOffsetMs, parseInstant, sourceAs, type VolumeOperation } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import { findVolumeRecord } from '../../volumes/records/index.ts';
import { backupRequest, backupStateOf, findRepository } from '../backups/index.ts';
import { conclude } from './start.ts';
import type { Verdict } from './steps.ts';

/** Concludes the restore of local snapshots. The backup waits until then, because a dump needs its server. */
export function concludeWithBackup(view: View, operation: VolumeOperation, context: WriteContext): Verdict {
  const verdict = conclude(view, operation, context);
  if (verdict.state !== 'settled' || !sourceAs('local-snapshot', operation).UndoesRelease) return verdict;
  const request = requestIfOutdated(view, operation, context);
  return request === undefined ? verdict : { ...verdict, writes: [...(verdict.writes ?? []), request] };
}

/** One request is enough, because the volumes of one snapshot are also saved together. */
function requestIfOutdated(view: View, { ID, Spec }: VolumeOperation, { now }: WriteContext): Transaction | undefined {
  if (findRepository(view) === undefined) return undefined;
  const claims = Spec.Volumes.flatMap(({ Volume, SavedState }) => {
    const { LastBackup, Claims = [] } = findVolumeRecord(view, Spec.Target.NodeID, Volume.Name) ?? {};
    const restoredTo = (parseInstant(SavedState?.Time ?? '') ?? 0) - clockOffsetMs(view);
    return LastBackup !== undefined && LastBackup.At > restoredTo ? Claims : [];
  });
  const states = claims.flatMap(({ ServiceID }) => backupStateOf(view, ServiceID) ?? []);
  if (states.some(({ pendingRequest }) => pendingRequest !== undefined)) return undefined;
  const service = states.find(({ schedule }) => schedule !== undefined)?.service;
  return service && backupRequest(view, service, { ID, CopiesFiles: false, FollowsUpgrade: true }, now);
}
