import { compareText, formatBytes, messageOf } from '../../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { backupsOf, localSnapshotsOf, type ResponseOf, v1 } from '../../../contract/index.ts';
import type { BackupSnapshot } from '../../../model/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../../shared/connection.ts';
import type { ListFlags } from '../../shared/options.ts';
import { printJson, printNote, printPlain, printTable } from '../../shared/output.ts';
import { START_OPTIONS } from '../../shared/volumes/operation.ts';
import { shortId, UNVERIFIED_NOTE } from '../../shared/volumes/output.ts';

const WAITING_NOTE_MS = 8_000;

export interface SnapshotChoice {
  readonly snapshot?: readonly string[] | undefined;
  /** An RFC 3339 time. */
  readonly at?: string | undefined;
}

export async function listSnapshots(name: string | undefined, flags: ConnectionOptions & ListFlags): Promise<void> {
  const daemon = await resolveDaemon(flags);
  const { Snapshots, Unverified = [], Missing } = await listLocalSnapshots(daemon);
  for (const { Hostname, Reason } of Missing)
    printNote(`Warning: the snapshots on ${Hostname} are not listed: ${Reason}`);
  const records = name === undefined ? [] : await fetchApi(daemon, v1('GET /volume-records'));
  const local = localSnapshotsOf(name, [...Snapshots, ...Unverified], records);
  const saved = backupsOf(name, await listBackups(daemon, local.length > 0), records);
  const snapshots = [...saved, ...local].sort((a, b) => compareText(a.Time, b.Time));
  if (flags.json) return printJson(snapshots);
  if (flags.quiet) return printPlain(...new Set(snapshots.map(({ ID }) => shortId(ID))));
  printSnapshots(snapshots);
  for (const { Problem } of snapshots) if (Problem !== undefined) printNote(`Warning: ${Problem}`);
  if (local.some(({ Local }) => Local?.IsUnverified)) printNote(UNVERIFIED_NOTE);
  if (name !== undefined && snapshots.length === 0)
    printNote(`No volume or service with the full name ${name} has a snapshot. To list all, omit the name.`);
  if (name === undefined && snapshots.length === 0)
    printNote('There are no snapshots. To take them, add "x-ruche: {snapshots: 24h}" to the Compose file.');
}

/** Returns the snapshots of all nodes, oldest first, and the nodes that have not responded. */
export function listLocalSnapshots(daemon: DaemonAddress): Promise<ResponseOf<'GET /local-snapshots'>> {
  return fetchApi(daemon, v1('GET /local-snapshots'), START_OPTIONS);
}

/** @param hasLocal Makes an error a warning, because local snapshots must be usable without the repository. */
async function listBackups(daemon: DaemonAddress, hasLocal: boolean): Promise<readonly BackupSnapshot[]> {
  try {
    return await withWaitingNote('the backup repository', fetchApi(daemon, v1('GET /snapshots'), { timeoutMs: 0 }));
  } catch (error) {
    if (!hasLocal) throw error;
    printNote(`Warning: only local snapshots are available: ${messageOf(error)}`);
    return [];
  }
}

/** Asks a manager for the snapshots that `--snapshot` or `--at` stands for, and prints its notes. */
export async function chooseSnapshots(
  daemon: DaemonAddress,
  subject: {
    readonly name: string | undefined;
    readonly stack?: string | undefined;
    readonly target?: string | undefined;
  },
  { snapshot, at }: SnapshotChoice,
  use: 'restore' | 'load' | 'export',
): Promise<ResponseOf<'GET /snapshot-choice'>> {
  const query = { ...subject, snapshot, at, use };
  const request = fetchApi(daemon, v1('GET /snapshot-choice', { query }), START_OPTIONS);
  const choice = await withWaitingNote('the list of snapshots and backups', request);
  for (const note of choice.Notes) printNote(`Warning: ${note}`);
  return choice;
}

async function withWaitingNote<T>(subject: string, response: Promise<T>): Promise<T> {
  const timer = setTimeout(() => printNote(`Waiting for ${subject}.`), WAITING_NOTE_MS);
  return await response.finally(() => clearTimeout(timer));
}

function describeLocation(local: BackupSnapshot['Local']): string {
  if (local === undefined) return 'repository';
  const reason = local.Reason === 'superseded' ? 'left behind' : local.Reason;
  if (local.TrashedAt !== undefined) return `trash (${local.IsStandbyCopy ? 'standby' : reason})`;
  return local.IsStandbyCopy ? 'standby' : `local (${reason})`;
}

function printSnapshots(snapshots: readonly BackupSnapshot[]): void {
  const hasSeveralClusters = new Set(snapshots.map(({ ClusterID }) => ClusterID)).size > 1;
  const rows = snapshots.map(
    ({ ID, Time, Kind, Service, Slot, Volume, Hostname, SizeBytes, ClusterID, Local, Chain }) => [
      shortId(ID),
      // With whole seconds, `--at` and this time would choose the snapshot before.
      new Date(Time).toISOString(),
      Service === undefined ? '-' : `${Service}${Slot ? `.${Slot}` : ''}`,
      Volume ?? (Kind === 'cluster' ? '(cluster state)' : `(${Kind})`),
      Hostname || '-',
      Local === undefined ? formatBytes(SizeBytes) : '-',
      `${describeLocation(Local)}${Chain ? ' (continuous)' : ''}${Local?.IsUnverified ? ', unverified' : ''}`,
      ...(hasSeveralClusters ? [shortId(ClusterID)] : []),
    ],
  );
  printTable(
    ['SNAPSHOT', 'TIME', 'REPLICA', 'VOLUME', 'NODE', 'SIZE', 'LOCATION', ...(hasSeveralClusters ? ['CLUSTER'] : [])],
    rows,
  );
}
