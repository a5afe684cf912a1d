// Orders certificates by ACME (RFC 8555) with the library acme-client. The proxies respond to HTTP-01 challenges without
// knowing about an order, because the response consists of the token and the account's thumbprint.
import { AsyncLocalStorage } from 'node:async_hooks';
import { createPublicKey, hash } from 'node:crypto';
import { Agent } from 'node:https';
import { setTimeout as delay } from 'node:timers/promises';
import type { Authorization, Client } from 'acme-client';
import { messageOf, RucheError } from '../../base/index.ts';
import { newSigningRequest } from '../../ca/index.ts';
import type { AcmeOrder } from '../../control/index.ts';
import { COMMAND, type DnsChallenge, isInZone, type NodeId, quoteCommand } from '../../model/index.ts';
import { ingressError } from '../errors.ts';
import { runLego } from './lego.ts';

const POLL_MS = 1_000;
const REQUEST_TIMEOUT_MS = 30_000;
const EXCHANGE_TIMEOUT_MS = 180_000;
const MAX_RESPONSE_BYTES = 1024 * 1024;

/** Makes a name server of the ingress serve the response to a challenge. */
export type PublishChallenge = (nodeId: NodeId, challenge: DnsChallenge, signal: AbortSignal) => Promise<void>;

/** How an order proves the control of its host name. */
interface Validation {
  readonly type: 'http-01' | 'dns-01';
  /** Publishes the response, unless the proxies already know it. */
  readonly prepare?: (payload: string) => Promise<void>;
  /** Says what to do about a failure, by the type of the CA's problem document. */
  readonly advice: (problemType: string | undefined) => string;
}

/** The state of one order that its HTTP requests need. */
interface Connection {
  readonly signal: AbortSignal;
  readonly agent: Agent;
  /** The pause that the CA has requested in an error response, in milliseconds. */
  retryAfterMs?: number;
}

/** The library has one HTTP client for the whole process and no options for a request, so its hooks look here. */
const connections = new AsyncLocalStorage<Connection>();

let library: ReturnType<typeof loadLibrary> | undefined;

async function loadLibrary() {
  // The library loads @peculiar/x509, which needs this polyfill.
  await import('reflect-metadata');
  const { default: acme } = await import('acme-client');
  // The library's hooks retry requests. Their pauses cannot be canceled and can last for days, and they replace the message
  // of a network error with a TypeError. The leader job retries instead.
  acme.axios.interceptors.request.clear();
  acme.axios.interceptors.response.clear();
  acme.axios.interceptors.request.use((request) => {
    const { signal, agent: httpsAgent } = connections.getStore() ?? {};
    return Object.assign(request, {
      signal,
      httpsAgent,
      // The agent handles HTTPS_PROXY.
      proxy: false,
      timeout: REQUEST_TIMEOUT_MS,
      maxContentLength: MAX_RESPONSE_BYTES,
    });
  });
  acme.axios.interceptors.response.use((response) => {
    const connection = connections.getStore();
    const header = response.headers['retry-after'];
    if (connection !== undefined && response.status >= 400 && typeof header === 'string')
      connection.retryAfterMs = /^\d+$/.test(header) ? Number(header) * 1_000 : Date.parse(header) - Date.now();
    return response;
  });
  return acme;
}

/** Creates the key of an ACME account, and returns it in PEM format with its thumbprint (RFC 7638). */
export async function createAccountKey(): Promise<{ readonly privateKey: string; readonly thumbprint: string }> {
  const { privateKey } = await newSigningRequest();
  const { crv, kty, x, y } = createPublicKey(privateKey).export({ format: 'jwk' });
  return { privateKey, thumbprint: hash('sha256', JSON.stringify({ crv, kty, x, y }), 'base64url') };
}

/**
 * Registers the account if necessary, which accepts the CA's terms, and orders a certificate for a new key.
 *
 * @param runDirectory See `runLego`.
 * @returns The chain and the private key in PEM format, not yet checked.
 * @throws {RucheError} `acme-validation-failed`, `acme-dns-failed`, `program-unusable`, or `acme-failed` with the property
 *   `retryAfterMs` if the CA requests a pause.
 */
export async function orderCertificate(
  order: AcmeOrder,
  runDirectory: string,
  publish: PublishChallenge,
  signal: AbortSignal,
): Promise<string> {
  const { host, dnsProvider, zone } = order;
  const orderWith = (validation: Validation) =>
    withClient(order, signal, async (client, deadline) => {
      await register(client, order);
      return completeOrder(client, host, validation, deadline);
    });
  const overHttp = () => orderWith({ type: 'http-01', advice: (problemType) => adviceFor(host, problemType) });
  if (zone !== undefined) return orderWith(zoneValidation(host, zone, publish, signal));
  if (dnsProvider === undefined) return overHttp();
  let httpReason: string | undefined;
  try {
    // HTTP comes first, because it is faster, and the provider may not have the zone of every host name.
    if (!host.startsWith('*.')) return await overHttp();
  } catch (error) {
    if (!(error instanceof RucheError) || error.code !== 'acme-validation-failed') throw error;
    httpReason = error.message;
  }
  const accountUrl = await withClient(order, signal, (client) => register(client, order));
  const result = await runLego({ ...order, dnsProvider, accountUrl }, runDirectory, signal);
  if (result.kind === 'failed') throw ingressError('acme-dns-failed', { reason: result.reason, httpReason });
  return result.pem;
}

/** A name server that fails does not stop the order, because a dead server must not keep certificates from being renewed. */
function zoneValidation(
  host: string,
  zone: NonNullable<AcmeOrder['zone']>,
  publish: PublishChallenge,
  signal: AbortSignal,
): Validation {
  const domain = host.slice('*.'.length);
  const isOwn = isInZone(domain, zone.name);
  const name = isOwn ? domain : zone.name;
  let failures: string[] = [];
  return {
    type: 'dns-01',
    async prepare(payload) {
      const results = await Promise.allSettled(zone.servers.map((id) => publish(id, { name, payload }, signal)));
      failures = results.flatMap((result) => (result.status === 'rejected' ? messageOf(result.reason) : []));
      if (failures.length < results.length) return;
      const reason = `no name server of ${zone.name} has accepted it: ${failures[0] ?? 'the zone has none'}`;
      throw ingressError('acme-dns-failed', { reason, httpReason: undefined });
    },
    advice() {
      if (failures.length > 0) return `a name server of ${zone.name} has not accepted the challenge: ${failures[0]}`;
      if (isOwn)
        return `the CA could not validate ${host}: check the delegation with ${quoteCommand({ Kind: 'inspect-ingress' })}`;
      return `the CA could not validate ${host}: add a CNAME record from _acme-challenge.${domain} to _acme-challenge.${zone.name}`;
    },
  };
}

/** Runs an exchange with the CA as the order's account. */
function withClient<T>(
  order: AcmeOrder,
  canceled: AbortSignal,
  exchange: (client: Client, signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const { directoryUrl, accountKey, externalAccount } = order;
  const binding = externalAccount && { kid: externalAccount.KeyID, hmacKey: externalAccount.HMACKey };
  const account = { directoryUrl, accountKey, ...(binding && { externalAccountBinding: binding }) };
  return withConnection(order, canceled, (acme, signal) => exchange(new acme.Client(account), signal));
}

/** Runs an exchange with the CA under a deadline, and translates the library's errors. */
export async function withConnection<T>(
  { directoryUrl, trustedRoots }: Pick<AcmeOrder, 'directoryUrl' | 'trustedRoots'>,
  canceled: AbortSignal,
  exchange: (acme: Awaited<ReturnType<typeof loadLibrary>>, signal: AbortSignal) => Promise<T>,
): Promise<T> {
  library ??= loadLibrary();
  const acme = await library;
  const timeout = AbortSignal.timeout(EXCHANGE_TIMEOUT_MS);
  const signal = AbortSignal.any([canceled, timeout]);
  const agent = new Agent({
    keepAlive: true,
    proxyEnv: process.env,
    ...(trustedRoots !== undefined && { ca: trustedRoots }),
  });
  const connection: Connection = { signal, agent };
  try {
    return await connections.run(connection, () => exchange(acme, signal));
  } catch (error) {
    if (error instanceof RucheError) throw error;
    const failure = ingressError('acme-failed', {
      server: directoryUrl,
      reason: timeout.aborted ? 'it timed out' : messageOf(error),
    });
    throw Object.assign(failure, { retryAfterMs: connection.retryAfterMs });
  } finally {
    agent.destroy();
  }
}

/** Returns the URL of the account. */
async function register(client: Client, { email }: AcmeOrder): Promise<string> {
  await client.createAccount({
    termsOfServiceAgreed: true,
    // The library updates an account that exists, and a CA may reject an update without this field.
    contact: email === undefined ? [] : [`mailto:${email}`],
  });
  return client.getAccountUrl();
}

async function completeOrder(
  client: Client,
  host: string,
  validation: Validation,
  signal: AbortSignal,
): Promise<string> {
  const created = await client.createOrder({ identifiers: [{ type: 'dns', value: host }] });
  const waitWhile = async (status: 'pending' | 'processing') => {
    for (;;) {
      const order = await client.getOrder(created);
      if (order.status !== status) return order;
      await delay(POLL_MS, undefined, { signal });
    }
  };
  // The CA may reuse an authorization that is valid, or one that the previous leader has started.
  for (const { status, challenges } of await client.getAuthorizations(created)) {
    if (status !== 'pending') continue;
    const challenge = challenges.find(({ type }) => type === validation.type);
    if (challenge === undefined)
      throw ingressError('acme-validation-failed', {
        advice: `${host} needs the DNS provider of "${COMMAND.ingressEnable} --dns-provider"`,
        detail: `no ${validation.type.toUpperCase()} challenge`,
      });
    await validation.prepare?.(await client.getChallengeKeyAuthorization(challenge));
    if (challenge.status === 'pending') await client.completeChallenge(challenge);
  }
  const validated = await waitWhile('pending');
  if (validated.status === 'invalid') throw validationError(validation, await client.getAuthorizations(validated));
  const { request, privateKey } = await newSigningRequest(host);
  await client.finalizeOrder(validated, request);
  const issued = await waitWhile('processing');
  if (issued.status !== 'valid') throw new Error(problemOf(issued).detail ?? `its status is ${issued.status}`);
  return `${await client.getCertificate(issued)}\n${privateKey}`;
}

/** Returns the problem document of an order or a challenge (RFC 8555, section 6.7). The library does not declare its type. */
function problemOf(object: object): { readonly type?: string; readonly detail?: string } {
  return 'error' in object && typeof object.error === 'object' ? (object.error ?? {}) : {};
}

function validationError({ advice }: Validation, authorizations: readonly Authorization[]): RucheError {
  const problems = authorizations.flatMap(({ challenges }) => challenges.map(problemOf));
  const { type = '', detail = 'no reason' } = problems.find((problem) => problem.type !== undefined) ?? {};
  return ingressError('acme-validation-failed', { advice: advice(type.split(':').at(-1)), detail });
}

function adviceFor(host: string, problemType: string | undefined): string {
  switch (problemType) {
    case 'dns':
      return `the CA cannot resolve ${host}: add a DNS record that points to the ingress nodes`;
    case 'connection':
      return `the CA cannot connect to ${host}: point its A and AAAA records to the ingress nodes, and open port 80`;
    case 'unauthorized':
    case 'incorrectResponse':
      return `${host} does not point to this cluster: change its A and AAAA records to the ingress nodes`;
    case 'caa':
      return `a CAA record of ${host} forbids this CA: change the record, or choose another CA`;
    default:
      return `the CA could not validate ${host}`;
  }
}
