/**
 * Ends the standby of a volume whose services no longer ask for one.
 *
 * Users remove the label during an outage, and the primary can then return with an older image of its disk. No sync
 * follows, so nothing else would compare the two, and the newer copy would go to the trash unnoticed. The copy therefore
 * stays until the primary has proven that its volume descends from it. See "Ancestry" in docs/design/copies.md.
 */
import {
  checkedVolumeOf,
  copyHolderOf,
  type ExpectedVolume,
  type NodeId,
  type VolumeCheck,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { LeaderJob } from '../../runtime/leader-job.ts';
import { isBeingReplaced, RecordWrites, type VolumeCheckIo } from '../../volumes/records/index.ts';
import { findStandbyGroup, isUnused } from './group.ts';
import { recordsAffectedBy, recordsWithStandby, type StandbyIo } from './jobs.ts';

/** How soon a check is repeated if the primary could not read the volume's mark. */
const RETRY_MS = 60_000;

interface Release {
  readonly primary: NodeId;
  readonly standby: NodeId;
  readonly volume: ExpectedVolume;
}

/** The key of the job is the ID of a volume record. */
export function standbyReleaseJob(
  io: Pick<StandbyIo, 'prove'>,
  checks: Pick<VolumeCheckIo, 'check'>,
): LeaderJob<Release, VolumeCheck | undefined> {
  return {
    name: 'standby-releases',
    timeoutMs: 60_000,
    backoff: { initialMs: 1_000, maxMs: 30_000 },
    concurrency: 16,
    keys: recordsWithStandby,
    changedKeys: recordsAffectedBy,
    input: planRelease,
    dueAt: (_view, _id, lastSuccessAt) => (lastSuccessAt === undefined ? 0 : lastSuccessAt + RETRY_MS),
    async perform({ primary, standby, volume }, signal) {
      await io.prove(primary, standby, [volume], signal);
      const [check] = await checks.check(primary, [volume], signal);
      return check;
    },
    record(view, id, outcome, context) {
      const record = view.get('volumeRecord', id);
      const check = outcome.kind === 'succeeded' ? outcome.result : undefined;
      if (record === undefined || check === undefined || check.isUnreadable) return undefined;
      const writes = new RecordWrites(view, context);
      writes.update(record, check.problem === undefined ? { Standby: undefined } : { Problem: check.problem });
      return writes.transactions()[0];
    },
  };
}

function planRelease(view: View, id: string): Release | undefined {
  const record = view.get('volumeRecord', id);
  const standby = record && copyHolderOf(record);
  if (record === undefined || standby === undefined || record.Problem !== undefined) return undefined;
  if (findStandbyGroup(view, record) !== undefined || isUnused(view, record)) return undefined;
  const areReady = [record.NodeID, standby].every((nodeId) => view.get('node', nodeId)?.Status.State === 'ready');
  if (!areReady || isBeingReplaced(view, record)) return undefined;
  return { primary: record.NodeID, standby, volume: checkedVolumeOf(record) };
}
