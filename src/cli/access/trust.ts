import { type Command, Option } from 'commander';
import { type DaemonAddress, fetchApi, fingerprintOf } from '../../client/index.ts';
import { type EndpointInfo, type UserInfo, v1 } from '../../contract/index.ts';
import { formatGrants, quoteCommand, trustWarnings } from '../../model/index.ts';
import { resolveDaemon } from '../shared/connection.ts';
import { collect, type ListFlags, parseSeconds, parseWholeNumber, quietOption } from '../shared/options.ts';
import { alignColumns, printable, printPlain, printResult, writeError } from '../shared/output.ts';
import { accessCliError } from './errors.ts';
import {
  addGrants,
  apiCommand,
  type CommonFlags,
  describeLostPrivileges,
  type GrantFlags,
  withGrantOptions,
} from './flags.ts';
import { type RuleFlags, ruleOf } from './repository-rule.ts';

interface AddFlags extends GrantFlags, RuleFlags {
  readonly ttl: string;
  readonly replace?: true;
}

/** A trust rule is stored as a user, so the commands for users change its grants and disable it. */
type RuleUser = UserInfo & Required<Pick<UserInfo, 'Trust'>>;

const hasRule = (user: UserInfo): user is RuleUser => user.Trust !== undefined;

export function registerTrust(sso: Command): void {
  const trust = sso.command('trust').description('Let CI jobs log in with their own identity, without a stored secret');
  const add = apiCommand(trust, 'add <name>', 'Trust the CI jobs of a repository, as a new user')
    .addOption(new Option('--github <owner/repo>', 'Repository on GitHub').conflicts('gitlab'))
    .option('--gitlab <group/project>', 'Project on GitLab')
    .option('--branch <name>', 'Admit the pushes to this branch. Without it, --previews-only admits pull requests')
    .option('--repository-id <id>', 'ID of that repository or project (default: look it up)', parseWholeNumber)
    .option('--issuer <url>', 'Issuer of the ID tokens, for your own server or another CI system')
    .option('--claim <name=value>', 'Claim that a token must have exactly (repeatable)', collect);
  withGrantOptions(add)
    .option('--ttl <duration>', "Lifetime of a job's token, which a running command renews", '10m')
    .option('--replace', 'Replace the rule with this name and all its grants, and keep its audience')
    .action(addRule);
  apiCommand(trust, 'ls', 'List the trust rules')
    .addOption(quietOption())
    .action(async (flags: CommonFlags & ListFlags) => {
      const users = await fetchApi(await resolveDaemon(flags), v1('GET /users'));
      const rules = users.filter(hasRule).sort((a, b) => a.Name.localeCompare(b.Name));
      if (flags.quiet) return printPlain(...rules.map(({ Name }) => Name));
      printResult(flags, rules, ...formatRules(rules));
    });
  apiCommand(trust, 'rm <name>', 'Remove a trust rule, and end the connections of its jobs').action(
    async (name: string, flags: CommonFlags) => {
      const daemon = await resolveDaemon(flags);
      const { ID } = await findRule(daemon, name);
      await fetchApi(daemon, v1('DELETE /users/{id}', { id: ID }));
      printResult(flags, { Removed: name }, name);
    },
  );
}

async function addRule(Name: string, flags: AddFlags): Promise<void> {
  const TTLSeconds = parseSeconds('--ttl', flags.ttl);
  const { Issuer, Claims } = await ruleOf(flags);
  const Trust = { Issuer, Claims: [...Claims], TTLSeconds };
  const Grants = addGrants([], flags);
  const daemon = await resolveDaemon(flags);
  const endpoint = await fetchApi(daemon, v1('GET /endpoint'));
  const previous = flags.replace && (await findRule(daemon, Name));
  const request = previous
    ? v1('POST /users/{id}', { id: previous.ID, body: { Version: previous.Version, Grants, Trust } })
    : v1('POST /users', { body: { Name, Grants, Trust } });
  const user = await fetchApi(daemon, request);
  printResult(flags, user, ...[user].filter(hasRule).flatMap((rule) => describeSetup(rule, endpoint)));
  const warnings = [
    ...trustWarnings(Trust, Grants),
    ...describeLostPrivileges(previous?.Grants ?? [], Grants),
    ...(endpoint.Enabled
      ? []
      : [
          `Jobs cannot connect yet. Run ${quoteCommand({ Kind: 'enable-endpoint' })}, which prints the address and the fingerprint.`,
        ]),
  ];
  for (const warning of warnings) writeError(`Warning: ${printable(warning)}\n`);
}

function formatClaims({ Claims }: RuleUser['Trust']): string {
  return Claims.map(({ Name, Value }) => `${Name}=${Value}`).join(' ');
}

async function findRule(daemon: DaemonAddress, name: string): Promise<RuleUser> {
  const user = await fetchApi(daemon, v1('GET /users/{id}', { id: name }));
  if (!hasRule(user)) throw accessCliError('trust-rule-missing', { name });
  return user;
}

function describeSetup({ Name, Grants, Trust }: RuleUser, { URLs, CACertificate }: EndpointInfo): string[] {
  const variables = [
    ...(URLs.length > 0 ? [`RUCHE_URL: ${URLs.join(',')}`] : []),
    ...(CACertificate === undefined ? [] : [`RUCHE_FINGERPRINT: ${fingerprintOf(CACertificate)}`]),
    `RUCHE_AUDIENCE: ${Trust.Audience}`,
  ];
  return [
    `The rule requires these claims: ${formatClaims(Trust)}`,
    `Matching jobs act as ${Name} (${formatGrants(Grants)}). Give them these variables, which are not secret:`,
    '',
    ...variables.map((line) => `    ${line}`),
    '',
    'A job also needs one setting to get an ID token:',
    '',
    '    GitHub   permissions: { id-token: write, contents: read }',
    '    Forgejo  enable-openid-connect: true',
    '    GitLab   id_tokens: { RUCHE_ID_TOKEN: { aud: $RUCHE_AUDIENCE } }',
  ];
}

function formatRules(rules: readonly RuleUser[]): string[] {
  const rows = rules.map(({ Name, Disabled, Grants, Trust }) => [
    Disabled ? `${Name} (disabled)` : Name,
    Trust.Issuer,
    formatClaims(Trust),
    formatGrants(Grants),
    Trust.Audience,
  ]);
  return alignColumns([['NAME', 'ISSUER', 'CLAIMS', 'GRANTS', 'AUDIENCE'], ...rows]);
}
