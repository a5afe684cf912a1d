import { access, readFile } from 'node:fs/promises';
import { text } from 'node:stream/consumers';
import type { Command } from 'commander';
import { downloadTo } from '../client/index.ts';
import { readConfiguration, restoreHere } from '../daemon/index.ts';
import { type BackupContent, readBackup } from '../node/index.ts';
import { type SocketOptions, socketOf } from './socket.ts';
import { version } from './version.ts';

interface KeyOption {
  readonly passphraseFile?: string;
}

const passphraseFile = '--passphrase-file <file>';

/** `ruche backup` and `ruche restore`. Passphrases come from files or the standard input: arguments are for everybody to see. */
export function registerBackup(program: Command): void {
  const backup = program.command('backup').description('keep the state of the swarm in a file, and look at such files');
  backup
    .command('create <file>', { isDefault: true })
    .description('write all that the managers know to a file, while they run')
    .option('--config <file>', 'configuration file instead of /etc/ruche/ruche.json')
    .option('--socket <path>', 'socket of the API; else that of DOCKER_HOST, or of the configuration')
    .option(passphraseFile, "what to seal it with; - is the standard input; otherwise the swarm's unlock key")
    .action(async (file: string, options: KeyOption & SocketOptions) => {
      if (await isThere(file)) throw new Error(`${file} is there already`);
      const socket = await socketOf(options, process.env.DOCKER_HOST);
      const Passphrase = options.passphraseFile && (await passphraseOf(options));
      await downloadTo(file, socket, '/ruche/backup', { Passphrase });
      process.stdout.write(`${file} written. Try it: ruche backup verify ${file}\n`);
    });
  backup
    .command('verify <file>')
    .description('read all of a backup, and say what it holds')
    .option(passphraseFile, 'what it was sealed with, or the unlock key; - is the standard input')
    .action(async (file: string, options: KeyOption) => {
      process.stdout.write(`${file} is whole: ${contentText(await readBackup(file, await passphraseOf(options)))}\n`);
    });
  program
    .command('restore <file>')
    .description('make this machine the only manager of the swarm that a backup holds; the daemon must not run')
    .option('--config <file>', 'configuration file instead of /etc/ruche/ruche.json')
    .option('--state <directory>', 'state directory of the daemon')
    .option(
      '--advertise-addr <address>',
      'where nodes reach this manager: an address or interface, with a port if need be',
    )
    .option('--listen-addr <address>', 'where it listens', '0.0.0.0:2377')
    .option('--force', 'also where other managers of the swarm still run: they give up what they know', false)
    .option(passphraseFile, 'what it was sealed with, or the unlock key; - is the standard input')
    .action(async (file: string, options: KeyOption & RestoreFlags) => {
      const { config, state, advertiseAddr = '', listenAddr, force: isForced } = options;
      const configuration = await readConfiguration(
        config,
        state === undefined ? {} : { stateDirectory: { flag: '--state', value: state } },
      );
      const addresses = { ListenAddr: listenAddr, AdvertiseAddr: advertiseAddr };
      const passphrase = await passphraseOf(options);
      const content = await restoreHere({ file, passphrase, configuration, version, addresses, isForced });
      process.stdout.write(`Restored: ${contentText(content)}. Start the daemon now.\n`);
    });
}

interface RestoreFlags {
  readonly config?: string;
  readonly state?: string;
  readonly advertiseAddr?: string;
  readonly listenAddr: string;
  readonly force: boolean;
}

async function passphraseOf({ passphraseFile: file }: KeyOption): Promise<string> {
  if (file === undefined)
    throw new Error('--passphrase-file says where the passphrase or the unlock key is; - is the standard input');
  const given = file === '-' ? await text(process.stdin) : await readFile(file, 'utf8');
  const passphrase = given.replace(/\r?\n$/, '');
  if (passphrase === '') throw new Error(`there is no passphrase in ${file}`);
  return passphrase;
}

function contentText({ clusterId, createdAt, nodes, services }: BackupContent): string {
  return `swarm ${clusterId} of ${createdAt}, ${nodes} nodes, ${services} services`;
}

function isThere(file: string): Promise<boolean> {
  return access(file).then(
    () => true,
    () => false,
  );
}
