import { setTimeout as sleep } from 'node:timers/promises';
import { formatBytes } from '../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { type BackupStatus, v1 } from '../../contract/index.ts';
import { describeVolumes } from '../../model/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../connection.ts';
import { cancelOnInterrupt } from '../interrupt.ts';
import type { ListFlags } from '../options.ts';
import { formatUtcTime, printable, printJson, printPlain, printResult, printTable } from '../output.ts';
import { POLL_MS, retryDuringOutage } from '../polling.ts';
import { usageError, volumeCliError } from './errors.ts';
import { progressPrinter, shortId } from './output.ts';

interface BackupFlags extends ConnectionOptions {
  readonly files?: true;
  readonly detach?: true;
  readonly cancel?: true;
  readonly json?: true;
}

/** A backup that has read nothing for this long gets an explanation. */
const SILENCE_MS = 15_000;

export async function backUp(service: string | undefined, flags: BackupFlags): Promise<void> {
  if (service === undefined) {
    if (flags.files || flags.detach || flags.cancel) throw usageError('name the service to back up');
    // This is the old spelling of `ruche backup ls`.
    return await listBackups(flags);
  }
  const daemon = await resolveDaemon(flags);
  const cancel = async () => {
    await fetchApi(daemon, v1('POST /services/{id}/backup/cancel', { id: service }));
    return `The backup of ${service} is canceled.`;
  };
  if (flags.cancel) return printPlain(await cancel());

  const body = { CopiesFiles: flags.files === true };
  const started = await fetchApi(daemon, v1('POST /services/{id}/backup', { id: service, body }));
  // A backup that has already ended is reported as usual, because it may have failed.
  if (flags.detach && started.PendingRequest !== undefined) {
    const advice = `Started a backup of ${service}. To see its state, run: ruche backup ls`;
    return printResult(flags, started, printable(advice));
  }
  const status = await cancelOnInterrupt(cancel, () => follow(daemon, started));
  if (flags.json) printJson(status);
  if (status.State === 'failed')
    throw volumeCliError('volume-backup-failed', { service, reason: printable(status.Problem ?? '') });
  if (flags.json) return;
  for (const { ID, Kind, Volumes, Hostname, SizeBytes } of status.Snapshots) {
    const what = Kind === 'dump' ? "the command's output" : describeVolumes(Volumes);
    printPlain(`Saved ${what} from ${Hostname} as snapshot ${shortId(ID)} (${formatBytes(SizeBytes)}).`);
  }
  printWarnings([status]);
}

/** Returns the status once the request in `started` has been served. */
async function follow(daemon: DaemonAddress, started: BackupStatus): Promise<BackupStatus> {
  const { ServiceID = '', Name } = started;
  // A backup that fails at once may have ended before the response.
  const request = started.PendingRequest ?? started.ServedRequest;
  const report = progressPrinter();
  let status = started;
  const startedAt = performance.now();
  while (status.PendingRequest !== undefined && status.PendingRequest === request) {
    if (status.ProgressBytes) report(`Read ${formatBytes(status.ProgressBytes)}`);
    else if (performance.now() - startedAt < SILENCE_MS) report(`Backing up ${Name}`);
    else report('No data has arrived yet. The backup waits for other backups, for pruning, or for its command.');
    await sleep(POLL_MS);
    status = await retryDuringOutage('backup', () =>
      fetchApi(daemon, v1('GET /services/{id}/backup', { id: ServiceID })),
    );
  }
  if (request === undefined || status.ServedRequest !== request)
    throw volumeCliError('volume-backup-failed', {
      service: Name,
      reason: 'it was canceled, or the repository was changed',
    });
  return status;
}

export async function listBackups(flags: ConnectionOptions & ListFlags): Promise<void> {
  const statuses = await fetchApi(await resolveDaemon(flags), v1('GET /backups'), { since: '0.3' });
  if (flags.json) return printJson(statuses);
  if (flags.quiet) return printPlain(...statuses.filter(({ ServiceID }) => ServiceID).map(({ Name }) => Name));
  const rows = statuses.map(({ ServiceID, Name, Schedule = '-', State, PendingRequest, SucceededAt, NextAt }) => [
    ServiceID === undefined ? '(cluster state)' : Name,
    Schedule,
    PendingRequest === undefined ? State : 'requested',
    formatUtcTime(SucceededAt),
    formatUtcTime(NextAt),
  ]);
  printTable(['SERVICE', 'SCHEDULE', 'STATE', 'LAST SUCCESS', 'NEXT'], rows);
  printPlain(...statuses.flatMap(({ Name, Problem }) => (Problem === undefined ? [] : `${Name}: ${Problem}`)));
  printWarnings(statuses);
}

function printWarnings(statuses: readonly BackupStatus[]): void {
  for (const warning of new Set(statuses.flatMap(({ Warnings = [] }) => Warnings))) printPlain(`Warning: ${warning}`);
}
