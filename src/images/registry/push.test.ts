// @slow

import { truncate } from 'node:fs/promises';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { buildArchive, member } from '../../../test/support/images/archive.ts';
import { sendRegistryError, TestRegistry } from '../../../test/support/images/registry.ts';
import {
  buildLayer,
  neverAborted,
  singleChunk,
  type TestStore,
  testStore,
} from '../../../test/support/images/store.ts';
import { sleep } from '../../base/index.ts';
import { computeDigest, digestHex } from '../digest.ts';
import type { Images } from '../images.ts';

const TOKEN_SECONDS = 300;
const layer = buildLayer([member('a')]);

let registry: TestRegistry;
let store: TestStore;
let images: Images;
let imageId: string;
/** The digests of the bodies that the registry accepted. */
let received: string[];
let server: { granted: string[]; denialStatus?: number; pingScope?: string; slowMethod?: string };

beforeEach(async () => {
  registry = await TestRegistry.start();
  store = await testStore();
  images = await store.open();
  imageId = registry.addImage('v1', [layer]).id;
  await pull('app');
  received = [];
  server = { granted: ['app:pull', 'app:push'] };
});
afterEach(async () => {
  await images.close();
  await registry.stop();
  await store.remove();
});

const pull = (name: string) =>
  images.pull(`${registry.host}/${name}:v1`, { signal: neverAborted, onProgress: () => undefined });

/** Pushes to an empty repository that requires tokens, and returns the progress lines. */
async function push(password = 'secret'): Promise<object[]> {
  registry.intercept = (request, response) => {
    const url = new URL(request.url ?? '', `http://${registry.host}`);
    if (url.pathname === '/token') issueToken(url, request, response);
    else if (authorize(url, request, response)) void serve(url, request, response);
    return true;
  };
  const lines: object[] = [];
  await images.push(`${registry.host}/app:v1`, btoa(JSON.stringify({ username: 'ada', password })), {
    signal: neverAborted,
    onProgress: (line) => lines.push(line),
  });
  return lines;
}

test('fails instead of compressing and pushing a stored layer that is damaged', async () => {
  const archive = buildArchive([member('b')]);
  await images.import(singleChunk(archive), { reference: `${registry.host}/app:v1`, signal: neverAborted });
  await truncate(join(store.directory, 'blobs', 'sha256', digestHex(computeDigest(archive))), 512);
  await expect(push()).rejects.toThrow('is damaged');
  expect(received).toEqual([]);
});

/** Turns `repository:app:pull,push` into `app:pull` and `app:push`. */
function permissionsOf(scope: string): string[] {
  const [, name, actions = ''] = scope.split(':');
  return actions.split(',').map((action) => `${name}:${action}`);
}

function issueToken(url: URL, request: IncomingMessage, response: ServerResponse): void {
  const requested = url.searchParams.getAll('scope').flatMap(permissionsOf);
  const permissions = requested.filter((permission) => server.granted.includes(permission));
  const token = btoa(JSON.stringify({ permissions, expiresAt: store.clock.now() + TOKEN_SECONDS * 1000 }));
  if (request.headers.authorization !== `Basic ${btoa('ada:secret')}`)
    sendRegistryError(response, 401, 'UNAUTHORIZED', 'incorrect username or password');
  else if (server.denialStatus !== undefined && permissions.length < requested.length)
    sendRegistryError(response, server.denialStatus, 'DENIED', 'no access');
  else response.end(JSON.stringify({ token, expires_in: TOKEN_SECONDS }));
}

/** Sends a challenge and returns false unless the token allows the request. */
function authorize(url: URL, { method, headers }: IncomingMessage, response: ServerResponse): boolean {
  const scopes = url.searchParams.getAll('from').map((source) => `repository:${source}:pull`);
  if (url.pathname !== '/v2/') scopes.push(`repository:app:${method === 'HEAD' ? 'pull' : 'pull,push'}`);
  const { permissions = [], expiresAt = 0 } = JSON.parse(atob(headers.authorization?.split(' ')[1] ?? '') || '{}');
  if (expiresAt > store.clock.now() && scopes.flatMap(permissionsOf).every((each) => permissions.includes(each)))
    return true;
  const scope = scopes.join(' ') || (server.pingScope ?? '');
  response.setHeader('www-authenticate', `Bearer realm="${url.origin}/token",scope="${scope}"`);
  sendRegistryError(response, 401, 'UNAUTHORIZED', 'authentication required');
  return false;
}

async function serve(url: URL, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { method = '' } = request;
  if (method === server.slowMethod) await sleep(store.clock, TOKEN_SECONDS * 1000, neverAborted);
  if (method === 'PUT') received.push(computeDigest(await buffer(request)));
  const status = { HEAD: 404, PUT: 201, POST: url.searchParams.has('mount') ? 201 : 202 }[method] ?? 200;
  response.writeHead(status, { location: '/v2/app/blobs/uploads/1?state=x' }).end();
}

test('pushes the layer, the configuration and the manifest with one token', async () => {
  const lines = await push();
  expect(received).toEqual([computeDigest(layer.blob), imageId, expect.any(String)]);
  expect(lines.at(-1)).toMatchObject({ aux: { Tag: 'v1', Digest: received[2] } });
  expect(registry.requests.filter(({ path }) => path.startsWith('/token'))).toHaveLength(1);
});

test('ignores a placeholder scope in the challenge of /v2/', async () => {
  server = { ...server, pingScope: 'repository:user/image:pull', denialStatus: 403 };
  await push();
  expect(received).toHaveLength(3);
});

test.each(['POST', 'PUT'])('sends each body once if the token expires during a %s', async (method) => {
  server.slowMethod = method;
  await push();
  expect(received).toHaveLength(3);
  expect(registry.requests.filter((request) => request.method === 'PUT')).toHaveLength(3);
});

test('mounts a layer from a repository that the user may read', async () => {
  await pull('base');
  server.granted.push('base:pull');
  expect(await push()).toContainEqual(expect.objectContaining({ status: 'Mounted from base' }));
  expect(received).not.toContain(computeDigest(layer.blob));
});

test.each([200, 401, 403])('uploads a layer if the token server denies its source with status %i', async (status) => {
  await pull('base');
  if (status !== 200) server.denialStatus = status;
  await push();
  expect(received).toContain(computeDigest(layer.blob));
});

test('reports a wrong password', async () => {
  await expect(push('wrong')).rejects.toThrow('unauthorized: incorrect username or password');
});

test('reports a user who may only pull', async () => {
  server.granted = ['app:pull'];
  await expect(push()).rejects.toThrow('push access denied');
});
