/** Reads the signing keys of the OpenID Connect issuers that an administrator has trusted. */

import type { JSONWebKeySet, JWTVerifyGetKey } from 'jose';
import { type Clock, type Instant, messageOf } from '../../../base/index.ts';
import { fetchThroughProxy } from '../../../os/index.ts';
import { readObject } from '../../http/body.ts';
import { accessError, invalid } from '../../http/errors.ts';

/** The deadline for the configuration and the keys together, in milliseconds. */
const DOWNLOAD_TIMEOUT_MS = 8_000;
/** Real documents have a few kilobytes. */
const MAX_DOCUMENT_BYTES = 256 * 1024;
/** A key that its issuer has withdrawn is accepted for at most this many milliseconds. */
export const MAX_KEY_AGE_MS = 600_000;
/** Anyone can send a token with an unknown key, so an issuer is contacted at most once in this many milliseconds. */
export const DOWNLOAD_INTERVAL_MS = 10_000;

/** Parses the address of an issuer. Throws a 400 error unless it uses HTTPS, or HTTP on the loopback interface. */
export function parseIssuer(issuer: string): URL {
  const url = URL.parse(issuer);
  const isLocal = url?.protocol === 'http:' && ['127.0.0.1', '[::1]', 'localhost'].includes(url.hostname);
  if (url === null || (url.protocol !== 'https:' && !isLocal)) throw invalid('the issuer must be an https:// URL');
  return url;
}

/**
 * Downloads the keys of an issuer, as OpenID Connect Discovery 1.0 describes. It follows no redirect.
 *
 * @throws {RucheError} The error of `parseIssuer`, or `sso-provider-unavailable`.
 */
export async function downloadKeys(issuer: string): Promise<JSONWebKeySet> {
  const { origin } = parseIssuer(issuer);
  const signal = AbortSignal.timeout(DOWNLOAD_TIMEOUT_MS);
  try {
    const configuration = await download(`${issuer.replace(/\/$/, '')}/.well-known/openid-configuration`, signal);
    if (configuration.issuer !== issuer)
      throw new Error(`it calls itself ${String(configuration.issuer).slice(0, 200)}`);
    const keysUrl = URL.parse(String(configuration.jwks_uri));
    if (keysUrl === null || (keysUrl.protocol !== 'https:' && keysUrl.origin !== origin))
      throw new Error('its jwks_uri is not an https:// URL');
    const { keys } = await download(keysUrl.href, signal);
    if (!Array.isArray(keys) || keys.length === 0) throw new Error('it has no keys');
    return { keys };
  } catch (cause) {
    // The message of `fetch` itself is generic.
    const reason = messageOf(cause instanceof TypeError ? (cause.cause ?? cause) : cause);
    throw accessError('sso-provider-unavailable', { issuer, reason, cause });
  }
}

async function download(url: string, signal: AbortSignal): Promise<Readonly<Record<string, unknown>>> {
  const response = await fetchThroughProxy(url, { signal, redirect: 'error', headers: { accept: 'application/json' } });
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of response.body ?? []) {
    bytes += chunk.length;
    if (bytes > MAX_DOCUMENT_BYTES) throw new Error(`its response has more than ${MAX_DOCUMENT_BYTES} bytes`);
    chunks.push(chunk);
  }
  if (!response.ok) throw new Error(`it responded with status ${response.status}`);
  try {
    return readObject(Buffer.concat(chunks));
  } catch {
    throw new Error('its response is not a JSON object');
  }
}

interface KeySet {
  readonly ids: ReadonlySet<string | undefined>;
  readonly select: JWTVerifyGetKey;
  readonly readAt: Instant;
}

/** Caches keys. Unlike the remote key set of `jose`, it also limits the downloads while an issuer is failing. */
export class IssuerKeys {
  readonly #clock: Clock;
  readonly #keys = new Map<string, KeySet>();
  /** The last download from each issuer, whether it is running, has succeeded or has failed. */
  readonly #downloads = new Map<string, { readonly startedAt: Instant; readonly result: Promise<KeySet> }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Returns the function that selects the key of a token. It rejects like `downloadKeys`.
   *
   * @param issuer It must come from a stored rule, and never from a request.
   */
  of(issuer: string): JWTVerifyGetKey {
    return async (header, token) => {
      const cached = this.#keys.get(issuer);
      const isUsable = cached?.ids.has(header.kid) && this.#clock.now() - cached.readAt < MAX_KEY_AGE_MS;
      const keys = cached !== undefined && isUsable ? cached : await this.#refresh(issuer);
      return keys.select(header, token);
    };
  }

  #refresh(issuer: string): Promise<KeySet> {
    const now = this.#clock.now();
    const last = this.#downloads.get(issuer);
    if (last !== undefined && now - last.startedAt < DOWNLOAD_INTERVAL_MS) return last.result;
    const result = this.#read(issuer, now);
    this.#downloads.set(issuer, { startedAt: now, result });
    return result;
  }

  async #read(issuer: string, readAt: Instant): Promise<KeySet> {
    const { createLocalJWKSet } = await import('jose');
    const document = await downloadKeys(issuer);
    const keys = { select: createLocalJWKSet(document), ids: new Set(document.keys.map(({ kid }) => kid)), readAt };
    this.#keys.set(issuer, keys);
    return keys;
  }
}
