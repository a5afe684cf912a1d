import { createServer, type RequestListener } from 'node:http';
import { duplexPair } from 'node:stream';
import { expect, onTestFinished, test } from 'vitest';
import { cluster } from '../../../../test/support/store/fixtures.ts';
import { engineRoutes } from '../../engine-routes.ts';
import { bind } from '../../http/listeners.ts';
import type { Middleware } from '../../http/pipeline.ts';
import { FrameAligner, frame } from '../../http/raw-stream.ts';
import type { Handler } from '../../http/route.ts';
import { Router } from '../../http/router.ts';
import { createHttpServer } from '../../http/server.ts';
import { ContainerLocator } from '../../lookup/locator.ts';
import type { ApiPorts } from '../../ports.ts';
import { withRemoteTasks } from './routes.ts';

const EXEC_ID = 'e'.repeat(64);

/** Starts the API of a manager whose task `web.1` is on a worker that responds with `respond`. `handle` is its own engine. */
async function start(respond: RequestListener, handle?: Handler) {
  const store = cluster({ nodes: 2, service: { name: 'web' }, tasks: [{ node: 'node2', state: 'running' }] });
  const openTunnel = async () => {
    const [near, far] = duplexPair();
    createServer(respond).emit('connection', far);
    return near.on('error', () => far.destroy());
  };
  const ports = {
    swarm: { manager: () => ({ view: () => store }), membership: () => ({ kind: 'active', nodeId: 'node1' }) },
    containers: { inspect: async () => undefined },
    tunnels: { openTunnel },
  } as unknown as ApiPorts; // The routes use nothing else.
  const locator = new ContainerLocator(ports);
  const located: unknown[] = [];
  const observe: Middleware = async (exchange, next) => {
    located.push((await locator.locate(exchange))?.task);
    return next();
  };
  const localRoutes = engineRoutes(undefined).map((route) => ({ ...route, ...(handle && { handle }) }));
  const server = createHttpServer({
    router: new Router(localRoutes.map((route) => withRemoteTasks(ports, locator, route))),
    middleware: [observe],
    log: console,
    stopping: new AbortController().signal,
    standard: {},
    transport: { kind: 'tcp' },
  });
  await bind(server, { kind: 'tcp', host: '127.0.0.1', port: 0 });
  onTestFinished(() => server.close().closeAllConnections());
  const { port } = server.address() as { port: number };
  return { located, call: (path: string, init?: RequestInit) => fetch(`http://127.0.0.1:${port}${path}`, init) };
}

test('middleware learns the task of a container and of its exec instances', async () => {
  const urls: unknown[] = [];
  const { call, located } = await start(({ url }, response) => {
    urls.push(url);
    response.writeHead(201).end(JSON.stringify({ Id: EXEC_ID }));
  });
  await call('/v1.41/containers/web.1/exec', { method: 'POST' });
  await call(`/v1.41/exec/${EXEC_ID}/resize?h=1`, { method: 'POST' });
  expect(urls).toEqual(['/v1.41/containers/web.1.task1/exec', `/v1.41/exec/${EXEC_ID}/resize?h=1`]);
  expect(located).toEqual(Array(2).fill({ id: 'task1', serviceId: 'service1' }));
  // A node cannot take over an exec instance by returning its ID.
  expect((await call('/containers/web.1/exec', { method: 'POST' })).status).toBe(500);
});

test.each([
  { Running: true, ExitCode: null },
  { Running: false, ExitCode: 0 },
])('an exec instance from before a restart of the daemon has no exit code: %j', async (state) => {
  const { call } = await start(
    () => expect.unreachable(),
    async () => ({ kind: 'json', status: 200, body: state }),
  );
  const response = await call(`/exec/${EXEC_ID}/json`);
  expect([response.status, await response.text()]).toEqual([503, expect.stringContaining('may be incomplete')]);

  await call(`/exec/${EXEC_ID}/start`, { method: 'POST' });
  expect(await (await call(`/exec/${EXEC_ID}/json`)).json()).toEqual(state);
});

test('a worker sees no credentials, and cannot set cookies, redirect or serve a page', async () => {
  const { call } = await start(({ headers }, response) =>
    response
      .writeHead(302, { 'content-type': 'text/html', 'set-cookie': 'a=b', location: '/swarm' })
      .end(JSON.stringify(headers)),
  );
  const response = await call('/containers/web.1/json', {
    headers: {
      authorization: 'secret',
      cookie: 'secret',
      'x-ruche-session-key': 'secret',
      'sec-websocket-protocol': 'secret',
    },
  });
  expect(Object.keys((await response.json()) as object).sort()).toEqual(['connection', 'host']);
  const headers = ['content-type', 'set-cookie', 'location'].map((name) => response.headers.get(name));
  expect(headers).toEqual(['application/octet-stream', null, null]);
});

test.each([JSON.stringify({ message: 'no\u001b[2Jfile' }), 'no\u001b[2Jfile'])(
  "a worker's error cannot control a terminal: %j",
  async (body) => {
    const { call } = await start((_request, response) => response.writeHead(404).end(body));
    const response = await call('/containers/web.1/archive');
    expect([response.status, await response.json()]).toEqual([404, { message: 'no [2Jfile' }]);
  },
);

test('a worker cannot upgrade a connection that the client did not ask to upgrade', async () => {
  const { call } = await start(({ socket }) =>
    socket.write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n'),
  );
  expect((await call('/containers/web.1/json')).status).toBe(503);
});

test('the worker stops following a log when the client leaves', async () => {
  const closed = Promise.withResolvers<boolean>();
  const { call } = await start((_request, response) =>
    response.once('close', () => closed.resolve(true)).write('line'),
  );
  await (await call('/containers/web.1/logs?follow=1')).body?.cancel();
  expect(await closed.promise).toBe(true);
});

test('only whole frames are passed on, however the stream is split', () => {
  const bytes = Buffer.concat(['abc', '', 'de'].map((text) => frame('stdout', Buffer.from(text))));
  for (let size = 1; size <= bytes.length; size++) {
    const frames = new FrameAligner();
    let passed = Buffer.alloc(0);
    for (let offset = 0; offset < bytes.length; offset += size) {
      passed = Buffer.concat([passed, frames.push(bytes.subarray(offset, offset + size))]);
      const boundary = [0, 11, 19, 29].findLast((end) => end <= offset + size);
      expect(passed).toEqual(bytes.subarray(0, boundary));
    }
    expect(frames.isAtBoundary).toBe(true);
  }
});

test('a very long frame is passed on in parts instead of being buffered', () => {
  const content = Buffer.alloc(3_000_000, 'abcdefg');
  const bytes = frame('stderr', content);
  const frames = new FrameAligner();
  const first = frames.push(bytes.subarray(0, 8 + 2_500_000));
  const second = frames.push(bytes.subarray(8 + 2_500_000));
  expect(first.equals(frame('stderr', content.subarray(0, 2_500_000)))).toBe(true);
  expect(second.equals(frame('stderr', content.subarray(2_500_000)))).toBe(true);
});
