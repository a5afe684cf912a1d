import { type Command, Option } from 'commander';
import { fetchApi } from '../../client/index.ts';
import { type Encodable, type RequestOf, type UserInfo, v1 } from '../../contract/index.ts';
import { formatGrants, formatScope, trustWarnings } from '../../model/index.ts';
import { resolveDaemon } from '../shared/connection.ts';
import { collect, type ListFlags, parseSeconds, quietOption } from '../shared/options.ts';
import { alignColumns, formatUtcTime, printable, printPlain, printResult, writeError } from '../shared/output.ts';
import { prompt, readNewPassword } from '../shared/prompt.ts';
import { accessCliError } from './errors.ts';
import {
  addGrants,
  apiCommand,
  type CommonFlags,
  describeLostPrivileges,
  type GrantFlags,
  removeGrants,
  withGrantOptions,
  withRevokeOptions,
} from './flags.ts';

interface PasswordFlags extends CommonFlags {
  readonly passwordFile?: string;
}

interface TokenFlags extends CommonFlags {
  readonly user?: string;
  readonly ttl: string;
  readonly stack?: readonly string[];
  readonly readOnly?: true;
  readonly allow?: readonly string[];
}

export function registerUser(program: Command): void {
  const user = program.command('user').description('Manage the users of the HTTPS endpoint');
  const passwordFile = ['--password-file <file>', 'File with the password, or - for stdin (default: prompt)'] as const;
  withGrantOptions(apiCommand(user, 'create <name>', 'Create a user'))
    .option(...passwordFile)
    .addOption(new Option('--no-password', 'Create a user that has only tokens').conflicts('passwordFile'))
    .action(async (Name: string, flags: GrantFlags & PasswordFlags & { password: boolean }) => {
      const Password = flags.password ? await readNewPassword(flags.passwordFile) : undefined;
      const body = { Name, Grants: addGrants([], flags), Password };
      printUsers(flags, await fetchApi(await resolveDaemon(flags), v1('POST /users', { body })));
    });
  apiCommand(user, 'ls', 'List the users')
    .addOption(quietOption())
    .action(async (flags: CommonFlags & ListFlags) => {
      const users = await fetchApi(await resolveDaemon(flags), v1('GET /users'));
      users.sort((a, b) => a.Name.localeCompare(b.Name));
      if (flags.quiet) return printPlain(...users.map(({ Name }) => Name));
      printUsers(flags, users);
    });
  withGrantOptions(
    apiCommand(user, 'grant <name>', 'Give a user a role, replacing the grant for the same stack'),
  ).action((name: string, flags: GrantFlags) =>
    updateUser(name, flags, ({ Grants }) => ({ Grants: addGrants(Grants, flags) })),
  );
  withRevokeOptions(apiCommand(user, 'revoke <name>', "Remove a user's grants")).action(
    (name: string, flags: GrantFlags) =>
      updateUser(name, flags, ({ Grants }) => ({ Grants: removeGrants(Grants, flags) })),
  );
  apiCommand(user, 'passwd [name]', "Set a user's password, or change your own")
    .option(...passwordFile)
    .action(setPassword);
  apiCommand(user, 'disable <name>', 'Block a user and end their connections').action(
    (name: string, flags: CommonFlags) => updateUser(name, flags, () => ({ Disabled: true })),
  );
  apiCommand(user, 'enable <name>', 'Unblock a user').action((name: string, flags: CommonFlags) =>
    updateUser(name, flags, () => ({ Disabled: false })),
  );
  apiCommand(user, 'rm <name>', 'Remove a user and their credentials').action(removeFrom('users'));
}

export function registerToken(program: Command): void {
  const token = program.command('token').description('Manage API tokens and other credentials');
  apiCommand(token, 'create <name>', 'Create an API token and print it once')
    .option('--user <name>', 'Owner of the token, whose roles it has (default: you)')
    .option('--ttl <duration>', 'Lifetime, such as 12h or 90d', '30d')
    .option('--stack <name>', 'Limit the token to one stack', collect)
    .option('--read-only', 'Limit the token to the viewer role')
    .option(
      '--allow <privilege>',
      "Privilege of a token for one stack: host, host-address, port or network:NAME (repeatable; default: those in the owner's grants)",
      collect,
    )
    .action(createToken);
  apiCommand(token, 'ls', 'List the valid tokens, client certificates and browser sessions')
    .addOption(quietOption('IDs'))
    .action(async (flags: CommonFlags & ListFlags) => {
      const found = await fetchApi(await resolveDaemon(flags), v1('GET /credentials'));
      if (flags.quiet) return printPlain(...found.map(({ ID }) => ID));
      const rows = found.map(({ ID, User, Type, Name, ExpiresAt, Scope }) => [
        ID,
        User,
        Type,
        Name,
        formatUtcTime(ExpiresAt),
        Scope ? formatScope(Scope) : '-',
      ]);
      printResult(flags, found, ...alignColumns([['ID', 'USER', 'TYPE', 'NAME', 'EXPIRES', 'LIMITS'], ...rows]));
    });
  apiCommand(token, 'rm <id>', 'Revoke a credential and end its connections').action(removeFrom('credentials'));
}

async function createToken(Name: string, flags: TokenFlags): Promise<void> {
  const { stack: [Stack, ...otherStacks] = [], readOnly: ReadOnly, allow: Allow } = flags;
  if (otherStacks.length > 0) throw accessCliError('token-stack-repeated');
  // An empty stack name, as from an unset variable, must reach the daemon's validation.
  const isNarrowed = Stack !== undefined || ReadOnly !== undefined || Allow !== undefined;
  const Scope = isNarrowed ? { Stack, ReadOnly, Allow } : undefined;
  const body = { Name, User: flags.user, TTLSeconds: parseSeconds('--ttl', flags.ttl), Scope };
  const created = await fetchApi(await resolveDaemon(flags), v1('POST /credentials', { body }));
  printResult(flags, created, created.Token ?? '');
}

function removeFrom(collection: 'users' | 'credentials') {
  return async (id: string, flags: CommonFlags) => {
    await fetchApi(await resolveDaemon(flags), v1(`DELETE /${collection}/{id}`, { id }));
    printResult(flags, { Removed: id }, id);
  };
}

async function setPassword(name: string | undefined, flags: PasswordFlags): Promise<void> {
  const CurrentPassword =
    name === undefined ? await prompt('Current password: ', 'a terminal, or name a user', { isHidden: true }) : '';
  const Password = await readNewPassword(flags.passwordFile);
  if (name !== undefined) return updateUser(name, flags, () => ({ Password }));
  await fetchApi(await resolveDaemon(flags), v1('POST /session/password', { body: { CurrentPassword, Password } }));
  printResult(flags, {}, 'Your password has changed, and your other logins have ended.');
}

async function updateUser(
  name: string,
  flags: CommonFlags,
  change: (user: UserInfo) => Encodable<RequestOf<'POST /users/{id}'>>,
): Promise<void> {
  const daemon = await resolveDaemon(flags);
  const user = await fetchApi(daemon, v1('GET /users/{id}', { id: name }));
  const body = { ...change(user), Version: user.Version };
  const updated = await fetchApi(daemon, v1('POST /users/{id}', { id: user.ID, body }));
  printUsers(flags, updated);
  for (const line of describeLostPrivileges(user.Grants, updated.Grants)) writeError(`${printable(line)}\n`);
  if (updated.Trust === undefined || body.Grants === undefined || updated.Grants.length === 0) return;
  for (const warning of trustWarnings(updated.Trust, updated.Grants)) writeError(`Warning: ${printable(warning)}\n`);
}

function printUsers(flags: CommonFlags, result: UserInfo | UserInfo[]): void {
  const rows = [result]
    .flat()
    .map(({ Name, Login, Disabled, Grants }) => [Name, Disabled ? 'disabled' : Login, formatGrants(Grants)]);
  printResult(flags, result, ...alignColumns([['NAME', 'LOGIN', 'GRANTS'], ...rows]));
}
