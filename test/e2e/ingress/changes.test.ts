// What the proxy does during a planned change, on the machine's HAProxy and on that of Debian 13. Servers on loopback
// stand in for the tasks.

import { once } from 'node:events';
import { chmod, mkdtemp, rm } from 'node:fs/promises';
import http from 'node:http';
import http2 from 'node:http2';
import { type AddressInfo, connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer, text } from 'node:stream/consumers';
import { gunzipSync } from 'node:zlib';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { IngressProxy } from '../../../src/ingress/index.ts';
import { infoField, sendCommand } from '../../../src/ingress/runtime-api.ts';
import { MAX_WAITING_PER_ROUTE } from '../../../src/ingress/waiting-requests.ts';
import type { ServiceId } from '../../../src/model/index.ts';
import { systemClock } from '../../../src/os/index.ts';
import { send, statusOf, type Target } from '../../support/ingress/client.ts';
import { INSTALL_TIMEOUT_MS, installHaproxy3, requiresMmdebstrap } from '../../support/ingress/debian-haproxy.ts';
import { freePorts } from '../../support/ingress/ports.ts';
import { IngressRecords, NODE_ID } from '../../support/ingress/records.ts';

/** Longer than any test, so that a request which waits by mistake fails its test. */
const LONG_WAIT = '10m';

let parent: string;
let program: string;
let port: number;
let records: IngressRecords;
let proxy: IngressProxy;
let logged: string[];
/** The requests that the tasks have received completely, as `TASK URL BYTES`. */
let received: string[];

function at(path: string, options: Partial<Target> = {}): Target {
  return { name: 'web.test', host: '127.0.0.1', port, path, ...options };
}

function newProxy(): IngressProxy {
  return new IngressProxy({
    directory: join(parent, 'proxy'),
    program,
    publishAddresses: [],
    sourceAddress: '127.0.0.1',
    supportsOverlay: true,
    unreachableNodes: () => [],
    accessLogs: { append: (_service, _stack, _time, line) => logged.push(line), markGap: () => undefined },
    clock: systemClock(),
    log: { info: () => undefined, warn: (fields, message) => console.error(message, fields) },
    onReport: () => undefined,
  });
}

function apply(): Promise<void> {
  proxy.update(records.map, NODE_ID);
  return proxy.applied();
}

const command = (line: string) => sendCommand(join(parent, 'proxy/sockets/worker'), line);

/** Resolves when this many requests wait in the current worker. */
function waitForWaiting(count: number): Promise<void> {
  const waiting = async () => Number(/key=all .*conn_cur=(\d+)/.exec(await command('show table waiting'))?.[1] ?? 0);
  return expect.poll(waiting).toBe(count);
}

function route(service: string, labels: Record<string, string | number> = {}): void {
  records.putService(service, { host: `${service}.test`, port: 80, tls: 'off', wait: LONG_WAIT, ...labels });
}

/** Starts a task. It has only the files whose names contain its version, such as `/v1.js`, and those without a version. */
async function startTask(id: string, version: number, service = 'web') {
  const server = http.createServer(async (request, response) => {
    const [body] = await Promise.allSettled([buffer(request)]);
    const { url = '', headers } = request;
    if (body.status === 'rejected') return;
    received.push(`${id} ${url} ${body.value.length}`);
    if (url === '/cut') return void response.write('half', () => request.socket.end());
    if (url === '/events') return void response.setHeader('content-type', 'text/event-stream').write('data: 1\n\n');
    response.statusCode = Number(/v(\d+)/.exec(url)?.[1] ?? version) === version ? 200 : 404;
    response.setHeader('content-type', 'text/javascript').end(JSON.stringify({ name: id, url, headers }));
  });
  await once(server.listen({ port: 0, host: '127.0.0.1', backlog: 4_096 }), 'listening');
  const kill = () => void server.close().closeAllConnections();
  onTestFinished(kill);
  const put = (isServing: boolean) =>
    records.putVersion(id, service, (server.address() as AddressInfo).port, version, isServing);
  put(true);
  return { withdraw: () => put(false), kill };
}

/** Takes the only task of a service away, as a stop-first update does. */
async function stopFirst(task: Awaited<ReturnType<typeof startTask>>, service = 'web'): Promise<void> {
  task.withdraw();
  records.setChanging(service, true);
  await apply();
  task.kill();
}

async function finishChange(id: string, version: number, service = 'web') {
  const task = await startTask(id, version, service);
  records.setChanging(service, false);
  await apply();
  return task;
}

async function beginOutage(labels: Record<string, string> = {}): Promise<void> {
  route('web', labels);
  const old = await startTask('old', 1);
  await apply();
  await stopFirst(old);
}

/** The status is 0 unless the whole response arrives. */
function post(path: string, bytes: number, headers: http.OutgoingHttpHeaders = {}) {
  const request = http.request({
    ...at(path),
    method: 'POST',
    agent: false,
    headers: { host: 'web.test', ...headers },
  });
  const status = new Promise((resolve) => {
    request.on('error', () => resolve(0));
    request.on('response', (response) => {
      response.resume().on('close', () => resolve(response.complete ? response.statusCode : 0));
    });
  });
  const sent = new Promise<void>((resolve) => request.end(Buffer.alloc(bytes), resolve));
  return { status, sent, leave: () => void request.destroy() };
}

function postOverHttp2(path: string, bytes: number) {
  const session = http2.connect(`http://127.0.0.1:${port}`);
  onTestFinished(() => session.destroy());
  const stream = session.request({ ':authority': 'web.test', ':method': 'POST', ':path': path });
  const status = new Promise((resolve) => {
    stream.on('response', (headers) => resolve(headers[':status'])).on('error', () => resolve(0));
  });
  const sent = new Promise<void>((resolve) => stream.end(Buffer.alloc(bytes), resolve).resume());
  return {
    status,
    sent,
    cancel: () => stream.close(http2.constants.NGHTTP2_CANCEL),
    leave: () => void session.destroy(),
  };
}

function testWaiting(): void {
  test('a task that only sends an event stream is reported as such', async () => {
    route('web');
    const old = await startTask('old', 1);
    await apply();
    const request = http.get({ ...at('/events'), agent: false, headers: { host: 'web.test' } });
    onTestFinished(() => void request.on('error', () => undefined).destroy());
    await once(request, 'response');
    old.withdraw();
    await apply();
    await expect.poll(() => proxy.report?.StreamingTasks).toEqual(['old']);
  });

  test('requests and uploads wait without a reload, and each arrives once', async () => {
    await beginOutage();
    const worker = infoField(await command('show info'), 'Pid');
    const sizes = [0, 100, 200_000, 5_000_000];
    const uploads = sizes.flatMap((bytes) => [post(`/a${bytes}`, bytes), postOverHttp2(`/b${bytes}`, bytes)]);
    const script = send(at('/x.js', { headers: { 'accept-encoding': 'gzip', 'sec-fetch-dest': 'script' } }));
    await waitForWaiting(uploads.length + 1);
    await finishChange('new', 2);

    expect(await Promise.all(uploads.map(({ status }) => status))).toEqual(uploads.map(() => 200));
    expect((await script).status).toBe(200);
    const expected = sizes.flatMap((bytes) => [`new /a${bytes} ${bytes}`, `new /b${bytes} ${bytes}`]);
    expect(received.sort()).toEqual([...expected, 'new /x.js 0'].sort());
    expect(infoField(await command('show info'), 'Pid')).toBe(worker);
  });

  test('no request fails or arrives twice while the only task is replaced under load', async () => {
    route('web', { compress: 'true' });
    let task = await startTask('t0', 0);
    await apply();
    const statuses: number[] = [];
    let isDone = false;
    const clients = Array.from({ length: 8 }, async (_, client) => {
      const agent = new http.Agent({ keepAlive: client % 2 === 0 });
      const options = client < 4 ? { method: 'POST' } : { headers: { 'accept-encoding': 'gzip' } };
      for (let count = 0; !isDone; count++)
        statuses.push(await statusOf(at(`/${client}/${count}`, { agent, ...options })));
      agent.destroy();
    });
    for (let version = 1; version <= 15; version++) {
      await stopFirst(task);
      task = await finishChange(`t${version}`, version);
      await expect.poll(() => received.at(-1)).toMatch(`t${version} `);
    }
    isDone = true;
    await Promise.all(clients);
    expect(new Set(statuses)).toEqual(new Set([200]));
    const urls = received.map((line) => line.split(' ')[1]);
    expect([urls.length, new Set(urls).size]).toEqual([statuses.length, statuses.length]);
  });

  test('a request whose client has left is not sent', async () => {
    await beginOutage();
    const leaving = [0, 10_000, 30_000].flatMap((bytes) => [
      post('/left', bytes).leave,
      postOverHttp2('/left', bytes).leave,
      postOverHttp2('/canceled', bytes).cancel,
    ]);
    const staying = post('/stayed', 10);
    await waitForWaiting(leaving.length + 1);
    for (const leave of leaving) leave();
    await waitForWaiting(1);
    await finishChange('new', 2);
    expect(await staying.status).toBe(200);
    expect(received).toEqual(['new /stayed 10']);
  });

  test.each([45_000, 120_000, 400_000])(
    'an upload of %d bytes that its client has sent and left never arrives complete',
    async (bytes) => {
      await beginOutage();
      const canceled = postOverHttp2('/canceled', bytes);
      const leaving = [post('/left', bytes), post('/chunked', bytes, { 'transfer-encoding': 'chunked' })];
      leaving.push(postOverHttp2('/left', bytes));
      const staying = [post('/stayed', bytes, { 'transfer-encoding': 'chunked' }), postOverHttp2('/stayed', bytes)];
      await waitForWaiting(6);
      // The kernel has all of each upload, and delivers it even after its socket has been closed.
      await Promise.all([...leaving, canceled].map(({ sent }) => sent));
      canceled.cancel();
      for (const { leave } of leaving) leave();
      await finishChange('new', 2);

      expect(await Promise.all(staying.map(({ status }) => status))).toEqual([200, 200]);
      await waitForWaiting(0);
      expect(received).toEqual(staying.map(() => `new /stayed ${bytes}`));
    },
  );

  test('an upload that its client has left half sent is aborted', async () => {
    await beginOutage();
    const uploads = [post('/a', 50_000_000), post('/b', 50_000_000, { 'transfer-encoding': 'chunked' })];
    uploads.push(postOverHttp2('/c', 50_000_000));
    await waitForWaiting(uploads.length);
    for (const { leave } of uploads) leave();
    await finishChange('new', 2);
    await waitForWaiting(0);
    await expect.poll(() => command('show sess')).not.toMatch(/fe=(ingress|private)/);
    expect(received).toEqual([]);
  });

  test('a response that was cut is an error after a wait, also across a reload', async () => {
    await beginOutage();
    const handedOver = [post('/cut', 0), post('/cut', 200_000)];
    await waitForWaiting(2);
    route('other');
    await apply();
    const requests = [...handedOver, post('/cut', 0), post('/cut', 200_000)];
    await waitForWaiting(4);
    await finishChange('new', 2);
    expect(await Promise.all(requests.map(({ status }) => status))).toEqual([0, 0, 0, 0]);
    expect(received).toHaveLength(4);
  });

  test('an upload that is too large for its route is refused without a wait', async () => {
    await beginOutage({ 'max-body': '100k' });
    const allowed = post('/b', 100_000);
    await waitForWaiting(1);
    expect(await post('/a', 200_000).status).toBe(413);
    await finishChange('new', 2);
    expect(await allowed.status).toBe(200);
  });

  test('an upload that has waited is still refused by the rules of its route', async () => {
    await beginOutage({ allow: '192.0.2.0/24' });
    const upload = post('/a', 200_000);
    await waitForWaiting(1);
    await finishChange('new', 2);
    // HAProxy 2.6 can lose the status of the refusal, as docs/reference/limitations.md says.
    expect(await upload.status).toBeOneOf(program === '/usr/sbin/haproxy' ? [403, 502] : [403]);
    expect(received).toEqual([]);
  });

  test('a client that only half-closes its connection is served outside of a change', async () => {
    route('web');
    await startTask('old', 1);
    await apply();
    const socket = connect(port, '127.0.0.1').end('GET / HTTP/1.0\r\nHost: web.test\r\n\r\n');
    expect(await text(socket)).toMatch(/^HTTP\/1.\d 200/);
  });

  test("the wait survives a reload and a new daemon, and keeps the client's address", async () => {
    await beginOutage();
    const replies = [send(at('/', { localAddress: '127.0.0.7' }))];
    const uploads = [post('/a', 200_000), postOverHttp2('/b', 200_000)];
    const leaving = post('/left', 10);
    await waitForWaiting(4);
    const worker = infoField(await command('show info'), 'Pid');
    route('other');
    await apply();
    expect(infoField(await command('show info'), 'Pid')).not.toBe(worker);
    await waitForWaiting(4);
    leaving.leave();
    await waitForWaiting(3);
    proxy.close();
    proxy = newProxy();
    await apply();
    await finishChange('new', 2);

    expect((await replies[0])?.echo?.headers['x-forwarded-for']).toBe('127.0.0.7');
    expect(await Promise.all(uploads.map(({ status }) => status))).toEqual([200, 200]);
    expect(received.sort()).toEqual(['new / 0', 'new /a 200000', 'new /b 200000']);
  });

  test('without a planned change, or with the label off, the error page comes immediately', async () => {
    route('web');
    route('impatient', { wait: 'off' });
    records.setChanging('impatient', true);
    await apply();
    expect(await statusOf(at('/'))).toBe(503);
    expect(await statusOf(at('/', { name: 'impatient.test' }))).toBe(503);
  });

  test('the wait ends with the error page if the replacement fails, and no task gets the blame', async () => {
    await beginOutage();
    const waiting = send(at('/'));
    await waitForWaiting(1);
    records.setChanging('web', false);
    await apply();
    expect(await waiting).toMatchObject({ status: 503, body: expect.stringContaining('not available') });
    await finishChange('new', 2);
    await expect.poll(() => logged).toEqual([expect.stringContaining('status=503')]);
    expect(proxy.readRequests(['web' as ServiceId]).flatMap(({ requests }) => requests)).toEqual([]);
  });

  test('the label limits the wait', async () => {
    await beginOutage({ wait: '300ms', compress: 'true' });
    expect(await statusOf(at('/', { headers: { 'accept-encoding': 'gzip' } }))).toBe(503);
  });

  test('requests beyond the limit get the error page, and the others succeed', async () => {
    await beginOutage();
    const session = () => http2.connect(`http://127.0.0.1:${port}`);
    const sessions = Array.from({ length: MAX_WAITING_PER_ROUTE / 50 }, session);
    onTestFinished(() => sessions.forEach((each) => void each.destroy()));
    const statuses = sessions.flatMap((each) =>
      Array.from({ length: 50 }, async () => {
        const [headers] = await once(each.request({ ':authority': 'web.test' }).resume(), 'response');
        return headers[':status'];
      }),
    );
    await waitForWaiting(MAX_WAITING_PER_ROUTE);
    expect(await statusOf(at('/'))).toBe(503);
    await finishChange('new', 2);
    expect(new Set(await Promise.all(statuses))).toEqual(new Set([200]));
  });

  test('a route waits for its authentication service', async () => {
    route('web', { 'forward-auth': 'http://auth:80/check' });
    route('auth');
    await startTask('app', 1);
    const auth = await startTask('old', 1, 'auth');
    await apply();
    await stopFirst(auth, 'auth');
    const waiting = statusOf(at('/'));
    await waitForWaiting(1);
    await finishChange('new', 2, 'auth');
    expect(await waiting).toBe(200);
  });

  test('a request that was still being admitted when the last task left waits too', async () => {
    route('web', { 'max-body': '1m' });
    const old = await startTask('old', 1);
    await apply();
    const request = http.request({ ...at('/late'), method: 'POST', agent: false, headers: { host: 'web.test' } });
    request.write('a');
    await expect.poll(() => command('show sess')).toContain('be=web._');
    await stopFirst(old);
    const response = once(request.end('b'), 'response');
    await expect.poll(() => command('show sess all')).toContain('MSG_D');
    await finishChange('new', 2);
    expect((await response)[0].statusCode).toBe(200);
  });
}

function testAssets(): void {
  async function startVersions(labels: Record<string, string> = {}) {
    route('web', labels);
    const old = [await startTask('old1', 1), await startTask('old2', 1), await startTask('old3', 1)];
    await startTask('new1', 2);
    await apply();
    return old;
  }

  async function statusesOf(target: Target): Promise<number[]> {
    const statuses = new Set<number>();
    for (let count = 0; count < 12; count++) statuses.add(await statusOf(target));
    return [...statuses].sort();
  }

  test.each([{}, { sticky: 'true' }, { path: '/app', 'strip-path': 'true' }])(
    'the assets of both versions are found, with the labels %o',
    async (labels) => {
      await startVersions(labels);
      for (const path of ['/app/v1.js', '/app/v2.js?x=1', '/app/v2.CSS', '/app/v2.woff2'])
        expect(await statusesOf(at(path)), path).toEqual([200]);
      expect(await statusesOf(at('/app/v2', { headers: { 'sec-fetch-dest': 'style' } }))).toEqual([200]);
    },
  );

  test('a repeated request is compressed, keeps its address, and does not move a session', async () => {
    await startVersions({ sticky: 'true' });
    const { headers, echo } = await send(at('/'));
    const cookie = headers['set-cookie']?.[0]?.split(';')[0];
    const path = echo?.name === 'new1' ? '/v1.js' : '/v2.js';
    const asBrowser = { host: 'web.test', cookie, 'accept-encoding': 'gzip', 'sec-fetch-dest': 'script' };
    const request = http.get({ ...at(path), localAddress: '127.0.0.7', agent: false, headers: asBrowser });
    const [response] = await once(request, 'response');
    expect([response.statusCode, response.headers['set-cookie']]).toEqual([200, undefined]);
    const seen = JSON.parse(String(gunzipSync(await buffer(response)))).headers;
    expect(seen['x-forwarded-for']).toBe('127.0.0.7');
    expect(Object.keys(seen).filter((name) => name.startsWith('ruche-'))).toEqual([]);
  });

  test('a missing asset is tried once on each version, and nothing else is repeated', async () => {
    await startVersions();
    expect(await statusOf(at('/v9.js'))).toBe(404);
    expect(received.map((line) => line.slice(0, 3)).sort()).toEqual(['new', 'old']);
    const others = [
      at('/v9.html'),
      at('/v9.js', { method: 'POST' }),
      at('/v9.js', { headers: { 'sec-fetch-dest': 'document' } }),
    ];
    received = [];
    for (const target of others) expect(await statusOf(target)).toBe(404);
    expect(received).toHaveLength(others.length);
  });

  test('the last old task answers only for assets, and only for a few seconds', async () => {
    for (const task of await startVersions()) task.withdraw();
    await apply();
    expect(await statusOf(at('/v1.js'))).toBe(200);
    expect(await statusesOf(at('/v1'))).toEqual([404]);
    await expect.poll(() => statusOf(at('/v1.js'))).toBe(404);
    await expect.poll(() => command('show servers state')).not.toContain('old');
  });

  test('the access log marks a repeated request, and the history of the release omits it', async () => {
    await startVersions();
    expect(await statusesOf(at('/v2.js'))).toEqual([200]);
    await expect.poll(() => logged).toHaveLength(12 + 9);
    expect(logged.filter((line) => line.includes('repeated=true status=200'))).toHaveLength(9);
    const [history] = proxy.readRequests(['web' as ServiceId]).flatMap(({ requests }) => requests);
    expect(history?.successAgesMs.length).toBe(3);
  });
}

const versions = [
  { name: "the machine's HAProxy", options: {}, install: async () => '/usr/sbin/haproxy' },
  { name: 'HAProxy 3.0', options: requiresMmdebstrap, install: installHaproxy3 },
];

for (const { name, options, install } of versions)
  describe(name, options, () => {
    beforeAll(async () => {
      parent = await mkdtemp(join(tmpdir(), 'ruche-changes-'));
      await chmod(parent, 0o755);
      program = await install(join(parent, 'program'));
    }, INSTALL_TIMEOUT_MS);
    afterAll(() => rm(parent, { recursive: true }));
    beforeEach(async () => {
      const [HttpPort = 0, HttpsPort = 0] = await freePorts(2);
      [port, logged, received] = [HttpPort, [], []];
      records = new IngressRecords({ HttpPort, HttpsPort });
      proxy = newProxy();
    });
    afterEach(async () => {
      await proxy.leave();
      proxy.close();
    });

    describe('waiting', testWaiting);
    describe('two versions', testAssets);
  });
