/** Judges how far behind the continuous backups are. See docs/design/continuous-backups.md. */
import type { Instant } from '../base/index.ts';
import type { BackupStatus } from '../contract/index.ts';
import { chainMembersOf, findChain, findRepository, intervalOfChain, isThrottled } from '../control/index.ts';
import {
  backupChainId,
  type ClusterProblem,
  clockOffsetMs,
  parseInstant,
  type Service,
  timestamp,
  type VolumeRecord,
} from '../model/index.ts';
import type { View } from '../store/index.ts';

/** A backup may be this late, beyond a missed interval. That covers an election, or the prune of a small repository. */
const GRACE_MS = 60_000;
const FIRST_LINK_GRACE_MS = 30 * 60_000;
/** An expiry fails for up to half an hour after a crash has left a lock in the repository. */
const EXPIRY_GRACE_MS = 3_600_000;

/** Returns the store time up to which a chain in the current repository has every write of a volume. */
export function confirmedAtOf(view: View, record: VolumeRecord): Instant | undefined {
  const chains = [...view.find('backupChain', 'record', record.ID)];
  const times = chains.flatMap(({ ID }) => findChain(view, ID)?.Confirmed?.At ?? []);
  return times.length === 0 ? undefined : Math.max(...times);
}

type ChainProblem = Required<Pick<BackupStatus, 'State' | 'Problem'>>;

/** Says why the continuous backup of a service does not keep its interval, if it has one that does not. */
export function findChainProblem(view: View, service: Service, now: Instant): ChainProblem | undefined {
  const records = [...view.find('volumeRecord', 'service', service.ID)];
  return records.map((record) => problemOfRecord(view, service, record, now)).find((problem) => problem !== undefined);
}

function problemOfRecord(view: View, service: Service, record: VolumeRecord, now: Instant): ChainProblem | undefined {
  const members = chainMembersOf(view, record);
  if (members[0] === undefined) return undefined;
  const { IsBroken, Error: error, RenewalError } = findChain(view, backupChainId(members[0].ID)) ?? {};
  const cause = error === undefined ? '' : `: ${error}`;
  if (IsBroken)
    return {
      State: 'failed',
      Problem: `a part of it is missing from the repository, and its replacement is not complete${cause}`,
    };

  const offsetMs = clockOffsetMs(view);
  const confirmedAt = confirmedAtOf(view, record);
  if (confirmedAt === undefined) {
    if (error !== undefined) return { State: 'failed', Problem: error };
    const changes = [service, record].map(({ UpdatedAt }) => (parseInstant(UpdatedAt) ?? 0) - offsetMs);
    const isLate = now > Math.max(...changes, findRepository(view)?.Internal.SetAt ?? 0) + FIRST_LINK_GRACE_MS;
    return isLate ? { State: 'overdue', Problem: 'its first full copy is not complete' } : undefined;
  }
  if (now > confirmedAt + 2 * intervalOfChain(view, members) + GRACE_MS)
    return {
      State: 'overdue',
      Problem: `it lacks the writes since ${timestamp(Math.round(confirmedAt + offsetMs))}${cause}`,
    };
  if (RenewalError !== undefined)
    return {
      State: 'failed',
      Problem: `a restore keeps getting slower, because a new full copy has failed: ${RenewalError}`,
    };
  return undefined;
}

export function chainExpiryProblems(view: View, now: Instant): ClusterProblem[] {
  const failure = findRepository(view)?.Internal.ChainExpiry?.Failure;
  if (failure === undefined || now < failure.Since + EXPIRY_GRACE_MS) return [];
  return [
    { Key: 'backup-expiry', Message: `the continuous backups could not be checked and pruned: ${failure.Error}` },
  ];
}

export function throttlingNotes(view: View): Array<{ readonly Message: string }> {
  if (!isThrottled(view) || view.count('backupChain') === 0) return [];
  const Message =
    'continuous backups run only hourly, because the append-only repository has too many expired snapshots; prune it from a machine with full access';
  return [{ Message }];
}
