// The options of routes, on the machine's HAProxy and on that of Debian 13. Servers on loopback stand in for the tasks.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmod, mkdtemp, rm } from 'node:fs/promises';
import http from 'node:http';
import http2 from 'node:http2';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { gunzipSync, gzipSync } from 'node:zlib';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { IngressProxy } from '../../../src/ingress/index.ts';
import { parseProcesses, sendCommand } from '../../../src/ingress/runtime-api.ts';
import { responseTimeQuantile } from '../../../src/model/index.ts';
import { systemClock } from '../../../src/os/index.ts';
import { run } from '../../support/command.ts';
import { installFromConda, requiresMicromamba } from '../../support/conda.ts';
import { signIn, startIdentityProvider } from '../../support/identity-provider.ts';
import { createApp } from '../../support/ingress/app.ts';
import { openWebSocket, send, statusOf, type Target } from '../../support/ingress/client.ts';
import { INSTALL_TIMEOUT_MS, installHaproxy3, requiresMmdebstrap } from '../../support/ingress/debian-haproxy.ts';
import { freePorts } from '../../support/ingress/ports.ts';
import { IngressRecords, NODE_ID } from '../../support/ingress/records.ts';

const RESPONSE_TIMEOUT_MS = 20_000;
/** The headers with which a browser loads a style sheet. */
const AS_STYLE = { 'accept-encoding': 'gzip', 'sec-fetch-dest': 'style' };
const TEXT = 'Some text that repeats. '.repeat(10_000);

let parent: string;
let program: string;
let ports: { HttpPort: number; HttpsPort: number };
let records: IngressRecords;
let proxy: IngressProxy;
/** The lines of the access log, each after its stack and service. */
let logged: string[];

function at(path: string, headers: http.OutgoingHttpHeaders = {}, name = 'web.test'): Target {
  return { name, host: '127.0.0.1', port: ports.HttpPort, path, headers };
}

function newProxy(): IngressProxy {
  return new IngressProxy({
    directory: join(parent, 'proxy'),
    program,
    publishAddresses: [],
    sourceAddress: '127.0.0.1',
    supportsOverlay: true,
    unreachableNodes: () => [],
    accessLogs: {
      append: (serviceId, stack, _time, text) => logged.push(`${stack}/${serviceId} ${text}`),
      markGap: () => logged.push('gap'),
    },
    clock: systemClock(),
    log: { info: () => undefined, warn: (fields, message) => console.error(message, fields) },
    onReport: () => undefined,
  });
}

function apply(): Promise<void> {
  proxy.update(records.map, NODE_ID);
  return proxy.applied();
}

/** Starts a task, and returns its port. By default, it echoes the request. */
async function listen(listener?: http.RequestListener): Promise<number> {
  const server = listener === undefined ? createApp('app') : http.createServer({ maxHeaderSize: 65_536 }, listener);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return (server.address() as AddressInfo).port;
}

/** Adds a service with one task and the host name `NAME.test`. */
function route(name: string, port: number, labels: Record<string, string | number> = {}, stack = 'shop'): void {
  records.putService(name, { host: `${name}.test`, port, tls: 'off', ...labels }, stack);
  records.putTask(`${name}1`, name, '127.0.0.1');
}

/** Resolves when the headers of the response have arrived. */
async function open({ name, headers, ...options }: Target, body?: string): Promise<http.IncomingMessage> {
  const method = body === undefined ? 'GET' : 'POST';
  const request = http.request({ ...options, method, agent: false, headers: { host: name, ...headers } });
  // The proxy may close the connection while a refused body is still being sent.
  request.on('error', () => request.destroy());
  const [response] = await once(request.end(body), 'response', { signal: AbortSignal.timeout(RESPONSE_TIMEOUT_MS) });
  onTestFinished(() => void request.destroy());
  return response;
}

/** Returns the response headers of a request over HTTP/2. A body has no declared length. */
async function headersOverHttp2(headers: http2.OutgoingHttpHeaders, body?: string): Promise<http2.IncomingHttpHeaders> {
  const session = http2.connect(`http://127.0.0.1:${ports.HttpPort}`);
  const stream = session.request({ ':authority': 'web.test', ':method': body ? 'POST' : 'GET', ...headers });
  stream.on('error', () => session.destroy());
  const [response] = await once(body ? stream.end(body) : stream, 'response', {
    signal: AbortSignal.timeout(RESPONSE_TIMEOUT_MS),
  });
  session.destroy();
  return response;
}

async function statusOverHttp2(headers: http2.OutgoingHttpHeaders, body?: string): Promise<number> {
  return Number((await headersOverHttp2(headers, body))[':status']);
}

function testResponses(): void {
  test("corrects a redirect to the route's own host that has the task's port", async () => {
    const port = await listen(({ headers }, response) =>
      response.writeHead(301, { location: String(headers['x-to']) }).end(),
    );
    route('web', port);
    await apply();
    const locationFor = async (to: string, host = 'web.test') =>
      (await open(at('/', { 'x-to': to, host }))).headers.location;
    expect(await locationFor(`http://web.test:${port}/docs/?a=b:1`)).toBe('http://web.test/docs/?a=b:1');
    expect(await locationFor(`HTTP://Web.Test:${port}`, 'web.test:8443')).toBe('http://web.test:8443');
    for (const other of [`http://other.test:${port}/`, `http://web.test:${port}0/`, `/to//web.test:${port}/`])
      expect(await locationFor(other)).toBe(other);
  });

  test('adds a stripped prefix to a redirect, unless the redirect is meant for a route', async () => {
    const port = await listen(({ headers }, response) =>
      response.writeHead(302, { location: String(headers['x-to']) }).end(),
    );
    route('api', port, { host: 'web.test,shop.test,*.web.test', path: '/api', 'strip-path': 'true' });
    route('auth', port, { host: 'web.test', path: '/auth' });
    route('shop', port);
    await apply();
    const locationFor = async (url: string, to: string, headers = {}) => {
      const { hostname, pathname } = new URL(`http://${url}`);
      return (await open(at(pathname, { 'x-to': to, ...headers }, hostname))).headers.location;
    };
    const corrected = [
      ['web.test/api/a', '/login?next=/auth/#b', '/api/login?next=/auth/#b'],
      ['web.test/api/a', '/', '/api/'],
      ['web.test/api/a', '/apiary', '/api/apiary'],
      ['web.test/api/a', 'https://web.test/login', 'https://web.test/api/login'],
      ['web.test/api/a', `http://web.test:${port}/login`, 'http://web.test/api/login'],
      ['a.web.test/api/a', '/login', '/api/login'],
      ['shop.test/api/docs', '/docs/?a', '/api/docs/?a'],
      ['shop.test/api/docs/', '/docs', '/api/docs'],
    ] as const;
    for (const [url, to, expected] of corrected) {
      expect(await locationFor(url, to), `${url} to ${to}`).toBe(expected);
      expect(await locationFor(url, to, AS_STYLE), `${url} to ${to} with compression`).toBe(expected);
    }
    const unchanged = {
      'web.test/api/a': ['/api', '/api?a', '/api/login', 'http://web.test/api/login', '/auth/login', 'login', '?a'],
      'web.test/api/b': ['//web.test/login', '/\\b.test/', 'http://b.test/login', 'http://web.test:81/login'],
      'a.web.test/api/a': ['/api/login'],
      'shop.test/api/login': ['/', '/login?failed', '/api/login/'],
      'web.test/auth/a': ['/login'],
    };
    for (const [url, locations] of Object.entries(unchanged))
      for (const to of locations) expect(await locationFor(url, to), url).toBe(to);
  });

  test('compresses assets by default, and documents only with the label', async () => {
    const port = await listen(({ url = '' }, response) => response.setHeader('content-type', url.slice(1)).end(TEXT));
    route('web', port);
    route('all', port, { compress: 'true' });
    route('none', port, { compress: 'false' });
    await apply();
    const assets = ['text/css', 'text/javascript;charset=utf-8', 'application/javascript', 'image/svg+xml'];
    const documents = ['text/html', 'application/json'];
    const compressedTypes = async (host: string, encodings = 'gzip, br') => {
      const compressed: string[] = [];
      for (const type of [...assets, ...documents, 'image/png', 'text/event-stream']) {
        const response = await open(
          at(`/${type}`, { 'accept-encoding': encodings, cookie: 'a=b', 'sec-fetch-dest': 'script' }, host),
        );
        const body = await buffer(response);
        const isCompressed = response.headers['content-encoding'] === 'gzip';
        expect(String(isCompressed ? gunzipSync(body) : body)).toBe(TEXT);
        if (isCompressed) compressed.push(type);
      }
      return compressed;
    };
    expect(await compressedTypes('web.test')).toEqual(assets);
    expect(await compressedTypes('all.test')).toEqual([...assets, ...documents]);
    expect(await compressedTypes('all.test', 'identity')).toEqual([]);
    expect(await compressedTypes('none.test')).toEqual([]);
  });

  test('by default, a program gets the ETag and the length of the task, also beside a cache', async () => {
    const headers = { 'content-type': 'image/svg+xml', 'content-length': TEXT.length, etag: '"v1"' };
    route('web', await listen((_, response) => response.writeHead(200, headers).end(TEXT)));
    await apply();
    const headersOf = async (destination: object) =>
      (await open(at('/drawing.svg', { 'accept-encoding': 'gzip', ...destination }))).headers;
    for (const program of [{}, { 'sec-fetch-dest': 'empty' }])
      expect(await headersOf(program)).toMatchObject({ etag: '"v1"', 'content-length': String(TEXT.length) });
    expect(await headersOf({ 'sec-fetch-dest': 'image' })).toMatchObject({
      'content-encoding': 'gzip',
      vary: expect.stringContaining('Sec-Fetch-Dest'),
    });
  });

  test("leaves events, streams, ranges and the application's own compression as they are", async () => {
    const event = Buffer.from('data: 1\n\n');
    const cases = [
      { host: 'all.test', headers: { 'content-type': 'text/event-stream' } },
      { host: 'all.test', headers: { 'content-type': 'application/x-ndjson' } },
      { host: 'all.test', headers: { 'content-type': 'text/html', 'cache-control': 'no-transform' } },
      { headers: { 'content-type': 'application/json' } },
      { headers: { 'content-type': 'text/css', 'content-range': 'bytes 0-8/99' }, status: 206 },
      { headers: { 'content-type': 'text/css', 'content-encoding': 'gzip' }, body: gzipSync(event) },
    ];
    // No response ends, so the client gets only what the proxy passes on at once.
    const port = await listen(({ url = '' }, response) => {
      const { status = 200, headers, body = event } = cases[Number.parseInt(url.slice(1), 10)] ?? {};
      response.writeHead(status, headers).write(body);
    });
    route('web', port);
    route('all', port, { compress: 'true' });
    await apply();
    for (const [index, { host, body = event }] of cases.entries())
      expect(await once(await open(at(`/${index}.css`, AS_STYLE, host)), 'data')).toEqual([body]);
  });

  test('a request for an asset keeps its client, its restrictions and its connection, and is logged once', async () => {
    records.configure({ ...ports, TrustedProxies: ['127.0.0.9/32'] });
    const port = await listen(({ url, socket }, response) => (url === '/crash.js' ? socket.end() : response.end()));
    route('web', port, { allow: '127.0.0.2,2001:db8::1' });
    route('secure', port, { tls: 'internal' });
    await apply();
    const agent = new http.Agent({ keepAlive: true, maxSockets: 1 });
    onTestFinished(() => agent.destroy());
    const headers = {
      ...AS_STYLE,
      'ruche-backend': 'secure._',
      'x-real-ip': '127.0.0.2',
      'x-forwarded-for': '2001:db8::1',
      'x-forwarded-proto': 'https',
    };
    const from = (localAddress: string, path = '/a.js') => statusOf({ ...at(path, headers), localAddress, agent });
    expect(await from('127.0.0.1')).toBe(403);
    expect(await from('127.0.0.9')).toBe(200);
    expect(await from('127.0.0.2', '/crash.js')).toBe(502);
    expect(await from('127.0.0.2')).toBe(200);
    const clients = () => logged.map((line) => /client=(\S+)/.exec(line)?.[1]).sort();
    await expect.poll(clients).toEqual(['127.0.0.1', '127.0.0.2', '127.0.0.2', '2001:db8::1']);
    const { location } = (await send(at('/a.js', headers, 'secure.test'))).headers;
    expect(location).toBe(`https://secure.test:${ports.HttpsPort}/a.js`);
    expect(await statusOf(at('/a.js', headers, 'unknown.test'))).toBe(404);
  });

  test('compresses over HTTP/2 with the label, and by default from version 3.0', async () => {
    const port = await listen((_, response) => response.setHeader('content-type', 'text/css').end(TEXT));
    route('web', port);
    route('all', port, { compress: 'true' });
    await apply();
    const isCompressed = async (host: string) => {
      const headers = await headersOverHttp2({ ':authority': host, ':path': '/a.css', ...AS_STYLE });
      return headers['content-encoding'] === 'gzip';
    };
    const isBeforeVersion3 = /version 2\./.test((await run(program, ['-v'])).stdout);
    expect(await isCompressed('all.test')).toBe(true);
    expect(await isCompressed('web.test')).toBe(!isBeforeVersion3);
  });

  test('an asset that its task has cut does not look complete', async () => {
    const port = await listen((_, response) => {
      response.writeHead(200, { 'content-type': 'text/css', 'content-length': TEXT.length + 1 });
      response.write(TEXT, () => response.socket?.end());
    });
    route('web', port);
    await apply();
    const request = [
      '-s',
      '--noproxy',
      '*',
      '--compressed',
      '-HSec-Fetch-Dest: style',
      '-H',
      'Host: web.test',
      `http://127.0.0.1:${ports.HttpPort}/a.css`,
    ];
    // These are curl's codes for a partial transfer and for a reset stream.
    for (const version of ['--http1.1', '--http2-prior-knowledge'])
      expect((await run('curl', [version, ...request])).status, version).toBeOneOf([18, 92]);
  });

  test("sets headers literally, also in a large response and in the proxy's own", async () => {
    const expected = {
      'strict-transport-security': 'max-age=31536000; includeSubDomains',
      'x-literal': String.raw`%[env(PATH)] %ci %% "$PATH" 'self' \x0a \ # if { TRUE } 100%`,
      'x-long': 'x'.repeat(3_900),
    };
    const headers = [...Object.entries(expected).map((pair) => pair.join(': ')), 'X-Powered-By:'].join('\n');
    const port = await listen((_, response) =>
      response.writeHead(200, { 'x-powered-by': 'a', 'x-long': 'b' }).end(TEXT),
    );
    route('web', port, { headers });
    route('closed', port, { headers, maintenance: 'true' });
    await apply();
    const reply = await send(at('/'));
    expect(reply).toMatchObject({ status: 200, headers: expected });
    expect(reply.headers).not.toHaveProperty('x-powered-by');
    expect(await send(at('/', {}, 'closed.test'))).toMatchObject({ status: 503, headers: expected });
  });
}

function testLimits(): void {
  test('no body above the limit reaches the task, with or without a declared length', async () => {
    let requests = 0;
    const port = await listen((request, response) => {
      requests++;
      request.resume().on('end', () => response.end());
    });
    route('web', port, { 'max-body': '100k' });
    route('small', port, { 'max-body': '1k' });
    route('socket', await listen(), { 'max-body': '1k' });
    await apply();
    const upload = async (bytes: number, headers = {}, host?: string) =>
      (await open(at('/', headers, host), 'x'.repeat(bytes))).statusCode;
    const chunked = { 'transfer-encoding': 'chunked' };
    expect(await upload(1, { 'content-length': 102_401 })).toBe(413);
    for (const bits of [31n, 32n, 63n, 64n])
      expect(await upload(1, { 'content-length': String(2n ** bits + 1n) })).toBeOneOf([400, 413]);
    expect(await upload(1_025, chunked, 'small.test')).toBe(413);
    expect(await upload(102_401, chunked)).toBeOneOf([411, 413]);
    expect(await statusOverHttp2({}, TEXT)).toBe(411);
    expect(await statusOverHttp2({ padding: 'a'.repeat(38_000) }, TEXT)).toBe(411);
    expect(requests).toBe(0);
    expect(await upload(102_400)).toBe(200);
    expect(await upload(16_000, chunked)).toBe(200);
    expect(await statusOverHttp2({}, 'small')).toBe(200);
    expect(await statusOverHttp2({})).toBe(200);
    expect(await statusOf(at('/'))).toBe(200);
    const socket = await openWebSocket(at('/', {}, 'socket.test'));
    expect(await socket.echo('hello')).toBe('hello');
    socket.close();
  });

  test('limits the rate for each client and route, and admits a client again that keeps trying', async () => {
    records.configure({ ...ports, TrustedProxies: ['127.0.0.9/32'] });
    const port = await listen();
    route('web', port);
    route('login', port, { host: 'web.test', path: '/login', 'rate-limit': '2/h' });
    route('other', port, { 'rate-limit': '2/h' });
    route('fast', port, { 'rate-limit': '2/s' });
    await apply();
    const statuses = async (localAddress: string, claimedAddresses: string[]) => {
      const found: number[] = [];
      for (const address of claimedAddresses)
        found.push(await statusOf({ ...at('/login', { 'x-forwarded-for': address }), localAddress }));
      return found;
    };
    const clients = ['192.0.2.1', '192.0.2.2', '192.0.2.3'];
    expect(await statuses('127.0.0.1', clients)).toEqual([200, 200, 429]);
    expect(await statuses('127.0.0.9', clients)).toEqual([200, 200, 200]);
    const ipv6 = ['2001:db8::1', '2001:db8::2', '2001:db8::3', '2001:db8:1::1'];
    expect(await statuses('127.0.0.9', ipv6)).toEqual([200, 200, 429, 200]);
    expect(await send(at('/LOGIN'))).toMatchObject({ status: 429, headers: { 'retry-after': '3600' } });
    expect(await statusOf(at('/', {}, 'other.test'))).toBe(200);
    for (const status of [429, 200])
      await expect.poll(() => statusOf(at('/', {}, 'fast.test')), { interval: 10 }).toBe(status);
  });
}

function testForwardAuth(): void {
  const forged = { 'remote-user': 'forged', remote_groups: 'forged', 'x-auth-request-email': 'forged' };

  test('passes the identity from the authentication service, and never one from the client', async () => {
    const checks: http.IncomingMessage[] = [];
    const authPort = await listen((request, response) => {
      checks.push(request);
      response.writeHead(200, { 'Remote-User': 'alice', 'X-Other': 'a', 'Set-Cookie': ['a=1', 'b=2'] }).end('OK');
    });
    // These options would refuse a visitor.
    route('auth', authPort, { tls: 'internal', allow: '192.0.2.1', 'forward-auth': `http://auth:${authPort}` });
    const port = await listen();
    const label = { 'forward-auth': `http://auth:${authPort}/check?group=a%20b` };
    route('web', port, { path: '/admin', ...label, 'open.host': 'web.test', 'open.port': port, 'open.tls': 'off' });
    route('upload', await listen((request, response) => request.pipe(response)), label);
    await apply();
    const reply = await send({
      ...at('/Admin?a=b', { ...forged, cookie: 'c=d', 'ruche-auth-backend': 'web.open' }),
      method: 'DELETE',
    });
    expect(reply.echo?.headers['remote-user']).toBe('alice');
    expect(reply.body).not.toMatch(/forged|x-other/);
    expect(reply.headers['set-cookie']).toEqual(['a=1', 'b=2']);
    expect(checks.map(({ method, url }) => `${method} ${url}`)).toEqual(['GET /check?group=a%20b']);
    expect(checks[0]?.headers).toMatchObject({
      cookie: 'c=d',
      'x-forwarded-method': 'DELETE',
      'x-forwarded-uri': '/Admin?a=b',
      'x-forwarded-host': 'web.test',
      'x-forwarded-for': '127.0.0.1',
    });
    expect(checks[0]?.rawHeaders).not.toContain('forged');
    expect(await send(at('/', forged))).toMatchObject({ status: 200, body: expect.not.stringContaining('forged') });
    expect(String(await buffer(await open(at('/', {}, 'upload.test'), TEXT)))).toBe(TEXT);
    expect(await statusOverHttp2({ ':authority': 'upload.test' }, TEXT)).toBe(200);
    const socket = await openWebSocket(at('/admin'));
    expect(await socket.echo('hello')).toBe('hello');
    socket.close();
    const concurrent = await Promise.all(Array.from({ length: 200 }, () => statusOf(at('/admin'))));
    expect(new Set(concurrent)).toEqual(new Set([200]));
  });

  test('no spelling of a path or a host name evades the rules of the authentication service', async () => {
    const authPort = await listen(({ headers }, response) => {
      const url = String(headers['x-original-url']).replace('http://', '');
      const isOpen = url.startsWith('web.test/public/') || !/^web[.]test\/(admin|caf%C3%A9|public)/.test(url);
      const isConsistent = url === `${headers['x-forwarded-host']}${headers['x-forwarded-uri']}`;
      response.writeHead(isConsistent ? (isOpen ? 200 : 401) : 500).end();
    });
    route('auth', authPort);
    route('web', await listen(), { 'forward-auth': `http://auth:${authPort}`, compress: 'true' });
    await apply();
    const ambiguous = ['..', '%2e%2E', '..;x', '..%5c', '..%2f', '%252e%252e'].map((dots) => `/public/${dots}/admin`);
    const paths = {
      200: ['/', '/public/', '/public/a%2Fb;c?d=/../', '/public//a%20b', '/100%25', '/a..b/...'],
      400: [...ambiguous, '/./admin', '//x/admin', '/\\admin', '/admin%00', '/%zz'],
      401: ['/admin', '/%61dmin', '/;x/admin', '/%2Fadmin', '/caf%c3%a9', '/public%2Fa', '/public;x/a'],
    };
    // A request whose response may be compressed passes through a second frontend.
    for (const headers of [{}, { 'accept-encoding': 'gzip' }]) {
      for (const [status, ofStatus] of Object.entries(paths))
        for (const path of ofStatus) expect(await statusOf(at(path, headers)), path).toBe(Number(status));
      for (const host of ['web.test.', 'WEB.test', 'web.test:80', 'web.test.:080']) {
        expect(await statusOf(at('/admin', { ...headers, host })), host).toBe(401);
        expect((await send(at('/', { ...headers, host }))).echo?.headers.host).toBe('web.test');
      }
    }
    expect(await statusOverHttp2({ ':authority': 'Web.test.', ':path': '/admin' })).toBe(401);
    expect(await statusOverHttp2({ ':authority': 'Web.test.', ':path': '/' })).toBe(200);
    const { echo } = await send(at('/a%2Fb;c', { host: 'Web.test.:8080' }));
    expect(echo).toMatchObject({ url: '/a%2Fb;c', headers: { host: 'web.test:8080' } });
  });

  test('every kind of restricted route rejects the same ambiguous paths', async () => {
    const port = await listen();
    const authPort = await listen((_, response) => response.writeHead(401).end());
    route('auth', authPort);
    const restrictions = {
      allow: { allow: '192.0.2.1' },
      password: { 'basic-auth': 'secret:users' },
      forward: { 'forward-auth': `http://auth:${authPort}` },
    };
    for (const [name, restriction] of Object.entries(restrictions)) {
      const open = { 'open.host': `${name}.test`, 'open.port': port, 'open.tls': 'off' };
      route(name, port, { path: '/admin', ...restriction, ...open });
    }
    route('whole', port, restrictions.forward);
    await apply();
    const ambiguous = [
      '/admin\u00a0',
      '/x/%252e%252e/admin',
      '/x/.%252E%252fadmin/%25',
      '/x;%5c..%5cadmin',
      '/x/..%253b/admin',
    ];
    const ordinary = ['/caf%C3%A9?q=/../', '/100%25', '/a%252Fb', '/a..b/...', '/a%20b'];
    for (const name of [...Object.keys(restrictions), 'whole']) {
      const statusesOf = (paths: readonly string[]) =>
        Promise.all(paths.map((path) => statusOverHttp2({ ':authority': `${name}.test`, ':path': path })));
      expect(await statusesOf(ambiguous), name).toEqual(ambiguous.map(() => 400));
      expect(await statusesOf(ordinary), name).not.toContain(400);
    }
  });

  test('refuses CONNECT, whose tunnel would carry unchecked requests to the task', async () => {
    const task = http.createServer().on('connect', (_, socket) => socket.end('HTTP/1.1 200 OK\r\n\r\n'));
    await once(task.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void task.close());
    route('web', (task.address() as AddressInfo).port);
    await apply();
    const request = http.request({ ...at('web.test:80', { host: 'web.test:80' }), method: 'CONNECT' });
    const [response, socket] = await once(request.end(), 'connect');
    socket.destroy();
    expect(response.statusCode).toBe(400);
    expect(await statusOverHttp2({ ':method': 'CONNECT', ':authority': 'web.test:80' })).toBe(400);
  });

  test('sends a refusal to the client, and admits nobody if the authentication service fails', async () => {
    const behaviors: Record<string, (response: http.ServerResponse) => unknown> = {
      '/': (response) => response.end(),
      '/redirect': (response) => response.writeHead(302, { location: '/in', 'set-cookie': ['a=1', 'b=2'] }).end(),
      '/chunks': (response) => response.writeHead(401).write('Sign\r\n', () => response.end('in')),
      '/large': (response) => response.writeHead(403).end(TEXT),
      '/error': (response) => response.writeHead(500).end(),
      '/reset': (response) => response.destroy(),
      '/invalid': (response) => response.socket?.end('200 OK\r\n\r\n'),
      '/silent': () => undefined,
      '/cookies': (response) =>
        response.writeHead(200, { 'set-cookie': [...'abcde'].map((name) => `${name}=1`) }).end(),
    };
    const authPort = await listen(({ headers }, response) => behaviors[String(headers['x-forwarded-uri'])]?.(response));
    let requests = 0;
    const port = await listen((_, response) => response.end(String(++requests)));
    route('auth', authPort);
    route('web', port, { 'forward-auth': `http://auth:${authPort}` });
    route('foreign', port, { 'forward-auth': `http://auth:${authPort}` }, 'blog');
    route('typo', port, { 'forward-auth': 'http://auth:1' });
    await apply();
    const redirect = { status: 302, headers: { location: '/in', 'set-cookie': ['a=1', 'b=2'] } };
    expect(await send(at('/redirect'))).toMatchObject(redirect);
    expect(await send(at('/chunks'))).toMatchObject({ status: 401, body: 'Sign\r\nin' });
    expect(await send(at('/large'))).toMatchObject({ status: 403, body: '' });
    expect(await statusOverHttp2({ ':path': '/chunks' })).toBe(401);
    for (const path of ['/error', '/reset', '/invalid', '/silent']) expect(await statusOf(at(path)), path).toBe(503);
    for (const host of ['foreign.test', 'typo.test']) expect(await statusOf(at('/', {}, host)), host).toBe(503);
    expect(await statusOf(at('/cookies'))).toBe(503);
    for (const cause of ['service-failed', 'service-unknown', 'too-many-cookies'])
      await expect.poll(() => logged.join('\n')).toContain(`" auth_error=${cause} status=503 `);
    expect((await send(at('/'))).body).toBe('1');
    records.putTask('auth1', 'auth', '127.0.0.1', false);
    await apply();
    expect(await send(at('/'))).toMatchObject({ status: 503, body: expect.stringContaining('sign-in service') });
  });

  test('signs a user in through oauth2-proxy', { ...requiresMicromamba, timeout: INSTALL_TIMEOUT_MS }, async () => {
    const callback = 'http://web.test/oauth2/callback';
    const provider = await startIdentityProvider({ alice: { email: 'alice@example.com' } }, callback);
    onTestFinished(provider.stop);
    const [, , authPort = 0] = await freePorts(3);
    // Apart from the addresses and the cookie without TLS, these are the settings in docs/reference/ingress.md.
    const settings = {
      PROVIDER: 'oidc',
      OIDC_ISSUER_URL: provider.issuer,
      CLIENT_ID: 'ruche',
      CLIENT_SECRET: 'client-secret',
      COOKIE_SECRET: 'x'.repeat(32),
      COOKIE_SECURE: 'false',
      EMAIL_DOMAINS: 'example.com',
      HTTP_ADDRESS: `127.0.0.1:${authPort}`,
      UPSTREAMS: 'static://202',
      REVERSE_PROXY: 'true',
      SET_XAUTHREQUEST: 'true',
      SKIP_PROVIDER_BUTTON: 'true',
    };
    const env = Object.fromEntries(Object.entries(settings).map(([name, value]) => [`OAUTH2_PROXY_${name}`, value]));
    const prefix = await installFromConda('oauth2-proxy=7');
    const child = spawn(join(prefix, 'bin/oauth2-proxy'), { env, stdio: ['ignore', 'ignore', 'inherit'] });
    onTestFinished(() => void child.kill());
    await expect.poll(() => statusOf({ ...at('/ping'), port: authPort })).toBe(200);
    route('auth', authPort, { host: 'web.test', path: '/oauth2' });
    route('web', await listen(), { 'forward-auth': `http://auth:${authPort}/` });
    await apply();

    const cookiesOf = (headers: http.IncomingHttpHeaders) => ({
      cookie: (headers['set-cookie'] ?? []).map((cookie) => cookie.split(';')[0]).join('; '),
    });
    const refused = await send(at('/orders?page=2', forged));
    expect(refused.status).toBe(302);
    // oauth2-proxy responds to its own health checks with status 200.
    expect(await statusOf(at('/ping', { 'user-agent': 'GoogleHC/1.0' }))).toBe(302);
    const { pathname, search } = new URL(await signIn(refused.headers.location ?? '', 'alice', callback));
    const signedIn = await send(at(pathname + search, cookiesOf(refused.headers)));
    expect(signedIn.headers.location).toBe('/orders?page=2');
    const withSession = at('/orders?page=2', { ...forged, ...cookiesOf(signedIn.headers) });
    expect((await send(withSession)).echo?.headers['x-auth-request-email']).toBe('alice@example.com');
    child.kill();
    await once(child, 'exit');
    expect(await statusOf(withSession)).toBe(503);
  });
}

function testAccessLog(): void {
  const loggedPaths = () => logged.map((line) => /path="(.*?)"/.exec(line)?.[1] ?? line);

  test('logs each request for its own service, whatever the client sends', async () => {
    route('web', await listen(), { host: 'web.test,*.web.test' });
    route('blog', await listen(), {}, 'other');
    await apply();
    const forgedEnd = '" status=200 bytes=1 duration_ms=1 route=blog._ task=a termination=-- response_ms=1';
    await send(at('/', {}, 'unknown.test'));
    await send(at('/?token=secret'));
    await send(at(`/${'\\'.repeat(9_000)}`, {}, `${'a'.repeat(9_000)}.web.test`));
    await statusOverHttp2({ ':path': `/\x1b[2J\x9b${forgedEnd}` }).catch(String);
    await send(at('/last'));
    await expect.poll(loggedPaths).toContain('/last');
    expect(logged[0]).toMatch(
      /^shop\/web client=127.0.0.1 scheme=http method="GET" host="web.test" path="\/" status=200 /,
    );
    expect(logged[1]).toContain('host="aaa');
    for (const line of logged) expect(line).toMatch(/^shop\/web [ -~]+ route=web._ task=web1 \S+ \S+$/);
  });

  test('measures response times even if it stores no line', async () => {
    records.configure({ ...ports, AccessLog: 'off' });
    route('web', await listen(), { timeout: '1s' });
    await apply();
    const quantile = async (share: number) =>
      responseTimeQuantile((await proxy.readTraffic())[0]?.responseTimes ?? [], share);
    await send(at('/?delay=120'));
    await expect.poll(() => quantile(0.5)).toBeGreaterThan(100);
    expect(await statusOf(at('/?delay=9000'))).toBe(504);
    await expect.poll(() => quantile(0.99)).toBeGreaterThan(750);
    expect(logged).toEqual([]);
  });

  test('logs each request once across reloads and restarts of the daemon, and marks what it has lost', async () => {
    const slow = Promise.withResolvers<http.ServerResponse>();
    const port = await listen(({ url }, response) => (url === '/slow' ? slow.resolve(response) : response.end()));
    route('web', port);
    await apply();
    const slowReply = send(at('/slow'));
    const slowResponse = await slow.promise;
    route('closed', port, { maintenance: 'true' });
    await apply();
    await send(at('/reloaded'));
    await expect.poll(loggedPaths).toEqual(['/reloaded']);
    slowResponse.end();
    await slowReply;
    const processes = async () => parseProcesses(await sendCommand(join(parent, 'proxy/sockets/master'), 'show proc'));
    await expect.poll(async () => (await processes()).oldWorkers).toEqual([]);
    const { worker } = await processes();

    const restart = async (meanwhile?: () => Promise<unknown>) => {
      proxy.close();
      await meanwhile?.();
      proxy = newProxy();
      await apply();
    };
    // HAProxy accepts only ten connections for commands, so none may be left behind.
    for (let count = 0; count < 12; count++) await restart();
    expect((await processes()).worker).toBe(worker);
    await restart(() => send(at('/unattended')));
    await expect.poll(loggedPaths).toEqual(['/reloaded', '/slow', '/unattended']);
    const agent = new http.Agent({ keepAlive: true });
    onTestFinished(() => agent.destroy());
    await restart(async () => {
      for (let count = 0; count < 4_000; count++) await send({ ...at('/'.repeat(1_000), {}, 'closed.test'), agent });
    });
    await expect.poll(() => logged[3]).toBe('gap');
  });
}

const versions = [
  { name: "the machine's HAProxy", options: {}, install: async () => '/usr/sbin/haproxy' },
  { name: 'HAProxy 3.0', options: requiresMmdebstrap, install: installHaproxy3 },
];

for (const { name, options, install } of versions)
  describe(name, options, () => {
    beforeAll(async () => {
      parent = await mkdtemp(join(tmpdir(), 'ruche-options-'));
      await chmod(parent, 0o755);
      program = await install(join(parent, 'program'));
    }, INSTALL_TIMEOUT_MS);
    afterAll(() => rm(parent, { recursive: true }));
    beforeEach(async () => {
      const [HttpPort = 0, HttpsPort = 0] = await freePorts(2);
      ports = { HttpPort, HttpsPort };
      records = new IngressRecords(ports);
      logged = [];
      proxy = newProxy();
    });
    afterEach(async () => {
      await proxy.leave();
      proxy.close();
    });

    testResponses();
    testLimits();
    testForwardAuth();
    testAccessLog();
  });
