/** Registers `ruche cp`. */
import type { Command } from 'commander';
import { withConnection } from '../../../shared/connection.ts';
import { parseWholeNumber } from '../../../shared/options.ts';
import { StackOption } from '../../../shared/project/project.ts';
import type { CopyFlags } from './flags.ts';

export function registerCopy(program: Command): void {
  withConnection(program.command('cp'))
    .summary('Copy files from or to a service')
    .description(
      'Copy files from the first replica of a service, or to all of its replicas. Without a running task, it uses the image and the volumes of the service',
    )
    .argument('<source>', 'SERVICE:PATH, a local path, or - for a tar archive on the standard input')
    .argument('<destination>', 'SERVICE:PATH, a local path, or - for a tar archive on the standard output')
    .addOption(new StackOption())
    .option('--index <number>', 'Use only this replica', parseWholeNumber)
    .option('-a, --archive', "Keep the local owners of the files, instead of giving them to the service's user")
    .option('-L, --follow-link', 'Copy what the source points to, if it is a symbolic link')
    .action(async (source: string, destination: string, flags: CopyFlags, command: Command) => {
      // The code for tar archives would slow down the start of every other command.
      const { copy } = await import('./copy.ts');
      await copy(source, destination, flags, command);
    });
}
