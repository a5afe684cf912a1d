import { createHash, type Hash } from 'node:crypto';
import { type FileHandle, open, rm } from 'node:fs/promises';
import { backoffDelay, type Clock, RucheError, sleep } from '../../base/index.ts';
import { computeDigest, type Digest, isDigest } from '../digest.ts';
import { ACCEPTED_MANIFESTS, type Descriptor, MAX_MANIFEST_BYTES, parseManifest } from '../documents/manifest.ts';
import { imageError } from '../errors.ts';
import { DEFAULT_TAG, type Reference } from '../reference.ts';
import type { BlobStore } from '../store/blobs.ts';
import { explainDiskFull } from '../store/files.ts';
import type { Credentials } from './credentials.ts';
import { type FetchedManifest, ManifestCache } from './manifest-cache.ts';
import { errorFromResponse } from './response-errors.ts';
import { isTemporaryStatus, retryWhileBusy } from './retries.ts';
import { type RegistryRequest, RegistrySession } from './session.ts';
import { type RegistrySettings, resolveEndpoints } from './settings.ts';
import {
  discard,
  type HttpResponse,
  type HttpTransport,
  readBoundedBody,
  redactUrl,
  unreachableRegistry,
} from './transport.ts';

/** Maximum number of consecutive download attempts that receive no data. Any progress resets the count. */
const MAX_ATTEMPTS_WITHOUT_PROGRESS = 5;
/** The backoff between attempts to download a blob. */
const DOWNLOAD_BACKOFF = { initialMs: 500, maxMs: 8000 };

/**
 * Docker Hub counts each `GET` of a manifest toward its limit, and no `HEAD`. All clients of the process share the cache, so each use
 * begins with a `HEAD`, in which the registry checks that client's credentials.
 */
const manifests = new ManifestCache();

/** A client for one repository, bound to the first registry endpoint that served the manifest. */
export class RepositoryClient {
  readonly #session: RegistrySession;
  readonly #reference: Reference;
  readonly #clock: Clock;

  private constructor(session: RegistrySession, reference: Reference, clock: Clock) {
    this.#session = session;
    this.#reference = reference;
    this.#clock = clock;
  }

  /** Finds an endpoint that has the image and fetches its manifest. */
  static connect(
    reference: Reference,
    options: ConnectOptions,
  ): Promise<{ readonly client: RepositoryClient; readonly fetched: FetchedManifest }> {
    return RepositoryClient.#atFirstEndpoint(reference, options, async (client, name) => ({
      client,
      fetched: await client.fetchManifest(name, options.signal),
    }));
  }

  /** Returns the digest of an image's manifest. It fetches the manifest only from a registry that does not name the digest otherwise. */
  static resolve(reference: Reference, options: ConnectOptions): Promise<Digest> {
    const { signal } = options;
    return RepositoryClient.#atFirstEndpoint(reference, options, async (client, name) => {
      const { digest, isBusy } = await client.#headManifest(name, signal);
      return digest ?? (await client.#getManifest(name, !isBusy, signal)).digest;
    });
  }

  /** A mirror is skipped on any error. Where plain HTTP is allowed, it is tried after HTTPS fails to connect. */
  static async #atFirstEndpoint<T>(
    reference: Reference,
    options: ConnectOptions,
    lookUp: (client: RepositoryClient, name: string) => Promise<T>,
  ): Promise<T> {
    const endpoints = resolveEndpoints(reference.domain, options.settings);
    let failure: unknown;
    for (const endpoint of endpoints) {
      // Credentials belong to the registry in the image name and must not be sent to its mirrors.
      const credentials = endpoint.isMirror ? {} : options.credentials;
      const session = new RegistrySession(endpoint, reference, { ...options, credentials });
      const client = new RepositoryClient(session, reference, options.clock);
      try {
        return await lookUp(client, reference.digest ?? reference.tag ?? DEFAULT_TAG);
      } catch (error) {
        options.signal.throwIfAborted();
        const isUnreachable = error instanceof RucheError && error.code === 'registry-unreachable';
        if (!endpoint.isMirror && !isUnreachable) throw error;
        failure = error;
      }
    }
    throw failure;
  }

  /** Returns a manifest by tag or digest. It is verified against the requested or the reported digest. */
  async fetchManifest(name: string, signal: AbortSignal): Promise<FetchedManifest> {
    if (isDigest(name) && manifests.get(this.#manifestUrl(name)) === undefined)
      return await this.#getManifest(name, true, signal);
    const { digest, isBusy } = await this.#headManifest(name, signal);
    const cached = digest && manifests.get(this.#manifestUrl(digest));
    return cached ?? (await this.#getManifest(digest ?? name, !isBusy, signal));
  }

  #manifestUrl(name: string): string {
    return `${this.#session.endpoint.base}/v2/${this.#reference.path}/manifests/${name}`;
  }

  /** Without a digest, a `GET` must follow, because only its response has the registry's error message. */
  async #headManifest(name: string, signal: AbortSignal): Promise<ManifestHead> {
    const response = await this.#requestManifest('HEAD', name, true, signal);
    await discard(response);
    if (response.status !== 200) return { digest: undefined, isBusy: isTemporaryStatus(response.status) };
    const digest = isDigest(name) ? name : (response.headers.get('docker-content-digest') ?? '');
    return { digest: isDigest(digest) ? digest : undefined, isBusy: false };
  }

  async #getManifest(name: string, mayRetry: boolean, signal: AbortSignal): Promise<FetchedManifest> {
    const response = await this.#requestManifest('GET', name, mayRetry, signal);
    const url = this.#manifestUrl(name);
    if (response.status !== 200) throw await errorFromResponse(response, url, this.#reference);
    const contentType = response.headers.get('content-type') ?? '';
    const bytes = await readBoundedBody(response, MAX_MANIFEST_BYTES, url);
    const digest = computeDigest(bytes);
    const expected = isDigest(name) ? name : response.headers.get('docker-content-digest');
    if (expected !== undefined && isDigest(expected) && expected !== digest) {
      throw imageError('image-digest-mismatch', { what: 'manifest', expected, actual: digest });
    }
    const fetched = { manifest: parseManifest(bytes, contentType), digest, sizeBytes: bytes.length };
    manifests.add(this.#manifestUrl(digest), fetched);
    return fetched;
  }

  #requestManifest(
    method: 'GET' | 'HEAD',
    name: string,
    mayRetry: boolean,
    signal: AbortSignal,
  ): Promise<HttpResponse> {
    const headers = { accept: ACCEPTED_MANIFESTS.join(', ') };
    const request = { method, path: `/v2/${this.#reference.path}/manifests/${name}`, headers, signal };
    // Asking the next endpoint is faster than waiting for a mirror.
    return mayRetry && !this.#session.endpoint.isMirror ? this.#sendWithRetries(request) : this.#session.send(request);
  }

  #sendWithRetries(request: RegistryRequest): Promise<HttpResponse> {
    return retryWhileBusy(() => this.#session.send(request), this.#clock, request.signal);
  }

  /** Fetches a small blob, such as an image config, into memory. */
  async fetchDocument(blob: Descriptor, maxBytes: number, signal: AbortSignal): Promise<Buffer> {
    const path = `/v2/${this.#reference.path}/blobs/${blob.digest}`;
    const url = this.#session.endpoint.base + path;
    const response = await this.#sendWithRetries({ method: 'GET', path, signal });
    if (response.status !== 200) throw await errorFromResponse(response, url, this.#reference);
    const bytes = await readBoundedBody(response, maxBytes, url);
    const actual = computeDigest(bytes);
    if (actual !== blob.digest) {
      throw imageError('image-digest-mismatch', { what: 'image config', expected: blob.digest, actual });
    }
    return bytes;
  }

  /** Downloads a blob into the store and verifies its size and digest. Resumes if the connection breaks. */
  async download(blob: Descriptor, store: BlobStore, options: DownloadOptions): Promise<void> {
    const path = store.temporaryPath();
    try {
      const file = await open(path, 'wx', 0o600);
      try {
        const actual = await this.#receive(blob, file, options);
        options.onVerify?.();
        if (actual !== blob.digest) {
          throw imageError('image-digest-mismatch', { what: 'filesystem layer', expected: blob.digest, actual });
        }
      } finally {
        await file.close();
      }
      await store.commit(path, blob.digest, blob.sizeBytes);
    } catch (error) {
      await rm(path, { force: true });
      throw explainDiskFull(error, store.directory);
    }
  }

  async #receive(blob: Descriptor, file: FileHandle, options: DownloadOptions): Promise<Digest> {
    const progress: DownloadState = { hash: createHash('sha256'), sizeBytes: 0 };
    for (let stalledAttempts = 0; ;) {
      const before = progress.sizeBytes;
      try {
        await this.#receiveOnce(blob, file, progress, options);
        return `sha256:${progress.hash.digest('hex')}` as Digest;
      } catch (error) {
        options.signal.throwIfAborted();
        stalledAttempts = progress.sizeBytes > before ? 0 : stalledAttempts + 1;
        if (!isBrokenTransfer(error) || stalledAttempts >= MAX_ATTEMPTS_WITHOUT_PROGRESS) throw error;
        await sleep(this.#clock, backoffDelay(DOWNLOAD_BACKOFF, stalledAttempts), options.signal);
        options.signal.throwIfAborted();
      }
    }
  }

  async #receiveOnce(
    blob: Descriptor,
    file: FileHandle,
    progress: DownloadState,
    options: DownloadOptions,
  ): Promise<void> {
    const path = `/v2/${this.#reference.path}/blobs/${blob.digest}`;
    const url = this.#session.endpoint.base + path;
    const headers: Record<string, string> = progress.sizeBytes === 0 ? {} : { range: `bytes=${progress.sizeBytes}-` };
    const response = await this.#sendWithRetries({ method: 'GET', path, headers, signal: options.signal });
    if (response.status !== 200 && response.status !== 206)
      throw await errorFromResponse(response, url, this.#reference);
    if (!resumesAtOffset(response, progress)) {
      progress.hash = createHash('sha256');
      progress.sizeBytes = 0;
      await file.truncate(0);
    }
    try {
      for await (const chunk of response.body as AsyncIterable<Buffer>) {
        if (progress.sizeBytes + chunk.length > blob.sizeBytes) throw oversizedBlobError(url, blob);
        await file.write(chunk, 0, chunk.length, progress.sizeBytes);
        progress.hash.update(chunk);
        progress.sizeBytes += chunk.length;
        options.onBytes?.(progress.sizeBytes);
      }
    } catch (error) {
      throw error instanceof RucheError || isDiskError(error) ? error : unreachableRegistry('GET', url, error);
    } finally {
      response.body.destroy();
    }
    if (progress.sizeBytes < blob.sizeBytes) throw unreachableRegistry('GET', url, new Error('unexpected EOF'));
  }
}

export interface ConnectOptions {
  readonly settings: RegistrySettings;
  readonly transport: HttpTransport;
  readonly credentials: Credentials;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

export interface DownloadOptions {
  readonly signal: AbortSignal;
  /** Called with the number of bytes received so far. */
  readonly onBytes?: (sizeBytes: number) => void;
  readonly onVerify?: () => void;
}

interface ManifestHead {
  readonly digest: Digest | undefined;
  /** Whether the registry was still busy after the last retry. */
  readonly isBusy: boolean;
}

interface DownloadState {
  hash: Hash;
  sizeBytes: number;
}

/** Reports whether the response continues the partial file. A server without range support starts over. */
function resumesAtOffset(response: HttpResponse, progress: DownloadState): boolean {
  if (response.status === 200) return progress.sizeBytes === 0;
  const start = /^bytes (\d+)-/.exec(response.headers.get('content-range') ?? '')?.[1];
  if (Number(start) === progress.sizeBytes) return true;
  throw imageError('registry-response-invalid', {
    url: 'the registry',
    reason: 'it sent a different byte range than was requested',
  });
}

/** Reports whether a transfer that failed with this error may succeed if it is repeated. */
export function isRetryable(error: unknown): boolean {
  if (!(error instanceof RucheError)) return false;
  if (error.code === 'registry-failed') return isTemporaryStatus(Number(error.params.status));
  return error.code === 'registry-rate-limited' || isBrokenTransfer(error);
}

function isBrokenTransfer(error: unknown): boolean {
  if (!(error instanceof RucheError)) return false;
  return (
    error.code === 'registry-unreachable' ||
    (error.code === 'registry-response-invalid' && error.params.isFinal !== true)
  );
}

function oversizedBlobError(url: string, blob: Descriptor): RucheError {
  const reason = `the blob is larger than the ${blob.sizeBytes} bytes declared in its manifest`;
  return imageError('registry-response-invalid', { url: redactUrl(url), reason, isFinal: true });
}

function isDiskError(error: unknown): boolean {
  return (
    error instanceof Error &&
    'syscall' in error &&
    error.syscall === 'write' &&
    'code' in error &&
    error.code !== 'EPIPE'
  );
}
