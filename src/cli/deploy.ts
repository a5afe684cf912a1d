import type { Command } from 'commander';
import type { ProjectFlags } from './deploy-dry-run.ts';
import { cliError } from './errors.ts';
import { collect } from './options.ts';

export function registerDeploy(program: Command): void {
  program
    .command('deploy')
    .description('Show how a Compose project would run on a cluster (only --dry-run is available so far)')
    .option(
      '-f, --file <file>',
      'Compose file, or - for stdin (repeatable; default: compose.yaml and its override)',
      collect,
    )
    .option('--name <name>', "Name of the stack (default: the project's name)")
    .option('--env-file <file>', 'File with variables (repeatable; default: .env)', collect)
    .option('--profile <name>', 'Profile to enable (repeatable)', collect)
    .option('--dry-run', 'Print the services and the notes about their translation, and change nothing')
    .option('--json', 'Print the complete specs as JSON, without the contents of secrets and configs')
    .action(async (flags: ProjectFlags & { readonly dryRun?: true }) => {
      if (!flags.dryRun) throw cliError('deploy-needs-dry-run');
      // The YAML library and the Compose schema would slow down the start of every other command.
      const { printDryRun } = await import('./deploy-dry-run.ts');
      await printDryRun(flags);
    });
}
