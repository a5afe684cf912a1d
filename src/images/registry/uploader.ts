import { RucheError } from '../../base/index.ts';
import type { Digest } from '../digest.ts';
import { type BlobInfo, MEDIA_TYPES } from '../documents/manifest.ts';
import { imageError } from '../errors.ts';
import { familiarRepository, type Reference } from '../reference.ts';
import type { ConnectOptions } from './client.ts';
import { errorFromResponse } from './response-errors.ts';
import { type RegistryRequest, RegistrySession } from './session.ts';
import { resolveEndpoints } from './settings.ts';
import { discard, type HttpResponse } from './transport.ts';

/** Writes to one repository. See "Push" in the OCI distribution specification. */
export class RepositoryUploader {
  readonly #session: RegistrySession;
  readonly #reference: Reference;
  readonly #signal: AbortSignal;

  private constructor(session: RegistrySession, reference: Reference, signal: AbortSignal) {
    this.#session = session;
    this.#reference = reference;
    this.#signal = signal;
  }

  /** Finds the registry's endpoint. Where plain HTTP is allowed, it is tried after HTTPS fails to connect. */
  static async connect(reference: Reference, options: ConnectOptions): Promise<RepositoryUploader> {
    let failure: unknown;
    for (const endpoint of resolveEndpoints(reference.domain, { ...options.settings, mirrors: [] })) {
      const session = new RegistrySession(endpoint, reference, { ...options, actions: 'pull,push' });
      const uploader = new RepositoryUploader(session, reference, options.signal);
      try {
        await uploader.#send({ method: 'GET', path: '/v2/' }, [200, 404]);
        return uploader;
      } catch (error) {
        if (!(error instanceof RucheError) || error.code !== 'registry-unreachable') throw error;
        failure = error;
      }
    }
    throw failure;
  }

  async has(digest: Digest): Promise<boolean> {
    return (await this.#send({ method: 'HEAD', path: this.#path(`blobs/${digest}`) }, [200, 404])).status === 200;
  }

  /**
   * Adds a blob to the repository.
   *
   * @param source Another repository of the registry that may have the blob.
   * @param body Reads the blob. It is not called if the registry mounts the blob from `source`.
   */
  async add(
    blob: BlobInfo,
    source: string | undefined,
    body: () => AsyncIterable<Buffer>,
  ): Promise<'mounted' | 'uploaded'> {
    const path = this.#path('blobs/uploads/');
    const mounted = source === undefined ? undefined : await this.#mount(blob.digest, source);
    if (mounted?.status === 201) return 'mounted';
    const location = (mounted ?? (await this.#send({ method: 'POST', path }, [202]))).headers.get('location');
    const { base, isInsecure } = this.#session.endpoint;
    const url = location === undefined ? null : URL.parse(location, base + path);
    const protocols = isInsecure ? ['https:', 'http:'] : ['https:'];
    if (url === null || !protocols.includes(url.protocol))
      throw imageError('registry-response-invalid', { url: base + path, reason: 'it has no HTTPS upload location' });
    url.search += `${url.search === '' ? '' : '&'}digest=${blob.digest}`;
    const headers = { 'content-type': 'application/octet-stream', 'content-length': String(blob.sizeBytes) };
    await this.#send({ method: 'PUT', path: url.href, headers, body }, [201]);
    return 'uploaded';
  }

  async putManifest(tag: string, body: string): Promise<void> {
    const headers = { 'content-type': MEDIA_TYPES.dockerManifest };
    await this.#send({ method: 'PUT', path: this.#path(`manifests/${tag}`), headers, body }, [200, 201]);
  }

  /** Returns `undefined` if the client may not read `source`. With status 202, the registry starts an upload instead. */
  async #mount(mount: Digest, from: string): Promise<HttpResponse | undefined> {
    const path = this.#path(`blobs/uploads/?${new URLSearchParams({ mount, from })}`);
    try {
      return await this.#send({ method: 'POST', path }, [201, 202]);
    } catch (error) {
      if (error instanceof RucheError && ['registry-push-denied', 'registry-unauthorized'].includes(error.code))
        return undefined;
      throw error;
    }
  }

  #path(suffix: string): string {
    return `/v2/${this.#reference.path}/${suffix}`;
  }

  async #send(request: Omit<RegistryRequest, 'signal'>, statuses: readonly number[]): Promise<HttpResponse> {
    const url = new URL(request.path, this.#session.endpoint.base);
    try {
      const response = await this.#session.send({ ...request, signal: this.#signal });
      if (!statuses.includes(response.status)) throw await errorFromResponse(response, url.href, this.#reference);
      await discard(response);
      return response;
    } catch (cause) {
      // These errors are worded for a pull.
      if (!(cause instanceof RucheError)) throw cause;
      const reason = String(cause.params.reason);
      if (cause.code === 'registry-denied')
        throw imageError('registry-push-denied', { repository: familiarRepository(this.#reference), reason });
      if (cause.code === 'registry-manifest-unknown')
        throw imageError('registry-failed', { url: url.origin + url.pathname, status: 404, reason });
      throw cause;
    }
  }
}
