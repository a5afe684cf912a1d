import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { text } from 'node:stream/consumers';
import type { Command } from 'commander';
import { downloadTo } from '../client/index.ts';
import { readConfiguration, restoreOnHost } from '../daemon/index.ts';
import { type BackupSummary, readBackup } from '../node/index.ts';
import { resolveSocket, type SocketOptions } from './socket.ts';
import { version } from './version.ts';

interface PassphraseOption {
  readonly passphraseFile?: string;
}

const passphraseFile = '--passphrase-file <file>';

/** Passphrases are read from a file or stdin, because other users can see process arguments. */
export function registerBackup(program: Command): void {
  const backup = program.command('backup').description('Create and verify backups of the swarm state');
  backup
    .command('create <file>', { isDefault: true })
    .description('Write an encrypted backup of the swarm state while the managers keep running')
    .option('--config <file>', 'Path to the configuration file (default: /etc/ruche/ruche.json)')
    .option('--socket <path>', "Path to the daemon's API socket (default: from DOCKER_HOST or the configuration file)")
    .option(
      passphraseFile,
      "File with the passphrase to encrypt the backup, or - for stdin (default: use the swarm's unlock key)",
    )
    .action(async (file: string, options: PassphraseOption & SocketOptions) => {
      if (existsSync(file)) throw new Error(`${file} already exists; choose another file name or remove it`);
      const socket = await resolveSocket(options, process.env.DOCKER_HOST);
      const Passphrase = options.passphraseFile && (await readPassphrase(options));
      await downloadTo(file, socket, '/ruche/backup', { Passphrase });
      const verify = `ruche backup verify ${file} --passphrase-file ${options.passphraseFile ?? '-'}`;
      process.stdout.write(`Backup written to ${file}. To check it, run: ${verify}\n`);
    });
  backup
    .command('verify <file>')
    .description('Check the integrity of a backup and summarize its contents')
    .option(passphraseFile, "File with the backup's passphrase or unlock key, or - for stdin (required)")
    .action(async (file: string, options: PassphraseOption) => {
      const summary = await readBackup(file, await readPassphrase(options));
      process.stdout.write(`${file} is valid: ${formatSummary(summary)}\n`);
    });
  program
    .command('restore <file>')
    .description('Restore a swarm from a backup, with this host as its only manager (stop the daemon first)')
    .option('--config <file>', 'Path to the configuration file (default: /etc/ruche/ruche.json)')
    .option('--state <directory>', 'State directory of the daemon')
    .option(
      '--advertise-addr <address>',
      'Address that other nodes use to reach this manager (format: <ip|interface>[:port])',
    )
    .option(
      '--listen-addr <address>',
      'Address to listen on for cluster traffic (format: <ip|interface>[:port])',
      '0.0.0.0:2377',
    )
    .option(
      '--force',
      'Restore even if other managers of the swarm are still running; their state will be replaced',
      false,
    )
    .option(passphraseFile, "File with the backup's passphrase or unlock key, or - for stdin (required)")
    .action(async (file: string, options: PassphraseOption & RestoreFlags) => {
      const { config, state, advertiseAddr = '', listenAddr, force: isForced } = options;
      const flags = state === undefined ? {} : { stateDirectory: { flag: '--state', value: state } };
      const configuration = await readConfiguration(config, flags);
      const addresses = { ListenAddr: listenAddr, AdvertiseAddr: advertiseAddr };
      const passphrase = await readPassphrase(options);
      const content = await restoreOnHost({ file, passphrase, configuration, version, addresses, isForced });
      process.stdout.write(`Restored: ${formatSummary(content)}. Start the daemon now.\n`);
    });
}

interface RestoreFlags {
  readonly config?: string;
  readonly state?: string;
  readonly advertiseAddr?: string;
  readonly listenAddr: string;
  readonly force: boolean;
}

async function readPassphrase({ passphraseFile: file }: PassphraseOption): Promise<string> {
  if (file === undefined)
    throw new Error('--passphrase-file is required: specify a file with the passphrase or unlock key, or - for stdin');
  const contents = file === '-' ? await text(process.stdin) : await readFile(file, 'utf8');
  const passphrase = contents.replace(/\r?\n$/, '');
  if (passphrase === '') throw new Error(`the passphrase in ${file} is empty`);
  return passphrase;
}

function formatSummary({ clusterId, createdAt, nodes, services }: BackupSummary): string {
  return `swarm ${clusterId}, backed up at ${createdAt}, ${nodes} nodes, ${services} services`;
}
