import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { type Command, Option } from 'commander';
import { type DaemonAddress, downloadTo, formatAddress } from '../../client/index.ts';
import { readConfiguration, restoreOnHost } from '../../daemon/index.ts';
import { COMMAND, commandLine, UNENCRYPTED_BACKUP_WARNING } from '../../model/index.ts';
import { type BackupSummary, readBackup } from '../../node/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../shared/connection.ts';
import { readTextOrStdin, requireReadable } from '../shared/input-files.ts';
import { quietOption } from '../shared/options.ts';
import { formatUtcTime, printNote, writeOutput } from '../shared/output.ts';
import { version } from '../shared/version.ts';
import { usageError } from '../shared/volumes/errors.ts';
import { backupCliError } from './errors.ts';
import { type BackupFlags, backUp, backUpEverything, listBackups, withBackupOptions } from './volume/backup.ts';
import { registerDrill } from './volume/drill.ts';
import { registerRepository } from './volume/repository.ts';
import { type VerifyFlags, verifyRepository } from './volume/verify.ts';

interface PassphraseOption {
  readonly passphraseFile?: string;
}

const passphraseFile = '--passphrase-file <file>';

/** Passphrases are read from a file or stdin, because other users can see process arguments. */
export function registerBackup(program: Command): void {
  const backup = program.command('backup').description('Take, list and verify backups, and set their repository');
  withConnection(backup.command('ls'))
    .description('List the backups with their age, and the data that has none')
    .option('--json', 'Print the list as JSON')
    .addOption(quietOption())
    .action(listBackups);
  withBackupOptions(backup.command('now [service]'))
    .description(
      'Back up one service, or all volumes, the cluster state and its images. A task without a backup command is paused for its copy',
    )
    .option('-o, --output <file>', 'Write only the cluster state, without volumes and images, to an encrypted file')
    .option(
      passphraseFile,
      "File with the passphrase to encrypt the output, or - for stdin (default: use the swarm's unlock key)",
    )
    .action(backUpNow);
  withConnection(backup.command('verify [file]'))
    .description('Read all data in the backup repository, or check a backup file and summarize its contents')
    .option(passphraseFile, "File with the backup's passphrase or unlock key, or - for stdin (required with a file)")
    .option('--repair', 'Delete the damaged data of the repository, with the snapshots that need it')
    .option('-y, --yes', 'Do not prompt before deleting damaged snapshots')
    .addOption(new Option('--cancel', 'Cancel the verification of the repository').conflicts(['repair', 'yes']))
    .action(async (file: string | undefined, options: PassphraseOption & VerifyFlags) => {
      if (file === undefined && options.passphraseFile !== undefined) throw usageError('name the backup file to check');
      if (file === undefined) return await verifyRepository(options);
      if (options.repair || options.cancel) throw usageError('--repair and --cancel apply only to the repository');
      await requireReadable('backup', file);
      const summary = await readBackup(file, await readPassphrase(options));
      writeOutput(`${file} is valid: ${formatSummary(summary)}\n`);
    });
  registerDrill(backup);
  registerRepository(backup);
}

async function backUpNow(
  service: string | undefined,
  flags: BackupFlags & PassphraseOption & { readonly output?: string },
): Promise<void> {
  const { output } = flags;
  if (output === undefined && flags.passphraseFile !== undefined) throw usageError('--passphrase-file needs --output');
  if (service !== undefined && output !== undefined)
    throw usageError(`--output saves only the cluster state; to copy a volume to a file, use: ${COMMAND.volumeExport}`);
  if (service !== undefined) return await backUp(service, flags);
  if (flags.files || flags.dump || flags.acceptSize || flags.detach || flags.cancel || flags.json)
    throw usageError('--files, --dump, --accept-size, --detach, --cancel and --json need the name of a service');
  await (output === undefined ? backUpEverything(flags) : writeStateFile(output, flags));
}

async function writeStateFile(file: string, options: PassphraseOption & ConnectionOptions): Promise<void> {
  if (existsSync(file)) throw backupCliError('output-file-exists', { file });
  if (!existsSync(dirname(file))) throw backupCliError('backup-directory-missing', { directory: dirname(file) });
  const daemon = await resolveDaemon(options);
  const Passphrase = options.passphraseFile && (await readPassphrase(options));
  await downloadTo(file, daemon, '/ruche/backup', { Passphrase });
  writeOutput(`Backup written to ${file}. ${verifyInstructions(file, daemon, options)}\n`);
}

/** Returns the options that only `ruche cluster restore --offline` has. */
export function offlineRestoreOptions(): Option[] {
  const option = (flags: string, description: string) => new Option(flags, `With --offline, ${description}`);
  return [
    option('--config <file>', 'the configuration file (default: /etc/ruche/ruche.json)'),
    option('--state <directory>', 'the state directory of the daemon'),
    option(
      '--advertise-addr <address>',
      'the address at which other nodes reach this one (format: <ip|interface>[:port])',
    ),
    option('--listen-addr <address>', 'the address to listen on for cluster traffic (default: 0.0.0.0:2377)'),
  ];
}

export interface OfflineRestoreFlags extends PassphraseOption {
  readonly config?: string;
  readonly state?: string;
  readonly advertiseAddr?: string;
  readonly listenAddr?: string;
  readonly force?: true;
}

/** Makes this machine the only manager of the cluster in a backup file. Its daemon must be stopped. */
export async function restoreOffline(file: string, options: OfflineRestoreFlags): Promise<void> {
  await requireReadable('backup', file);
  const { config, state, advertiseAddr = '', listenAddr = '0.0.0.0:2377', force: isForced = false } = options;
  const flags = state === undefined ? {} : { stateDirectory: { flag: '--state', value: state } };
  const configuration = await readConfiguration(config, flags);
  const addresses = { ListenAddr: listenAddr, AdvertiseAddr: advertiseAddr };
  const passphrase = await readPassphrase(options);
  const content = await restoreOnHost({ file, passphrase, configuration, version, addresses, isForced });
  if (!content.encryptsTraffic) printNote(`Warning: ${UNENCRYPTED_BACKUP_WARNING}`);
  writeOutput(`Restored: ${formatSummary(content)}. Start the daemon now.\n`);
}

/** Returns a command that verifies a new backup. It gets the passphrase from the same source as the backup did. */
export function verifyInstructions(file: string, daemon: DaemonAddress, { passphraseFile }: PassphraseOption): string {
  const verify = commandLine(COMMAND.backupVerify, file, '--passphrase-file', passphraseFile ?? '-');
  if (passphraseFile === '-') return `To check it, pipe the passphrase into: ${verify}`;
  if (passphraseFile !== undefined) return `To check it, run: ${verify}`;
  const unlockKey = commandLine('docker', '-H', formatAddress(daemon), 'swarm', 'unlock-key', '-q');
  return `It is encrypted with the swarm's current unlock key. To check it, run: ${unlockKey} | ${verify}`;
}

/** Reads the passphrase of `--passphrase-file`. Throws if it is missing or empty. */
export async function readPassphrase({ passphraseFile: file }: PassphraseOption): Promise<string> {
  if (file === undefined) throw backupCliError('passphrase-file-required');
  const contents = await readTextOrStdin(file, 'passphrase file');
  const passphrase = contents.replace(/\r?\n$/, '');
  if (passphrase === '') throw backupCliError('passphrase-file-empty', { file });
  return passphrase;
}

function formatSummary({ clusterId, createdAt, nodes, services }: BackupSummary): string {
  return `swarm ${clusterId}, backed up at ${formatUtcTime(createdAt)}, ${nodes} nodes, ${services} services`;
}
