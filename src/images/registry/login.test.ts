import type { IncomingMessage, ServerResponse } from 'node:http';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { sendRegistryError, TestRegistry } from '../../../test/support/images/registry.ts';
import { NO_REGISTRIES, neverAborted, type TestStore, testStore } from '../../../test/support/images/store.ts';
import type { Images } from '../images.ts';

let registry: TestRegistry;
let store: TestStore;
let images: Images;

beforeEach(async () => {
  registry = await TestRegistry.start();
  store = await testStore();
  images = await store.open();
});
afterEach(async () => {
  await images.close();
  await registry.stop();
  await store.remove();
});

const auth = { username: 'bee', password: 'honey' };
const basic = `Basic ${Buffer.from('bee:honey').toString('base64')}`;
const login = (authConfig: object = auth, signal = neverAborted) =>
  images.login({ serveraddress: registry.host, ...authConfig }, signal);
const url = () => `http://${registry.host}/v2/`;

function respond(response: ServerResponse, body: object = {}): true {
  response.end(JSON.stringify(body));
  return true;
}

function requireAuthorization(authorization: string, challenge: string) {
  return (request: IncomingMessage, response: ServerResponse): boolean => {
    if (request.headers.authorization === authorization) return respond(response);
    response.setHeader('www-authenticate', challenge);
    return sendRegistryError(response, 401, 'UNAUTHORIZED', 'authentication required');
  };
}

describe('a registry with basic authentication', () => {
  beforeEach(() => {
    registry.intercept = requireAuthorization(basic, 'Basic realm="hive"');
  });

  test.each([['host:port'], ['http://'], ['https://']])('accepts valid credentials (%s)', async (scheme) => {
    const serveraddress = `${scheme.includes('//') ? scheme : ''}${registry.host}`;
    expect(await login({ ...auth, serveraddress })).toEqual({ Status: 'Login Succeeded', IdentityToken: '' });
    expect(registry.requests.map(({ path }) => path)).toEqual(['/v2/', '/v2/']);
  });

  test('accepts credentials in the auth field and a full URL as the server address', async () => {
    const authConfig = {
      auth: Buffer.from('bee:honey').toString('base64'),
      serveraddress: `http://${registry.host}/v1/`,
    };
    expect(await login(authConfig)).toMatchObject({ Status: 'Login Succeeded' });
  });

  test("rejects wrong credentials with Docker's status and message", async () => {
    await expect(login({ ...auth, password: 'no' })).rejects.toMatchObject({
      kind: 'internal',
      message: `login attempt to ${url()} failed with status: 401 Unauthorized`,
    });
  });

  test('is not sent a username without a password', async () => {
    await expect(login({ username: 'bee' })).rejects.toThrow(`Get "${url()}": no basic auth credentials`);
  });
});

describe('a registry with a token server', () => {
  const serveTokens = (handler: (request: IncomingMessage, response: ServerResponse) => boolean) => {
    const challenge = `Bearer realm="http://${registry.host}/token",service="hive",scope="repository:app:pull"`;
    const atRegistry = requireAuthorization('Bearer T1', challenge);
    registry.intercept = (request, response) =>
      request.url?.startsWith('/token') === true ? handler(request, response) : atRegistry(request, response);
  };
  const tokenRequest = () => registry.requests.find(({ path }) => path.startsWith('/token'));

  test('issues an identity token for valid credentials', async () => {
    serveTokens((_request, response) => respond(response, { token: 'T1', refresh_token: 'R1' }));
    expect(await login()).toEqual({ Status: 'Login Succeeded', IdentityToken: 'R1' });
    expect(tokenRequest()).toMatchObject({
      path: '/token?service=hive&offline_token=true&client_id=ruche&account=bee',
      authorization: basic,
    });
  });

  test('accepts an identity token and may rotate it', async () => {
    serveTokens((_request, response) => respond(response, { access_token: 'T1' }));
    expect(await login({ identitytoken: 'R1' })).toMatchObject({ IdentityToken: 'R1' });
    expect(tokenRequest()).toMatchObject({ method: 'POST', authorization: undefined });
    serveTokens((_request, response) => respond(response, { access_token: 'T1', refresh_token: 'R2' }));
    expect(await login({ identitytoken: 'R1' })).toMatchObject({ IdentityToken: 'R2' });
  });

  test.each([
    [
      401,
      { details: 'incorrect username or password' },
      'unauthorized',
      'unauthorized: incorrect username or password',
    ],
    [401, { errors: [{ code: 'UNAUTHORIZED', message: 'no such bee' }] }, 'unauthorized', 'unauthorized: no such bee'],
    [403, {}, 'internal', 'denied: requested access to the resource is denied'],
  ])('denies the login with %i: %o', async (status, body, kind, reason) => {
    serveTokens((_request, response) => {
      response.statusCode = status;
      return respond(response, body);
    });
    await expect(login()).rejects.toMatchObject({ kind, message: `Get "${url()}": ${reason}` });
  });

  test('fails the login if the registry rejects the issued token', async () => {
    serveTokens((_request, response) => respond(response, { token: 'T0' }));
    await expect(login()).rejects.toThrow(`login attempt to ${url()} failed with status: 401 Unauthorized`);
  });

  test('reports a token server failure as an internal error, not as a denial', async () => {
    serveTokens((_request, response) => sendRegistryError(response, 500, 'UNKNOWN', 'boom'));
    await expect(login()).rejects.toMatchObject({ kind: 'internal', message: expect.stringContaining('boom') });
  });
});

test('accepts any credentials for an anonymous registry, and fails for a server that is not a registry', async () => {
  registry.intercept = (_request, response) => respond(response);
  expect(await login()).toMatchObject({ Status: 'Login Succeeded' });
  registry.intercept = (_request, response) => sendRegistryError(response, 404, 'UNKNOWN', 'what?');
  await expect(login()).rejects.toThrow(`login attempt to ${url()} failed with status: 404 Not Found`);
});

test('reports an unreachable registry with its address and the cause', async () => {
  const { host } = registry;
  await registry.stop();
  registry = await TestRegistry.start();
  await expect(login({ serveraddress: host })).rejects.toMatchObject({
    kind: 'internal',
    message: `Get "http://${host}/v2/": dial tcp ${host}: connect: connection refused`,
  });
});

test('stops waiting for an unresponsive registry when the client disconnects', async () => {
  const stop = new AbortController();
  registry.intercept = () => {
    stop.abort(new Error('gone'));
    return true;
  };
  await expect(login(auth, stop.signal)).rejects.toThrow('gone');
});

test.each(['a b', 'user@host', 'http://', 'host?x', 'host:99999'])(
  'rejects %o as a server address',
  async (serveraddress) => {
    await expect(login({ serveraddress })).rejects.toMatchObject({
      kind: 'invalid',
      message: expect.stringContaining(`unable to parse server address: "${serveraddress}"`),
    });
  },
);

test.each(['', 'https://index.docker.io/v1/', 'docker.io'])(
  'contacts Docker Hub (%o) directly and skips its mirrors',
  async (serveraddress) => {
    // An unreachable proxy prevents the test from accessing the internet.
    const registries = {
      ...NO_REGISTRIES,
      mirrors: [`http://${registry.host}`],
      proxy: { https: 'http://127.0.0.1:1' },
    };
    images = await store.open({ registries, timeouts: { connectMs: 50, headersMs: 50, idleMs: 50 } });
    await expect(login({ ...auth, serveraddress })).rejects.toThrow('Get "https://registry-1.docker.io/v2/": ');
    expect(registry.requests).toEqual([]);
  },
);
