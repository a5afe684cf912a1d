// The proxy of one node, with the real HAProxy. Servers on loopback addresses stand in for the tasks.

import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { appendFile, chmod, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { Agent, createServer as createHttpServer, type RequestListener, type ServerResponse } from 'node:http';
import http2 from 'node:http2';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import tls from 'node:tls';
import { afterEach, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import {
  createRoot,
  type KeyedCertificate,
  newSigningRequest,
  signEndpointCertificate,
} from '../../../src/ca/index.ts';
import { IngressProxy } from '../../../src/ingress/index.ts';
import { parseProcesses, sendCommand } from '../../../src/ingress/runtime-api.ts';
import { ACME_CHALLENGE_PATH, HEALTH_PATH, type ProxySettings } from '../../../src/model/index.ts';
import { systemClock } from '../../../src/os/index.ts';
import { run, succeed } from '../../support/command.ts';
import { createApp } from '../../support/ingress/app.ts';
import { openWebSocket, send, startLoad, statusOf, type Target } from '../../support/ingress/client.ts';
import { freePorts } from '../../support/ingress/ports.ts';
import { IngressRecords, NODE_ID } from '../../support/ingress/records.ts';

/** HAProxy 3 rejects a malformed host name itself. With HAProxy 2.6, it matches no route. */
const MALFORMED_HOST = expect.toBeOneOf([400, 404]);

let ca: KeyedCertificate;
let parent: string;
let directory: string;
let ports: Pick<ProxySettings, 'HttpPort' | 'HttpsPort'>;
/** The port of all tasks. */
let port: number;
let records: IngressRecords;
let proxy: IngressProxy;
let warnings: string[];

const plain = (name: string, options: Partial<Target> = {}): Target => ({
  name,
  host: '127.0.0.1',
  port: ports.HttpPort,
  ...options,
});
const secure = (name: string, options: Partial<Target> = {}) =>
  plain(name, { port: ports.HttpsPort, ca: ca.certificate, ...options });
const serverOf = async (target: Target) => (await send(target)).echo?.name;
const processes = async () => parseProcesses(await sendCommand(join(directory, 'sockets/master'), 'show proc'));
const waitForStatus = (target: Target, status = 200) => expect.poll(() => statusOf(target)).toBe(status);

async function listen<T extends Server>(server: T, at: number, address: string): Promise<T> {
  await once(server.listen(at, address), 'listening');
  return server;
}

function newProxy(publishAddresses: readonly string[] = []): IngressProxy {
  const log = {
    info: () => undefined,
    warn: (fields: object, text: string) => warnings.push(`${text} ${JSON.stringify(fields)}`),
  };
  const host = { publishAddresses, sourceAddress: '127.0.0.1', supportsOverlay: true, unreachableNodes: () => [] };
  return new IngressProxy({ directory, ...host, clock: systemClock(), log, onReport: () => undefined });
}

function apply(): Promise<void> {
  proxy.update(records.map, NODE_ID);
  return proxy.applied();
}

/** Starts a task named `tNUMBER`. The returned function kills it as soon as the proxy has confirmed its removal. */
async function startTask(service: string, number: number): Promise<() => Promise<void>> {
  const [id, address] = [`t${number}`, `127.0.1.${number}`];
  const server = await listen(createApp(id), port, address);
  const kill = () => void server.close().closeAllConnections();
  onTestFinished(kill);
  records.putTask(id, service, address);
  return async () => {
    records.putTask(id, service, address, false);
    await apply();
    kill();
  };
}

async function certificate(Host: string, hosts = [Host]) {
  const { request, privateKey } = await newSigningRequest();
  const chain = await signEndpointCertificate(
    ca,
    request,
    { hosts },
    { now: Date.now(), expiresAt: Date.now() + 3_600_000 },
  );
  return { Host, Pem: `${chain}\n${privateKey}` };
}

async function servedCertificate(servername: string): Promise<string> {
  const socket = tls.connect({ host: '127.0.0.1', port: ports.HttpsPort, servername, ca: ca.certificate });
  await once(socket, 'secureConnect');
  const pem = String(socket.getPeerX509Certificate());
  socket.destroy();
  return pem.trim();
}

/** Adds a route, which reloads HAProxy. */
async function reload(name: string): Promise<void> {
  records.putService(name, { host: `${name}.test`, port, tls: 'off' });
  await apply();
  await waitForStatus(plain(`${name}.test`), 503);
  // The master responds again only when the reload is complete.
  await apply();
}

beforeAll(async () => {
  ca = await createRoot(Date.now());
});
beforeEach(async () => {
  parent = await mkdtemp(join(tmpdir(), 'ruche-proxy-'));
  await chmod(parent, 0o755);
  directory = join(parent, 'proxy');
  const [HttpPort = 0, HttpsPort = 0, taskPort = 0] = await freePorts(3);
  [ports, port, warnings] = [{ HttpPort, HttpsPort }, taskPort, []];
  records = new IngressRecords(ports);
  proxy = newProxy();
});
afterEach(async ({ task }) => {
  if (task.result?.state === 'fail') console.error(warnings, proxy.report);
  await proxy.leave();
  proxy.close();
  await rm(parent, { recursive: true });
});

test('routes by host name, wildcard and the longest path prefix', async () => {
  records.putService('web', { host: 'shop.test,www.shop.test', port, tls: 'off' });
  records.putService('api', { host: 'shop.test,api.test', path: '/api', port, tls: 'off' });
  records.putService('v2', { host: 'shop.test', path: '/api/v2', port, tls: 'off' });
  records.putService('wild', { host: '*.shop.test', port, tls: 'off' });
  for (const [index, service] of ['web', 'api', 'v2', 'wild'].entries()) await startTask(service, index + 1);
  await apply();
  const expected = {
    'shop.test/': 't1',
    'SHOP.test.:8080/': 't1',
    'shop.test/apiary': 't1',
    'shop.test/api': 't2',
    'shop.test/api/v22?x=/api/v2': 't2',
    'shop.test/api/v2/x': 't3',
    'www.shop.test/api': 't1',
    'a.shop.test/': 't4',
    'api.test/api/': 't2',
    'api.test/': 404,
    'a.b.shop.test/': 404,
    'other.test/': 404,
    'other.test, shop.test/': MALFORMED_HOST,
    'shop.test:@other.test/': MALFORMED_HOST,
    'shop.test:80@other.test/': MALFORMED_HOST,
    'user@www.shop.test/': MALFORMED_HOST,
    '2130706433#.shop.test/': MALFORMED_HOST,
    '%77ww.shop.test/': 404,
    '.shop.test/': 404,
    'shop.test/API': 't1',
    'shop.test//api': 't2',
    [`other.test${HEALTH_PATH}`]: 200,
  };
  const actual: Record<string, unknown> = {};
  for (const url of Object.keys(expected)) {
    const { status, echo } = await send(plain(url.slice(0, url.indexOf('/')), { path: url.slice(url.indexOf('/')) }));
    actual[url] = echo?.name ?? status;
  }
  expect(actual).toEqual(expected);
});

describe('route options', () => {
  const setUsers = (Secret: string, text: string) =>
    proxy.updateCertificates({ put: [], passwordFiles: [{ Secret, Data: Buffer.from(text).toString('base64') }] });

  test("redirects other host names in one step, but not another stack's", async () => {
    records.putService('bank', { host: 'bank.test', port, tls: 'off' }, 'bank');
    records.putService('web', { host: 'a.test,alias.test', 'redirect-from': 'www.a.test,bank.test', port });
    records.putService('plain', { host: 'b.test', 'redirect-from': 'www.b.test', port, tls: 'off' });
    proxy.updateCertificates({ put: [await certificate('www.a.test'), await certificate('alias.test')] });
    await startTask('bank', 1);
    await startTask('web', 2);
    await apply();
    const path = '//evil.test/%0d%0aX:%25[src]?q=1';
    const origins = new Map([
      [plain('WWW.a.test'), `https://a.test:${ports.HttpsPort}`],
      [secure('www.a.test'), `https://a.test:${ports.HttpsPort}`],
      [plain('www.b.test'), 'http://b.test'],
      [plain('www.b.test:8080'), 'http://b.test:8080'],
    ]);
    for (const [target, origin] of origins)
      expect(await send({ ...target, path })).toMatchObject({ status: 308, headers: { location: origin + path } });
    expect(await statusOf(plain('www.b.test:@evil.test'))).toEqual(MALFORMED_HOST);
    expect([await serverOf(plain('bank.test')), await serverOf(secure('alias.test'))]).toEqual(['t1', 't2']);
  });

  test('strips the path once, and rejects a spelling that it cannot strip', async () => {
    records.putService('web', { host: 'a.test', path: '/api/v1.0', 'strip-path': 'true', port, tls: 'off' });
    await startTask('web', 1);
    await apply();
    const expected = {
      '/api/v1.0': '/',
      '/api/v1.0?a=/b': '/?a=/b',
      '/api/v1.0/api/v1.0/a%2Fb//c/?d': '/api/v1.0/a%2Fb//c/?d',
      '//api//v1.0//evil.test': '/evil.test',
      '/api/v1.0/\\evil.test': '/evil.test',
      '/%61pi/v1.0/a': 400,
      '/api/v1.0;x/a': 400,
      '/api/v1.0/%2e%2e/a': 400,
      '/api/v1.0../a': 404,
    };
    for (const [path, result] of Object.entries(expected)) {
      const { status, echo } = await send(plain('a.test', { path, headers: { 'x-forwarded-prefix': '/evil' } }));
      expect(echo?.url ?? status, path).toBe(result);
      if (echo) expect(echo.headers['x-forwarded-prefix']).toBe('/api/v1.0');
    }
  });

  test("admits only the users of the route's own secret, under any spelling of its path", async () => {
    const hostile = ` "'$PATH\\x41 # groups é:%[src]`;
    const hashed = [
      'bob:$2y$05$abcdefghijklmnopqrstuuOQiyCxlgf/oeuTqixKmWdcYUh4Hjl0a',
      'eve:$6$salt$egUxKNxDs8kPfh8iPMNcosMhb2eWah6d3R44JDm5Rj/j/XWR5E33QPd0YmHXoDHOIDR6kL5D3JcQcz0O8FHE00',
    ];
    setUsers('shop', [`ann:${hostile}`, ...hashed].join('\n'));
    setUsers('blog', 'ann:other');
    records.putService('web', { host: 'a.test', port });
    records.putService('admin', { host: 'a.test', path: '/admin', port, 'basic-auth': 'secret:shop' });
    records.putService('blog', { host: 'b.test', port, 'basic-auth': 'secret:blog' }, 'blog');
    proxy.updateCertificates({ put: [await certificate('a.test')] });
    await startTask('web', 1);
    await startTask('admin', 2);
    await apply();
    const admin = (options: Partial<Target>) => secure('a.test', { path: '/admin', ...options });
    for (const auth of [`ann:${hostile}`, 'bob:secret', 'eve:secret']) {
      const { echo } = await send(admin({ auth }));
      expect([echo?.name, echo?.headers.authorization], auth).toEqual(['t2', undefined]);
    }
    for (const auth of ['ann:other', 'ann:', ':', 'bob:wrong', `eve:${'x'.repeat(9_000)}`, ...hashed])
      expect(await statusOf(admin({ auth })), auth).toBe(401);
    for (const authorization of ['Bearer x', 'Basic', 'Basic !', 'Basic YW5u', ''])
      expect(await statusOf(admin({ headers: { authorization } })), authorization).toBe(401);
    for (const path of ['/admin', '/Admin/x', '/%61dmin', '/admin;x'])
      expect(await send(admin({ path })), path).toMatchObject({
        status: 401,
        headers: { 'www-authenticate': 'Basic realm="Restricted"' },
      });
    expect(await statusOf(admin({ path: '//x/admin' }))).toBe(400);
    expect(await statusOf(plain('a.test', { path: '/admin' }))).toBe(308);
    expect(await serverOf(secure('a.test'))).toBe('t1');
  });

  test('stays closed without a valid password file, and keeps the users when the daemon restarts', async () => {
    records.putService('web', { host: 'a.test', port, tls: 'off', 'basic-auth': 'secret:users' });
    await startTask('web', 1);
    await apply();
    const ann = plain('a.test', { auth: 'ann:secret' });
    expect(await statusOf(ann)).toBe(503);
    setUsers('users', 'ann:secret');
    await waitForStatus(ann);
    await apply();
    const { worker } = await processes();
    proxy.close();
    proxy = newProxy();
    await apply();
    expect([await statusOf(ann), (await processes()).worker]).toEqual([200, worker]);
    setUsers('users', `ann:$2y$31$${'a'.repeat(53)}`);
    await waitForStatus(ann, 503);
  });

  test('leaves out the routes of a stack with too many hashes, and keeps their paths closed', async () => {
    const passwordHash = (await succeed('openssl', ['passwd', '-6', 'secret'])).trim();
    const file = Array.from({ length: 100 }, (_, user) => `user${user}:${passwordHash}`).join('\n');
    for (let index = 100; index < 400; index++) {
      const route = { host: 'eve.test', path: `/p${index}`, port, tls: 'off', 'basic-auth': `secret:users${index}` };
      records.putService(`eve${index}`, route, 'eve');
      setUsers(`users${index}`, file);
    }
    records.putService('root', { host: 'eve.test', port, tls: 'off' }, 'eve');
    records.putService('web', { host: 'a.test', port, tls: 'off' });
    await startTask('web', 1);
    await startTask('root', 2);
    await apply();
    const statuses = ['/', '/p100', '/p399', '/P399'].map((path) => statusOf(plain('eve.test', { path })));
    expect([await serverOf(plain('a.test')), ...(await Promise.all(statuses))]).toEqual(['t1', 200, 401, 503, 503]);
    expect(proxy.report?.Problem).toBeUndefined();
    expect(proxy.report?.OmittedRoutes).toMatchObject([{ Count: 295, Reason: expect.stringContaining('hashed') }]);
  });

  test.each(['start', 'reload'])(
    'leaves out only the route that makes a %s fail, until it is repaired',
    async (load) => {
      records.putService('web', { host: 'a.test', port, tls: 'off' });
      await startTask('web', 1);
      if (load === 'reload') await apply();
      else await mkdir(directory);
      // No valid input is known that HAProxy rejects, so a damaged file stands in for one.
      const damaged = [['users', [{ name: 'two words', password: 'x', isHashed: false }]]];
      await writeFile(join(directory, 'passwords.json'), JSON.stringify(damaged));
      records.putService('admin', { host: 'a.test', path: '/admin', port, tls: 'off', 'basic-auth': 'secret:users' });
      records.putService('bank', { host: 'bank.test', port, tls: 'off' }, 'bank');
      await startTask('bank', 2);
      await apply();
      await waitForStatus(plain('bank.test'));
      const admin = plain('a.test', { path: '/admin' });
      expect([await statusOf(plain('a.test')), await statusOf(admin)]).toEqual([200, 503]);
      await expect
        .poll(() => proxy.report?.OmittedRoutes)
        .toEqual([
          { Count: 1, Reason: expect.stringContaining("route: 'user'"), Routes: [{ ServiceID: 'admin', Name: '' }] },
        ]);
      expect(proxy.report?.Problem).toBeUndefined();
      setUsers('users', 'ann:secret');
      await waitForStatus(admin, 401);
      await expect.poll(() => proxy.report?.OmittedRoutes).toBeUndefined();
    },
  );

  test('shows its errors and maintenance as a page, and does not interpret a replacement', async () => {
    const routes = {
      closed: { maintenance: 'true' },
      empty: {},
      denied: { allow: '192.0.2.1' },
      locked: { 'basic-auth': 'secret:users' },
      slow: { timeout: '1s' },
      crash: {},
    };
    for (const [name, options] of Object.entries(routes))
      records.putService(name, { host: `${name}.test`, port, tls: 'off', ...options });
    setUsers('users', 'ann:secret');
    await startTask('closed', 1);
    await startTask('slow', 2);
    await using _crashing = await listen(
      createHttpServer(({ socket }) => socket.destroy()),
      port,
      '127.0.1.3',
    );
    records.putTask('t3', 'crash', '127.0.1.3');
    await apply();
    expect(await send(plain('closed.test'))).toMatchObject({
      headers: { 'retry-after': '60' },
      body: expect.stringContaining('<h1>Down for maintenance</h1>'),
    });
    const hostile = `\r\n\r\n<p>%[env(PATH)] $PATH $& ]] "' é\0 {{other}}${'x'.repeat(24_000)}`;
    records.configure({ ...ports, ErrorPage: `{{ status }}${hostile}` });
    await apply();
    const statuses = { closed: 503, empty: 503, denied: 403, locked: 401, slow: 504, crash: 502, unknown: 404 };
    for (const [name, status] of Object.entries(statuses)) {
      const { body, ...head } = await send(plain(`${name}.test`, { path: '/?delay=20000' }));
      expect(head, name).toMatchObject({
        status,
        headers: { 'content-type': 'text/html; charset=utf-8', 'cache-control': 'no-store' },
      });
      expect(body === status + hostile, name).toBe(true);
    }
  });

  test("gives a client without a known server name no stack's certificate, unless one is chosen", async () => {
    const peerOf = async (servername: string) => {
      const socket = tls.connect({ host: '127.0.0.1', port: ports.HttpsPort, servername, rejectUnauthorized: false });
      await once(socket, 'secureConnect');
      const { subjectaltname } = socket.getPeerCertificate();
      socket.destroy();
      return subjectaltname;
    };
    const expectDefault = async (names: string) => {
      await apply();
      expect(await Promise.all(['', 'unknown.test', 'b.test'].map(peerOf))).toEqual([names, names, 'DNS:b.test']);
    };
    records.putService('web', { host: 'a.test', port });
    await startTask('web', 1);
    proxy.updateCertificates({ put: [await certificate('a.test'), await certificate('b.test')] });
    await expectDefault('DNS:default.invalid');
    expect(await serverOf(secure('a.test', { servername: '', rejectUnauthorized: false }))).toBe('t1');
    records.configure({ ...ports, DefaultCertificate: 'a.test' });
    await expectDefault('DNS:a.test');
    proxy.updateCertificates({ put: [await certificate('a.test', ['a.test', 'b.test'])] });
    await expectDefault('DNS:a.test, DNS:b.test');
    await reload('other');
    await expectDefault('DNS:a.test, DNS:b.test');
    proxy.updateCertificates({ put: [], hosts: ['b.test'] });
    await expectDefault('DNS:default.invalid');
    expect(warnings).toEqual([]);
  });
});

test('no process of HAProxy is root, and it can only read its configuration', async () => {
  await apply();
  const { pid } = JSON.parse(await readFile(join(directory, 'master.json'), 'utf8'));
  await reload('other');
  for (const each of [pid, (await processes()).worker]) {
    const status = await readFile(`/proc/${each}/status`, 'utf8');
    expect(status).toMatch(/^Uid:(\s+[1-9]\d*){4}$/m);
    // This bit is CAP_NET_BIND_SERVICE.
    expect(status).toMatch(/^CapBnd:\s+0+400$/m);
  }
  expect(await succeed('stat', ['-c', '%U %a', directory, join(directory, 'haproxy.cfg')])).toBe('root 750\nroot 640');
});

test('a client cannot forge its address or evade an allowlist, but a trusted proxy can report an address', async () => {
  records.configure({ ...ports, TrustedProxies: ['127.0.0.9/32', '198.51.100.0/24'] });
  const admin = { 'admin.host': 'a.test', 'admin.path': '/admin', 'admin.port': port, 'admin.tls': 'off' };
  records.putService('web', { host: 'a.test', port, tls: 'off', ...admin, 'admin.allow': '192.0.2.0/24' });
  await startTask('web', 1);
  await apply();
  const headers = {
    'x-forwarded-for': '203.0.113.1, 192.0.2.7, 198.51.100.1',
    x_forwarded_for: '192.0.2.7',
    'x-real-ip': '192.0.2.7',
    'x-forwarded-proto': 'https',
    'x-forwarded-host': 'evil.test',
    forwarded: 'for=192.0.2.7',
    'true-client-ip': '192.0.2.7',
    'x-client-ip': '192.0.2.7',
    'client-ip': '192.0.2.7',
    'x-cluster-client-ip': '192.0.2.7',
    'x-forwarded-prefix': '/prefix',
    proxy: 'http://evil.test',
    connection: 'X-Forwarded-For, X-Real-IP',
  };
  const seen = async (localAddress: string) => (await send(plain('a.test', { headers, localAddress }))).echo?.headers;
  const reported = (client: string, scheme: string) => ({
    host: 'a.test',
    'x-forwarded-for': client,
    'x-real-ip': client,
    'x-forwarded-proto': scheme,
    'x-forwarded-host': 'a.test',
  });
  expect(await seen('127.0.0.8')).toEqual(reported('127.0.0.8', 'http'));
  expect(await seen('127.0.0.9')).toEqual({ ...reported('192.0.2.7', 'https'), 'x-forwarded-prefix': '/prefix' });
  expect(await statusOf(plain('a.test', { path: '/admin', headers, localAddress: '127.0.0.9' }))).toBe(200);
  records.configure(ports);
  await apply();
  await expect.poll(() => seen('127.0.0.9')).toEqual(reported('127.0.0.9', 'http'));
});

test('no spelling of a path evades its allowlist', async () => {
  const common = { host: 'a.test', port, tls: 'off' };
  records.putService('web', common);
  records.putService('admin', { ...common, path: '/admin', allow: '127.0.0.9' });
  records.putService('open', { ...common, path: '/admin/open' });
  for (const [index, service] of ['web', 'admin', 'open'].entries()) await startTask(service, index + 1);
  await apply();
  const expected = {
    '/admin': 403,
    '/%61dmin': 403,
    '/%2fadmin': 403,
    '/admin;x': 403,
    '/ADMIN': 403,
    '/admin\\x': 400,
    '/admin%5cx': 403,
    '//admin/': 400,
    '//x/admin': 400,
    '/\\x/admin': 400,
    '/x/../admin': 400,
    '/x/%2e%2e/admin': 400,
    '/x\\..\\admin': 400,
    '/admin/open/..;/x': 400,
    '/admin/%zz': 400,
    '/admin%00': 400,
    '/admin/OPEN': 403,
    '/admin/open': 't3',
    '/Administrator': 't1',
    '/x//y': 't1',
  };
  const actual: Record<string, unknown> = {};
  for (const path of Object.keys(expected)) {
    const { status, echo } = await send(plain('a.test', { path }));
    actual[path] = echo?.name ?? status;
  }
  expect(actual).toEqual(expected);
  expect(await serverOf(plain('a.test', { path: '/Admin', localAddress: '127.0.0.9' }))).toBe('t2');
});

// HAProxy 3 removes h2c from a list before any rule sees it, so the list has another name of that protocol.
test.each(['h2c', 'H2C', 'other, HTTP/2.0', 'TLS/1.0'])(
  'an upgrade to %s cannot open a tunnel for requests',
  async (upgrade) => {
    records.putService('web', { host: 'a.test', port, tls: 'off' });
    await startTask('web', 1);
    await apply();
    const { status, echo } = await send(plain('a.test', { headers: { connection: 'Upgrade', upgrade } }));
    expect([status, echo?.headers.upgrade]).toEqual([200, undefined]);
  },
);

test('only trusted proxies can use the PROXY protocol', async () => {
  records.configure({ ...ports, TrustedProxies: ['127.0.0.9/32'], ProxyProtocol: true });
  records.putService('web', { host: 'a.test', port, tls: 'off' });
  await startTask('web', 1);
  await apply();
  const withHeader = (localAddress: string) => {
    const agent = new Agent();
    agent.createConnection = () => {
      const socket = connect({ host: '127.0.0.1', port: ports.HttpPort, localAddress });
      socket.write('PROXY TCP4 192.0.2.7 127.0.0.1 1234 80\r\n');
      return socket;
    };
    return send(plain('a.test', { agent }));
  };
  expect((await withHeader('127.0.0.9')).echo?.headers['x-forwarded-for']).toBe('192.0.2.7');
  expect((await withHeader('127.0.0.8')).status).toBe(400);
  expect(await statusOf(plain('a.test'))).toBe(200);
});

test('serves only the addresses at which the node publishes ports', async () => {
  proxy = newProxy(['192.0.2.1']);
  records.configure({ ...ports, TrustedProxies: ['127.0.0.9/32'], ProxyProtocol: true });
  await apply();
  expect(await statusOf(plain('a.test'))).toBe(404);
  await succeed('ip', ['address', 'add', '192.0.2.2/32', 'dev', 'lo']);
  onTestFinished(async () => void (await succeed('ip', ['address', 'del', '192.0.2.2/32', 'dev', 'lo'])));
  expect(await statusOf(plain('a.test', { host: '192.0.2.2' }))).toBe(0);
});

test('adds, renews and removes certificates without a reload, and a bad one affects no other', async () => {
  records.putService('web', { host: 'a.test,b.test,*.w.test', port });
  await startTask('web', 1);
  await apply();
  const [first, wildcard] = [await certificate('a.test', ['a.test', 'b.test']), await certificate('*.w.test')];
  const otherKey = (await newSigningRequest()).privateKey;
  const mismatched = { Host: 'c.test', Pem: first.Pem.replace(/-----BEGIN PRIVATE.*/s, otherKey) };
  proxy.updateCertificates({
    put: [mismatched, { Host: 'd.test', Pem: 'x\n\nshutdown frontend ingress' }, first, wildcard],
  });
  await waitForStatus(secure('x.w.test'));
  expect((await send(secure('a.test'))).echo?.headers['x-forwarded-proto']).toBe('https');
  const redirect = await send(plain('a.test', { path: '/x?y=1' }));
  expect([redirect.status, redirect.headers.location]).toEqual([308, `https://a.test:${ports.HttpsPort}/x?y=1`]);
  // The certificate of a.test also lists this name.
  expect(await statusOf(secure('b.test'))).toBe(0);
  await expect.poll(() => proxy.report?.RejectedCertificates?.map(({ Host }) => Host)).toEqual(['c.test', 'd.test']);

  const load = startLoad([secure('a.test')], 0);
  const renewed = await certificate('a.test');
  proxy.updateCertificates({ put: [renewed], hosts: ['a.test', '*.w.test'] });
  await expect.poll(async () => renewed.Pem.includes(await servedCertificate('a.test'))).toBe(true);
  proxy.updateCertificates({ put: [{ ...mismatched, Host: 'a.test' }], hosts: ['a.test'] });
  await waitForStatus(secure('x.w.test'), 0);
  await expect.poll(() => proxy.report?.RejectedCertificates?.map(({ Host }) => Host)).toEqual(['a.test']);
  expect((await processes()).reloads).toBe(0);
  await reload('other');
  expect(renewed.Pem).toContain(await servedCertificate('a.test'));
  expect((await load.stop()).failures).toEqual([]);

  // HAProxy treats the first certificate of its list specially.
  proxy.updateCertificates({ put: [], hosts: [] });
  await waitForStatus(secure('a.test'), 0);
  proxy.updateCertificates({ put: [first] });
  await waitForStatus(secure('a.test'));
  expect(await statusOf(secure('b.test'))).toBe(0);
});

test('rejects a long chain, and reloads although the file of a certificate no longer loads', async () => {
  records.putService('web', { host: 'a.test,long.test', port });
  await startTask('web', 1);
  const long = await certificate('long.test');
  const chain = { ...long, Pem: long.Pem + `\n${ca.certificate}`.repeat(6) };
  proxy.updateCertificates({ put: [await certificate('a.test'), chain] });
  await apply();
  await waitForStatus(secure('a.test'));
  await expect
    .poll(() => proxy.report?.RejectedCertificates)
    .toEqual([{ Host: 'long.test', Reason: 'its chain has more than 6 certificates' }]);
  for (const file of await readdir(join(directory, 'certificates')))
    await writeFile(join(directory, 'certificates', file), 'damaged');
  await reload('other');
  await waitForStatus(secure('a.test'));
  expect(proxy.report?.Problem).toBeUndefined();
});

test('a rejected certificate fails no request of another host name', async () => {
  records.putService('web', { host: 'a.test', port });
  await startTask('web', 1);
  proxy.updateCertificates({ put: [await certificate('a.test')] });
  await apply();
  const weakKey = ['-newkey', 'rsa:512', '-nodes', '-keyout', '-'];
  const Pem = await succeed('openssl', ['req', '-x509', '-subj', '/CN=weak', ...weakKey]);
  const load = startLoad([secure('a.test'), secure('a.test'), secure('a.test')], 0);
  for (let count = 1; count <= 10; count++) {
    proxy.updateCertificates({ put: [{ Host: `weak${count}.test`, Pem }] });
    await expect.poll(() => proxy.report?.RejectedCertificates).toHaveLength(count);
  }
  expect((await load.stop()).failures).toEqual([]);
  expect(proxy.report?.RejectedCertificates?.[0]?.Reason).toMatch(/^unable to load SSL certificate[^/]*$/);
});

test('no request fails while tasks are replaced and routes are added, and a WebSocket stays open', async () => {
  records.putService('web', { host: 'a.test', port });
  records.putService('chat', { host: 'chat.test', port });
  await startTask('chat', 100);
  let stopPrevious = await startTask('web', 1);
  proxy.updateCertificates({ put: [await certificate('a.test'), await certificate('chat.test')] });
  await apply();
  const socket = await openWebSocket(secure('chat.test'));
  const load = startLoad([secure('a.test'), secure('a.test')], 0);
  for (let number = 2; number <= 8; number++) {
    if (number % 2 === 0) await reload(`other${number}`);
    const stop = await startTask('web', number);
    await stopPrevious();
    stopPrevious = stop;
    await expect.poll(() => load.result.servers).toContain(`t${number}`);
  }
  expect((await load.stop()).failures).toEqual([]);
  expect(await socket.echo('still open')).toBe('still open');
  expect((await processes()).reloads).toBe(4);
  socket.close();
  await expect.poll(async () => (await processes()).oldWorkers).toEqual([]);
  await expect
    .poll(() => sendCommand(join(directory, 'sockets/worker'), 'show servers state web._'))
    .not.toContain('t7');
  expect(warnings).toEqual([]);
});

test('a connection from before a reload uses the current tasks, and its request in progress delays a stop', async () => {
  records.putService('web', { host: 'a.test', port, tls: 'off' });
  const stopFirst = await startTask('web', 1);
  await apply();
  const [idle, idleForUpgrade] = [new Agent({ keepAlive: true }), new Agent({ keepAlive: true })];
  for (const agent of [idle, idleForUpgrade]) await send(plain('a.test', { agent, localAddress: '127.0.0.8' }));
  const slow = send(plain('a.test', { method: 'POST', path: '/?delay=3000' }));
  await reload('other');
  await startTask('web', 2);
  await stopFirst();
  expect((await slow).echo?.name).toBe('t1');
  const { echo, headers } = await send(plain('a.test', { agent: idle, method: 'POST', localAddress: '127.0.0.8' }));
  expect(echo).toMatchObject({ name: 't2', headers: { 'x-forwarded-for': '127.0.0.8', 'x-forwarded-proto': 'http' } });
  // Only an old worker closes the connection.
  expect(headers.connection).toBe('close');
  const socket = await openWebSocket(plain('a.test', { agent: idleForUpgrade, localAddress: '127.0.0.8' }));
  expect(await socket.echo('hello')).toBe('hello');
  socket.close();
});

test('a WebSocket does not delay the stop of its task', async () => {
  records.putService('web', { host: 'a.test', port, tls: 'off' });
  await startTask('web', 1);
  await apply();
  const socket = await openWebSocket(plain('a.test'));
  records.putTask('t1', 'web', '127.0.1.1', false);
  await apply();
  expect(proxy.report?.BusyTasks).toBeUndefined();
  expect(await socket.echo('still open')).toBe('still open');
  expect(await statusOf(plain('a.test'))).toBe(503);
  socket.close();
});

test('retries a failed connection on another task, and ends a silent response after the timeout', async () => {
  records.putService('web', { host: 'a.test', port, tls: 'off', timeout: '1s' });
  records.putTask('dead', 'web', '127.0.1.99');
  await startTask('web', 1);
  await apply();
  for (let count = 0; count < 4; count++) expect(await serverOf(plain('a.test', { method: 'POST' }))).toBe('t1');
  expect(await statusOf(plain('a.test', { path: '/?delay=5000' }))).toBe(504);
});

test('without its daemon, a proxy gives up working routes only if another proxy has one', async () => {
  let otherState = 'unmanaged';
  const other = createHttpServer((_request, response) => response.setHeader('Ruche-Proxy-State', otherState).end());
  await listen(other, port, '127.0.2.1');
  onTestFinished(() => void other.close().closeAllConnections());
  const task = await listen(createApp('t1'), port, '127.0.1.1');
  onTestFinished(() => void task.close());
  for (const number of [1, 2]) {
    records.putService(`web${number}`, { host: `web${number}.test`, port, tls: 'off' });
    records.putTask(`t${number}`, `web${number}`, `127.0.1.${number}`);
  }
  await apply();
  proxy.close();
  // Real proxies all have the same port, which two on one host cannot.
  await appendFile(join(directory, 'failover/settings'), `other_proxies 127.0.2.1:${port}\n`);
  const health = plain('any.test', { path: HEALTH_PATH });
  await expect.poll(async () => (await send(health)).headers['ruche-proxy-state']).toBe('partial');
  otherState = 'ok';
  await waitForStatus(health, 503);
  otherState = 'unmanaged';
  await waitForStatus(health, 200);
  task.close();
  await waitForStatus(health, 503);
  proxy = newProxy();
  await apply();
  await waitForStatus(health, 200);
});

test('a cookie keeps a client on its task, across routes and a reload, until that task stops', async () => {
  const login = { 'login.host': 'a.test', 'login.path': '/login', 'login.port': port, 'login.tls': 'off' };
  records.putService('web', { host: 'a.test', port, tls: 'off', sticky: 'true', ...login, 'login.sticky': 'true' });
  await startTask('web', 1);
  await apply();
  const stopSecond = await startTask('web', 2);
  await apply();
  const replies = [await send(plain('a.test')), await send(plain('a.test'))];
  const cookie = replies.find(({ echo }) => echo?.name === 't2')?.headers['set-cookie']?.[0]?.split(';')[0] ?? '';
  const servers = () =>
    Promise.all(['/', '/login', '/login'].map((path) => serverOf(plain('a.test', { path, headers: { cookie } }))));
  expect(await servers()).toEqual(['t2', 't2', 't2']);
  await reload('other');
  expect(await servers()).toEqual(['t2', 't2', 't2']);
  await stopSecond();
  expect(await servers()).toEqual(['t1', 't1', 't1']);
});

test('carries a bidirectional HTTP/2 stream with trailers, as gRPC needs', async () => {
  const server = http2.createServer().on('stream', (stream: http2.ServerHttp2Stream) => {
    stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' })).pipe(stream);
  });
  await listen(server, port, '127.0.1.1');
  onTestFinished(() => void server.close());
  records.putService('rpc', { host: 'a.test', port, protocol: 'h2c' });
  proxy.updateCertificates({ put: [await certificate('a.test')] });
  await apply();
  records.putTask('t1', 'rpc', '127.0.1.1');
  await apply();
  const client = http2.connect(`https://127.0.0.1:${ports.HttpsPort}`, { ca: ca.certificate, servername: 'a.test' });
  const stream = client.request({ ':method': 'POST', ':authority': 'a.test', te: 'trailers' });
  for (const message of ['one', 'two']) {
    stream.write(message);
    expect(String(await once(stream, 'data'))).toBe(message);
    await reload(message);
  }
  // Browsers would otherwise put WebSockets into connections that a reload ends.
  expect(client.remoteSettings.enableConnectProtocol).toBe(false);
  expect(await once(stream.end(), 'trailers')).toMatchObject([
    { 'grpc-status': '0' },
    expect.anything(),
    expect.anything(),
  ]);
  client.destroy();
});

test('before version 3.0, only a host with an h2c route prefers HTTP/2', async () => {
  const negotiate = async (servername: string, ALPNProtocols = ['h2', 'http/1.1']) => {
    const options = { servername, ALPNProtocols, ca: ca.certificate };
    const socket = tls.connect({ host: '127.0.0.1', port: ports.HttpsPort, ...options });
    await once(socket, 'secureConnect');
    socket.destroy();
    return socket.alpnProtocol;
  };
  const protocols = () => Promise.all([negotiate('a.test'), negotiate('b.test')]);
  records.putService('a', { host: 'a.test', port });
  records.putService('b', { host: 'b.test', port, protocol: 'h2c' });
  proxy.updateCertificates({ put: [await certificate('a.test'), await certificate('b.test')] });
  await apply();
  const info = await sendCommand(join(directory, 'sockets/worker'), 'show info');
  const usual = /^Version: 2\./m.test(info) ? 'http/1.1' : 'h2';
  expect(await protocols()).toEqual([usual, 'h2']);
  expect(await negotiate('a.test', ['h2'])).toBe('h2');

  // A new daemon knows the certificates only from their list.
  proxy.close();
  proxy = newProxy();
  records.putService('a', { host: 'a.test', port, protocol: 'h2c' });
  records.putService('b', { host: 'b.test', port });
  await apply();
  expect(await protocols()).toEqual(['h2', usual]);
});

test('a proxy that starts without its files fails the health check until it has all certificates', async () => {
  const health = plain('any.test', { path: HEALTH_PATH });
  const status = () => readFile(join(directory, 'failover/status'), 'utf8').catch(() => '');
  const hosts = Array.from({ length: 30 }, (_, index) => `h${index}.test`);
  const put = await Promise.all(hosts.map((host) => certificate(host)));
  records.putService('web', { host: 'h29.test', port });
  await startTask('web', 1);
  await apply();
  expect(await statusOf(health)).toBe(503);
  await expect.poll(status).toContain('health starting');

  // Neither a restart of the daemon nor a part of the certificates ends that.
  proxy.close();
  proxy = newProxy();
  proxy.updateCertificates({ put: put.slice(0, 1) });
  await reload('other');
  expect(await statusOf(health)).toBe(503);

  proxy.updateCertificates({ put, hosts });
  await waitForStatus(health);
  expect(await serverOf(secure('h29.test'))).toBe('t1');

  // A new daemon finds the certificates in HAProxy, so it needs no manager.
  proxy.close();
  proxy = newProxy();
  await reload('third');
  expect(await statusOf(health)).toBe(200);
});

test('a proxy without an HTTPS route passes the health check without a manager', async () => {
  await reload('web');
  expect(await statusOf(plain('any.test', { path: HEALTH_PATH }))).toBe(200);
});

test('a new daemon takes over the running HAProxy, with its servers and certificates', async () => {
  records.putService('web', { host: 'a.test', port });
  const stopFirst = await startTask('web', 1);
  proxy.updateCertificates({ put: [await certificate('a.test')], hosts: ['a.test'] });
  await apply();
  const before = await processes();
  proxy.close();
  expect(await serverOf(secure('a.test'))).toBe('t1');
  proxy = newProxy();
  await startTask('web', 2);
  await stopFirst();
  expect(await serverOf(secure('a.test', { method: 'POST' }))).toBe('t2');
  expect(await processes()).toEqual(before);
  records.setRunsProxy(false);
  await apply();
  expect([await statusOf(plain('a.test')), existsSync(directory), proxy.report]).toEqual([0, false, undefined]);
});

test.each(['SIGKILL', 'SIGSTOP'] as const)('replaces HAProxy after its worker gets %s', async (signal) => {
  records.putService('web', { host: 'a.test', port });
  await startTask('web', 1);
  proxy.updateCertificates({ put: [await certificate('a.test')] });
  await apply();
  const { worker = Number.NaN } = await processes();
  process.kill(worker, signal);
  const currentWorker = () =>
    processes().then(
      (listed) => listed.worker ?? worker,
      () => worker,
    );
  await expect.poll(currentWorker).not.toBe(worker);
  await waitForStatus(secure('a.test'));
});

test('reports a port that is in use without delaying acknowledgments, and keeps the last good configuration', async () => {
  const blocker = await listen(createServer(), ports.HttpsPort, '0.0.0.0');
  records.putService('web', { host: 'a.test', port, tls: 'off' });
  const stopFirst = await startTask('web', 1);
  await apply();
  expect(proxy.report).toEqual({ Ports: [], Problem: expect.stringContaining(`uses port ${ports.HttpsPort}`) });
  blocker.close();
  await expect
    .poll(() => proxy.report)
    .toEqual({ Ports: [ports.HttpPort, ports.HttpsPort], SettingsDigest: expect.any(String) });

  records.configure({ ...ports, HttpPort: port });
  await apply();
  await expect.poll(() => proxy.report?.Problem).toContain(`uses port ${port}`);
  records.configure(ports);
  await mkdir(join(directory, 'haproxy.cfg.new'));
  records.putService('other', { host: 'other.test', port, tls: 'off' });
  await apply();
  await expect.poll(() => proxy.report?.Problem).toContain('EISDIR');
  await startTask('web', 2);
  await stopFirst();
  expect(await serverOf(plain('a.test', { method: 'POST' }))).toBe('t2');
});

test('an invalid route and a stolen host name do not affect other stacks', async () => {
  records.putService('web', { host: 'a.test', port, tls: 'off' });
  records.putService('bad', { host: 'bad.test', port }, 'evil', { Allow: ['0.0.0.0/0\n  nonsense'] });
  records.putService('xthief', { host: 'a.test', path: '/login', port, tls: 'off' }, 'evil');
  await startTask('web', 1);
  await apply();
  expect(await serverOf(plain('a.test', { path: '/login' }))).toBe('t1');
  expect(await statusOf(plain('bad.test'))).toBe(404);
  expect(warnings).toEqual([expect.stringContaining('["bad","xthief"]')]);
});

test('counts the requests and errors of each service across reloads, and logs each request once', async () => {
  const syslog = createSocket('udp4').bind(0, '127.0.0.1');
  onTestFinished(() => void syslog.close());
  await once(syslog, 'listening');
  const lines: string[] = [];
  syslog.on('message', (line) => lines.push(String(line)));
  records.configure({ ...ports, AccessLog: `udp://127.0.0.1:${syslog.address().port}` });
  records.putService('web', { host: 'web.test', port, tls: 'off' });
  records.putService('down', { host: 'down.test', port, tls: 'off' });
  await startTask('web', 1);
  await apply();
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  onTestFinished(() => agent.destroy());
  expect(await statusOf(plain('web.test', { agent, path: '/a"b?delay=50&token=secret' }))).toBe(200);
  expect(await statusOf(plain('down.test'))).toBe(503);
  const traffic = async (name: string) => (await proxy.readTraffic()).find(({ service }) => service === name);
  records.putService('new', { host: 'new.test', port, tls: 'off' });
  await apply();
  await waitForStatus(plain('new.test'), 503);
  // The old worker hands this request over.
  expect(await statusOf(plain('web.test', { agent, path: '/?delay=50' }))).toBe(200);
  await expect.poll(async () => (await traffic('web'))?.requests.get('2xx')).toBe(2);
  expect((await traffic('web'))?.meanResponseMs).toBeGreaterThan(0);
  expect((await traffic('down'))?.requests.get('5xx')).toBe(1);
  const logged = () => lines.filter((line) => line.includes('web.test') || line.includes('handover'));
  await expect.poll(logged).toHaveLength(2);
  expect(logged()[0]).toMatch(
    /ruche-ingress\[\d+\]: client=127.0.0.1 scheme=http method="GET" host="web.test" path="\/a#22b" status=200 .* task=t1 /,
  );
});

test('responds to ACME challenges of any host name, and reflects nothing but a token', async () => {
  const AcmeThumbprint = 'T'.repeat(43);
  records.configure({ ...ports, AcmeThumbprint });
  await apply();
  const challenge = (token: string) => fetch(`http://127.0.0.1:${ports.HttpPort}${ACME_CHALLENGE_PATH}${token}`);
  expect(await (await challenge('a-B_1')).text()).toBe(`a-B_1.${AcmeThumbprint}`);
  for (const token of ['', 'a/b', '%3Cscript%3E']) expect((await challenge(token)).status).toBe(404);
});

test('changes the port of a task only when its record says so, and before it confirms the change', async () => {
  await startTask('web', 1);
  const other = await listen(createApp('other port'), 0, '127.0.1.1');
  onTestFinished(() => void other.close().closeAllConnections());
  records.putService('web', { host: 'web.test', port, tls: 'off' });
  await apply();
  expect(await serverOf(plain('web.test'))).toBe('t1');
  const Port = (other.address() as AddressInfo).port;
  records.putService('web', { host: 'web.test', port: Port, tls: 'off' });
  await apply();
  expect(await serverOf(plain('web.test'))).toBe('t1');
  records.putTask('t1', 'web', '127.0.1.1', true, [{ Name: '', Port, Protocol: 'http' }]);
  await apply();
  expect(await serverOf(plain('web.test'))).toBe('other port');
});

test('loses no request if a host name moves and its old task stops while the reload is delayed', async () => {
  const stopOld = await startTask('old', 1);
  await startTask('new', 2);
  records.putService('old', { host: 'web.test', port, tls: 'off' });
  await apply();
  const load = startLoad([plain('web.test')], 0);
  records.putService('old', {});
  records.putService('new', { host: 'web.test', port, tls: 'off' });
  await stopOld();
  const next = await serverOf(plain('web.test'));
  expect([next, (await load.stop()).failures]).toEqual(['t2', []]);
});

test.each(['chunked', 'close-delimited'])(
  'reports a task as busy until its %s response ends, even if its route is gone',
  async (framing) => {
    const server = await listen(createHttpServer(), port, '127.0.1.1');
    onTestFinished(() => void server.close().closeAllConnections());
    records.putService('web', { host: 'web.test', port, tls: 'off' });
    records.putTask('t1', 'web', '127.0.1.1');
    await apply();
    const status = statusOf(plain('web.test'));
    const [, response] = (await once(server, 'request')) as [unknown, ServerResponse];
    if (framing === 'close-delimited') response.setHeader('Connection', 'close').removeHeader('Transfer-Encoding');
    response.write('first part');
    records.putService('web', {});
    await apply();
    expect(proxy.report?.BusyTasks).toEqual(['t1']);
    response.end();
    expect(await status).toBe(200);
    await expect.poll(() => proxy.report?.BusyTasks).toBeUndefined();
  },
);

test('keeps the port of a running task across reloads until its new port is open', async () => {
  await startTask('web', 1);
  records.putService('web', { host: 'web.test', port, tls: 'off' });
  await apply();
  const [Port = 0] = await freePorts(1);
  records.putTask('t1', 'web', '127.0.1.1', true, [{ Name: '', Port, Protocol: 'http' }]);
  await reload('other');
  expect(await serverOf(plain('web.test'))).toBe('t1');
  const other = await listen(createApp('other port'), Port, '127.0.1.1');
  onTestFinished(() => void other.close().closeAllConnections());
  await expect.poll(() => serverOf(plain('web.test'))).toBe('other port');
});

/** Serves https://a.test with tasks that share a handler. Like most tasks, they are added to a running HAProxy. */
async function serve(replicas: number, handler: RequestListener, options = {}): Promise<void> {
  records.putService('web', { host: 'a.test', port, ...options });
  proxy.updateCertificates({ put: [await certificate('a.test')] });
  await apply();
  for (let number = 1; number <= replicas; number++) {
    const server = createHttpServer({ maxHeaderSize: 65_536, keepAliveTimeout: 0 }, (request, response) =>
      request.resume().once('end', () => (request.url === '/ok' ? response.end() : handler(request, response))),
    );
    await listen(server, port, `127.0.1.${number}`);
    onTestFinished(() => void server.close().closeAllConnections());
    records.putTask(`t${number}`, 'web', `127.0.1.${number}`);
  }
  await apply();
  await waitForStatus(secure('a.test', { path: '/ok' }));
}

test('reports the tasks that send errors or no response, and their route', async () => {
  await serve(3, ({ socket }, response) => {
    if (socket.localAddress === '127.0.1.3') socket.end();
    else response.writeHead(socket.localAddress === '127.0.1.2' ? 500 : 404).end();
  });
  for (let count = 0; count < 45; count++) await statusOf(secure('a.test', { method: 'POST' }));
  await expect
    .poll(() => proxy.report)
    .toMatchObject({ FailingRoutes: [{ ServiceID: 'web' }], FailingTasks: ['t2', 't3'] });
});

// Like a browser, curl repeats a request if its stream is refused, or if a connection that it has used before is closed.
describe.each(['--http1.1', '--http2'])('with curl %s', (version) => {
  /** Requests the paths on one connection. The output has the body and the status of each response. */
  const curl = (paths: readonly string[], ...options: string[]) => {
    const common = ['-sk', '--noproxy', '*', '--connect-to', `::127.0.0.1:${ports.HttpsPort}`, '-w', '%{http_code}'];
    return run('curl', [version, ...common, ...options, ...paths.map((path) => `https://a.test${path}`)]);
  };
  const statusAfterReuse = async (path: string, ...options: string[]) =>
    (await curl(['/ok', '/ok', '/ok', path], ...options)).stdout.trim().slice(-3);

  test.each([
    { replicas: 2, attemptsOfGet: 1 },
    { replicas: 3, attemptsOfGet: 2 },
  ])(
    'an aborted POST runs once, and an aborted GET spares one of $replicas tasks',
    async ({ replicas, attemptsOfGet }) => {
      let attempts = 0;
      await serve(replicas, ({ url, socket }) => {
        attempts += 1;
        if (url === '/reset') socket.resetAndDestroy();
        else socket.end();
      });
      const outcomeOf = async (path: string, ...options: string[]) => {
        attempts = 0;
        return [await statusAfterReuse(path, ...options), attempts];
      };
      for (const path of ['/close', '/reset']) {
        expect(await outcomeOf(path), path).toEqual(['502', attemptsOfGet]);
        expect(await outcomeOf(path, '-d', 'order'), path).toEqual(['502', 1]);
        expect(await outcomeOf(path, '-X', 'GET', '-d', 'query'), path).toEqual(['502', 1]);
      }
      await expect.poll(async () => (await proxy.readTraffic())[0]?.requests.get('5xx')).toBe(6);
    },
  );

  test.each([1, 3])('a GET to %d tasks survives one closed connection', async (replicas) => {
    let attempts = 0;
    await serve(replicas, ({ socket }, response) => (++attempts === 1 ? socket.end() : response.end()));
    expect(await statusAfterReuse('/')).toBe('200');
  });

  test.each(['loaded', 'added'])(
    'the %s task that drops connections causes status 503 until it accepts them',
    async (how) => {
      if (how === 'added') {
        records.putService('web', { host: 'a.test', port });
        await apply();
      }
      await serve(1, (_request, response) => response.setHeader('Connection', 'close').end());
      const rule = `ip daddr 127.0.1.1 tcp dport ${port} tcp flags syn drop`;
      await succeed('nft', [`table ip drop${port} { chain input { type filter hook input priority 0; ${rule}; }; }`]);
      // HAProxy must do this without the daemon.
      proxy.close();
      try {
        const { stdout, status } = await curl(['/', '/']);
        expect([status, stdout]).toEqual([0, expect.stringMatching(/Service unavailable.*503$/s)]);
      } finally {
        await succeed('nft', [`delete table ip drop${port}`]);
      }
      await waitForStatus(secure('a.test'));
      proxy = newProxy();
    },
  );

  test('a silent task causes status 504, and one that does not speak HTTP causes an error too', async () => {
    await serve(1, ({ url, socket }) => url === '/invalid' && socket.write('nonsense\r\n\r\n'), { timeout: '3s' });
    expect(await statusAfterReuse('/silent', '-d', 'order')).toBe('504');
    expect(await statusAfterReuse('/invalid')).toBe('502');
    expect(await statusAfterReuse('/invalid', '-d', 'order', '-H', 'Transfer-Encoding: chunked')).toBe('504');
  });

  test('a response is complete if it arrives together with the end of its connection', async () => {
    const responses: Record<string, string> = {
      '/length': 'HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\nok',
      '/unframed': 'HTTP/1.0 200 OK\r\n\r\nok',
      '/hints': 'HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\nok',
    };
    await serve(2, ({ url = '', socket }) => socket.end(responses[url] ?? ''));
    for (const path of Object.keys(responses))
      expect(await curl(Array(20).fill(path)), path).toMatchObject({ status: 0, stdout: 'ok200'.repeat(20) });
  });

  test('a response that was cut is an error', async () => {
    await serve(1, ({ url, socket }, response) => {
      if (url === '/length') response.setHeader('content-length', 8);
      response.write('half', () => socket.end());
    });
    expect((await curl(['/length'], '--fail')).status).not.toBe(0);
    expect((await curl(['/chunked'], '--fail')).status).not.toBe(0);
  });

  test('a large upload is not repeated if its task resets the connection', async () => {
    let attempts = 0;
    const server = createHttpServer((request, response) => {
      if (request.url === '/ok') return void request.resume().once('end', () => response.end());
      attempts += 1;
      request.socket.resetAndDestroy();
    });
    await listen(server, port, '127.0.1.1');
    onTestFinished(() => void server.close().closeAllConnections());
    records.putService('web', { host: 'a.test', port });
    records.putTask('t1', 'web', '127.0.1.1');
    await apply();
    const file = join(parent, 'upload');
    await writeFile(file, Buffer.alloc(2 ** 21));
    const { stdout } = await curl(['/ok', '/reset'], '-H', 'Expect:', '--data-binary', `@${file}`);
    expect([stdout.slice(-3), attempts]).toEqual(['502', 1]);
  });

  test('32 KiB of cookies pass in both directions', async () => {
    const cookies = Array.from({ length: 128 }, (_, index) => `c${index}=`.padEnd(256, 'X'));
    await serve(1, ({ headers }, response) =>
      response.setHeader('set-cookie', headers.cookie?.split('; ') ?? []).end(),
    );
    const { stdout } = await curl(['/'], '--include', '-H', `Cookie: ${cookies.join('; ')}`);
    expect(stdout.match(/c\d+=X+/g)).toEqual(cookies);
  });
});

test.each([
  [502, ''],
  [413, 'HTTP/1.0 413 Content Too Large\r\n\r\n'],
])('an upload gets status %d if its task sends %j and closes the connection', async (status, response) => {
  const server = createServer((socket) =>
    socket.on('error', () => socket.destroy()).once('data', () => socket.end(response)),
  );
  await listen(server, port, '127.0.1.1');
  onTestFinished(() => void server.close());
  records.putService('web', { host: 'a.test', port });
  records.putTask('t1', 'web', '127.0.1.1');
  proxy.updateCertificates({ put: [await certificate('a.test')] });
  await apply();
  const client = http2.connect(`https://127.0.0.1:${ports.HttpsPort}`, { ca: ca.certificate, servername: 'a.test' });
  onTestFinished(() => client.destroy());
  const upload = async () => {
    const stream = client.request({ ':method': 'POST', ':authority': 'a.test' });
    const write = () => void (stream.writable && stream.write('x', () => setImmediate(write)));
    write();
    const [headers] = await once(stream, 'response');
    stream.end().resume();
    return headers[':status'];
  };
  expect(await Promise.all(Array.from({ length: 50 }, upload))).toEqual(Array(50).fill(status));
});

describe('large uploads over HTTP/2', () => {
  const COUNT = 30;
  const body = Buffer.alloc(2 * 2 ** 20);

  /** Sends the uploads on one connection, and returns the status and the body of each response, or its error. */
  async function upload(handler: RequestListener): Promise<string[]> {
    let attempts = 0;
    const server = createHttpServer((request, response) => {
      attempts += 1;
      handler(request, response);
    });
    await listen(server, port, '127.0.1.1');
    onTestFinished(() => void server.close().closeAllConnections());
    records.putService('web', { host: 'a.test', port });
    records.putTask('t1', 'web', '127.0.1.1');
    proxy.updateCertificates({ put: [await certificate('a.test')] });
    await apply();
    const client = http2.connect(`https://127.0.0.1:${ports.HttpsPort}`, { ca: ca.certificate, servername: 'a.test' });
    onTestFinished(() => client.destroy());
    const results: string[] = [];
    for (let count = 0; count < COUNT; count++) {
      const length = count % 2 === 0 && { 'content-length': body.length };
      const stream = client.request({ ':method': 'POST', ':authority': 'a.test', ...length });
      const result = Promise.withResolvers<string>();
      let text = '';
      stream.on('response', (headers) => (text = `${headers[':status']} `)).on('data', (chunk) => (text += chunk));
      stream.on('end', () => result.resolve(text)).on('error', ({ message }) => result.resolve(message));
      stream.end(body);
      results.push(await result.promise);
      stream.close(http2.constants.NGHTTP2_CANCEL);
    }
    expect(attempts).toBe(COUNT);
    const readStreams = () => sendCommand(join(directory, 'sockets/worker'), 'show sess');
    await expect.poll(readStreams).not.toMatch(/fe=(ingress|private)/);
    return results;
  }

  test('get status 502 if their task resets the connection', async () => {
    const results = await upload(({ socket }) => socket.resetAndDestroy());
    expect(results).toEqual(Array(COUNT).fill(expect.stringMatching(/^502 .*<\/html>/s)));
  });

  test('get a status if their task responds early and closes the connection', async () => {
    const results = await upload((_request, response) => response.writeHead(413, { connection: 'close' }).end());
    expect(results).toEqual(Array(COUNT).fill(expect.stringMatching(/^(413|502) /)));
    expect(results).toContain('413 ');
  });

  test('do not look complete to their task if their client leaves', async () => {
    const server = await listen(createHttpServer(), port, '127.0.1.1');
    onTestFinished(() => void server.close().closeAllConnections());
    records.putService('web', { host: 'a.test', port, tls: 'off' });
    records.putTask('t1', 'web', '127.0.1.1');
    await apply();
    const client = http2.connect(`http://127.0.0.1:${ports.HttpPort}`);
    client.request({ ':method': 'POST', ':authority': 'a.test' }).write('half');
    const [request] = await once(server, 'request');
    await once(request, 'data');
    client.destroy();
    await expect(once(request, 'end')).rejects.toThrow('aborted');
  });

  test("arrive with the client's address, and get the whole response", async () => {
    const text = 'x'.repeat(300_000);
    const results = await upload((request, response) => {
      const { 'x-forwarded-for': client, 'ruche-backend': backend } = request.headers;
      request.resume().on('end', () => response.end(`${client} ${backend} ${text}`));
    });
    expect(new Set(results)).toEqual(new Set([`200 127.0.0.1 undefined ${text}`]));
  });
});

test('an upload over HTTP/2 can send 1 MiB in one round trip', async () => {
  await serve(1, (_request, response) => response.end());
  const client = http2.connect(`https://127.0.0.1:${ports.HttpsPort}`, { ca: ca.certificate, servername: 'a.test' });
  onTestFinished(() => client.destroy());
  const stream = client.request({ ':method': 'POST', ':authority': 'a.test' });
  await once(stream.end('start'), 'response');
  expect(client.remoteSettings.initialWindowSize).toBe(2 ** 20);
  await expect.poll(() => client.state.remoteWindowSize).toBeGreaterThanOrEqual(2 ** 20);
});

test("only a trusted proxy can send the headers that claim another URL or a CDN's client", async () => {
  records.configure({ ...ports, TrustedProxies: ['127.0.0.9/32'] });
  records.putService('web', { host: 'a.test', port, tls: 'off' });
  await startTask('web', 1);
  await apply();
  const claims = ['cf-connecting-ip', 'fastly-client-ip', 'x-original-url', 'x_rewrite_url', 'x-host', 'script_name'];
  const names = [...claims, 'x-original-filename'];
  const headers = Object.fromEntries(names.map((name) => [name, 'claim']));
  const passedFrom = async (localAddress: string) => {
    const { echo } = await send(plain('a.test', { headers, localAddress }));
    return names.filter((name) => echo?.headers[name] === 'claim');
  };
  expect(await passedFrom('127.0.0.8')).toEqual(['x-original-filename']);
  expect(await passedFrom('127.0.0.9')).toEqual(names);
});
