import type { IncomingMessage, ServerResponse } from 'node:http';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { refuse, TestRegistry } from '../../../../../test/support/engine/embedded/images/registry.ts';
import {
  NO_REGISTRIES,
  never,
  type TestStore,
  testStore,
} from '../../../../../test/support/engine/embedded/images/store.ts';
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
const login = (given: object = auth, signal = never) =>
  images.login({ serveraddress: registry.host, ...given }, signal);
const url = () => `http://${registry.host}/v2/`;

function end(response: ServerResponse, body: object = {}): true {
  response.end(JSON.stringify(body));
  return true;
}

function asksFor(authorization: string, challenge: string) {
  return (request: IncomingMessage, response: ServerResponse): boolean => {
    if (request.headers.authorization === authorization) return end(response);
    response.setHeader('www-authenticate', challenge);
    return refuse(response, 401, 'UNAUTHORIZED', 'authentication required');
  };
}

describe('a registry that asks for name and password', () => {
  beforeEach(() => {
    registry.interfere = asksFor(basic, 'Basic realm="hive"');
  });

  test.each([['host:port'], ['http://'], ['https://']])('takes the right ones (%s)', async (scheme) => {
    const serveraddress = `${scheme.includes('//') ? scheme : ''}${registry.host}`;
    expect(await login({ ...auth, serveraddress })).toEqual({ Status: 'Login Succeeded', IdentityToken: '' });
    expect(registry.requests.map(({ path }) => path)).toEqual(['/v2/', '/v2/']);
  });

  test("takes them in the spelling of Docker's files, and as part of a whole address", async () => {
    const given = { auth: Buffer.from('bee:honey').toString('base64'), serveraddress: `http://${registry.host}/v1/` };
    expect(await login(given)).toMatchObject({ Status: 'Login Succeeded' });
  });

  test('refuses wrong ones, with status and text of Docker', async () => {
    await expect(login({ ...auth, password: 'no' })).rejects.toMatchObject({
      kind: 'internal',
      message: `login attempt to ${url()} failed with status: 401 Unauthorized`,
    });
  });

  test('is not asked with half of them', async () => {
    await expect(login({ username: 'bee' })).rejects.toThrow(`Get "${url()}": no basic auth credentials`);
  });
});

describe('a registry with a token server', () => {
  const tokens = (answer: (request: IncomingMessage, response: ServerResponse) => boolean) => {
    const challenge = `Bearer realm="http://${registry.host}/token",service="hive",scope="repository:app:pull"`;
    const atRegistry = asksFor('Bearer T1', challenge);
    registry.interfere = (request, response) =>
      request.url?.startsWith('/token') === true ? answer(request, response) : atRegistry(request, response);
  };
  const asked = () => registry.requests.find(({ path }) => path.startsWith('/token'));

  test('gives a token to who is known there, and one that stands for the password', async () => {
    tokens((_request, response) => end(response, { token: 'T1', refresh_token: 'R1' }));
    expect(await login()).toEqual({ Status: 'Login Succeeded', IdentityToken: 'R1' });
    expect(asked()).toMatchObject({
      path: '/token?service=hive&offline_token=true&client_id=ruche&account=bee',
      authorization: basic,
    });
  });

  test('takes that one, too, and may change it', async () => {
    tokens((_request, response) => end(response, { access_token: 'T1' }));
    expect(await login({ identitytoken: 'R1' })).toMatchObject({ IdentityToken: 'R1' });
    expect(asked()).toMatchObject({ method: 'POST', authorization: undefined });
    tokens((_request, response) => end(response, { access_token: 'T1', refresh_token: 'R2' }));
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
  ])('refuses with %i: %o', async (status, body, kind, why) => {
    tokens((_request, response) => {
      response.statusCode = status;
      return end(response, body);
    });
    await expect(login()).rejects.toMatchObject({ kind, message: `Get "${url()}": ${why}` });
  });

  test('whose token the registry does not take has not let anybody in', async () => {
    tokens((_request, response) => end(response, { token: 'T0' }));
    await expect(login()).rejects.toThrow(`login attempt to ${url()} failed with status: 401 Unauthorized`);
  });

  test('that fails is no refusal', async () => {
    tokens((_request, response) => refuse(response, 500, 'UNKNOWN', 'boom'));
    await expect(login()).rejects.toMatchObject({ kind: 'internal', message: expect.stringContaining('boom') });
  });
});

test('a registry that serves everybody takes all credentials, what is no registry none', async () => {
  registry.interfere = (_request, response) => end(response);
  expect(await login()).toMatchObject({ Status: 'Login Succeeded' });
  registry.interfere = (_request, response) => refuse(response, 404, 'UNKNOWN', 'what?');
  await expect(login()).rejects.toThrow(`login attempt to ${url()} failed with status: 404 Not Found`);
});

test('a registry that is down is said with the address and why', async () => {
  const { host } = registry;
  await registry.stop();
  registry = await TestRegistry.start();
  await expect(login({ serveraddress: host })).rejects.toMatchObject({
    kind: 'internal',
    message: `Get "http://${host}/v2/": dial tcp ${host}: connect: connection refused`,
  });
});

test('one that says nothing is left when the client goes away', async () => {
  const stop = new AbortController();
  registry.interfere = () => {
    stop.abort(new Error('gone'));
    return true;
  };
  await expect(login(auth, stop.signal)).rejects.toThrow('gone');
});

test.each(['a b', 'user@host', 'http://', 'host?x', 'host:99999'])('%o is no address', async (serveraddress) => {
  await expect(login({ serveraddress })).rejects.toMatchObject({
    kind: 'invalid',
    message: expect.stringContaining(`unable to parse server address: "${serveraddress}"`),
  });
});

test.each([
  '',
  'https://index.docker.io/v1/',
  'docker.io',
])('Docker Hub (%o) is asked at its own address, its mirrors are not', async (serveraddress) => {
  // A proxy that nobody serves keeps the test at home.
  const registries = { ...NO_REGISTRIES, mirrors: [`http://${registry.host}`], proxy: { https: 'http://127.0.0.1:1' } };
  images = await store.open({ registries, timeouts: { connectMs: 50, headersMs: 50, idleMs: 50 } });
  await expect(login({ ...auth, serveraddress })).rejects.toThrow('Get "https://registry-1.docker.io/v2/": ');
  expect(registry.requests).toEqual([]);
});
