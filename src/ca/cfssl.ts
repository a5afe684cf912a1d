import type { IncomingMessage } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { setTimeout as delay } from 'node:timers/promises';
import { messageOf } from '../base/index.ts';
import type { SwarmSpec } from '../model/index.ts';
import type { KeyedCertificate } from './authority.ts';
import { caError } from './errors.ts';
import { splitCertificates } from './x509.ts';

/** The time that all servers together have to respond. A joining node waits twice as long for its manager. */
const SIGN_TIMEOUT_MS = 5_000;
/** The next server is asked after this time, so that a server that hangs does not use up the timeout. */
const FAILOVER_DELAY_MS = 750;
const MAX_RESPONSE_CHARACTERS = 65_536;
const MAX_REASON_CHARACTERS = 300;

export type ExternalCa = NonNullable<NonNullable<SwarmSpec['CAConfig']>['ExternalCAs']>[number];

/** The cfssl servers that sign with one root. */
export interface CfsslSigner {
  /** The PEM root, which must also have signed the servers' TLS certificates. */
  readonly root: string;
  readonly servers: readonly ExternalCa[];
  /** The manager's node certificate, for mutual TLS. There is none yet during an init or a restore. */
  readonly client?: KeyedCertificate | undefined;
}

/** The body of `POST /api/v1/cfssl/sign`. `subject` and `hosts` override those in the PEM request. */
interface SignRequest {
  readonly certificate_request: string;
  readonly subject?: { readonly CN: string; readonly names: ReadonlyArray<Readonly<Record<string, string>>> };
  readonly hosts?: readonly string[];
  readonly profile?: string;
}

/**
 * Asks the servers in order, and returns the first PEM certificate in which `findProblem` finds nothing wrong.
 *
 * @throws `external-ca-failed`, with the reason for each server.
 */
export async function cfsslSign(
  signer: CfsslSigner,
  request: SignRequest,
  findProblem: (certificate: string) => string | undefined,
): Promise<string> {
  const finished = new AbortController();
  const timeout = AbortSignal.timeout(SIGN_TIMEOUT_MS);
  const signal = AbortSignal.any([finished.signal, timeout]);
  const reasons: string[] = [];
  const attempts = signer.servers.map(async ({ URL: url = '', Options }, index) => {
    try {
      await delay(index * FAILOVER_DELAY_MS, undefined, { signal });
      const certificate = await post(url, { ...Options, ...request }, signer, signal);
      const problem = findProblem(certificate);
      if (problem !== undefined) throw caError('external-ca-response', { problem: `a certificate that ${problem}` });
      return certificate;
    } catch (error) {
      const reason = timeout.aborted ? `no response within ${SIGN_TIMEOUT_MS / 1000}s` : describeFailure(error);
      reasons[index] = `${url}: ${reason}`;
      throw error;
    }
  });
  try {
    return await Promise.any(attempts);
  } catch (cause) {
    throw caError('external-ca-failed', { reason: reasons.join('; '), cause });
  } finally {
    finished.abort();
  }
}

function describeFailure(error: unknown): string {
  // A host name with several addresses fails with one error for each.
  const text = messageOf(error instanceof AggregateError ? error.errors[0] : error);
  if (/alert (bad certificate|certificate|unknown ca)/.test(text))
    return 'the server requires a client certificate that this node does not have; check its -mutual-tls-ca option';
  if (/unable to (verify|get local)|self-signed certificate/.test(text))
    return "the server's TLS certificate is not signed by the root CA that it is configured for";
  return text.slice(0, MAX_REASON_CHARACTERS);
}

async function post(url: string, body: object, { root, client }: CfsslSigner, signal: AbortSignal): Promise<string> {
  const tls = { ca: root, ...(client && { cert: client.certificate, key: client.privateKey }) };
  const headers = { 'Content-Type': 'application/json' };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    httpsRequest(url, { method: 'POST', headers, agent: false, signal, ...tls }, resolve)
      .on('error', reject)
      .end(JSON.stringify(body));
  });
  let text = '';
  for await (const chunk of response.setEncoding('utf8')) {
    text += chunk;
    if (text.length > MAX_RESPONSE_CHARACTERS) throw caError('external-ca-response', { problem: 'too much data' });
  }
  const status = `status ${response.statusCode}`;
  let parsed: { result?: { certificate?: unknown }; errors?: Array<{ message?: unknown }> } | null;
  try {
    parsed = JSON.parse(text);
  } catch (cause) {
    const problem = `${status} and no JSON; the URL usually ends with /api/v1/cfssl/sign`;
    throw caError('external-ca-response', { problem, cause });
  }
  const [certificate] = splitCertificates(String(parsed?.result?.certificate));
  if (certificate !== undefined) return certificate;
  throw caError('external-ca-response', { problem: `${status}: ${parsed?.errors?.[0]?.message ?? 'no certificate'}` });
}
