import { type Command, Option } from 'commander';
import { formatList } from '../base/index.ts';
import { type PullPolicy, pullPolicies } from '../model/index.ts';
import { resolveDaemon, withConnection } from './connection.ts';
import type { ProjectFlags } from './deploy-project.ts';
import { cliError } from './errors.ts';
import { collect } from './options.ts';
import { printable } from './output.ts';
import { withRegistryAuth } from './stack/registry-auth.ts';
import { type SubmitFlags, submitAndWait, timeoutField, withSubmitOptions } from './stack/submit.ts';

interface DeployFlags extends ProjectFlags, SubmitFlags {
  readonly dryRun?: true;
  readonly pull?: PullPolicy;
  readonly withRegistryAuth?: true;
}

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
    .addOption(
      new Option('--pull <policy>', 'When to look up tags in a registry (default: pull_policy, or always)').choices(
        pullPolicies,
      ),
    )
    .option('--with-registry-auth', 'Give the services the credentials that "docker login" has stored')
    .option('--dry-run', 'Print the services and the notes about their translation, and change nothing')
    .option('--json', 'Print the result as JSON. With --dry-run, print the specs without secrets and configs');
  withConnection(withSubmitOptions(command)).action(deploy);
}

async function deploy(flags: DeployFlags): Promise<void> {
  // The YAML library and the Compose schema would slow down the start of every other command.
  const { printTranslation, readStack } = await import('./deploy-project.ts');
  const { formatDiagnostic, stackRequestOf } = await import('../stack/index.ts');
  const timeout = timeoutField(flags);
  const stack = await readStack(flags);
  if (flags.dryRun) return printTranslation(stack, flags);
  const daemon = await resolveDaemon(flags);

  const built = stack.services.filter(({ build }) => build !== undefined).map(({ key }) => key);
  if (built.length > 0) throw cliError('deploy-needs-build', { services: formatList(built) });

  const request = { ...stackRequestOf(stack, flags.pull), ...timeout };
  const body = flags.withRegistryAuth ? await withRegistryAuth(request) : request;
  for (const note of stack.notes.filter(({ level }) => level === 'warning'))
    process.stderr.write(`Warning: ${printable(formatDiagnostic(note))}\n`);
  await submitAndWait(daemon, { name: stack.name, action: 'deploy', body }, flags);
}
