import { type Command, Option } from 'commander';
import { fetchApi, fingerprintOf } from '../../client/index.ts';
import { type EndpointInfo, type EndpointUpdate, v1 } from '../../contract/index.ts';
import { COMMAND, DEFAULT_HTTPS_PORT, formatGrants } from '../../model/index.ts';
import { resolveDaemon } from '../shared/connection.ts';
import { readTextOrStdin } from '../shared/input-files.ts';
import { collect, parseSeconds } from '../shared/options.ts';
import { alignColumns, formatUtcTime, printResult, writeError } from '../shared/output.ts';
import { readSecret } from '../shared/prompt.ts';
import { preferredUrl } from './endpoint-names.ts';
import { accessCliError } from './errors.ts';
import {
  addGrants,
  apiCommand,
  type CommonFlags,
  type GrantFlags,
  removeGrants,
  withGrantOptions,
  withRevokeOptions,
} from './flags.ts';
import { registerTrust } from './trust.ts';

interface EnableFlags extends CommonFlags {
  readonly port?: string;
  readonly name?: string[];
  readonly cert?: string;
  readonly key?: string;
  readonly clusterCert?: true;
}

interface SsoFlags extends CommonFlags {
  readonly issuer: string;
  readonly clientId: string;
  readonly clientSecretFile?: string;
  readonly scopes: string;
  readonly usernameClaim: string;
  readonly groupsClaim: string;
}

export function registerEndpoint(program: Command): void {
  const endpoint = program.command('endpoint').description('Manage the HTTPS endpoint for users');
  apiCommand(endpoint, 'enable', 'Serve the API over HTTPS on all managers, or change the given settings')
    .option('--port <port>', `TCP port (initially ${DEFAULT_HTTPS_PORT})`)
    .option('--name <host>', 'DNS name or IP address by which clients reach the managers (repeatable)', collect)
    .option('--cert <file>', 'Your own certificate chain in PEM format')
    .option('--key <file>', 'Private key for --cert')
    .addOption(
      new Option('--cluster-cert', 'Return to certificates that the cluster issues').conflicts(['cert', 'key']),
    )
    .action(async (flags: EnableFlags) => {
      const { port, name, cert, key, clusterCert } = flags;
      if (!cert !== !key) throw accessCliError('endpoint-key-pair-incomplete');
      const settings = {
        Enabled: true,
        ...(port !== undefined && { Port: Number(port) }),
        ...(name && { Names: name }),
        ...(cert && key && { Tls: { Certificate: await readTextOrStdin(cert), Key: await readTextOrStdin(key) } }),
        ...(clusterCert && { Tls: null }),
      };
      await update(flags, () => settings);
    });
  apiCommand(endpoint, 'disable', 'Close the endpoint, keeping its settings and users').action((flags: CommonFlags) =>
    update(flags, () => ({ Enabled: false })),
  );
  apiCommand(endpoint, 'rotate-ca', "Replace the endpoint's CA, after which all users must log in again")
    .option('--grace <duration>', 'Time for which clients that trust the old CA can still connect', '30d')
    .action(async (flags: CommonFlags & { readonly grace: string }) => {
      const body = { GraceSeconds: parseSeconds('--grace', flags.grace) };
      const info = await fetchApi(await resolveDaemon(flags), v1('POST /endpoint/rotate-ca', { body }));
      writeError(
        `The CA was replaced, and the contexts from "${COMMAND.login}" no longer work. Send the new login command to all users.\n` +
          'Tokens remain valid, but programs that use one must trust the new CA.\n\n',
      );
      show(flags, info);
    });
  apiCommand(endpoint, 'status', 'Print the addresses, the single sign-on settings and the login command').action(
    async (flags: CommonFlags) => {
      const daemon = await resolveDaemon(flags);
      const loginHost = typeof daemon !== 'string' && 'tls' in daemon ? daemon.url.host : undefined;
      show(flags, await fetchApi(daemon, v1('GET /endpoint')), loginHost);
    },
  );
}

export function registerSso(program: Command): void {
  const sso = program.command('sso').description('Manage single sign-on with OpenID Connect');
  apiCommand(sso, 'enable', 'Set the identity provider')
    .requiredOption('--issuer <url>', 'Issuer URL of the provider')
    .requiredOption('--client-id <id>', 'Client ID of the cluster')
    .option('--client-secret-file <file>', 'File with the client secret, or - for stdin')
    .option('--scopes <list>', 'Comma-separated scopes in addition to openid', 'profile,email')
    .option('--username-claim <claim>', 'Claim with the user name', 'preferred_username')
    .option('--groups-claim <claim>', 'Claim with the groups', 'groups')
    .action(async (flags: SsoFlags) => {
      const Sso = {
        Issuer: flags.issuer,
        ClientID: flags.clientId,
        ...(flags.clientSecretFile && { ClientSecret: await readSecret(flags.clientSecretFile) }),
        Scopes: flags.scopes.split(',').filter(Boolean),
        UsernameClaim: flags.usernameClaim,
        GroupsClaim: flags.groupsClaim,
      };
      await update(flags, () => ({ Sso }));
    });
  apiCommand(sso, 'disable', 'Remove the identity provider, and the access of its users').action((flags: CommonFlags) =>
    update(flags, () => ({ Sso: null })),
  );
  const changeGroup = (change: typeof addGrants) => (Group: string, flags: GrantFlags) =>
    update(flags, ({ GroupGrants }) => {
      const Grants = change(GroupGrants.find((entry) => entry.Group === Group)?.Grants ?? [], flags);
      const others = GroupGrants.filter((entry) => entry.Group !== Group);
      return { GroupGrants: Grants.length === 0 ? others : [...others, { Group, Grants }] };
    });
  withGrantOptions(
    apiCommand(sso, 'grant <group>', 'Give a group a role, replacing the grant for the same stack'),
  ).action(changeGroup(addGrants));
  withRevokeOptions(apiCommand(sso, 'revoke <group>', "Remove a group's grants")).action(changeGroup(removeGrants));
  registerTrust(sso);
}

async function update(flags: CommonFlags, change: (current: EndpointInfo) => EndpointUpdate): Promise<void> {
  const daemon = await resolveDaemon(flags);
  const current = await fetchApi(daemon, v1('GET /endpoint'));
  show(flags, await fetchApi(daemon, v1('POST /endpoint', { body: { ...change(current), Version: current.Version } })));
}

function show(flags: CommonFlags, info: EndpointInfo, loginHost?: string): void {
  const { Enabled, URLs, FloatingURL, CACertificate, Rotation, Sso, GroupGrants } = info;
  const url = preferredUrl(URLs, loginHost);
  const rows = [
    ['Endpoint:', Enabled ? URLs.join(', ') : 'disabled'],
    ...(Enabled ? [['Dashboard:', `${FloatingURL ?? url}/ui/`]] : []),
    ...(Rotation ? [['CA rotated:', formatUtcTime(Rotation.At)]] : []),
    ...(Rotation?.GraceUntil ? [['Grace period ends:', formatUtcTime(Rotation.GraceUntil)]] : []),
    ['Single sign-on:', Sso?.Issuer ?? 'disabled'],
    ...GroupGrants.map(({ Group, Grants }) => [`Group ${Group}:`, formatGrants(Grants)]),
  ];
  const trust = CACertificate === undefined ? '' : ` --fingerprint ${fingerprintOf(CACertificate)}`;
  printResult(
    flags,
    info,
    ...alignColumns(rows),
    ...(Enabled ? ['\nUsers log in with:\n', `    ${COMMAND.login} ${url}${trust}`] : []),
  );
  if (info.Error !== undefined) throw accessCliError('endpoint-not-served', { reason: info.Error });
}
