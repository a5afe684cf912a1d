import { randomBytes } from 'node:crypto';
import { isIPv6 } from 'node:net';
import { CERTIFICATE_MS } from '../../api/index.ts';
import { fetchApi, fingerprintOf, LoginContext } from '../../client/index.ts';
import { type LoginRequest, v1 } from '../../contract/index.ts';
import { COMMAND, commandLine } from '../../model/index.ts';
import { type Machine, waitUntilClear } from '../../provision/index.ts';
import { writeOutput } from '../shared/output.ts';
import { readSecret } from '../shared/prompt.ts';
import { describeRestoredNames, recordSshHosts } from './endpoint-names.ts';
import { accessCliError } from './errors.ts';
import { saveLogin } from './login.ts';

const ENDPOINT_TIMEOUT_MS = 15_000;
/** A login ends with the token that proves it, so the token must last as long as a login with a password. */
const TOKEN_TTL_SECONDS = CERTIFICATE_MS / 1_000;

export interface FirstLoginFlags {
  readonly username: string;
  readonly passwordFile?: string;
  readonly name: string;
}

const addressOf = (host: string, port: number) => `${isIPv6(host) ? `[${host}]` : host}:${port}`;

/** Returns a link for each manager, so that one still works when the user needs it most. A floating address comes first. */
export function dashboardLinks(hosts: readonly string[], port: number, floatingUrl: string | undefined): string[] {
  const ofManagers = hosts.map((host) => `https://${addressOf(host, port)}`);
  const origins = floatingUrl === undefined ? ofManagers : [floatingUrl, ...ofManagers];
  return [...new Set(origins)].map((origin) => `${origin}/ui/`);
}

/**
 * Checks the flags, and returns the first and the last step of `ruche cluster create`. `logIn` enables the dashboard,
 * creates the first administrator and logs in. The endpoint's CA arrives over SSH, so the user has no fingerprint to confirm.
 */
export async function prepareFirstLogin({ username, passwordFile, name }: FirstLoginFlags) {
  const knownCa = new LoginContext(name, '').trustedCa();
  const password = passwordFile === undefined ? undefined : await readSecret(passwordFile);
  /** Rejects if the context belongs to another cluster. A cluster without a manager or an endpoint gets a new CA. */
  const checkContext = async (manager: Machine | undefined): Promise<void> => {
    if (knownCa === undefined) return;
    const endpoint = await manager?.call(v1('GET /endpoint'));
    const ca = endpoint?.CACertificate;
    const isSameCluster = ca === undefined ? endpoint?.Enabled === true : fingerprintOf(ca) === fingerprintOf(knownCa);
    if (!isSameCluster) throw accessCliError('context-of-other-cluster', { name });
  };
  const logIn = async (managers: readonly [Machine, ...Machine[]], { isRestored = false } = {}): Promise<void> => {
    const [manager] = managers;
    manager.report('enabling the dashboard');
    const hosts = await Promise.all(managers.map((machine) => machine.hostName()));
    await recordSshHosts(manager.daemon);
    const { Version, Names } = await manager.call(v1('GET /endpoint'));
    const update = { Version, Enabled: true, Names: [...new Set([...Names, ...hosts])] };
    const { Port, FloatingURL, CACertificate: ca } = await manager.call(v1('POST /endpoint', { body: update }));
    const warning = isRestored ? describeRestoredNames(Names, hosts) : undefined;
    if (warning !== undefined) manager.report(`warning: ${warning}`);
    const [host = ''] = hosts;
    const url = new URL(`tcp://${addressOf(host, Port)}`);
    const failure = `the cluster is running, but its dashboard at https://${url.host} is unreachable`;
    const timeoutMs = ENDPOINT_TIMEOUT_MS;
    await waitUntilClear({ failure, advice: `open ${Port}/tcp on the managers for this machine`, timeoutMs }, () =>
      fetchApi({ url, tls: { ca } }, v1('GET /login'), { timeoutMs }).then(() => undefined),
    );
    const links = dashboardLinks(hosts, Port, FloatingURL).join('\n          or  ');
    const heading = isRestored ? 'All machines have joined.' : 'The cluster is ready.';
    writeOutput(`\n${heading}\n\n  Dashboard:  ${links}\n  User:       ${username}\n`);
    const proof = await ensureUser(manager, username, password);
    writeOutput('\n');
    await saveLogin(new LoginContext(name, url.href), url, ca, proof);
  };
  return { checkContext, logIn };
}

/** Creates the administrator and returns a way to log in. The password of an existing user is never replaced. */
async function ensureUser(manager: Machine, Username: string, supplied: string | undefined): Promise<LoginRequest> {
  const exists = (await manager.call(v1('GET /users'))).some(({ Name }) => Name === Username);
  if (exists && supplied === undefined) {
    writeOutput(`  Password:   unchanged; to set a new one, run: ${commandLine(COMMAND.userPasswd, Username)}\n`);
    const request = { Name: `setup-${Date.now()}`, User: Username, TTLSeconds: TOKEN_TTL_SECONDS };
    const { Token = '' } = await manager.call(v1('POST /credentials', { body: request }));
    return { Token };
  }
  const Password = supplied ?? randomBytes(18).toString('base64url');
  if (!exists)
    await manager.call(v1('POST /users', { body: { Name: Username, Grants: [{ Role: 'admin' }], Password } }));
  if (supplied === undefined) writeOutput(`  Password:   ${Password} (shown only once)\n`);
  return { Username, Password };
}
