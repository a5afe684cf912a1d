import { type Command, Option } from 'commander';
import { withConnection } from '../../shared/connection.ts';
import { collect, parseTime, quietOption } from '../../shared/options.ts';
import { listOperations } from '../../shared/volumes/operation.ts';
import { createSnapshots } from './create-snapshots.ts';
import { listVolumes } from './list.ts';
import { move } from './move.ts';
import { discardVolumes, inspectVolumes } from './records.ts';
import { restoreAsTyped } from './restore.ts';
import { listSnapshots } from './snapshots.ts';
import { exportVolume, importVolume } from './transfer.ts';
import { listTrash } from './trash.ts';

export function registerVolume(program: Command): void {
  const volume = program.command('volume').description('List, move and restore the volumes of all nodes');
  withConnection(volume.command('ls'))
    .description('List the volumes of all nodes, with their size, services and last backup')
    .option('--no-size', 'Do not measure the volumes, which visits every file')
    .option('--trash', 'List the removed and replaced data that can still be restored')
    .option('--json', 'Print the result as JSON')
    .addOption(quietOption())
    .action((flags) => (flags.trash ? listTrash(flags) : listVolumes(flags)));
  withConnection(volume.command('inspect [volume...]'))
    .description('Print the ID, node, users and problems of volumes and host paths as JSON, even if their node is down')
    .action(inspectVolumes);
  withDiscardOptions(volume.command('rm <volume...>'))
    .description(
      'Move volumes that no service uses to the trash. A host path, or a volume on a lost node, is only forgotten',
    )
    .option('--purge', 'Delete what the trash has of these volumes, which cannot be undone')
    .action((names, flags) => discardVolumes('remove', names, flags));
  withDiscardOptions(volume.command('reset <volume...>'))
    .description('Let tasks that wait for lost data continue with an empty volume, or with the one that a node has now')
    .option('--to <node>', 'Node to continue on (default: the same node, or any other if it is down)')
    .action((names, flags) => discardVolumes('reset', names, flags));
  withConnection(volume.command('import <volume> <source>'))
    .description('Create a volume, or replace its data, from a directory or a tar archive ("-" for the standard input)')
    .option('--node <node>', 'Node to import to (default: where the volume is)')
    .option(
      '--stack <stack>',
      'Stack that owns a new volume. It need not be deployed yet (default: the project that declares the volume)',
    )
    .option('--dry-run', 'Print the plan, and change nothing')
    .option('-y, --yes', 'Do not prompt before replacing data')
    .action(importVolume);
  withConnection(volume.command('export <volume> <destination>'))
    .description(
      'Copy a volume to a .tar or .tar.gz file, or to a new directory. Without snapshots, its writers are paused meanwhile',
    )
    .addOption(
      new Option('--snapshot <id>', 'Export this snapshot instead of the current data')
        .argParser(collect)
        .conflicts('node'),
    )
    .addOption(atOption().conflicts('node'))
    .option('--node <node>', 'Node that has the data, if several have a volume of that name')
    .option('--dry-run', 'Print the plan, and change nothing')
    .option('-y, --yes', 'Do not prompt before pausing tasks')
    .action(exportVolume);
  withConnection(volume.command('move [service] [node]'))
    .description('Move a service or one replica (SERVICE.SLOT) to a node with its volumes')
    .option('--dry-run', 'Print the plan, and change nothing')
    .option(
      '--accept-data-loss',
      'Start from the copy on the node, which is the standby of a lost node. A volume may be named instead of a service',
    )
    .option('-y, --yes', 'Do not prompt before replacing a volume on the node or stopping other replicas')
    .addOption(new Option('-d, --detach', 'Return as soon as the move has started').conflicts(['dryRun', 'cancel']))
    .addOption(new Option('--cancel <move>', 'Cancel the move with this ID').conflicts(['dryRun', 'yes']))
    .action(move);
  withConnection(volume.command('history'))
    .description('Show the moves, failovers, restores and imports of the last day, including those in progress')
    .option('--json', 'Print the list as JSON')
    .addOption(quietOption('IDs'))
    .action(listOperations);
  const snapshot = volume.command('snapshot').description('List and take snapshots of volumes');
  withConnection(snapshot.command('ls [volume-or-service]'))
    .description('List the snapshots on the nodes, on standbys, in the trash and in the backup repository')
    .option('--json', 'Print the list as JSON')
    .addOption(quietOption('IDs'))
    .action(listSnapshots);
  withConnection(snapshot.command('create <volume-or-service-or-stack>'))
    .description('Take a local snapshot now, of all volumes that are protected together')
    .option('--json', 'Print the snapshots as JSON')
    .addOption(quietOption('IDs'))
    .action(createSnapshots);
  withConnection(volume.command('restore [volume-or-service]'))
    .description('Restore files or a dump from a snapshot, or save one to a file. With --at, it also takes a stack')
    .option(
      '--snapshot <id>',
      'Snapshot to restore, or "latest" for the last backup. Repeat it to restore several volumes together',
      collect,
    )
    .addOption(atOption().conflicts('cancel'))
    .option('--node <node>', 'Node to restore to; the service follows its data (default: where the volume is)')
    .addOption(
      new Option('--volume <volume>', 'Volume that a dump replaces, if its service has several. Repeat it for more')
        .argParser(collect)
        .conflicts(['as', 'output', 'cancel']),
    )
    .option('--accept-data-loss', 'Load a dump into a new volume although the old one may have later writes')
    .option('--as <volume>', 'Restore to a volume with another name')
    .addOption(
      new Option(
        '--to-stack <stack>',
        'Restore to the volumes of another stack. Only for a dump must that stack be deployed',
      ).conflicts(['volume', 'output', 'cancel']),
    )
    .addOption(
      new Option('-o, --output <file>', 'Save the dump or the tar archive to a file').conflicts([
        'node',
        'as',
        'dryRun',
      ]),
    )
    .option('--dry-run', 'Print the plan, and change nothing')
    .option('-y, --yes', 'Do not prompt before replacing data')
    .addOption(
      new Option('--cancel <restore>', 'Cancel the restore or the import with this ID').conflicts([
        'snapshot',
        'node',
        'as',
        'output',
        'dryRun',
      ]),
    )
    .action(restoreAsTyped);
}

function atOption(): Option {
  return new Option(
    '--at <time>',
    'Use the newest snapshot at or before a time, such as 10m (ago) or 2030-01-31T08:00Z',
  )
    .argParser(parseTime)
    .conflicts('snapshot');
}

function withDiscardOptions(command: Command): Command {
  return withConnection(command)
    .option('--node <node>', 'Node that has or had the data, if several have a volume of that name')
    .option('--dry-run', 'Print the plan, and change nothing')
    .option('-y, --yes', 'Do not prompt before giving up data');
}
