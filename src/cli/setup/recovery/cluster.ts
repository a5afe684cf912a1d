/** `ruche cluster restore`. Each step finds out from the cluster whether it is still needed, so the command can be repeated. */
import { messageOf } from '../../../base/index.ts';
import { callApi, type DaemonAddress, fetchApi, responseError } from '../../../client/index.ts';
import { type ClusterRestoreInfo, type ClusterRestoreRequest, v1 } from '../../../contract/index.ts';
import { commandOf, parseBackupLocation } from '../../../model/index.ts';
import type { Report } from '../../../provision/index.ts';
import { type CredentialFlags, readCredentials } from '../../backups/volume/repository.ts';
import { formatUtcTime, printPlain } from '../../shared/output.ts';
import { retryDuringOutage } from '../../shared/polling.ts';
import { confirm, readSecret } from '../../shared/prompt.ts';
import { usageError, volumeCliError } from '../../shared/volumes/errors.ts';
import { describeMissing, followRecovery, printRecoveryPlan, warnIfDegraded } from './follow.ts';
import type { RestoreTarget } from './targets.ts';

export interface ClusterRestoreFlags extends CredentialFlags {
  readonly lab?: string;
  readonly rehearsal?: boolean;
  readonly cluster?: string;
  readonly before?: string;
  readonly force?: true;
  readonly dryRun?: true;
  readonly yes?: true;
}

type Request = Omit<ClusterRestoreRequest, 'AdvertiseAddr'>;

export async function readRestoreRequest(Location: string, flags: ClusterRestoreFlags): Promise<Request> {
  if (parseBackupLocation(Location) === undefined)
    throw usageError(
      'the first argument must be the repository, such as s3:https://HOST/BUCKET, rest:https://HOST/PATH, sftp:USER@HOST:/PATH or /PATH',
    );
  if (flags.passwordFile === undefined)
    throw usageError("name the file with the repository's password with --password-file");
  return {
    Location,
    ...(await readCredentials(Location, flags)),
    ...(flags.passphraseFile !== undefined && { Passphrase: (await readSecret(flags.passphraseFile)).trim() }),
    IsRehearsal: flags.rehearsal ?? flags.lab !== undefined,
    Force: flags.force === true,
    ...(flags.cluster !== undefined && { Cluster: flags.cluster }),
    ...(flags.before !== undefined && { Before: flags.before }),
  };
}

/** @throws {RucheError} `recovery-incomplete` unless all data is back and all services are ready. */
export async function restoreCluster(
  target: RestoreTarget,
  request: Request,
  flags: ClusterRestoreFlags,
  report: Report,
): Promise<void> {
  const { name, daemon, address: AdvertiseAddr } = target.first;
  const progress = (line: string) => report('cluster', line);
  if (!target.hasCluster) {
    const send = (DryRun: boolean) =>
      fetchApi(daemon, v1('POST /cluster-restore', { body: { ...request, AdvertiseAddr, DryRun } }), {
        timeoutMs: 0,
      });
    report(name, 'reading the repository');
    const plan = await send(true);
    printRecoveryPlan(
      [`Plan: ${request.IsRehearsal ? 'rehearse the recovery of' : 'restore'} cluster ${plan.ClusterID}`],
      plan,
    );
    if (request.IsRehearsal)
      printPlain('The services get their real secrets, so they cannot connect to anything outside the cluster.');
    if (flags.dryRun) return;
    if (!flags.yes) await confirm('Restore this?');
    report(name, 'restoring the cluster state');
    await send(false);
  }
  const { SavedAt, IsStarted, MissingImages, Warnings } = await requireSameRestore(target, request);
  if (target.hasCluster) report(name, `its restore has already started, with the backups of ${formatUtcTime(SavedAt)}`);
  if (flags.dryRun) return;

  const problems = await restoreImages(
    daemon,
    MissingImages.filter(({ IsCurrent }) => IsCurrent),
    progress,
  );
  await target.join(IsStarted ? 'active' : 'pause');
  await retryDuringOutage('recovery', () => fetchApi(daemon, v1('POST /cluster-restore/start')));
  problems.push(...describeMissing(await followRecovery(daemon, progress)));
  // The services do not wait for the images of earlier revisions.
  const unrestored = await restoreImages(
    daemon,
    MissingImages.filter(({ IsCurrent }) => !IsCurrent),
    progress,
  );
  printPlain(...[...Warnings, ...unrestored].map((warning) => `Warning: ${warning}`));
  if (problems.length > 0) throw volumeCliError('recovery-incomplete', { problems });

  await warnIfDegraded(daemon);
  printPlain('The data is restored, and all services are running.');
  if (!request.IsRehearsal) printPlain('If the machines have new addresses, update your DNS records.');
}

/** Throws unless the target's cluster comes from an earlier run of the same command. */
async function requireSameRestore(
  { first }: RestoreTarget,
  { Location, IsRehearsal, Cluster = '', Before }: Request,
): Promise<ClusterRestoreInfo> {
  const response = await callApi(first.daemon, v1('GET /cluster-restore'));
  if (!response.ok && response.status !== 404) throw responseError(response);
  if (!response.ok)
    throw usageError(
      `${first.name} is already in a cluster; use new machines, or a lab that was created with --no-swarm`,
    );
  const found = response.body;
  const isSameSource = found.Location === Location && found.ClusterID.startsWith(Cluster);
  const isOldEnough = Before === undefined || Date.parse(found.SavedAt) < Date.parse(Before);
  if (isSameSource && isOldEnough && found.IsRehearsal === IsRehearsal) return found;
  throw usageError(
    `${first.name} has a ${found.IsRehearsal ? 'rehearsal' : 'restore'} of ${found.Location} with other options; repeat those, or start over by running on each machine: ${commandOf({ Kind: 'leave-cluster', IsForced: true })}`,
  );
}

/** Returns the failures, which must not keep the other services from starting. */
async function restoreImages(
  daemon: DaemonAddress,
  images: ClusterRestoreInfo['MissingImages'],
  progress: (line: string) => void,
): Promise<string[]> {
  const failures: string[] = [];
  for (const { ID: id, Name } of images) {
    progress(`restoring the image ${Name}`);
    try {
      await fetchApi(daemon, v1('POST /cluster-restore/images/{id}', { id }), { timeoutMs: 0 });
    } catch (error) {
      const failure = `the image ${Name} is not restored: ${messageOf(error)}`;
      progress(failure);
      failures.push(failure);
    }
  }
  return failures;
}
