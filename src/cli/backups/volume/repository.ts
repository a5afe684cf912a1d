import type { Command } from 'commander';
import { plural } from '../../../base/index.ts';
import { fetchApi } from '../../../client/index.ts';
import { type RepositoryInfo, type RepositoryRequest, v1 } from '../../../contract/index.ts';
import { COMMAND, commandOf, DEFAULT_RETENTION, type Retention } from '../../../model/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../../shared/connection.ts';
import { parseWholeNumber } from '../../shared/options.ts';
import { formatUtcTime, printJson, printPlain } from '../../shared/output.ts';
import { readSecret } from '../../shared/prompt.ts';
import { usageError } from '../../shared/volumes/errors.ts';

const PERIODS = Object.keys(DEFAULT_RETENTION) as ReadonlyArray<keyof Retention>;

export interface CredentialFlags {
  readonly passwordFile?: string;
  /** Only a restore has this option. */
  readonly passphraseFile?: string;
  readonly accessKeyId?: string;
  readonly secretKeyFile?: string;
  readonly region?: string;
  readonly caFile?: string;
  readonly restUser?: string;
  readonly restPasswordFile?: string;
  readonly sshKey?: string;
  readonly knownHosts?: string;
}

type SetFlags = ConnectionOptions &
  CredentialFlags & { readonly [Period in keyof Retention as `keep${Period}`]?: number } & {
    readonly clusterSchedule?: string;
  };

/** Adds the options that open a repository. Secrets come from files, because other users can see process arguments. */
export function withCredentials(command: Command): Command {
  return command
    .option('--password-file <file>', "File with the repository's password, or - for stdin")
    .option('--access-key-id <id>', 'S3: access key ID')
    .option('--secret-key-file <file>', 'S3: file with the secret access key, or - for stdin')
    .option('--region <name>', 'S3: region')
    .option('--rest-user <name>', 'REST: user name')
    .option('--rest-password-file <file>', "REST: file with that user's password, or - for stdin")
    .option('--ca-file <file>', "S3 and REST: root certificates for the server (default: the system's)")
    .option('--ssh-key <file>', 'SFTP: private key without a passphrase')
    .option('--known-hosts <file>', "SFTP: the server's host keys, as ssh-keyscan prints them");
}

/** Adds `repository` to the command `ruche backup`. */
export function registerRepository(backup: Command): void {
  const repository = backup.command('repository').description('Manage the restic repository for backups');
  const set = withCredentials(withConnection(repository.command('set <location>')))
    .description(
      'Open or create a repository: s3:https://HOST/BUCKET, rest:https://HOST/PATH, sftp:USER@HOST:/PATH or /PATH. With the same location, omitted options keep their values',
    )
    .option(
      '--cluster-schedule <cron>',
      'When to back up the cluster state besides after deployments, or "" for never (default: @daily)',
    );
  for (const period of PERIODS) {
    const which = period === 'Last' ? 'newest' : period.toLowerCase();
    const description = `Number of ${which} snapshots to keep for each volume and node (default: ${DEFAULT_RETENTION[period]})`;
    set.option(`--keep-${period.toLowerCase()} <count>`, description, parseWholeNumber);
  }
  set.action(setRepository);
  withConnection(repository.command('status'))
    .description('Show the location and the retention')
    .option('--json', 'Print the result as JSON')
    .action(async (flags: ConnectionOptions & { readonly json?: true }) => {
      const info = await fetchApi(await resolveDaemon(flags), v1('GET /backup-repository'));
      if (flags.json) return printJson(info);
      const { UnprunedSnapshots } = info;
      const maintenance = `Last ${UnprunedSnapshots ? 'checked' : 'pruned and checked'}: ${formatUtcTime(info.MaintainedAt)}`;
      const failure = info.MaintenanceError === undefined ? '' : `, which has failed: ${info.MaintenanceError}`;
      printPlain(`Location: ${info.Location}`, ...describeSettings(info), maintenance + failure);
      if (UnprunedSnapshots)
        printPlain(
          `It is append-only, and has kept ${plural(UnprunedSnapshots, 'expired snapshot')}. Prune it from a machine with full access.`,
        );
      if (info.Damage)
        printPlain(`It is damaged: ${info.Damage.Reason}`, `Run: ${commandOf({ Kind: 'repair-backups' })}`);
    });
  withConnection(repository.command('rm'))
    .description('Forget the repository and its credentials. Its snapshots remain')
    .action(async (flags: ConnectionOptions) => {
      await fetchApi(await resolveDaemon(flags), v1('DELETE /backup-repository'));
      printPlain('The cluster has no backup repository now. The snapshots were not deleted.');
    });
}

export async function readCredentials(
  location: string,
  flags: CredentialFlags,
): Promise<Pick<RepositoryRequest, 'Password' | 'S3' | 'Sftp' | 'Rest'>> {
  const { passwordFile } = flags;
  // Two kinds of server share the option --ca-file.
  const { caFile: _caFile, ...withoutCa } = flags;
  const isRest = location.startsWith('rest:');
  const files = [
    passwordFile,
    flags.passphraseFile,
    flags.secretKeyFile,
    flags.restPasswordFile,
    flags.sshKey,
    flags.knownHosts,
    flags.caFile,
  ];
  if (files.filter((file) => file === '-').length > 1) throw usageError('only one option can read the standard input');
  return {
    // restic trims a password file too, so the same file opens the repository without Ruche.
    ...(passwordFile !== undefined && { Password: (await readSecret(passwordFile)).trim() }),
    ...(await readS3(isRest ? withoutCa : flags)),
    ...(await readRest(isRest ? flags : withoutCa)),
    ...(await readSftp(flags)),
  };
}

async function setRepository(Location: string, flags: SetFlags): Promise<void> {
  const { clusterSchedule } = flags;
  const body: RepositoryRequest = {
    Location,
    ...(await readCredentials(Location, flags)),
    Retention: Object.fromEntries(PERIODS.map((period) => [period, flags[`keep${period}`]])),
    ...(clusterSchedule !== undefined && { ClusterSchedule: clusterSchedule }),
  };
  const info = await fetchApi(await resolveDaemon(flags), v1('POST /backup-repository', { body }), {
    timeoutMs: 0,
  });
  printPlain(
    `${info.IsNew ? 'Created a new' : 'Opened the'} repository at ${info.Location}.`,
    ...describeSettings(info),
  );
  if (info.IsNew) printPlain("Keep the repository's password outside the cluster. Nothing can be restored without it.");
  if (info.HasNewPassword)
    printPlain(
      `The password has changed, so the cluster state is saved again. To see when that is complete, run: ${commandOf({ Kind: 'list-backups' })}`,
      `Warning: keep the former password. To restore an earlier cluster state, give it to "${COMMAND.clusterRestore}" with --passphrase-file.`,
    );
  if (Location.startsWith('/'))
    printPlain('Any manager can become the leader, so each must mount the same storage on this directory.');
}

async function readS3({
  accessKeyId,
  secretKeyFile,
  region,
  caFile,
}: CredentialFlags): Promise<Pick<RepositoryRequest, 'S3'>> {
  if ((accessKeyId ?? secretKeyFile ?? region ?? caFile) === undefined) return {};
  if (accessKeyId === undefined || secretKeyFile === undefined)
    throw usageError('the options for S3 need both --access-key-id and --secret-key-file');
  const optional = {
    ...(region !== undefined && { Region: region }),
    ...(caFile !== undefined && { CACert: await readSecret(caFile) }),
  };
  return { S3: { AccessKeyID: accessKeyId, SecretAccessKey: (await readSecret(secretKeyFile)).trim(), ...optional } };
}

async function readRest({
  restUser,
  restPasswordFile,
  caFile,
}: CredentialFlags): Promise<Pick<RepositoryRequest, 'Rest'>> {
  const roots = caFile === undefined ? undefined : { CACert: await readSecret(caFile) };
  if ((restUser ?? restPasswordFile) === undefined) return roots === undefined ? {} : { Rest: roots };
  if (restUser === undefined || restPasswordFile === undefined)
    throw usageError('a REST login needs both --rest-user and --rest-password-file');
  return { Rest: { Login: { User: restUser, Password: (await readSecret(restPasswordFile)).trim() }, ...roots } };
}

async function readSftp({ sshKey, knownHosts }: CredentialFlags): Promise<Pick<RepositoryRequest, 'Sftp'>> {
  if ((sshKey ?? knownHosts) === undefined) return {};
  if (sshKey === undefined || knownHosts === undefined)
    throw usageError('SFTP needs both --ssh-key and --known-hosts, even if only one of them changes');
  return { Sftp: { PrivateKey: await readSecret(sshKey), KnownHosts: await readSecret(knownHosts) } };
}

function describeSettings({ Retention, ClusterSchedule }: RepositoryInfo): string[] {
  const kept = PERIODS.filter((period) => Retention[period] > 0).map(
    (period) => `${Retention[period]} ${period === 'Last' ? 'newest' : period.toLowerCase()}`,
  );
  return [
    `Snapshots kept for each volume and node: ${kept.join(', ')}`,
    `Backups of the cluster state: ${ClusterSchedule === undefined ? 'none' : `${ClusterSchedule}, and after deployments`}`,
  ];
}
