/** The one request that a client sends before it can verify an endpoint. */
import { hash, X509Certificate } from 'node:crypto';
import { RucheError } from '../base/index.ts';
import { v1 } from '../contract/index.ts';
import { callApi } from './api-client.ts';
import { clientError } from './errors.ts';

const TIMEOUT_MS = 30_000;
/** A genuine response has one certificate. */
const MAX_RESPONSE_BYTES = 64 * 1024;

/** Returns the fingerprint of the first certificate in a PEM text, as `ruche endpoint status` prints it. */
export const fingerprintOf = (pem: string): string => `sha256:${hash('sha256', new X509Certificate(pem).raw)}`;

/**
 * Returns the CA that an endpoint names, in PEM format, or `undefined` if the endpoint has a certificate of another CA.
 * Anyone may have responded, so the caller must compare the fingerprint. The request carries no credential, and no error
 * quotes the response.
 *
 * @throws {RucheError} `daemon-unreachable`, or `endpoint-unrecognized` if the response is not that of a manager.
 */
export async function downloadEndpointCa(url: URL, signal?: AbortSignal): Promise<string | undefined> {
  const unrecognized = (reason: string) => clientError('endpoint-unrecognized', { host: url.host, reason });
  const options = { ...(signal && { signal }), timeoutMs: TIMEOUT_MS, maxResponseBytes: MAX_RESPONSE_BYTES };
  const response = await callApi({ url, tls: { rejectUnauthorized: false } }, v1('GET /login'), options).catch(
    (error: unknown) => {
      const isMalformed = error instanceof RucheError && error.cause instanceof SyntaxError;
      throw isMalformed ? unrecognized('its response is not JSON') : error;
    },
  );
  if (!response.ok) throw unrecognized(`it responded with status ${response.status}`);
  const { body } = response;
  if (typeof body !== 'object' || body === null) throw unrecognized('its response is not an object');
  if (!('CACertificate' in body)) return undefined;
  try {
    // The fingerprint covers only the first certificate, so any others are dropped.
    return new X509Certificate(String(body.CACertificate)).toString();
  } catch {
    throw unrecognized('its CA certificate is invalid');
  }
}
