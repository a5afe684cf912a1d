import type { Command } from 'commander';
import { formatList } from '../base/index.ts';
import { resolveDaemon, withConnection } from './connection.ts';
import type { ProjectFlags } from './deploy-dry-run.ts';
import { cliError } from './errors.ts';
import { collect } from './options.ts';
import { printable } from './output.ts';
import { type SubmitFlags, submitAndWait, timeoutField, withSubmitOptions } from './stack/submit.ts';

type DeployFlags = ProjectFlags & SubmitFlags & { readonly dryRun?: true };

export function registerDeploy(program: Command): void {
  const command = program
    .command('deploy')
    .description('Deploy a Compose project, and roll it back if it fails. Exits with 0 only if the new revision runs')
    .option(
      '-f, --file <file>',
      'Compose file, or - for stdin (repeatable; default: compose.yaml and its override)',
      collect,
    )
    .option('--name <name>', "Name of the stack (default: the project's name)")
    .option('--env-file <file>', 'File with variables (repeatable; default: .env)', collect)
    .option('--profile <name>', 'Profile to enable (repeatable)', collect)
    .option('--dry-run', 'Print the services and the notes about their translation, and change nothing')
    .option('--json', 'Print the result as JSON. With --dry-run, print the specs without secrets and configs');
  withConnection(withSubmitOptions(command)).action(async (flags: DeployFlags) => {
    // The YAML library and the Compose schema would slow down the start of every other command.
    const { printDryRun, readStack } = await import('./deploy-dry-run.ts');
    if (flags.dryRun) return printDryRun(flags);
    const { formatDiagnostic, stackRequestOf } = await import('../stack/index.ts');
    const stack = await readStack(flags);
    const built = stack.services.filter(({ build }) => build !== undefined).map(({ key }) => key);
    if (built.length > 0) throw cliError('deploy-needs-build', { services: formatList(built) });
    const warnings = [
      ...stack.notes.filter(({ level }) => level === 'warning').map(formatDiagnostic),
      ...stack.services.flatMap(({ key, pullPolicy }) => (pullPolicy ? `${key}: pull_policy has no effect.` : [])),
    ];
    for (const warning of warnings) process.stderr.write(`Warning: ${printable(warning)}\n`);
    const body = { ...stackRequestOf(stack), ...timeoutField(flags) };
    await submitAndWait(await resolveDaemon(flags), { name: stack.name, action: 'deploy', body }, flags);
  });
}
