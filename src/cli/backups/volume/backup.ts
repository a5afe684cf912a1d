import { setTimeout as sleep } from 'node:timers/promises';
import { type Command, Option } from 'commander';
import { assert, formatBytes, formatList, messageOf } from '../../../base/index.ts';
import { callApi, type DaemonAddress, fetchApi, responseError } from '../../../client/index.ts';
import {
  type BackupStatus,
  describeSavedSnapshots,
  usersOf,
  type VolumeRecordInfo,
  v1,
} from '../../../contract/index.ts';
import { COMMAND, commandOf, isHostPath } from '../../../model/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../../shared/connection.ts';
import { cancelOnInterrupt, detachOnInterrupt } from '../../shared/interrupt.ts';
import type { ListFlags } from '../../shared/options.ts';
import {
  formatUtcTime,
  printable,
  printJson,
  printNote,
  printPlain,
  printResult,
  printTable,
} from '../../shared/output.ts';
import { POLL_MS, retryDuringOutage } from '../../shared/polling.ts';
import { usageError, volumeCliError } from '../../shared/volumes/errors.ts';
import { ageOf, progressPrinter } from '../../shared/volumes/output.ts';
import { fetchDrills, printDrills } from './drill.ts';

export interface BackupFlags extends ConnectionOptions {
  readonly files?: true;
  readonly dump?: true;
  readonly acceptSize?: true;
  readonly detach?: true;
  readonly cancel?: true;
  readonly json?: true;
}

/** A backup that has read nothing for this long gets an explanation. */
const SILENCE_MS = 15_000;
const OPERATOR_ADVICE = `only an administrator can back up the whole cluster; to save a service with its group, run: ${COMMAND.backupNow} SERVICE`;

/** Adds the options for the backup of one service. */
export function withBackupOptions(command: Command): Command {
  return withConnection(command)
    .option('--files', 'Copy the files, even if the service has a backup command')
    .addOption(
      new Option('--dump', 'Save a dump, also at zero replicas. PostgreSQL, MariaDB and MySQL need no label').conflicts(
        'files',
      ),
    )
    .option('--accept-size', 'Accept that the last backup was smaller than expected, and let earlier ones expire')
    .addOption(new Option('-d, --detach', "Return as soon as the service's backup has started").conflicts('cancel'))
    .addOption(
      new Option('--cancel', "Cancel the service's requested backup").conflicts([
        'files',
        'dump',
        'acceptSize',
        'json',
      ]),
    )
    .option('--json', "Print the service's result as JSON");
}

export async function backUp(service: string, flags: BackupFlags): Promise<void> {
  const daemon = await resolveDaemon(flags);
  const cancel = async () => {
    await fetchApi(daemon, v1('POST /services/{id}/backup/cancel', { id: service }));
    return `The backup of ${service} is canceled.`;
  };
  if (flags.cancel) return printPlain(await cancel());

  const body = {
    CopiesFiles: flags.files === true,
    ...(flags.dump && { WithDump: true }),
    ...(flags.acceptSize && { AcceptsSize: true }),
  };
  const earlier = flags.detach ? undefined : await savedSnapshotIds(daemon);
  const started = await fetchApi(daemon, v1('POST /services/{id}/backup', { id: service, body }));
  // A backup that has already ended is reported as usual, because it may have failed.
  if (flags.detach && started.PendingRequest !== undefined) {
    const advice = `Started a backup of ${service}. To see its state, run: ${commandOf({ Kind: 'list-backups' })}`;
    return printResult(flags, started, printable(advice));
  }
  const status = await cancelOnInterrupt(cancel, () => follow(daemon, started));
  if (flags.json) printJson(status);
  const results = await withPeers(daemon, status);
  if (!flags.json) for (const result of results) printAttempt(result, earlier);
  const failure = results.find(({ State }) => State === 'failed');
  if (failure !== undefined)
    throw volumeCliError('volume-backup-failed', { service: failure.Name, reason: printable(failure.Problem ?? '') });
}

/**
 * Returns the result of a backup for the requested service, and for the others that it has saved too. The archive of a
 * shared volume is listed once.
 */
async function withPeers(daemon: DaemonAddress, status: BackupStatus): Promise<BackupStatus[]> {
  const { SavedWith = [] } = status;
  const peers = await Array.fromAsync(SavedWith, (id) => fetchApi(daemon, v1('GET /services/{id}/backup', { id })));
  const results = [status, ...peers];
  const firstWith = (id: string) => results.find(({ Snapshots }) => Snapshots.some(({ ID }) => ID === id));
  return results.map((each) => ({ ...each, Snapshots: each.Snapshots.filter(({ ID }) => firstWith(ID) === each) }));
}

async function savedSnapshotIds(daemon: DaemonAddress): Promise<ReadonlySet<string>> {
  const statuses = await fetchApi(daemon, v1('GET /backups'));
  return new Set(statuses.flatMap(({ Snapshots }) => Snapshots.map(({ ID }) => ID)));
}

/** A failed backup may have saved a part of the data. Its status also lists the snapshots of `earlier` attempts. */
function printAttempt(status: BackupStatus, earlier: ReadonlySet<string> | undefined): void {
  if (status.State !== 'failed') printSaved(status);
  else if (earlier !== undefined) {
    const Snapshots = status.Snapshots.filter(({ ID }) => !earlier.has(ID));
    printPlain(...describeSavedSnapshots({ ...status, Snapshots }));
  }
}

function printSaved(status: BackupStatus): void {
  printPlain(...describeSavedSnapshots(status));
  printWarnings([status]);
}

/** @throws {RucheError} `volume-backup-failed` */
export async function backUpState(daemon: DaemonAddress): Promise<void> {
  const status = await follow(daemon, await fetchApi(daemon, v1('POST /backups/state')));
  if (status.State === 'failed')
    throw volumeCliError('volume-backup-failed', { service: status.Name, reason: printable(status.Problem ?? '') });
  printSaved(status);
}

/** Backs up each service that has a schedule or data, and then the cluster state. One failure does not stop the others. */
export async function backUpEverything(flags: ConnectionOptions): Promise<void> {
  const daemon = await resolveDaemon(flags);
  const earlier = await savedSnapshotIds(daemon);
  const response = await callApi(daemon, v1('POST /backups'));
  if (!response.ok) throw response.status === 403 ? usageError(OPERATOR_ADVICE) : responseError(response);
  const failed: string[] = [];
  const reportFailure = (name: string, problem: string | undefined) => {
    printNote(`${name}: ${problem}`);
    failed.push(name);
  };
  const stopDetaching = detachOnInterrupt(
    () => `The backups continue. To see their state, run: ${commandOf({ Kind: 'list-backups' })}`,
  );
  for (const started of response.body) {
    try {
      for (const status of await withPeers(daemon, await follow(daemon, started))) {
        printAttempt(status, earlier);
        if (status.State === 'failed') reportFailure(status.Name, status.Problem);
      }
    } catch (error) {
      reportFailure(started.Name, messageOf(error));
    }
  }
  stopDetaching();
  printUnprotected(await findUnprotected(daemon, await fetchApi(daemon, v1('GET /backups'))));
  if (failed.length > 0)
    throw volumeCliError('volume-backup-failed', { service: formatList(failed), reason: 'see the errors above' });
}

/** Returns a test for the stacks that can have backups. */
async function excludingPreviews(daemon: DaemonAddress): Promise<(stack: string | undefined) => boolean> {
  const previews = (await fetchApi(daemon, v1('GET /stacks'))).filter(({ Preview }) => Preview !== undefined);
  return (stack) => !previews.some(({ Name }) => Name === stack);
}

/** Returns the status once the request in `started` has been served. */
async function follow(daemon: DaemonAddress, started: BackupStatus): Promise<BackupStatus> {
  const { ServiceID, Name } = started;
  // A backup that fails at once may have ended before the response.
  const request = started.PendingRequest ?? started.ServedRequest;
  const read = async () => {
    if (ServiceID !== undefined) return await fetchApi(daemon, v1('GET /services/{id}/backup', { id: ServiceID }));
    const state = (await fetchApi(daemon, v1('GET /backups'))).find((each) => each.ServiceID === undefined);
    assert(state !== undefined, 'a requested backup of the cluster state stays listed');
    return state;
  };
  const report = progressPrinter();
  let status = started;
  const startedAt = performance.now();
  while (status.PendingRequest !== undefined && status.PendingRequest === request) {
    if (status.ProgressBytes) report(`Read ${formatBytes(status.ProgressBytes)}`);
    else if (performance.now() - startedAt < SILENCE_MS) report(`Backing up ${Name}`);
    else report('No data has arrived yet. The backup waits for other backups, for pruning, or for its command.');
    await sleep(POLL_MS);
    status = await retryDuringOutage('backup', read);
  }
  if (request === undefined || status.ServedRequest !== request)
    throw volumeCliError('volume-backup-failed', {
      service: Name,
      reason: 'it was canceled, or the repository was changed',
    });
  return status;
}

export async function listBackups(flags: ConnectionOptions & ListFlags): Promise<void> {
  const daemon = await resolveDaemon(flags);
  const statuses = await fetchApi(daemon, v1('GET /backups'));
  const unprotected = await findUnprotected(daemon, statuses);
  const drills = await fetchDrills(daemon);
  const withDrills = (status: BackupStatus) => {
    const Drills = drills.filter(({ Stack }) => Stack === status.Stack);
    return Drills.length === 0 ? status : { ...status, Drills };
  };
  if (flags.json) return printJson([...statuses.map(withDrills), ...unprotected]);
  if (flags.quiet) return printPlain(...statuses.filter(({ ServiceID }) => ServiceID).map(({ Name }) => Name));
  const records = await fetchApi(daemon, v1('GET /volume-records'));
  const rows = statuses.map((status) => {
    const { ServiceID, Name, Schedule = '-', State, PendingRequest, NextAt } = status;
    const { volumes, savedAt } = savedDataOf(status, records);
    return [
      ServiceID === undefined ? '(cluster state)' : Name,
      formatList([...new Set(volumes)]) || '-',
      Schedule,
      PendingRequest === undefined ? State : 'requested',
      ageOf(savedAt),
      formatUtcTime(NextAt),
    ];
  });
  printTable(['SERVICE', 'VOLUMES', 'SCHEDULE', 'STATE', 'AGE', 'NEXT'], rows);
  printPlain(...statuses.flatMap(({ Name, Problem }) => (Problem === undefined ? [] : `${Name}: ${Problem}`)));
  printWarnings(statuses);
  printDrills(drills);
  printUnprotected(unprotected);
}

/** A service that was created again, as from the trash, has taken no backup yet. The oldest backup of its volumes counts then. */
function savedDataOf(status: BackupStatus, records: readonly VolumeRecordInfo[]) {
  const { Name, SucceededAt, SavedUntil = SucceededAt, Snapshots } = status;
  if (Snapshots.length > 0 || SucceededAt !== undefined)
    return { volumes: Snapshots.flatMap(({ Volumes }) => Volumes), savedAt: SavedUntil };
  const saved = records.filter((record) => record.LastBackup !== undefined && usersOf(record).includes(Name));
  const [savedAt] = saved.flatMap(({ LastBackup }) => LastBackup?.Time ?? []).sort();
  return { volumes: saved.map((record) => record.Name), savedAt };
}

/** A volume or a host path that a recovery would lack, or whose backup only gets older. */
interface UnprotectedData extends Pick<VolumeRecordInfo, 'Name' | 'Hostname'> {
  readonly State: 'unprotected';
  readonly SucceededAt: string | undefined;
  readonly Problem: string;
}

async function findUnprotected(daemon: DaemonAddress, statuses: readonly BackupStatus[]): Promise<UnprotectedData[]> {
  const isSaved = await excludingPreviews(daemon);
  const records = (await fetchApi(daemon, v1('GET /volume-records'))).filter(({ Stack }) => isSaved(Stack));
  const scheduled = new Set(statuses.filter(({ Schedule }) => Schedule).map(({ Name }) => Name));
  // A rehearsal has no schedules. The request fails unless this cluster was restored.
  const restore = scheduled.size === 0 ? await callApi(daemon, v1('GET /cluster-restore')) : undefined;
  const isRehearsal = restore?.ok === true && restore.body.IsRehearsal;
  return records.flatMap((record) => {
    const { Name, Hostname, LastBackup } = record;
    const Problem = isRehearsal ? 'a rehearsal takes no backups' : protectionProblem(record, scheduled);
    return Problem === undefined
      ? []
      : { Name, Hostname, State: 'unprotected', SucceededAt: LastBackup?.Time, Problem };
  });
}

function protectionProblem(record: VolumeRecordInfo, scheduled: ReadonlySet<string>): string | undefined {
  const users = usersOf(record);
  if (isHostPath(record.Name)) return 'host paths are not backed up; use a volume';
  // Only services have backups. An earlier one is missing the last writes before the stack was removed.
  if (users.length === 0)
    return `no service writes to it, so it gets no new backup; save it with: ${COMMAND.volumeExport}`;
  const saved = users.find((name) => scheduled.has(name));
  if (saved === undefined) return `${users[0]} has no label ruche.backup.schedule`;
  // Only an administrator may back up the whole cluster.
  return record.LastBackup === undefined ? `run: ${commandOf({ Kind: 'back-up', Service: saved })}` : undefined;
}

function printUnprotected(unprotected: readonly UnprotectedData[]): void {
  if (unprotected.length === 0) return;
  printPlain('', 'This data is not protected:');
  printTable(
    ['DATA', 'NODE', 'AGE', 'DETAILS'],
    unprotected.map(({ Name, Hostname, SucceededAt, Problem }) => [
      Name,
      Hostname,
      SucceededAt === undefined ? 'no backup' : ageOf(SucceededAt),
      Problem,
    ]),
  );
}

function printWarnings(statuses: readonly BackupStatus[]): void {
  for (const warning of new Set(statuses.flatMap(({ Warnings = [] }) => Warnings))) printPlain(`Warning: ${warning}`);
}
