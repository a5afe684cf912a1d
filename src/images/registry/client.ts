import { createHash, type Hash } from 'node:crypto';
import { type FileHandle, open, rm } from 'node:fs/promises';
import { backoffDelay, type Clock, RucheError, sleep } from '../../base/index.ts';
import { computeDigest, type Digest, isDigest } from '../digest.ts';
import {
  ACCEPTED_MANIFESTS,
  type Descriptor,
  MAX_MANIFEST_BYTES,
  type Manifest,
  parseManifest,
} from '../documents/manifest.ts';
import { imageError } from '../errors.ts';
import { DEFAULT_TAG, type Reference } from '../reference.ts';
import type { BlobStore } from '../store/blobs.ts';
import { explainDiskFull } from '../store/files.ts';
import type { Credentials } from './credentials.ts';
import { errorFromResponse } from './response-errors.ts';
import { RegistrySession } from './session.ts';
import { type RegistrySettings, resolveEndpoints } from './settings.ts';
import { type HttpResponse, type HttpTransport, readBoundedBody, redactUrl, unreachableRegistry } from './transport.ts';

/** Maximum number of consecutive download attempts that receive no data. Any progress resets the count. */
const MAX_ATTEMPTS_WITHOUT_PROGRESS = 5;
/** The backoff between attempts to download a blob. */
const DOWNLOAD_BACKOFF = { initialMs: 500, maxMs: 8000 };

export interface FetchedManifest {
  readonly manifest: Manifest;
  readonly digest: Digest;
  readonly sizeBytes: number;
}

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

  /**
   * Finds an endpoint that has the image and fetches its manifest. A mirror is skipped on any error. Where plain HTTP
   * is allowed, it is tried after HTTPS fails to connect.
   */
  static async connect(
    reference: Reference,
    options: ConnectOptions,
  ): Promise<{ readonly client: RepositoryClient; readonly fetched: FetchedManifest }> {
    const endpoints = resolveEndpoints(reference.domain, options.settings);
    let failure: unknown;
    for (const endpoint of endpoints) {
      // Credentials belong to the registry in the image name and must not be sent to its mirrors.
      const credentials = endpoint.isMirror ? {} : options.credentials;
      const session = new RegistrySession(endpoint, reference, { ...options, credentials });
      const client = new RepositoryClient(session, reference, options.clock);
      try {
        const name = reference.digest ?? reference.tag ?? DEFAULT_TAG;
        return { client, fetched: await client.fetchManifest(name, options.signal) };
      } catch (error) {
        options.signal.throwIfAborted();
        const isUnreachable = error instanceof RucheError && error.code === 'registry-unreachable';
        if (!endpoint.isMirror && !isUnreachable) throw error;
        failure = error;
      }
    }
    throw failure;
  }

  /** Fetches a manifest by tag or digest, and verifies it against the requested or the reported digest. */
  async fetchManifest(name: string, signal: AbortSignal): Promise<FetchedManifest> {
    const path = `/v2/${this.#reference.path}/manifests/${name}`;
    const response = await this.#session.send({
      method: 'GET',
      path,
      headers: { accept: ACCEPTED_MANIFESTS.join(', ') },
      signal,
    });
    const url = this.#session.endpoint.base + path;
    if (response.status !== 200) throw await errorFromResponse(response, url, this.#reference);
    const contentType = response.headers.get('content-type') ?? '';
    const bytes = await readBoundedBody(response, MAX_MANIFEST_BYTES, url);
    const digest = computeDigest(bytes);
    const expected = isDigest(name) ? name : response.headers.get('docker-content-digest');
    if (expected !== undefined && isDigest(expected) && expected !== digest) {
      throw imageError('image-digest-mismatch', { what: 'manifest', expected, actual: digest });
    }
    return { manifest: parseManifest(bytes, contentType), digest, sizeBytes: bytes.length };
  }

  /** Fetches a small blob, such as an image config, into memory. */
  async fetchDocument(blob: Descriptor, maxBytes: number, signal: AbortSignal): Promise<Buffer> {
    const path = `/v2/${this.#reference.path}/blobs/${blob.digest}`;
    const url = this.#session.endpoint.base + path;
    const response = await this.#session.send({ method: 'GET', path, signal });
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
        if (!isRetryable(error) || stalledAttempts >= MAX_ATTEMPTS_WITHOUT_PROGRESS) throw error;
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
    const response = await this.#session.send({ method: 'GET', path, headers, signal: options.signal });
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
  if (error.code === 'registry-failed') return Number(error.params.status) >= 500;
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
