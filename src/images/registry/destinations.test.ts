// @slow

import dns from 'node:dns/promises';
import type { ServerResponse } from 'node:http';
import { syncBuiltinESMExports } from 'node:module';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { TestRegistry } from '../../../test/support/images/registry.ts';
import { InstantClock, NO_REGISTRIES, neverAborted } from '../../../test/support/images/store.ts';
import { messageOf } from '../../base/index.ts';
import { computeDigest } from '../digest.ts';
import { parseReference } from '../reference.ts';
import { RepositoryClient } from './client.ts';
import { checkDestination } from './destinations.ts';
import { login } from './login.ts';
import type { RegistrySettings } from './settings.ts';
import { DEFAULT_TIMEOUTS, HttpTransport } from './transport.ts';
import { RepositoryUploader } from './uploader.ts';

const MARKER = 'marker';
let registry: TestRegistry;
/** A server on loopback that the registry must not be able to reach. */
let victim: TestRegistry;
let transport: HttpTransport | undefined;

beforeEach(async () => {
  registry = await TestRegistry.start();
  victim = await TestRegistry.start();
  vi.spyOn(dns, 'lookup').mockResolvedValue([{ address: '127.0.0.1', family: 4 }] as never);
  syncBuiltinESMExports();
});
afterEach(async () => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
  await transport?.close();
  await Promise.all([registry.stop(), victim.stop()]);
});

function respond(server: TestRegistry, status: number, headers: Record<string, string>, body = ''): void {
  server.intercept = (_request, response: ServerResponse) => Boolean(response.writeHead(status, headers).end(body));
}

function clientOptions(overrides: Partial<RegistrySettings> = {}) {
  const settings = { ...NO_REGISTRIES, ...overrides };
  transport = new HttpTransport(settings, DEFAULT_TIMEOUTS);
  const credentials = { username: 'bee', password: 'honey' };
  return { settings, transport, credentials, clock: new InstantClock(), signal: neverAborted };
}

type Options = ReturnType<typeof clientOptions>;
const image = () => parseReference(`${registry.host}/app:1`);
const pull = (options: Options) => RepositoryClient.connect(image(), options);
const failureOf = (operation: Promise<unknown>) => operation.then(() => 'succeeded', messageOf);
const challenge = (url: string) => ({ 'www-authenticate': `Bearer realm="${url}"` });

/** The ways in which a registry can send the client to a URL. */
const referrals: Record<string, (url: string, options: Options) => Promise<unknown>> = {
  'the token server of a login': (url, options) => {
    respond(registry, 401, challenge(url));
    return login(registry.host, options);
  },
  'the token server of a pull': (url, options) => {
    respond(registry, 401, challenge(url));
    return pull(options);
  },
  'a redirect': (url, options) => {
    respond(registry, 307, { location: url });
    return pull(options);
  },
  'a redirect of the token server': (url, options) => {
    registry.intercept = (request, response) => {
      if (request.url?.startsWith('/token')) response.writeHead(302, { location: url }).end();
      else response.writeHead(401, challenge(`http://${registry.host}/token`)).end();
      return true;
    };
    return pull(options);
  },
  'the location of an upload': async (location, options) => {
    registry.intercept = (request, response) =>
      Boolean(response.writeHead(request.method === 'POST' ? 202 : 200, { location }).end());
    const uploader = await RepositoryUploader.connect(image(), options);
    const bytes = Buffer.from('layer');
    const blob = { digest: computeDigest(bytes), sizeBytes: bytes.length };
    return uploader.add(blob, undefined, async function* () {
      yield bytes;
    });
  },
};

describe.each(Object.entries(referrals))('%s', (_name, refer) => {
  test('cannot lead to loopback, however the address is written', async () => {
    const options = clientOptions();
    const port = victim.host.split(':')[1];
    const hosts = ['127.0.0.1', '2130706433', '0x7f.1', '0.0.0.0', '[::ffff:127.0.0.1]', 'localhost', 'rebind.test'];
    for (const host of hosts)
      expect(await failureOf(refer(`http://${host}:${port}/admin`, options)), host).toContain('a loopback address');
    expect(victim.requests).toEqual([]);
  });

  test('reaches a server that an administrator has allowed, but does not quote it', async () => {
    const options = clientOptions({ allowedAddresses: [victim.host] });
    const bodies = [MARKER, JSON.stringify({ details: MARKER }), JSON.stringify({ errors: [{ message: MARKER }] })];
    for (const status of [200, 401, 403, 404, 429, 500]) {
      for (const body of bodies) {
        respond(victim, status, {}, body);
        victim.requests.length = 0;
        expect(await failureOf(refer(`http://${victim.host}/`, options))).not.toMatch(/marker|succeeded|refusing/);
        expect(victim.requests).not.toEqual([]);
      }
    }
  });
});

test('a referral does not reuse the connection to a registry that a user named', async () => {
  const options = clientOptions();
  respond(victim, 200, {});
  await login(victim.host, options);
  respond(registry, 302, { location: `http://${victim.host}/admin` });
  expect(await failureOf(pull(options))).toContain('a loopback address');
  expect(victim.requests).toHaveLength(1);
});

test('the challenge of a server behind a redirect gets no credentials', async () => {
  const options = clientOptions({ allowedAddresses: ['127.0.0.0/8'] });
  respond(registry, 302, { location: `http://${victim.host}/blob` });
  respond(victim, 401, challenge(`http://${victim.host}/token`));
  expect(await failureOf(pull(options))).toContain('access denied');
  expect(await failureOf(login(registry.host, options))).toContain('401');
  const blobRequests = ['HEAD', 'GET', 'GET'].map((method) => ({ method, path: '/blob', authorization: undefined }));
  expect(victim.requests).toMatchObject(blobRequests);
});

test('the response of a server that is not a registry is not quoted', async () => {
  const options = clientOptions();
  for (const status of [200, 404, 500]) {
    respond(registry, status, {}, MARKER);
    expect(await failureOf(pull(options))).not.toMatch(/marker|succeeded/);
  }
});

test("a user cannot name one of the daemon's listeners as a registry", async () => {
  const options = clientOptions({ isDaemonPort: async (port) => registry.host.endsWith(`:${port}`) });
  expect(await failureOf(login(registry.host, options))).toContain('the Ruche daemon listens there');
  expect(registry.requests).toEqual([]);
});

test.each([
  ['169.254.169.254', false, 'link-local'],
  ['[::ffff:169.254.169.254]', false, 'link-local'],
  ['[64:ff9b::169.254.169.254]', true, 'link-local'],
  ['[fe80::1]', false, 'link-local'],
  ['[fd00:ec2::254]', false, 'metadata'],
  ['192.0.0.192', true, 'metadata'],
  ['[fd00:42::42]', true, 'metadata'],
  ['203.0.113.80', false, 'metadata'],
  ['[::ffff:203.0.113.80]', true, 'metadata'],
  ['[::1]', true, 'loopback'],
  ['[::]', true, 'loopback'],
  ['a.localhost.', true, 'loopback'],
  ['198.51.100.7', false, 'container network'],
  ['198.51.100.7', true, 'container network'],
  ['[::ffff:198.51.100.7]', true, 'container network'],
  ['198.51.100.200', true, 'succeeded'],
  ['127.0.0.1:5000', false, 'succeeded'],
  ['203.0.113.7', true, 'succeeded'],
  ['[2001:db8::1]', true, 'succeeded'],
])('%s (referred: %s) is judged as: %s', async (host, isReferred, outcome) => {
  const destination = { url: new URL(`https://${host}`), isReferred };
  const readRoutes = async () => [
    { device: 'eth0', cidr: '0.0.0.0/0' },
    { device: 'ruche.abc', cidr: '198.51.100.0/24' },
    { device: 'eth0', cidr: '198.51.100.128/25' },
  ];
  const settings = { ...NO_REGISTRIES, readRoutes, metadataAddresses: ['203.0.113.80'] };
  expect(await failureOf(checkDestination(destination, settings))).toContain(outcome);
});
