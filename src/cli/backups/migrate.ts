import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Command } from 'commander';
import { plural } from '../../base/index.ts';
import { type DaemonAddress, dockerAddress } from '../../client/index.ts';
import { systemEnvironment } from '../../daemon/index.ts';
import {
  checkInventory,
  type Inventory,
  importInventory,
  isReadable,
  readExport,
  readInventory,
  readSecrets,
  writeExport,
} from '../../migrate/index.ts';
import { commandOf, STACK_LABEL } from '../../model/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../shared/connection.ts';
import { requireReadable } from '../shared/input-files.ts';
import { collect } from '../shared/options.ts';
import { paint, printable, printJson, writeOutput } from '../shared/output.ts';
import { prompt } from '../shared/prompt.ts';
import { readPassphrase } from './backup.ts';
import { backupCliError } from './errors.ts';

interface ExportFlags extends ConnectionOptions {
  readonly passphraseFile: string;
  readonly secrets: boolean;
  readonly yes?: true;
  readonly image: string;
  readonly via?: string;
}

interface ImportFlags extends ConnectionOptions {
  readonly passphraseFile: string;
  readonly node?: readonly string[];
  readonly skip?: readonly string[];
  readonly runJobs?: true;
  readonly volumesCopied?: true;
}

const passphraseOption = [
  '--passphrase-file <file>',
  'File with the passphrase of the export, or - for stdin',
] as const;

/** Registers `ruche migrate`. `check` and `export` connect to a Docker Swarm, and `import` connects to Ruche. */
export function registerMigrate(program: Command): void {
  const migrate = program.command('migrate').description('Move a running Docker Swarm to Ruche');
  const onSwarm = (usage: string) =>
    migrate
      .command(usage)
      .option('-H, --host <address>', 'Swarm manager to read (default: the daemon of the docker CLI)')
      .option('--context <name>', 'Docker context to use');
  onSwarm('check')
    .description('Report what would differ in Ruche. Exits with 1 if something cannot be imported')
    .option('--json', 'Print the findings as JSON')
    .action(async (flags: ConnectionOptions & { json?: true }) => {
      const inventory = await readInventory(dockerDaemon(flags));
      const findings = checkInventory(inventory);
      if (flags.json) printJson(findings);
      else report(inventory);
      if (findings.some(({ level }) => level === 'error')) process.exitCode = 1;
    });
  onSwarm('export <file>')
    .description('Write the services, networks, configs, secrets and node labels of a Swarm to an encrypted file')
    .requiredOption(...passphraseOption)
    .option('-y, --yes', 'Do not prompt before starting the temporary service that reads the secrets')
    .option('--no-secrets', 'Do not read the values of the secrets')
    .option('--image <name>', 'Image of the temporary service, which needs "sleep" and "cat"', 'busybox')
    .option('--via <address>', 'Docker Engine of the node that runs the temporary service (default: the manager)')
    .action(exportSwarm);
  withConnection(migrate.command('import <file>'))
    .description('Create the contents of an export in this cluster; objects that exist are left unchanged')
    .requiredOption(...passphraseOption)
    .option('--node <old=new>', 'Hostname of a Swarm node and of the node that replaces it (repeatable)', collect)
    .option(
      '--volumes-copied',
      'Confirm that the volumes have been copied to the new machines, which must then have them',
    )
    .option('--run-jobs', 'Also create the jobs, which runs them')
    .option('--skip <name>', 'Service or network to leave out (repeatable)', collect)
    .action(importFile);
}

async function exportSwarm(file: string, flags: ExportFlags): Promise<void> {
  if (existsSync(file)) throw backupCliError('output-file-exists', { file });
  if (!existsSync(dirname(file))) throw backupCliError('export-directory-missing', { directory: dirname(file) });
  const passphrase = await readPassphrase(flags);
  const manager = dockerDaemon(flags);
  const inventory = await readInventory(manager);
  report(inventory);
  let { secrets } = inventory;
  if (flags.secrets && secrets.some(isReadable)) {
    const question = `Swarm gives secrets only to tasks. Mount them in a temporary service with the image ${flags.image}? [y/N] `;
    if (
      !flags.yes &&
      !/^y/i.test(await prompt(question, '--yes to read the secrets through a temporary service, or --no-secrets'))
    )
      throw backupCliError('export-declined');
    const via = flags.via === undefined ? manager : dockerDaemon({ host: flags.via });
    secrets = await readSecrets({ manager, via, image: flags.image, signal: interruption(), progress });
  }
  await writeExport(file, { ...inventory, secrets }, passphrase, systemEnvironment().random);
  await readExport(file, passphrase);
  progress(`Exported to ${file}. The file contains no images and no volume data.`);
}

async function importFile(file: string, flags: ImportFlags): Promise<void> {
  const renames = new Map(
    flags.node?.map((pair) => {
      const [, from, to] = /^([^=]+)=([^=]+)$/.exec(pair) ?? [];
      if (from === undefined || to === undefined) throw backupCliError('node-mapping-invalid', { pair });
      return [from, to];
    }),
  );
  await requireReadable('export', file);
  const inventory = await readExport(file, await readPassphrase(flags));
  await importInventory(await resolveDaemon(flags), inventory, {
    renames,
    skip: flags.skip ?? [],
    runsJobs: flags.runJobs === true,
    hasCopiedVolumes: flags.volumesCopied === true,
    signal: interruption(),
    progress,
  });
  progress(
    `The import is complete. To see whether the services have started, run: ${commandOf({ Kind: 'show-status' })}`,
  );
}

function report(inventory: Inventory): void {
  const findings = checkInventory(inventory);
  const stacks = new Set(inventory.services.flatMap(({ spec }) => spec.Labels?.[STACK_LABEL] ?? []));
  const counts = (['node', 'service', 'network', 'config', 'secret'] as const).map((kind) =>
    plural(inventory[`${kind}s`].length, kind),
  );
  progress(`The Swarm has ${counts.join(', ')} and ${plural(stacks.size, 'stack')}.`);
  for (const { level, kind, name, message } of findings)
    writeOutput(
      `${paint(level === 'error' ? 'red' : 'dim', level.padEnd(5))} ${printable(`${kind} ${name}: ${message}`)}\n`,
    );
  const errors = findings.filter(({ level }) => level === 'error').length;
  progress(
    errors === 0
      ? 'Ruche accepts all services and networks.'
      : `Fix the ${plural(errors, 'error')} in the Swarm, or import with --skip.`,
  );
}

function progress(line: string): void {
  writeOutput(`${printable(line)}\n`);
}

function dockerDaemon(flags: ConnectionOptions): DaemonAddress {
  return dockerAddress(flags, process.env) ?? '/var/run/docker.sock';
}

/** Returns a signal that the first SIGINT, SIGTERM or SIGHUP aborts. The same signal then ends the process as usual. */
function interruption(): AbortSignal {
  const controller = new AbortController();
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'])
    process.once(name, () => controller.abort(backupCliError('migrate-command-interrupted')));
  return controller.signal;
}
