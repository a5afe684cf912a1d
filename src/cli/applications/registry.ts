import { type Command, Option } from 'commander';
import { fetchApi } from '../../client/index.ts';
import { type RegistryLoginRequest, v1 } from '../../contract/index.ts';
import { COMMAND, parseRegistryHost } from '../../model/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../shared/connection.ts';
import { type ListFlags, quietOption } from '../shared/options.ts';
import { print, printable, printJson, printPlain, printTable, writeOutput } from '../shared/output.ts';
import { prompt, readSecret } from '../shared/prompt.ts';
import { applicationCliError } from './errors.ts';

interface StackFlags extends ConnectionOptions {
  readonly stack?: string;
}

interface LoginFlags extends StackFlags {
  readonly username?: string;
  readonly passwordFile?: string;
  readonly passwordStdin?: boolean;
  readonly helper?: string;
  readonly verify: boolean;
}

export function registerRegistry(program: Command): void {
  const registry = program.command('registry').description('Manage the credentials with which nodes pull images');
  withConnection(registry.command('login [registry]'))
    .description('Store credentials for a registry in the cluster (default: Docker Hub)')
    .option('-u, --username <name>', 'User name (default: prompt)')
    .option('--password-file <file>', 'File with the password or token, or - for stdin (default: prompt)')
    .addOption(
      new Option('--password-stdin', `Read the password or token from stdin, as ${COMMAND.dockerLogin} does`).conflicts(
        'passwordFile',
      ),
    )
    .addOption(
      new Option(
        '--helper <name>',
        'Get and refresh the credentials with docker-credential-NAME on the managers',
      ).conflicts(['username', 'passwordFile', 'passwordStdin']),
    )
    .option('--stack <name>', 'Use the credentials only for this stack')
    .option('--no-verify', 'Store the credentials without trying them, if the managers cannot reach the registry')
    .action(login);
  withConnection(registry.command('ls'))
    .description('List the stored logins')
    .option('--json', 'Print the result as JSON')
    .addOption(quietOption())
    .action(list);
  withConnection(registry.command('logout [registry]'))
    .description('Remove the credentials for a registry (default: Docker Hub)')
    .option('--stack <name>', 'Remove the credentials of this stack')
    .action(logout);
}

const describeScope = (stack: string | undefined) => (stack === undefined ? 'the cluster' : `stack ${stack}`);

async function login(address: string | undefined, flags: LoginFlags): Promise<void> {
  const daemon = await resolveDaemon(flags);
  const body: RegistryLoginRequest = {
    Registry: address ?? 'docker.io',
    ...(flags.stack !== undefined && { Stack: flags.stack }),
    ...(flags.helper === undefined ? await readAccount(flags) : { Helper: flags.helper }),
    Verify: flags.verify,
  };
  const { Registry, Stack } = await fetchApi(daemon, v1('POST /registries', { body }));
  writeOutput(`Stored the credentials of ${describeScope(Stack)} for ${Registry}.\n`);
}

async function readAccount(flags: LoginFlags): Promise<{ Username: string; Password: string }> {
  const Username = flags.username ?? (await prompt('Username: ', '--username'));
  const file = flags.passwordStdin ? '-' : flags.passwordFile;
  if (file !== undefined) return { Username, Password: await readSecret(file) };
  return { Username, Password: await prompt('Password: ', '--password-file or --password-stdin', { isHidden: true }) };
}

async function list(flags: ConnectionOptions & ListFlags): Promise<void> {
  const logins = await fetchApi(await resolveDaemon(flags), v1('GET /registries'));
  if (flags.json) return printJson(logins);
  if (flags.quiet) return printPlain(...logins.map(({ Registry }) => Registry));
  const rows = logins.map(({ Registry, Stack = '(all)', Username, Helper = '' }) => [
    Registry,
    Stack,
    Username,
    Helper,
  ]);
  const problems = logins.flatMap(({ Registry, Problem }) => (Problem ? printable(`${Registry}: ${Problem}`) : []));
  printTable(['REGISTRY', 'STACK', 'USERNAME', 'HELPER'], rows);
  print(...problems);
}

async function logout(address: string | undefined, flags: StackFlags): Promise<void> {
  const host = parseRegistryHost(address ?? 'docker.io');
  if (host === undefined) throw applicationCliError('registry-invalid', { address: address ?? '' });
  await fetchApi(
    await resolveDaemon(flags),
    v1('DELETE /registries/{id}', { id: host, query: { stack: flags.stack } }),
  );
  writeOutput(`Removed the credentials of ${describeScope(flags.stack)} for ${host}.\n`);
}
