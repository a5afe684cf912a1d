import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { createSecureContext, getCACertificates, type SecureContext } from 'node:tls';
import type { Dispatcher } from 'undici';
import { formatBytes, messageOf, RucheError } from '../../base/index.ts';
import { errorCode } from '../../os/index.ts';
import { computeDigest } from '../digest.ts';
import { imageError } from '../errors.ts';
import { checkDestination, checkedLookup, type Destination, isSameServer } from './destinations.ts';
import { proxyFor, type RegistrySettings } from './settings.ts';

/** Registries redirect blob downloads to their storage backend. More redirects than this are treated as a loop. */
const MAX_REDIRECTS = 5;
const REDIRECTS: readonly number[] = [301, 302, 303, 307, 308];
/** Maximum number of pooled origins. This covers the API, token server and blob storage of several registries. */
const MAX_DISPATCHERS = 32;
/** Size limit for error bodies and token responses. */
const MAX_SMALL_BODY_BYTES = 64 * 1024;
/** A registry responds to an upload only after it has verified and stored the blob, which can take minutes. */
const UPLOAD_TIMEOUT_FACTOR = 10;

export interface Timeouts {
  /** Time to establish a connection, including the TLS handshake. */
  readonly connectMs: number;
  /** Time from sending the request to receiving the response headers. */
  readonly headersMs: number;
  /** Maximum time between two chunks of a response body. */
  readonly idleMs: number;
}

/** These values are long enough for slow registries and similar to Docker's. */
export const DEFAULT_TIMEOUTS: Timeouts = { connectMs: 15_000, headersMs: 30_000, idleMs: 60_000 };

export interface HttpRequest {
  readonly method: 'GET' | 'HEAD' | 'POST' | 'PUT';
  readonly url: string;
  /** The base URL of the registry that the user or an administrator named. Other servers are trusted less. */
  readonly registry: string | undefined;
  readonly headers: Readonly<Record<string, string>>;
  /** A function is called each time that the request is sent. */
  readonly body?: string | (() => AsyncIterable<Buffer>);
  /** If true, certificates are not verified and redirects to plain HTTP are allowed. */
  readonly isInsecure: boolean;
  readonly signal: AbortSignal;
}

export interface HttpResponse {
  readonly status: number;
  /** False if another server sent the response, for example after a redirect. Errors must not quote its body. */
  readonly isFromRegistry: boolean;
  /** The first value of each header, keyed by lowercase name. */
  readonly headers: ReadonlyMap<string, string>;
  /** The caller must read the body, destroy it, or call `discard`. */
  readonly body: Dispatcher.ResponseData['body'];
}

/** HTTP client for registries, with proxies and custom CAs. Redirects never forward credentials to other origins. */
export class HttpTransport {
  readonly #settings: RegistrySettings;
  readonly #timeouts: Timeouts;
  readonly #dispatchers = new Map<string, Promise<Dispatcher>>();

  constructor(settings: RegistrySettings, timeouts: Timeouts) {
    this.#settings = settings;
    this.#timeouts = timeouts;
  }

  async send(first: HttpRequest): Promise<HttpResponse> {
    let current = first;
    for (let hop = 0; hop <= MAX_REDIRECTS; hop++) {
      const response = await this.#sendOnce(current);
      const location = response.headers.get('location');
      if (!REDIRECTS.includes(response.status) || location === undefined) return response;
      await discard(response);
      current = redirectRequest(current, location);
    }
    throw imageError('registry-response-invalid', {
      url: redactUrl(first.url),
      reason: `more than ${MAX_REDIRECTS} redirects`,
    });
  }

  async close(): Promise<void> {
    const dispatchers = await Promise.allSettled(this.#dispatchers.values());
    this.#dispatchers.clear();
    await Promise.all(
      dispatchers.map(async (each) => (each.status === 'fulfilled' ? each.value.destroy() : undefined)),
    );
  }

  async #sendOnce(request: HttpRequest): Promise<HttpResponse> {
    try {
      const url = new URL(request.url);
      const isFromRegistry = request.registry !== undefined && isSameServer(url, new URL(request.registry));
      const dispatcher = await this.#dispatcherFor({ url, isReferred: !isFromRegistry }, request.isInsecure);
      const response = await dispatcher.request({
        origin: url.origin,
        path: url.pathname + url.search,
        method: request.method,
        headers: { ...request.headers, 'user-agent': 'ruche' },
        body:
          typeof request.body === 'function'
            ? Readable.from(request.body(), { objectMode: false })
            : (request.body ?? null),
        signal: request.signal,
        headersTimeout: this.#timeouts.headersMs * (request.method === 'PUT' ? UPLOAD_TIMEOUT_FACTOR : 1),
        bodyTimeout: this.#timeouts.idleMs,
      });
      const headers = new Map<string, string>();
      for (const [name, value] of Object.entries(response.headers)) {
        const text = Array.isArray(value) ? value[0] : value;
        if (text !== undefined) headers.set(name.toLowerCase(), text);
      }
      // An error on an unread body must not crash the process. Readers still receive the error when they read.
      response.body.on('error', () => undefined);
      return { status: response.statusCode, isFromRegistry, headers, body: response.body };
    } catch (error) {
      request.signal.throwIfAborted();
      if (error instanceof RucheError) throw error;
      throw unreachableRegistry(request.method, request.url, error);
    }
  }

  async #dispatcherFor(destination: Destination, isInsecure: boolean): Promise<Dispatcher> {
    const { url, isReferred } = destination;
    // The files are read for every request, so that a change needs no restart.
    const files =
      url.protocol === 'https:' ? await loadCertificates(this.#settings.certificateDirectories, url.host) : undefined;
    // A referred request must not reuse a connection that was only checked for a registry that a user named.
    const key = `${url.origin} ${isReferred} ${isInsecure} ${computeDigest(JSON.stringify(files ?? {}))}`;
    const cached = this.#dispatchers.get(key);
    if (cached !== undefined) return await cached;
    this.#evictOldestDispatcher();
    const created = this.#createDispatcher(destination, isInsecure, files);
    this.#dispatchers.set(key, created);
    // Do not cache a failure, so that the next pull retries.
    created.catch(() => this.#dispatchers.delete(key));
    return await created;
  }

  async #createDispatcher(
    destination: Destination,
    isInsecure: boolean,
    files: TlsFiles | undefined,
  ): Promise<Dispatcher> {
    const { url } = destination;
    await checkDestination(destination, this.#settings);
    const tls = { ...(files && { secureContext: secureContextOf(files) }), rejectUnauthorized: !isInsecure };
    const proxy = proxyFor(url, this.#settings.proxy);
    const { Agent, ProxyAgent } = await loadClient();
    const { connectMs } = this.#timeouts;
    const lookup = checkedLookup(destination, this.#settings);
    // Over HTTP/2, the layers share one connection, whose window limits them on a long route.
    const connect = { ...tls, timeout: connectMs, allowH2: false };
    if (proxy === undefined) return new Agent({ allowH2: false, connect: { ...connect, lookup } });
    return new ProxyAgent({
      uri: proxy,
      allowH2: false,
      requestTls: connect,
      proxyTunnel: url.protocol === 'https:',
    });
  }

  #evictOldestDispatcher(): void {
    if (this.#dispatchers.size < MAX_DISPATCHERS) return;
    const [oldest] = this.#dispatchers;
    if (oldest === undefined) return;
    this.#dispatchers.delete(oldest[0]);
    // In-flight requests finish in the background. A failure to create the dispatcher belongs to the request that caused it.
    oldest[1].then(
      (dispatcher) => dispatcher.close().catch(() => dispatcher.destroy()),
      () => undefined,
    );
  }
}

/** Loads undici lazily to speed up daemon startup. The bundle contains only these exports (see tools/undici.mjs). */
function loadClient(): Promise<Pick<typeof import('undici'), 'Agent' | 'ProxyAgent'>> {
  return import('undici');
}

/** Discards a response body. A small body is drained so that the connection can be reused. */
export async function discard(response: HttpResponse): Promise<void> {
  try {
    await response.body.dump({ limit: MAX_SMALL_BODY_BYTES });
  } catch {
    // The connection broke while draining. The next request opens a new one.
    response.body.destroy();
  }
}

/** Reads a body that is expected to be small as a string. Throws if it exceeds 64 KiB. */
export async function readSmallBody(response: HttpResponse, url: string): Promise<string> {
  return (await readBoundedBody(response, MAX_SMALL_BODY_BYTES, url)).toString('utf8');
}

/** Reads an entire body. Throws if it exceeds `maxBytes`. */
export async function readBoundedBody(response: HttpResponse, maxBytes: number, url: string): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let size = 0;
  try {
    for await (const chunk of response.body as AsyncIterable<Buffer>) {
      size += chunk.length;
      if (size > maxBytes)
        throw imageError('registry-response-invalid', {
          url: redactUrl(url),
          reason: `it is larger than ${formatBytes(maxBytes)}`,
        });
      chunks.push(chunk);
    }
  } catch (error) {
    throw error instanceof RucheError ? error : unreachableRegistry('GET', url, error);
  } finally {
    response.body.destroy();
  }
  return Buffer.concat(chunks);
}

/** Removes credentials and the query from a URL, because blob storage URLs carry secret signatures in the query. */
export function redactUrl(url: string): string {
  const parsed = new URL(url);
  return `${parsed.origin}${parsed.pathname}`;
}

function redirectRequest(from: HttpRequest, location: string): HttpRequest {
  const invalid = (reason: string) => imageError('registry-response-invalid', { url: redactUrl(from.url), reason });
  if (!URL.canParse(location, from.url)) throw invalid('it redirects to an invalid URL');
  const target = new URL(location, from.url);
  if (target.protocol !== 'https:' && target.protocol !== 'http:') throw invalid(`it redirects to ${target.protocol}`);
  const source = new URL(from.url);
  if (source.protocol === 'https:' && target.protocol === 'http:' && !from.isInsecure) {
    throw invalid('it redirects from https to http');
  }
  if (target.origin === source.origin) return { ...from, url: target.href };
  const headers = Object.fromEntries(Object.entries(from.headers).filter(([name]) => name !== 'authorization'));
  // The insecure setting applies only to the registry's own host.
  return { ...from, url: target.href, headers, isInsecure: from.isInsecure && target.hostname === source.hostname };
}

/** Wraps a network error. The method is spelled as in Go's messages, such as `Get`. */
export function unreachableRegistry(method: HttpRequest['method'], url: string, cause: unknown): RucheError {
  const verb = method.charAt(0) + method.slice(1).toLowerCase();
  const reason = isUnknownAuthority(cause) ? describeUnknownAuthority(url) : describeNetworkError(cause);
  return imageError('registry-unreachable', { method: verb, url: redactUrl(url), reason, cause });
}

function isUnknownAuthority(error: unknown): boolean {
  const code = error instanceof Error && 'code' in error ? String(error.code) : '';
  return /SELF_SIGNED|^UNABLE_TO_(GET_ISSUER_CERT|VERIFY_LEAF_SIGNATURE)/.test(code);
}

/** The message of Node.js recommends an option that users cannot set. */
function describeUnknownAuthority(url: string): string {
  const file = `/etc/docker/certs.d/${new URL(url).host}/ca.crt`;
  return `tls: failed to verify certificate: x509: certificate signed by unknown authority; to trust a private CA, save its certificate on each node as ${file}`;
}

const REASONS: Readonly<Record<string, (error: NodeJS.ErrnoException) => string>> = {
  ECONNREFUSED: (error) => `dial tcp ${addressOf(error)}: connect: connection refused`,
  ENOTFOUND: (error) => `dial tcp: lookup ${'hostname' in error ? String(error.hostname) : ''}: no such host`,
  EAI_AGAIN: (error) =>
    `dial tcp: lookup ${'hostname' in error ? String(error.hostname) : ''}: temporary failure in name resolution`,
  EHOSTUNREACH: (error) => `dial tcp ${addressOf(error)}: connect: no route to host`,
  ENETUNREACH: (error) => `dial tcp ${addressOf(error)}: connect: network is unreachable`,
  ETIMEDOUT: (error) => `dial tcp ${addressOf(error)}: i/o timeout`,
  ECONNRESET: () => 'connection reset by peer',
  ERR_SSL_WRONG_VERSION_NUMBER: () => 'http: server gave HTTP response to HTTPS client',
  UND_ERR_CONNECT_TIMEOUT: () => 'dial tcp: i/o timeout',
  UND_ERR_HEADERS_TIMEOUT: () => 'timeout awaiting response headers',
  UND_ERR_BODY_TIMEOUT: () => 'timeout while reading the response body',
  UND_ERR_SOCKET: () => 'unexpected EOF',
};

/** Describes a network error with the Go wording that Docker users recognize. */
export function describeNetworkError(error: unknown): string {
  // If several addresses were tried, report only the first failure.
  if (error instanceof AggregateError && error.errors.length > 0) return describeNetworkError(error.errors[0]);
  const code = error instanceof Error && 'code' in error ? String(error.code) : '';
  const format = REASONS[code];
  if (format !== undefined && error instanceof Error) return format(error);
  const isTls = /CERT|SELF_SIGNED|UNABLE_TO|ERR_TLS|ERR_SSL/.test(code);
  return isTls ? `tls: failed to verify certificate: ${messageOf(error)}` : messageOf(error);
}

function addressOf(error: NodeJS.ErrnoException): string {
  const { address, port } = error as { address?: string; port?: number }; // Node.js sets both fields on connect errors.
  return address === undefined ? '' : `${address.includes(':') ? `[${address}]` : address}:${port}`;
}

/** The TLS files that an administrator has configured for one host, in PEM format. */
export interface TlsFiles {
  readonly ca: readonly string[];
  readonly cert?: string;
  readonly key?: string;
}

/** Loads the TLS files in `<directory>/<host>` of each directory. */
export async function loadCertificates(directories: readonly string[], host: string): Promise<TlsFiles> {
  const ca: string[] = [];
  let client: Omit<TlsFiles, 'ca'> | undefined;
  // A registry chooses the host of a redirect, and a URL can have the host "..".
  for (const directory of host.startsWith('.') ? [] : directories) {
    const read = (name: string) => readFile(join(directory, host, name), 'utf8');
    const names = await listDirectory(join(directory, host));
    for (const name of names) if (name.endsWith('.crt')) ca.push(await read(name));
    const cert = names.find((name) => name.endsWith('.cert') && names.includes(name.replace(/\.cert$/, '.key')));
    if (cert !== undefined) client ??= { cert: await read(cert), key: await read(cert.replace(/\.cert$/, '.key')) };
  }
  return { ca, ...client };
}

/** The context that was created last, with its `TlsFiles` as JSON. Most hosts have no files, so they can share one. */
let lastContext: { readonly key: string; readonly context: SecureContext } | undefined;

/** All connections to a host share the context, because parsing hundreds of CA certificates takes 20 ms of CPU. */
function secureContextOf(files: TlsFiles): SecureContext {
  const key = JSON.stringify(files);
  if (lastContext?.key === key) return lastContext.context;
  const { ca, ...client } = files;
  const trusted = new Set([...getCACertificates('default'), ...getCACertificates('system'), ...ca]);
  lastContext = { key, context: createSecureContext({ ...client, ca: [...trusted] }) };
  return lastContext.context;
}

async function listDirectory(folder: string): Promise<readonly string[]> {
  try {
    return (await readdir(folder)).sort();
  } catch (error) {
    if (errorCode(error) === 'ENOENT' || errorCode(error) === 'ENOTDIR') return [];
    throw error;
  }
}
