import { hash, randomBytes, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type Command, Option } from 'commander';
import { assert } from '../../base/index.ts';
import { newSigningRequest } from '../../ca/index.ts';
import {
  type DaemonAddress,
  downloadEndpointCa,
  fetchApi,
  fingerprintOf,
  LoginContext,
  parseEndpoint,
} from '../../client/index.ts';
import { type LoginRequest, type SessionInfo, v1 } from '../../contract/index.ts';
import { COMMAND, commandLine, commandOf, formatGrants } from '../../model/index.ts';
import { DEFAULT_CONTEXT, isLoginSelected, resolveDaemon } from '../shared/connection.ts';
import { readTextOrStdin } from '../shared/input-files.ts';
import { formatUtcTime, printable, printResult, writeError, writeOutput } from '../shared/output.ts';
import { prompt, readSecret } from '../shared/prompt.ts';
import { accessCliError } from './errors.ts';
import { apiCommand, type CommonFlags } from './flags.ts';

/** Identity providers accept only registered addresses, so the port is fixed. */
const CALLBACK = new URL('http://127.0.0.1:8250/callback');
const SSO_TIMEOUT_MS = 300_000;

interface LoginFlags {
  readonly username?: string;
  readonly passwordFile?: string;
  readonly tokenFile?: string;
  readonly fingerprint?: string;
  readonly caFile?: string;
  readonly name: string;
}

export function registerLogin(program: Command): void {
  program
    .command('login <url>')
    .description("Log in to a cluster's HTTPS endpoint and create a docker context")
    .option('-u, --username <name>', 'Log in with a password (default: use single sign-on if the cluster has it)')
    .option('--password-file <file>', 'File with the password, or - for stdin (default: prompt)')
    .addOption(
      new Option('--token-file <file>', 'File with an API token, or - for stdin').conflicts([
        'username',
        'passwordFile',
      ]),
    )
    .addOption(new Option('--fingerprint <digest>', "Fingerprint of the endpoint's CA").conflicts('caFile'))
    .option('--ca-file <file>', "CA certificate that has signed the endpoint's certificate")
    .option('--name <name>', 'Name of the docker context', DEFAULT_CONTEXT)
    .action(login);
  apiCommand(program, 'whoami', 'Print your user and grants').action(async (flags: CommonFlags) => {
    const session = await fetchApi(await resolveDaemon(flags), v1('GET /session'));
    printResult(flags, session, describeSession(session));
  });
  apiCommand(program, 'logout', 'Revoke the certificate of a docker context').action(async (flags: CommonFlags) => {
    const daemon = await resolveDaemon(flags);
    if (typeof daemon !== 'string' && daemon.token !== undefined) throw accessCliError('logout-with-token');
    printResult(flags, await fetchApi(daemon, v1('DELETE /session')), 'You are logged out.');
  });
}

async function login(address: string, flags: LoginFlags): Promise<void> {
  const url = parseEndpoint(address);
  if (url === undefined) throw accessCliError('login-address-invalid', { address });
  const context = new LoginContext(flags.name, url.href);
  const ca = await chooseCa(url, flags, context);
  await saveLogin(context, url, ca, await collectProof({ url, tls: { ca } }, flags));
}

/** Exchanges a proof of identity for a client certificate, stores it in the context, and prints the result. */
export async function saveLogin(
  context: LoginContext,
  url: URL,
  ca: string | undefined,
  proof: LoginRequest,
): Promise<void> {
  const daemon = { url, tls: { ca } };
  const { request: SigningRequest, privateKey: key } = await newSigningRequest();
  const session = await fetchApi(daemon, v1('POST /login', { body: { ...proof, SigningRequest } }));
  assert(session.Certificate !== undefined, 'a login with a signing request returns a certificate');
  const managers = session.URLs?.flatMap((text) => parseEndpoint(text) ?? []);
  context.save({ ca, cert: session.Certificate, key }, managers);
  const advice = (await isLoginSelected(context.name))
    ? `The ruche command now uses this cluster. For the docker CLI, run: ${commandLine(COMMAND.dockerContextUse, context.name)}`
    : `To use the cluster, run "${commandLine(COMMAND.dockerContextUse, context.name)}", or set DOCKER_CONTEXT=${context.name}.`;
  writeOutput(`${describeSession(session)}\n${advice}\n`);
}

/** Returns the CA that verifies the endpoint before it receives a credential, or `undefined` for the public CAs. */
async function chooseCa(
  url: URL,
  { caFile, fingerprint }: LoginFlags,
  context: LoginContext,
): Promise<string | undefined> {
  const ca = await downloadEndpointCa(url);
  if (caFile !== undefined) return readCaFile(caFile, ca);
  if (ca === undefined) {
    if (fingerprint === undefined) return undefined;
    throw accessCliError('login-fingerprint-unusable');
  }
  const actual = fingerprintOf(ca);
  const known = context.trustedCa();
  if (actual === (fingerprint ?? (known && fingerprintOf(known)))) return ca;
  const advice = `an administrator can print the correct one with: ${commandOf({ Kind: 'inspect-endpoint' })}`;
  if (fingerprint !== undefined) throw accessCliError('login-fingerprint-differs', { advice });
  if (known !== undefined) throw accessCliError('login-ca-changed', { context: context.name });
  writeError(`The endpoint has the fingerprint ${actual}; ${advice}\n`);
  if (/^y(es)?$/i.test(await prompt('Trust it? [y/N] ', '--fingerprint'))) return ca;
  throw accessCliError('login-canceled');
}

/** After a rotation, the old CA still verifies the endpoint for a while. A new login must not go on trusting it. */
async function readCaFile(file: string, currentCa: string | undefined): Promise<string> {
  const content = await readTextOrStdin(file);
  if (currentCa === undefined) return content;
  const encoded = new X509Certificate(currentCa).raw.toString('base64');
  if (content.replace(/\s/g, '').includes(encoded)) return content;
  throw accessCliError('login-ca-file-outdated', { file });
}

async function collectProof(
  daemon: DaemonAddress,
  { tokenFile, username, passwordFile }: LoginFlags,
): Promise<LoginRequest> {
  const { Sso } = await fetchApi(daemon, v1('GET /login')).catch((error: Error) => {
    const { code = '' } = (error.cause ?? {}) as NodeJS.ErrnoException;
    if (!/CERT|SIGNATURE/.test(code)) throw error;
    throw accessCliError(code.includes('ALTNAME') ? 'login-name-unverified' : 'login-ca-unverified', {
      cause: error.cause,
    });
  });
  if (tokenFile !== undefined) return { Token: await readSecret(tokenFile) };
  if (Sso && username === undefined && passwordFile === undefined) return signOn(daemon);
  return {
    Username: username ?? (await prompt('User name: ', '--username')),
    Password: await (passwordFile
      ? readSecret(passwordFile)
      : prompt('Password: ', '--password-file', { isHidden: true })),
  };
}

/** Sends the user to the identity provider, and waits until the browser returns with the result. */
async function signOn(daemon: DaemonAddress): Promise<LoginRequest> {
  const State = randomBytes(32).toString('base64url');
  const CodeVerifier = randomBytes(32).toString('base64url');
  const query = {
    redirect_uri: CALLBACK.href,
    state: State,
    code_challenge: hash('sha256', CodeVerifier, 'base64url'),
  };
  const start = await fetchApi(daemon, v1('GET /login/sso', { query }));
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  const server = createServer((request, response) => {
    const url = URL.parse(request.url ?? '', CALLBACK.href);
    if (url?.searchParams.get('state') !== State) return void response.writeHead(404).end();
    response.writeHead(200, { 'Content-Type': 'text/plain' });
    response.end('You can close this page and return to the terminal.\n', () => resolve(url.href));
  });
  await once(server.listen(Number(CALLBACK.port), CALLBACK.hostname), 'listening');
  const timer = setTimeout(() => reject(accessCliError('login-browser-timeout')), SSO_TIMEOUT_MS);
  writeError(`To log in, open this address in a browser on this machine:\n\n    ${printable(start.URL)}\n\n`);
  try {
    return { Sso: { CallbackURL: await promise, State, CodeVerifier } };
  } finally {
    clearTimeout(timer);
    server.close().closeAllConnections();
  }
}

function describeSession({ User, Credential }: SessionInfo): string {
  return printable(
    `You are logged in as ${User.Name} (${formatGrants(User.Grants)}) until ${formatUtcTime(Credential.ExpiresAt)}.`,
  );
}
