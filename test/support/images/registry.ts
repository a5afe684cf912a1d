import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { assert } from '../../../src/base/index.ts';
import { computeDigest, type Digest } from '../../../src/images/digest.ts';

/**
 * A hook that lets a test override the registry's response. Returning `false` passes the request to the default
 * handler.
 */
export type RequestInterceptor = (request: IncomingMessage, response: ServerResponse) => boolean;

export interface RecordedRequest {
  readonly method: string;
  readonly path: string;
  readonly authorization: string | undefined;
  readonly range: string | undefined;
}

/** An in-memory registry that serves the OCI distribution API on an ephemeral port. */
export class TestRegistry {
  readonly requests: RecordedRequest[] = [];
  intercept: RequestInterceptor = () => false;
  readonly #server: Server;
  readonly #blobs = new Map<string, Buffer>();
  readonly #manifests = new Map<string, { readonly type: string; readonly bytes: Buffer }>();

  private constructor() {
    this.#server = createServer((request, response) => this.handle(request, response));
  }

  static async start(): Promise<TestRegistry> {
    const registry = new TestRegistry();
    await new Promise<void>((resolve) => registry.#server.listen(0, '127.0.0.1', resolve));
    return registry;
  }

  get host(): string {
    const address: AddressInfo | string | null = this.#server.address();
    assert(address !== null && typeof address === 'object', 'the test registry must be listening on a TCP port', {});
    return `127.0.0.1:${address.port}`;
  }

  async stop(): Promise<void> {
    this.#server.closeAllConnections();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  addBlob(bytes: Buffer): Digest {
    const digest = computeDigest(bytes);
    this.#blobs.set(digest, bytes);
    return digest;
  }

  /**
   * Adds a tagged image with these layers. Returns the image ID (the configuration digest), the manifest digest and the
   * manifest.
   */
  addImage(
    tag: string,
    layers: ReadonlyArray<{ readonly blob: Buffer; readonly plain: Buffer }>,
    platform: object = LINUX,
    runConfig: object = {},
  ) {
    const config = Buffer.from(
      JSON.stringify({
        ...platform,
        created: '2024-05-06T07:08:09Z',
        config: { Cmd: ['sh'], Env: ['PATH=/bin'], ...runConfig },
        rootfs: { type: 'layers', diff_ids: layers.map(({ plain }) => computeDigest(plain)) },
        history: layers.map((_, at) => ({ created: '2024-05-06T07:08:09Z', created_by: `step ${at}` })),
      }),
    );
    const manifest = {
      schemaVersion: 2,
      mediaType: 'application/vnd.oci.image.manifest.v1+json',
      config: {
        mediaType: 'application/vnd.oci.image.config.v1+json',
        digest: this.addBlob(config),
        size: config.length,
      },
      layers: layers.map(({ blob }) => ({
        mediaType: 'application/vnd.oci.image.layer.v1.tar+gzip',
        digest: this.addBlob(blob),
        size: blob.length,
      })),
    };
    return { id: computeDigest(config), digest: this.addManifest(tag, manifest), manifest };
  }

  addManifest(tag: string, manifest: { readonly mediaType: string }): Digest {
    const bytes = Buffer.from(JSON.stringify(manifest));
    const digest = computeDigest(bytes);
    for (const name of [tag, digest]) this.#manifests.set(name, { type: manifest.mediaType, bytes });
    return digest;
  }

  /** Responds to a request. An interceptor can call this to continue a request that it has held back. */
  handle(request: IncomingMessage, response: ServerResponse): void {
    const path = request.url ?? '';
    const { authorization, range } = request.headers;
    this.requests.push({ method: request.method ?? '', path, authorization, range });
    if (this.intercept(request, response)) return;
    const [, kind, name = ''] = /^\/v2\/.+\/(manifests|blobs)\/([^/?]+)(?:\?.*)?$/.exec(path) ?? [];
    const manifest = kind === 'manifests' ? this.#manifests.get(name) : undefined;
    const blob = kind === 'blobs' ? this.#blobs.get(name) : undefined;
    if (manifest !== undefined) {
      response.setHeader('content-type', manifest.type);
      response.setHeader('docker-content-digest', computeDigest(manifest.bytes));
      response.setHeader('content-length', manifest.bytes.length);
      response.end(manifest.bytes);
    } else if (blob !== undefined) sendBlob(blob, range, response);
    else sendRegistryError(response, 404, kind === 'blobs' ? 'BLOB_UNKNOWN' : 'MANIFEST_UNKNOWN', 'manifest unknown');
  }
}

export const LINUX = { os: 'linux', architecture: 'amd64' } as const;

/** Sends an error response in the distribution API's format. */
export function sendRegistryError(response: ServerResponse, status: number, code: string, message: string): true {
  response.writeHead(status, { 'content-type': 'application/json' });
  response.end(JSON.stringify({ errors: [{ code, message }] }));
  return true;
}

function sendBlob(blob: Buffer, range: string | undefined, response: ServerResponse): void {
  const start = Number(/^bytes=(\d+)-$/.exec(range ?? '')?.[1] ?? 0);
  if (range !== undefined) {
    response.statusCode = 206;
    response.setHeader('content-range', `bytes ${start}-${blob.length - 1}/${blob.length}`);
  }
  response.setHeader('content-length', blob.length - start);
  response.end(blob.subarray(start));
}
