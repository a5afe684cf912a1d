// Passes DNS-01 challenges with the program lego. See docs/design/ingress.md#dns-challenges.
import { createPrivateKey } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import { newSigningRequest } from '../../ca/index.ts';
import type { AcmeOrder } from '../../control/index.ts';
import type { DnsProvider } from '../../model/index.ts';
import {
  describeExit,
  exec,
  localProgramHost,
  type ProgramHost,
  proxyVariables,
  requireProgram,
  TOOL_ENVIRONMENT,
} from '../../os/index.ts';
import { ingressError } from '../errors.ts';
import { createUntrustedCertificate } from '../untrusted-certificate.ts';
import { ACCOUNT, dialectOf, type LegoDialect, whyProviderIsObsolete } from './lego-versions.ts';

/** Variables that would make the dynamic linker or the C library load code. */
const LOADER_VARIABLE = /^(LD_|GCONV_|GLIBC_)/;
/** Version 5 reads all its options from variables too, and these run programs. */
const HOOK_VARIABLE = /^LEGO_(CONFIG$|.*HOOK)/;

/** The time at the start of a log entry, in the format of version 4 or 5. */
const LOG_TIME = /^\d{4}[/-]\d\d[/-]\d\d[ T]\d\d:\d\d:\d\d\S* /m;

/** Shorter values are settings such as a TTL, and replacing them would garble the message. */
const MIN_REDACTED_LENGTH = 4;
const MAX_REASON_CHARACTERS = 500;

/** An order for an account that is registered at `accountUrl`. */
type DnsOrder = AcmeOrder & { readonly dnsProvider: DnsProvider; readonly accountUrl: string };

/** `pem` has the chain and the private key. `reason` contains no credentials. */
type LegoResult =
  { readonly kind: 'issued'; readonly pem: string } | { readonly kind: 'failed'; readonly reason: string };

/**
 * Orders a certificate for a new key, which lego never sees.
 *
 * @param runDirectory Holds the account's key while lego runs, so it must not be on a disk.
 * @throws {RucheError} `program-unusable` or `dns-provider-refused`
 */
export async function runLego(
  order: DnsOrder,
  runDirectory: string,
  signal: AbortSignal,
  host: ProgramHost = localProgramHost(),
): Promise<LegoResult> {
  checkRunsNoOtherCode(order.dnsProvider);
  const program = await requireProgram('lego', host);
  const obsolete = await whyProviderIsObsolete(program, order.dnsProvider, signal);
  if (obsolete !== undefined) throw ingressError('dns-provider-refused', { reason: obsolete });
  const dialect = await dialectOf(program, signal);
  const { Name, Credentials, Resolvers } = order.dnsProvider;
  const { request, privateKey } = await newSigningRequest(order.host);
  const confinement = ['--pdeathsig=KILL', '--no-new-privs', '--inh-caps=-all', '--bounding-set=-all'];
  const options = [
    `--server=${new URL(order.directoryUrl).href}`,
    `--email=${ACCOUNT}`,
    '--path=.',
    '--csr=request.pem',
    `--dns=${Name}`,
    ...Resolvers.map((resolver) => `--dns.resolvers=${resolver}`),
  ];
  const env = {
    ...proxyVariables(),
    ...Credentials,
    ...TOOL_ENVIRONMENT,
    ...(order.trustedRoots && { LEGO_CA_CERTIFICATES: 'roots.pem' }),
  };
  await mkdir(runDirectory, { recursive: true });
  const cwd = await mkdtemp(join(runDirectory, 'lego-'));
  try {
    await writeInputs(cwd, order, request, dialect);
    const result = await exec('setpriv', [...confinement, program, ...dialect.argumentsWith(options)], {
      cwd,
      env,
      signal,
    });
    // Version 5 logs to the standard output.
    const log = result.stderr.trim() === '' && result.stdout.trim() !== '' ? result.stdout : describeExit(result);
    if (result.code !== 0) return { kind: 'failed', reason: failureReason(log, Credentials) };
    const chain = await readFile(join(cwd, 'certificates/issued.crt'), 'utf8');
    return { kind: 'issued', pem: `${chain}\n${privateKey}` };
  } finally {
    await rm(cwd, { recursive: true, force: true });
  }
}

async function writeInputs(directory: string, order: DnsOrder, request: string, dialect: LegoDialect): Promise<void> {
  const account = join('accounts', new URL(order.directoryUrl).host.replaceAll(':', '_'), ACCOUNT);
  const registration = dialect.registrationOf(order.accountUrl);
  const files = {
    'request.pem': request,
    'roots.pem': order.trustedRoots ?? '',
    [`${account}/account.json`]: JSON.stringify({ email: ACCOUNT, registration }),
    [`${account}/${dialect.keyFile}`]: createPrivateKey(order.accountKey).export({ type: 'sec1', format: 'pem' }),
  };
  for (const [name, content] of Object.entries(files)) {
    const path = join(directory, name);
    await mkdir(dirname(path), { recursive: true });
    await writeFile(path, content, { mode: 0o600 });
  }
}

/**
 * Returns the last entry of lego's log. Viewers can read it, and some providers quote a URL with their token, so each
 * credential is replaced by its name, and each query is removed.
 */
export function failureReason(log: string, credentials: DnsProvider['Credentials']): string {
  let reason = log.split(LOG_TIME).at(-1) ?? '';
  const longestFirst = Object.entries(credentials).sort(([, a], [, b]) => b.length - a.length);
  for (const [name, value] of longestFirst) {
    if (value.length < MIN_REDACTED_LENGTH) continue;
    for (const spelling of [value, encodeURIComponent(value.toWellFormed()), JSON.stringify(value).slice(1, -1)])
      reason = reason.replaceAll(spelling, `[${name}]`);
  }
  const withoutQueries = reason.replaceAll(/\?[^\s"]+/g, '');
  return withoutQueries.replaceAll(/\s+/g, ' ').trim().slice(0, MAX_REASON_CHARACTERS);
}

/**
 * Checks that this host's lego has a provider, and that none of its variables is missing. lego has no command for that, but
 * it sets up the provider after it has read a CA's directory and before its next request. A local server plays that CA.
 *
 * @throws {RucheError} `program-unusable`, `dns-provider-refused` or `dns-provider-unusable`
 */
export async function checkDnsProvider(
  dnsProvider: DnsProvider,
  runDirectory: string,
  signal: AbortSignal,
): Promise<void> {
  const { root, pem } = await createUntrustedCertificate('127.0.0.1');
  const { privateKey: accountKey } = await newSigningRequest();
  let hasStartedOrder = false;
  const server = createServer({ cert: pem, key: pem }, ({ url, headers }, response) => {
    const next = `https://${headers.host}/order`;
    hasStartedOrder ||= url === '/order';
    response.end(JSON.stringify({ newNonce: next, newAccount: next, newOrder: next }));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  try {
    const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}/`; // It listens on TCP.
    const order = { host: 'check.invalid', directoryUrl: url, accountUrl: url, accountKey, trustedRoots: root };
    const result = await runLego({ ...order, dnsProvider }, runDirectory, signal);
    if (result.kind === 'failed' && !hasStartedOrder)
      throw ingressError('dns-provider-unusable', { name: dnsProvider.Name, reason: result.reason });
  } finally {
    server.close().closeAllConnections();
  }
}

function checkRunsNoOtherCode({ Name, Credentials }: DnsProvider): void {
  const refuse = (reason: string) => ingressError('dns-provider-refused', { reason });
  if (Name === 'exec' || Name === 'manual')
    throw refuse(`${Name} needs a program or a terminal on the leader, so use httpreq instead`);
  for (const name of Object.keys(Credentials)) {
    if (LOADER_VARIABLE.test(name) || HOOK_VARIABLE.test(name) || name in TOOL_ENVIRONMENT)
      throw refuse(`its credentials must not set ${name}`);
    if (name.endsWith('_FILE'))
      throw refuse(`${name} names a file, which the next leader may lack, so set the value itself`);
  }
}
