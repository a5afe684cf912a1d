// @slow

import { readdir, readFile } from 'node:fs/promises';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { join } from 'node:path';
import { zstdCompressSync } from 'node:zlib';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { buildArchive, member } from '../../../test/support/images/archive.ts';
import { LINUX, sendRegistryError, TestRegistry } from '../../../test/support/images/registry.ts';
import {
  buildLayer,
  largeLayer,
  NO_REGISTRIES,
  neverAborted,
  type TestStore,
  testStore,
} from '../../../test/support/images/store.ts';
import { RucheError } from '../../base/index.ts';
import { computeDigest } from '../digest.ts';
import type { Images } from '../images.ts';
import type { PullProgress } from '../pull-options.ts';
import { MAX_RETRY_WAIT_MS } from './retries.ts';

let registry: TestRegistry;
let store: TestStore;
let images: Images;
let progress: PullProgress[];

beforeEach(async () => {
  registry = await TestRegistry.start();
  store = await testStore();
  images = await store.open();
  progress = [];
});
afterEach(async () => {
  await images.close();
  await registry.stop();
  await store.remove();
});

const pull = (name: string, options: { auth?: object; platform?: string; signal?: AbortSignal } = {}) =>
  images.pull(`${registry.host}/${name}`, {
    signal: options.signal ?? neverAborted,
    onProgress: (line) => progress.push(line),
    ...(options.auth === undefined
      ? {}
      : { credentials: { RegistryAuth: Buffer.from(JSON.stringify(options.auth)).toString('base64url') } }),
    ...(options.platform === undefined ? {} : { platform: options.platform }),
  });
const blobRequests = (digest: string) => registry.requests.filter(({ path }) => path.endsWith(digest));
const readLayerFile = async (name: string, file: string) =>
  await readFile(join((await images.resolve(`${registry.host}/${name}`))?.layers[0] ?? '', file), 'utf8');
const isBlob = (request: IncomingMessage) => request.url?.includes('/blobs/') === true;

describe('pulling an image', () => {
  test("stores its layers in order, names it by tag and digest, and reports Docker's progress messages", async () => {
    const bottom = buildLayer([member('bottom')]);
    const plain = buildArchive([member('top')]);
    const { id, digest } = registry.addImage('v1', [bottom, { plain, blob: zstdCompressSync(plain) }]);
    const image = await pull('app:v1');
    expect(image).toMatchObject({
      id,
      repoDigests: [`${registry.host}/app@${digest}`],
      config: { Cmd: ['sh'], Env: ['PATH=/bin'] },
    });
    expect(await Promise.all(image.layers.map((layer) => readdir(layer)))).toEqual([['top'], ['bottom']]);
    const short = computeDigest(bottom.blob).slice(7, 19);
    expect(progress[0]).toEqual({ status: 'Pulling from app', id: 'v1' });
    expect(progress.filter((line) => line.id === short).map((line) => line.status)).toEqual([
      'Pulling fs layer',
      'Downloading',
      'Verifying Checksum',
      'Download complete',
      'Extracting',
      'Pull complete',
    ]);
    expect(progress.slice(-2)).toEqual([
      { status: `Digest: ${digest}` },
      { status: `Status: Downloaded newer image for ${registry.host}/app:v1` },
    ]);
    expect((await images.resolve(`${registry.host}/app@${digest}`))?.id).toBe(id);
  });

  test("records a time for each name, which only a user's pull or tag of that name changes", async () => {
    registry.addImage('v1', [buildLayer([member('file')])]);
    const name = `${registry.host}/app:v1`;
    await pull('app:v1');
    expect(images.describeName(name)?.namedAt).toBeUndefined();
    await images.tag(name, 'other:1');
    expect([images.describeName(name)?.namedAt, images.describeName('other:1')?.namedAt]).toEqual([
      undefined,
      expect.any(String),
    ]);
    await images.pull(name, { signal: neverAborted, isByUser: true });
    const pulledAt = images.describeName(name)?.namedAt;
    expect(pulledAt).toEqual(expect.any(String));
    await pull('app:v1');
    await images.tag(name, 'other:2');
    await images.close();
    images = await store.open();
    expect(images.describeName(name)?.namedAt).toBe(pulledAt);
  });

  test('does not download an image that is already present', async () => {
    const layer = buildLayer([member('a')]);
    registry.addImage('v1', [layer]);
    await pull('app:v1');
    registry.requests.length = 0;
    await pull('app:v1');
    expect(registry.requests).toMatchObject([{ method: 'HEAD', path: '/v2/app/manifests/v1' }]);
    expect(progress.at(-1)?.status).toBe(`Status: Image is up to date for ${registry.host}/app:v1`);
    expect(progress.at(-3)).toMatchObject({ status: 'Already exists' });
  });

  test('a registry cannot claim an image of the store by its ID alone', async () => {
    const { id } = registry.addImage('v1', [buildLayer([member('private')])]);
    await pull('private:v1');
    registry.intercept = (request, response) =>
      request.url?.includes('/blobs/') === true && sendRegistryError(response, 404, 'BLOB_UNKNOWN', 'no such blob');
    await expect(pull('thief:v1')).rejects.toThrow('no such blob');
    expect(images.inspect(id).RepoTags).toEqual([`${registry.host}/private:v1`]);
  });

  test('reports a newer image when the name is new or has moved, even if the layers are present', async () => {
    const layer = buildLayer([member('a')]);
    registry.addImage('v1', [layer]);
    registry.addImage('v2', [layer]);
    await pull('app:v1');
    await pull('app:v2');
    expect(progress.at(-3)).toMatchObject({ status: 'Already exists' });
    expect(progress.at(-1)?.status).toBe(`Status: Downloaded newer image for ${registry.host}/app:v2`);
    await images.tag(`${registry.host}/app:v2`, `${registry.host}/app:v3`);
    registry.addImage('v3', [buildLayer([member('b')])]);
    await pull('app:v3');
    expect(progress.at(-1)?.status).toBe(`Status: Downloaded newer image for ${registry.host}/app:v3`);
    await pull('app:v3');
    expect(progress.at(-1)?.status).toBe(`Status: Image is up to date for ${registry.host}/app:v3`);
  });

  test('verifies a pull by digest and adds no tag', async () => {
    const { digest, id } = registry.addImage('v1', [buildLayer([member('a')])]);
    await pull(`app@${digest}`);
    expect(images.inspect(id)).toMatchObject({ RepoTags: [], RepoDigests: [`${registry.host}/app@${digest}`] });
    registry.intercept = (_request, response) => {
      response.setHeader('content-type', 'application/vnd.oci.image.manifest.v1+json');
      response.end('{"schemaVersion":2}');
      return true;
    };
    await expect(pull(`other@${digest}`)).rejects.toMatchObject({ code: 'image-digest-mismatch' });
  });

  test('selects the requested platform from a multi-platform image', async () => {
    const entry = (tag: string, platform: object) => ({
      mediaType: 'application/vnd.oci.image.manifest.v1+json',
      digest: registry.addImage(tag, [buildLayer([member(tag)])], platform).digest,
      size: 1,
      platform,
    });
    const manifests = [
      entry('arm', { os: 'linux', architecture: 'arm', variant: 'v7' }),
      entry('amd', LINUX),
      entry('six', { os: 'linux', architecture: 'arm', variant: 'v6' }),
    ];
    const digest = registry.addManifest('multi', {
      mediaType: 'application/vnd.oci.image.index.v1+json',
      ...{ schemaVersion: 2, manifests },
    });
    await pull('app:multi', { platform: 'linux/arm/v6' });
    expect(await readLayerFile('app:multi', 'six')).toBe('x');
    await pull('app:multi', { platform: 'arm64' });
    expect(await readLayerFile('app:multi', 'arm')).toBe('x');
    await pull('app:multi', { platform: 'x86_64' });
    expect(images.inspect(`${registry.host}/app:multi`).RepoDigests).toEqual([`${registry.host}/app@${digest}`]);
    await expect(pull('app:multi', { platform: 'linux/s390x' })).rejects.toThrow(
      'no matching manifest for linux/s390x in the manifest list entries',
    );
    const { Descriptor, Platforms } = await images.distribution(`${registry.host}/app:multi`, { signal: neverAborted });
    expect(Descriptor).toMatchObject({ digest, mediaType: 'application/vnd.oci.image.index.v1+json' });
    expect(Platforms).toHaveLength(3);
  });

  test('downloads a layer once for concurrent pulls', async () => {
    const layer = largeLayer(200_000);
    registry.addImage('v1', [layer]);
    const pulled = await Promise.all(Array.from({ length: 8 }, () => pull('app:v1')));
    expect(new Set(pulled.map(({ id }) => id)).size).toBe(1);
    expect(blobRequests(computeDigest(layer.blob))).toHaveLength(1);
    expect(await readdir(join(store.directory, 'l'))).toHaveLength(1);
  });
});

describe('registry connections', () => {
  test('resumes a broken download at the last offset', async () => {
    const layer = largeLayer(300_000);
    registry.addImage('v1', [layer]);
    let breaks = 3;
    registry.intercept = (request, response) => {
      if (!request.url?.endsWith(computeDigest(layer.blob)) || breaks-- <= 0) return false;
      const start = Number(/=(\d+)-/.exec(request.headers.range ?? '')?.[1] ?? 0);
      if (start > 0)
        response.writeHead(206, { 'content-range': `bytes ${start}-${layer.blob.length - 1}/${layer.blob.length}` });
      response.write(layer.blob.subarray(start, start + 50_000), () => response.destroy());
      return true;
    };
    await pull('app:v1');
    const ranges = blobRequests(computeDigest(layer.blob)).map(({ range }) => range);
    expect(ranges).toEqual([undefined, 'bytes=50000-', 'bytes=100000-', 'bytes=150000-']);
  });

  test('restarts the download if the server does not support ranges', async () => {
    const layer = largeLayer(100_000);
    registry.addImage('v1', [layer]);
    let requests = 0;
    registry.intercept = (request, response) => {
      if (!request.url?.endsWith(computeDigest(layer.blob))) return false;
      if (++requests === 1) response.write(layer.blob.subarray(0, 30_000), () => response.destroy());
      else response.end(layer.blob);
      return true;
    };
    await pull('app:v1');
    expect(requests).toBe(2);
  });

  test('gives up on a layer that the registry keeps refusing', async () => {
    registry.addImage('v1', [largeLayer(1000)]);
    registry.intercept = (request, response) => {
      if (!isBlob(request) || request.url?.endsWith(configOf()) === true) return false;
      return sendRegistryError(response, 503, 'UNAVAILABLE', 'maintenance');
    };
    const configOf = () => registry.requests.find(isBlobPath)?.path.split('/').at(-1) ?? '';
    const isBlobPath = ({ path }: { path: string }) => path.includes('/blobs/');
    await expect(pull('app:v1')).rejects.toMatchObject({
      code: 'registry-failed',
      message: expect.stringContaining('503'),
    });
    expect(store.clock.waits.length).toBeGreaterThan(2);
    expect(store.clock.waits.reduce((sum, ms) => sum + ms)).toBeLessThanOrEqual(MAX_RETRY_WAIT_MS);
    expect(await readdir(join(store.directory, 'tmp'))).toEqual([]);
  });

  test('times out on a stalled connection', async () => {
    images = await store.open({ timeouts: { connectMs: 1000, headersMs: 100, idleMs: 100 } });
    registry.intercept = () => true;
    await expect(pull('app:v1')).rejects.toThrow(
      /^Head "http.*\/v2\/app\/manifests\/v1": timeout awaiting response headers$/,
    );
  });

  test('aborts immediately when canceled and leaves no partial files', async () => {
    const layer = largeLayer(100_000);
    registry.addImage('v1', [layer]);
    const stop = new AbortController();
    registry.intercept = (request, response) => {
      if (!request.url?.endsWith(computeDigest(layer.blob))) return false;
      response.write(layer.blob.subarray(0, 10), () => stop.abort(new Error('stop requested')));
      return true;
    };
    await expect(pull('app:v1', { signal: stop.signal })).rejects.toThrow('stop requested');
    expect(await readdir(join(store.directory, 'tmp'))).toEqual([]);
    expect(images.list()).toEqual([]);
    registry.intercept = () => false;
    await pull('app:v1');
  });

  test("reports a refused connection with Docker's message", async () => {
    const { host } = registry;
    await registry.stop();
    registry = await TestRegistry.start();
    await expect(images.pull(`${host}/app:v1`, { signal: neverAborted })).rejects.toMatchObject({
      code: 'registry-unreachable',
      message: `Head "http://${host}/v2/app/manifests/v1": dial tcp ${host}: connect: connection refused`,
    });
  });
});

describe('a truncated source', () => {
  const expectNothingStored = async () => {
    expect(images.list()).toEqual([]);
    expect(await readdir(join(store.directory, 'tmp'))).toEqual([]);
    expect(JSON.stringify(progress)).not.toContain('Status:');
  };

  test.each([
    ['ends as if it were complete', (response: ServerResponse, part: Buffer) => response.end(part)],
    ['breaks off', (response: ServerResponse, part: Buffer) => response.write(part, () => response.destroy())],
  ])('fails the pull if every download of a layer %s', async (_name, send) => {
    const layer = largeLayer(100_000);
    registry.addImage('v1', [buildLayer([member('bottom')]), layer]);
    registry.intercept = (request, response) => {
      if (!request.url?.endsWith(computeDigest(layer.blob))) return false;
      send(response, layer.blob.subarray(0, 30_000));
      return true;
    };
    await expect(pull('app:v1')).rejects.toBeInstanceOf(RucheError);
    await expectNothingStored();
    registry.intercept = () => false;
    await pull('app:v1');
    expect(images.list()).toHaveLength(1);
  });

  test.each(['/manifests/', '/blobs/'])('fails the pull if a document below %s breaks off', async (path) => {
    registry.addImage('v1', [buildLayer([member('file')])]);
    registry.intercept = (request, response) => {
      if (!request.url?.includes(path)) return false;
      response.write('{"schemaVersion":', () => response.destroy());
      return true;
    };
    await expect(pull('app:v1')).rejects.toBeInstanceOf(RucheError);
    await expectNothingStored();
  });

  test('fails the pull of a layer that was pushed incompletely, although its digests match', async () => {
    const { plain, blob } = largeLayer(100_000);
    const cutArchive = plain.subarray(0, 50_000);
    registry.addImage('archive', [{ plain: cutArchive, blob: cutArchive }]);
    registry.addImage('checksum', [{ plain, blob: blob.subarray(0, -4) }]);
    for (const tag of ['archive', 'checksum'])
      await expect(pull(`app:${tag}`)).rejects.toThrow(/unexpected (EOF|end)/i);
    await expectNothingStored();
  });
});

describe('invalid content', () => {
  test('rejects and discards a layer with the wrong digest', async () => {
    const layer = buildLayer([member('a')]);
    registry.addImage('v1', [layer]);
    registry.intercept = (request, response) => {
      if (!request.url?.endsWith(computeDigest(layer.blob))) return false;
      response.end(Buffer.alloc(layer.blob.length));
      return true;
    };
    await expect(pull('app:v1')).rejects.toThrow(
      `filesystem layer verification failed for digest ${computeDigest(layer.blob)}`,
    );
    await images.collectGarbage();
    expect(await readdir(join(store.directory, 'blobs/sha256'))).toEqual([]);
  });

  test('stops downloading a blob that exceeds its declared size', async () => {
    const layer = buildLayer([member('a')]);
    registry.addImage('v1', [layer]);
    registry.intercept = (request, response) => {
      if (!request.url?.endsWith(computeDigest(layer.blob))) return false;
      response.end(Buffer.concat([layer.blob, Buffer.alloc(1_000_000)]));
      return true;
    };
    await expect(pull('app:v1')).rejects.toThrow('the blob is larger than the');
  });

  test('rejects a layer whose uncompressed digest does not match the config', async () => {
    const { blob } = buildLayer([member('a')]);
    registry.addImage('v1', [{ blob, plain: buildArchive([member('b')]) }]);
    await expect(pull('app:v1')).rejects.toThrow('layer content verification failed');
    expect(await readdir(join(store.directory, 'l'))).toEqual([]);
  });

  test('rejects a malicious layer', async () => {
    registry.addImage('v1', [buildLayer([member('ok')]), buildLayer([member('../../../etc/cron.d/x')])]);
    await expect(pull('app:v1')).rejects.toMatchObject({ code: 'image-layer-unsafe' });
    await images.collectGarbage();
    expect(await readdir(join(store.directory, 'l'))).toEqual([]);
  });

  test.each<[string, object, string]>([
    [
      'an artifact',
      {
        mediaType: 'application/vnd.oci.image.manifest.v1+json',
        config: { mediaType: 'application/vnd.cncf.helm.config.v1+json', digest: computeDigest('x'), size: 1 },
        layers: [],
      },
      'not a container image',
    ],
    [
      'both an image and an index',
      { mediaType: 'application/vnd.oci.image.manifest.v1+json', config: {}, manifests: [] },
      'both an image and an index',
    ],
    ['of an unknown type', { mediaType: 'text/html' }, 'unknown media type'],
  ])('rejects a manifest that is %s', async (_case, manifest, message) => {
    registry.addManifest('v1', { mediaType: '', ...manifest });
    await expect(pull('app:v1')).rejects.toThrow(message);
  });
});

describe('authorization', () => {
  const auth = { username: 'bee', password: 'honey' };
  const basic = `Basic ${Buffer.from('bee:honey').toString('base64')}`;

  /** Requires a bearer token, and issues one to clients that send the right password. */
  function tokenServer(request: IncomingMessage, response: ServerResponse): boolean {
    if (request.url?.startsWith('/token') === true) {
      if (request.headers.authorization !== basic) return sendRegistryError(response, 401, 'UNAUTHORIZED', 'wrong');
      response.end(JSON.stringify({ token: 'T1', expires_in: 300 }));
      return true;
    }
    if (request.headers.authorization === 'Bearer T1') return false;
    response.setHeader(
      'www-authenticate',
      `Bearer realm="http://${registry.host}/token",service="hive",scope="repository:app:pull"`,
    );
    return sendRegistryError(response, 401, 'UNAUTHORIZED', 'authentication required');
  }

  test('fetches a bearer token once with the credentials and reuses it', async () => {
    registry.addImage('v1', [buildLayer([member('a')])]);
    registry.intercept = tokenServer;
    await pull('app:v1', { auth });
    const tokens = registry.requests.filter(({ path }) => path.startsWith('/token'));
    expect(tokens.map(({ path }) => path)).toEqual(['/token?service=hive&scope=repository%3Aapp%3Apull&account=bee']);
    await expect(pull('app:v1', { auth: { ...auth, password: 'no' } })).rejects.toMatchObject({
      code: 'registry-unauthorized',
    });
  });

  const denied = () =>
    `pull access denied for ${registry.host}/app, repository does not exist or may require 'docker login': denied: `;
  const access = 'requested access to the resource is denied';
  const respondWith = (status: number, body: object) => (request: IncomingMessage, response: ServerResponse) => {
    if (request.url?.startsWith('/token') !== true) return tokenServer(request, response);
    response.writeHead(status, { 'content-type': 'application/json' });
    response.end(JSON.stringify(body));
    return true;
  };
  const errors = (code: string, message: string) => ({ errors: [{ code, message }] });

  test.each<[string, number, object, string]>([
    ['401', 401, errors('UNAUTHORIZED', 'authentication required'), access],
    ["401 in Docker Hub's format", 401, { details: 'incorrect username or password' }, access],
    ['403', 403, {}, access],
    ['403 with a custom message', 403, errors('DENIED', 'for bees only'), 'for bees only'],
  ])('reports access denied as a 404 when the token server returns %s to an anonymous client', async (...args) => {
    const [, status, body, reason] = args;
    registry.intercept = respondWith(status, body);
    await expect(pull('app:v1')).rejects.toMatchObject({ kind: 'notFound', message: denied() + reason });
    const named = { auth: { username: 'bee' } };
    await expect(pull('app:v1', named)).rejects.toMatchObject({ kind: 'notFound', message: denied() + reason });
  });

  test.each<[number, object, string, () => string]>([
    [401, errors('UNAUTHORIZED', 'no such bee'), 'unauthorized', () => 'unauthorized: no such bee'],
    [401, { details: 'your account is locked' }, 'unauthorized', () => 'unauthorized: your account is locked'],
    [401, {}, 'unauthorized', () => 'unauthorized: incorrect username or password'],
    [403, errors('DENIED', 'for bees only'), 'notFound', () => `${denied()}for bees only`],
  ])(
    "passes on the token server's %i response to a client with credentials: %o",
    async (status, body, kind, message) => {
      registry.intercept = respondWith(status, body);
      await expect(pull('app:v1', { auth })).rejects.toMatchObject({ kind, message: message() });
    },
  );

  test('reports access denied for a token with insufficient scope', async () => {
    registry.intercept = (request, response) => {
      if (request.headers.authorization !== 'Bearer T0') {
        if (request.url?.startsWith('/token') !== true) return tokenServer(request, response);
        response.end(JSON.stringify({ token: 'T0' }));
        return true;
      }
      response.setHeader('www-authenticate', `Bearer realm="http://${registry.host}/token",error="insufficient_scope"`);
      return sendRegistryError(response, 401, 'UNAUTHORIZED', 'authentication required');
    };
    await expect(pull('app:v1')).rejects.toMatchObject({ kind: 'notFound', message: denied() + access });
  });

  test('exchanges an identity token at the token server', async () => {
    registry.addImage('v1', [buildLayer([member('a')])]);
    registry.intercept = (request, response) => {
      if (request.url?.startsWith('/token') !== true) return tokenServer(request, response);
      expect(request.method).toBe('POST');
      response.end(JSON.stringify({ access_token: 'T1' }));
      return true;
    };
    await pull('app:v1', { auth: { identitytoken: 'long-lived' } });
  });

  test('supports basic authentication', async () => {
    registry.addImage('v1', [buildLayer([member('a')])]);
    registry.intercept = (request, response) => {
      if (request.headers.authorization === basic) return false;
      response.setHeader('www-authenticate', 'Basic realm="hive"');
      return sendRegistryError(response, 401, 'UNAUTHORIZED', 'authentication required');
    };
    await pull('app:v1', { auth: { auth: Buffer.from('bee:honey').toString('base64') } });
    await expect(pull('app:v1')).rejects.toThrow(
      `pull access denied for ${registry.host}/app, repository does not exist or may require 'docker login': unauthorized: authentication required`,
    );
  });

  test('does not forward credentials on a redirect to another host', async () => {
    await images.close();
    images = await store.open({ registries: { ...NO_REGISTRIES, allowedAddresses: ['127.0.0.0/8'] } });
    const layer = buildLayer([member('a')]);
    registry.addImage('v1', [layer]);
    const otherRegistry = await TestRegistry.start();
    try {
      otherRegistry.addBlob(layer.blob);
      registry.intercept = (request, response) => {
        if (tokenServer(request, response)) return true;
        if (!request.url?.endsWith(computeDigest(layer.blob))) return false;
        response.writeHead(307, { location: `http://${otherRegistry.host}${request.url}?signature=secret` });
        response.end();
        return true;
      };
      await pull('app:v1', { auth });
      expect(otherRegistry.requests).toMatchObject([{ authorization: undefined }]);
    } finally {
      await otherRegistry.stop();
    }
  });
});

describe("reports the registry's error message", () => {
  test.each<[number, string, string, string]>([
    [
      429,
      'TOOMANYREQUESTS',
      'You have reached your pull rate limit.',
      'toomanyrequests: You have reached your pull rate limit.',
    ],
    [
      403,
      'DENIED',
      'requested access to the resource is denied',
      "may require 'docker login': denied: requested access to the resource is denied",
    ],
    [404, 'MANIFEST_UNKNOWN', 'manifest unknown', 'not found: manifest unknown: manifest unknown'],
    [404, 'NAME_UNKNOWN', 'repository name not known to registry', 'pull access denied for'],
    [500, 'UNKNOWN', 'boom', 'received unexpected HTTP status 500'],
  ])('%i %s', async (status, code, message, expectedMessage) => {
    registry.intercept = (_request, response) => sendRegistryError(response, status, code, message);
    await expect(pull('app:v1')).rejects.toThrow(expectedMessage);
  });
});

test.each([
  [403, 'DENIED', 'no way', { code: 'distribution-denied', kind: 'forbidden', message: 'denied: no way' }],
  [404, 'NAME_UNKNOWN', 'no such name', { code: 'registry-denied', kind: 'notFound' }],
  [404, 'MANIFEST_UNKNOWN', 'none', { code: 'registry-manifest-unknown', kind: 'notFound' }],
] as const)(
  "reports the registry's actual error for %i %s when inspecting a distribution",
  async (status, code, message, expectedError) => {
    registry.intercept = (_request, response) => sendRegistryError(response, status, code, message);
    await expect(images.distribution(`${registry.host}/app:v1`, { signal: neverAborted })).rejects.toMatchObject(
      expectedError,
    );
  },
);

test('tries mirrors before Docker Hub, without credentials, and skips one that fails', async () => {
  const mirror = await TestRegistry.start();
  try {
    mirror.addImage('latest', [buildLayer([member('mirrored')])]);
    images = await store.open({
      registries: { ...NO_REGISTRIES, mirrors: [`http://${registry.host}/`, `http://${mirror.host}`] },
    });
    registry.intercept = (_request, response) => sendRegistryError(response, 500, 'UNKNOWN', 'down');
    const RegistryAuth = Buffer.from(
      JSON.stringify({ username: 'a', password: 'b', registrytoken: 'secret' }),
    ).toString('base64');
    const image = await images.pull('busybox', { signal: neverAborted, credentials: { RegistryAuth } });
    expect(image.repoDigests[0]).toMatch(/^busybox@sha256:/);
    expect(mirror.requests.every(({ authorization }) => authorization === undefined)).toBe(true);
  } finally {
    await mirror.stop();
  }
});
