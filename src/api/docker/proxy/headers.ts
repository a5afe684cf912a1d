import type { IncomingMessage } from 'node:http';
import { SESSION_KEY_HEADER } from '../../access/identity.ts';

export type ForwardedHeaders = Record<string, string | string[]>;

/** Hop-by-hop headers (RFC 9110, section 7.6.1), and headers that the HTTP client sets itself. */
const hopHeaders = new Set([
  ...['connection', 'keep-alive', 'proxy-authenticate', 'proxy-authorization', 'proxy-connection', 'te', 'trailer'],
  ...['transfer-encoding', 'upgrade', 'host', 'expect'],
]);

/** The credentials of a user are meant for Ruche only. */
const credentialHeaders = new Set(['authorization', 'cookie', SESSION_KEY_HEADER]);

/** Response headers that describe the engine. The proxy drops them, and the API server sends its own. */
const engineHeaders = new Set([
  'api-version',
  'docker-experimental',
  'ostype',
  'server',
  'date',
  'swarm',
  'builder-version',
]);

/**
 * Returns the client's headers to forward to the engine. `Content-Length` is dropped unless `hasBody` is true.
 *
 * A repeated header stays repeated. BuildKit sends one header per session method and does not split values at commas.
 */
export function requestHeaders({ headersDistinct }: IncomingMessage, hasBody: boolean): ForwardedHeaders {
  const headers = Object.entries(headersDistinct).map(([name, values]) => [
    name,
    values?.length === 1 ? values[0] : values,
  ]);
  return filterHeaders(
    Object.fromEntries(headers),
    (name) => !hopHeaders.has(name) && !credentialHeaders.has(name) && (hasBody || name !== 'content-length'),
  );
}

/** Returns the headers for an upgrade request to the engine, including the protocol that the client requested. */
export function upgradeHeaders(request: IncomingMessage): ForwardedHeaders {
  return {
    ...requestHeaders(request, false),
    host: 'docker',
    connection: 'Upgrade',
    upgrade: request.headers.upgrade ?? 'tcp',
  };
}

/** Returns the engine's response headers to forward to the client, without those that the API server sets itself. */
export function responseHeaders(headers: Readonly<Record<string, string | string[] | undefined>>): ForwardedHeaders {
  return filterHeaders(headers, (name) => !hopHeaders.has(name) && !engineHeaders.has(name));
}

function filterHeaders(
  headers: Readonly<Record<string, string | string[] | undefined>>,
  shouldForward: (name: string) => boolean,
): ForwardedHeaders {
  const forwarded: ForwardedHeaders = {};
  for (const [name, value] of Object.entries(headers)) {
    if (value !== undefined && shouldForward(name.toLowerCase())) forwarded[name] = value;
  }
  return forwarded;
}
