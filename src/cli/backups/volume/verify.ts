import { setTimeout as sleep } from 'node:timers/promises';
import { formatList } from '../../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { type RepositoryInfo, v1 } from '../../../contract/index.ts';
import { COMMAND, commandOf } from '../../../model/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../../shared/connection.ts';
import { cancelOnInterrupt } from '../../shared/interrupt.ts';
import { formatUtcTime, printable, printNote, printPlain, printTable } from '../../shared/output.ts';
import { POLL_MS, retryDuringOutage } from '../../shared/polling.ts';
import { confirm } from '../../shared/prompt.ts';
import { volumeCliError } from '../../shared/volumes/errors.ts';
import { progressPrinter, shortId } from '../../shared/volumes/output.ts';

export interface VerifyFlags extends ConnectionOptions {
  readonly repair?: true;
  readonly yes?: true;
  readonly cancel?: true;
}

type Damage = NonNullable<RepositoryInfo['Damage']>;

/** Has the leader read the whole repository, and repair it if the user asks for that. It throws if damage remains or a backup is missing. */
export async function verifyRepository(flags: VerifyFlags): Promise<void> {
  const daemon = await resolveDaemon(flags);
  if (flags.cancel) return printPlain(await cancel(daemon));
  printNote('Reading all data in the repository. Backups wait meanwhile.');
  const { Damage: damage, MissingBackups } = await verify(daemon, {});
  if (damage === undefined && MissingBackups !== undefined)
    throw volumeCliError('backups-missing', { names: printable(formatList(MissingBackups)) });
  if (damage === undefined) return printPlain('The repository is intact: all of its data can be read.');
  printDamage(damage);
  if (!flags.repair)
    throw volumeCliError('backup-repository-damaged', { advice: `run: ${commandOf({ Kind: 'repair-backups' })}` });

  const deleted = damage.Snapshots.length > 0 ? 'these snapshots, including their intact parts' : 'the damaged data';
  if (!flags.yes) await confirm(`Rebuild the index, and delete ${deleted}?`);
  printNote('Repairing the repository, and reading it again.');
  const { Damage: remaining } = await verify(daemon, { Repair: { Snapshots: damage.Snapshots.map(({ ID }) => ID) } });
  if (remaining === undefined)
    return printPlain(
      `The repository is repaired. To see which backups must be repeated, run: ${commandOf({ Kind: 'list-backups' })}`,
    );
  printDamage(remaining);
  const advice = `repeat the repair, or continue in a new location: ${COMMAND.backupRepositorySet}`;
  throw volumeCliError('backup-repository-damaged', { advice });
}

function printDamage({ Reason, Snapshots }: Damage): void {
  printPlain(Reason);
  if (Snapshots.length === 0) return;
  const rows = Snapshots.map(({ ID, Time, Path }) => [shortId(ID), formatUtcTime(Time), Path.slice(1)]);
  printTable(['DAMAGED SNAPSHOT', 'TIME', 'CONTENT'], rows);
}

async function verify(daemon: DaemonAddress, body: { Repair?: { Snapshots: string[] } }): Promise<RepositoryInfo> {
  const started = await fetchApi(daemon, v1('POST /backup-repository/verification', { body }));
  // A verification that fails at once may have ended before the response.
  const id = started.PendingVerification ?? started.ServedVerification ?? '';
  const info = await cancelOnInterrupt(
    () => cancel(daemon),
    () => follow(daemon, id),
  );
  const reason =
    info.ServedVerification === id ? info.MaintenanceError : 'it was canceled, or the settings were changed';
  if (reason !== undefined) throw volumeCliError('backup-verification-failed', { reason: printable(reason) });
  return info;
}

async function follow(daemon: DaemonAddress, id: string): Promise<RepositoryInfo> {
  const report = progressPrinter();
  const startedAt = performance.now();
  for (;;) {
    const info = await retryDuringOutage('verification', () => fetchApi(daemon, v1('GET /backup-repository')));
    if (info.PendingVerification !== id) return info;
    const minutes = Math.floor((performance.now() - startedAt) / 60_000);
    if (minutes > 0) report(`Still in progress after ${minutes} min`);
    await sleep(POLL_MS);
  }
}

async function cancel(daemon: DaemonAddress): Promise<string> {
  await fetchApi(daemon, v1('DELETE /backup-repository/verification'));
  return 'No verification is in progress now.';
}
