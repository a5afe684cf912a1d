/** The plans, the progress and the results of volume operations, for the CLI and the dashboard. This file runs in a browser. */
import { formatBytes, formatList, formatTimestamp } from '../../base/index.ts';
import type { BackupSnapshot } from '../../model/index.ts';
import { describeCopyOrigin, describeVolumes, isSetAside, OPERATION_NOUNS } from '../../model/wording/index.ts';
import type { BackupStatus, MovePlanInfo, RestorePlanInfo, VolumeOperationInfo, VolumeRecordInfo } from '../volumes.ts';

/** Formats an RFC 3339 time. The commands print UTC, and the dashboard shows local times. */
type TimeFormat = (time: string) => string;

const shortId = (id: string): string => id.slice(0, 8);

/** Returns the names of the services that write to a volume. */
export const usersOf = ({ Replicas }: VolumeRecordInfo) => Replicas.map((replica) => replica.replace(/\.\w+$/, ''));

/**
 * Returns the records that the restore of a stack may replace. Another stack that writes to a volume would lose its
 * writes too. A service could not work with data from two times, so one with such a volume is left out as a whole.
 *
 * @param records The records that the services of the stack write to.
 * @param shared Those of them to which another stack writes too.
 */
export function withoutSharedData(
  records: readonly VolumeRecordInfo[],
  shared: readonly VolumeRecordInfo[],
): VolumeRecordInfo[] {
  const sharers = new Set(shared.flatMap(usersOf));
  return records.filter((record) => !usersOf(record).some((service) => sharers.has(service)));
}

export function describeSnapshot(snapshot: BackupSnapshot, formatTime: TimeFormat = formatTimestamp): string {
  const { ID, Time, Hostname, SizeBytes, Local } = snapshot;
  if (isSetAside(snapshot))
    return `snapshot ${shortId(ID)} (${describeCopyOrigin(snapshot)} on ${Hostname}, in the trash since ${formatTime(Time)})`;
  if (Local !== undefined) {
    const period = Local.UnchangedUntil === Time ? '' : `, unchanged until ${formatTime(Local.UnchangedUntil)}`;
    return `snapshot ${shortId(ID)} (${formatTime(Time)}${period}, on ${Hostname})`;
  }
  const details = [formatTime(Time), ...(Hostname ? [`from ${Hostname}`] : []), formatBytes(SizeBytes)];
  return `snapshot ${shortId(ID)} (${details.join(', ')})`;
}

/** Says since when a restore of some snapshots discards the writes. */
export function describeRestorePoint(
  snapshots: readonly BackupSnapshot[],
  formatTime: TimeFormat = formatTimestamp,
): string {
  if (snapshots.some(isSetAside)) return 'that data was last in use';
  const [oldest = ''] = snapshots.map(({ Time }) => Time).sort();
  return formatTime(oldest);
}

/** Returns the steps of a move or a failover, without its warnings. */
export function describeMovePlan(
  { Source, Target, Volumes, Replicas, WritesMissingSince }: MovePlanInfo,
  formatTime: TimeFormat = formatTimestamp,
): string[] {
  const existing = Volumes.filter(({ Exists }) => Exists);
  const volumes = describeVolumes(Volumes.map(({ Name }) => Name));
  const [first, last] =
    WritesMissingSince === undefined
      ? [
          `Copy ${volumes} from ${Source} to ${Target}.`,
          `Stop ${formatList(Replicas)} for the last changes, and start ${Replicas.length === 1 ? 'it' : 'them'} on ${Target}.`,
        ]
      : [
          `Use the copy of ${volumes} on ${Target}, and give up what was written on ${Source} after ${formatTime(WritesMissingSince)}.`,
          Replicas.length === 0
            ? `Services that mount the data will run on ${Target}.`
            : `Start ${formatList(Replicas)} on ${Target}.`,
        ];
  return [
    first,
    ...existing.map(({ Name }) => `Replace volume ${Name} on ${Target}, and keep its data under another name.`),
    last,
  ];
}

/** Returns the steps of a restore, without its warnings. */
export function describeRestorePlan(
  plan: RestorePlanInfo,
  snapshots: readonly BackupSnapshot[],
  formatTime: TimeFormat = formatTimestamp,
): string[] {
  const { Hostname, Volumes, Restarted, Moved, Services, Loader } = plan;
  const consequences = [
    ...(Moved.length > 0 ? [`Move ${formatList(Moved)} to ${Hostname}.`] : []),
    ...(Services.length === 0 ? [`No service uses the data on ${Hostname}.`] : []),
  ];
  if (Loader !== undefined)
    return [
      `Stop ${formatList(Services)} until the restore has ended.`,
      `Start ${Loader} on ${Hostname} with nothing in ${describeVolumes(Volumes.map(({ Name }) => Name))}.`,
      ...snapshots.map((snapshot) => `Load ${describeSnapshot(snapshot, formatTime)} with its restore command.`),
      ...(Volumes.some(({ Exists }) => Exists)
        ? ['Move the current files, including any that the dump does not cover, to the trash.']
        : []),
      ...consequences,
    ];
  const volumes = snapshots.map((snapshot, at) => {
    const { Name, Exists } = Volumes[at] ?? {};
    return `${Exists ? 'Replace the data in' : 'Create'} volume ${Name} on ${Hostname} with ${describeSnapshot(snapshot, formatTime)}.`;
  });
  const isOwnData = (at: number) => snapshots[at]?.Volume === Volumes[at]?.Name;
  const rewinding = snapshots.filter((_, at) => Volumes[at]?.Exists && isOwnData(at));
  if (rewinding.length > 0)
    volumes.push(`This discards the writes since ${describeRestorePoint(rewinding, formatTime)}.`);
  const overwritten = Volumes.flatMap(({ Name, Exists }, at) => (Exists && !isOwnData(at) ? Name : []));
  if (overwritten.length > 0) volumes.push(`This discards all current data of ${describeVolumes(overwritten)}.`);
  return [...volumes, ...(Restarted.length > 0 ? [`Restart ${formatList(Restarted)}.`] : []), ...consequences];
}

/** Says what an operation is doing, or returns `undefined` if it has ended. */
export function describeOperationStep(operation: VolumeOperationInfo): string | undefined {
  const { Kind, Phase, ProgressBytes, TotalBytes, Target, Message, Error: problem } = operation;
  if (Phase === 'complete' || Phase === 'failed') return undefined;
  const amount = ProgressBytes === 0 ? '' : `: ${formatBytes(ProgressBytes)} of about ${formatBytes(TotalBytes)}`;
  const steps = {
    staging: `Preparing the data on ${Target}${amount}`,
    stopping: 'Stopping the tasks',
    finishing:
      OPERATION_NOUNS[Kind] === 'restore' ? 'Keeping the current data' : 'Copying the last changes and verifying',
    upgrading: `Copying the data to the new version${amount}`,
    switching: 'Switching to the new version',
    opening: 'Starting the new version',
    swapping: 'Putting the volumes in place',
    initializing: 'Starting the task that loads the dump',
    loading: `Loading the dump${amount}`,
    restarting: 'Restarting the task',
    resuming: 'Restarting the task',
    reverting: 'Putting the previous data back',
    starting: `Starting the tasks on ${Target}${Message === undefined ? '' : ` (${Message})`}`,
  };

  return problem === undefined ? steps[Phase] : `${steps[Phase]} (trying again, because ${problem})`;
}

export function describeMoveResult(
  { Replicas, Volumes }: MovePlanInfo,
  { Target, StoppedMs = 0, WritesMissingSince }: VolumeOperationInfo,
  formatTime: TimeFormat = formatTimestamp,
): string {
  const seconds = (StoppedMs / 1000).toFixed(1);
  const cost =
    WritesMissingSince === undefined
      ? `The stop lasted ${seconds} seconds.`
      : `The writes after ${formatTime(WritesMissingSince)} are missing.`;
  const subject = Replicas.length > 0 ? formatList(Replicas) : describeVolumes(Volumes.map(({ Name }) => Name));
  return `Moved ${subject} to ${Target}. ${cost}`;
}

/** Returns a line for each snapshot of the last backup. */
export function describeSavedSnapshots({ Snapshots }: BackupStatus): string[] {
  return Snapshots.map(({ ID, Kind, Volumes, Hostname, SizeBytes }) => {
    const data = Kind === 'dump' ? "the command's output" : describeVolumes(Volumes);
    const what = Kind === 'cluster' ? 'the cluster state' : `${data} from ${Hostname}`;
    return `Saved ${what} as snapshot ${shortId(ID)} (${formatBytes(SizeBytes)}).`;
  });
}

/** Parses `db` or `db.1`. The name of a service has no dot. */
export function parseReplica(name: string): { Service: string; Slot?: number } {
  const [, Service = name, slot] = /^(.+)\.(\d{1,9})$/.exec(name) ?? [];
  return { Service, ...(slot !== undefined && { Slot: Number(slot) }) };
}

/**
 * Returns the copies in the trash that users see. A removed volume can have a hundred snapshots, so only the newest state
 * of each generation on a node counts.
 *
 * @param copies They are sorted, oldest first.
 */
export function lastStatesOf(copies: readonly BackupSnapshot[]): BackupSnapshot[] {
  const keyOf = ({ ID, NodeID, VolumeIDs: [recordId = ID] = [], Local }: BackupSnapshot) =>
    `${NodeID} ${recordId} ${Local?.Generation}`;
  const trashed = copies.filter(({ Local }) => Local?.TrashedAt !== undefined);
  return [...new Map(trashed.map((copy) => [keyOf(copy), copy])).values()];
}
