import { EventEmitter, getEventListeners, once } from 'node:events';
import { mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import http, { type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { connect, createServer as createNetServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { apiError } from '../errors.ts';
import type { Exchange } from './exchange.ts';
import { bind } from './listeners.ts';
import { ACTION_TIMEOUT_MS, type Middleware, measureLatency } from './pipeline.ts';
import { type ApiResponse, json, list } from './response.ts';
import { standardHeaders } from './response-writer.ts';
import { failWith, type Route, route, unboundedRoute } from './route.ts';
import { Router } from './router.ts';
import { createHttpServer, type HttpOptions } from './server.ts';
import { LINGER_MS } from './socket-errors.ts';

let directory = '';
let path = '';
let server: Server | undefined;
const logged: string[] = [];

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-api-'));
  path = join(directory, 'api.sock');
  logged.length = 0;
});

afterEach(async () => {
  server?.closeAllConnections();
  server?.close();
  server = undefined;
  await rm(directory, { recursive: true });
});

const recordLog = (_fields: unknown, event: string) => void logged.push(event);

const router = new Router([
  route('GET /echo/{id}', 'system', 'read', (exchange) => json({ id: exchange.param('id'), minor: exchange.apiMinor })),
  route('POST /length', 'system', 'read', async (exchange) => json({ length: (await exchange.readBody(10)).length })),
  route('GET /refused', 'system', 'read', () => {
    throw apiError('swarm-not-locked');
  }),
  route('GET /broken', 'system', 'read', () => {
    throw new Error('not on purpose');
  }),
  route('GET /many', 'system', 'read', () =>
    list(
      Array.from({ length: 5_000 }, (_, at) => at),
      (at) => ({ at, padding: 'x'.repeat(100) }),
    ),
  ),
  route('GET /late-signal', 'system', 'read', async (exchange) => {
    await release.promise;
    abortedWith = String(exchange.signal.reason);
    return json({});
  }),
  route('GET /never', 'system', 'read', (exchange) => new Promise(() => recordAbort(exchange.signal))),
  unboundedRoute('GET /cut', 'system', 'read', () => ({
    kind: 'stream',
    status: 200,
    contentType: 'text/plain',
    chunks: failAfterOne(),
  })),
]);

let abortedWith = '';
const release = Promise.withResolvers<void>();

function recordAbort(signal: AbortSignal): void {
  signal.addEventListener('abort', () => {
    abortedWith = String(signal.reason);
  });
}

async function* oneChunk() {
  yield 'one';
}

async function* failAfterOne() {
  yield 'one';
  throw new Error('source gone');
}

async function start(overrides: Partial<HttpOptions> = {}): Promise<void> {
  server = createHttpServer({
    router,
    middleware: [],
    transport: { kind: 'unix' },
    log: { warn: recordLog, error: recordLog },
    standard: standardHeaders('0.0.0'),
    stopping: new AbortController().signal,
    ...overrides,
  });
  await bind(server, { kind: 'unix', path });
}

interface TestResponse {
  readonly status: number;
  readonly headers: IncomingMessage['headers'];
  readonly text: string;
  readonly isTruncated: boolean;
}

function call(
  method: string,
  target: string,
  body?: string,
  headers: Record<string, string> = {},
): Promise<TestResponse> {
  return new Promise((resolve, reject) => {
    const request = http.request({ socketPath: path, method, path: target, headers }, (response) => {
      let text = '';
      const finish = (isTruncated: boolean) =>
        resolve({ status: response.statusCode ?? 0, headers: response.headers, text, isTruncated });
      response.setEncoding('utf8').on('data', (chunk: string) => {
        text += chunk;
      });
      response.once('end', () => finish(false)).once('error', () => finish(true));
    });
    request.once('error', reject).end(body);
  });
}

describe('routing and errors', () => {
  test('serves a route with and without a version prefix', async () => {
    await start();
    const reply = await call('GET', '/v1.24/echo/a%20b');
    expect(reply).toMatchObject({ status: 200, text: '{"id":"a b","minor":24}\n' });
    expect(reply.headers).toMatchObject({
      'api-version': '1.51',
      'docker-experimental': 'false',
      ostype: 'linux',
      server: 'Ruche/0.0.0 (linux)',
      'content-type': 'application/json',
      'content-length': String(reply.text.length),
    });
    expect((await call('GET', '/echo/x')).text).toContain('51');
  });

  test.each([
    ['GET', '/nosuch'],
    ['PUT', '/echo/x'],
    ['GET', '/echo/'],
    ['GET', '/vx.y/echo/x'],
    ['GET', '/v1.99/nosuch'],
    ['POST', '/_ping'],
  ])('%s %s returns 404', async (method, target) => {
    await start();
    const reply = await call(method, target);
    expect([reply.status, reply.text]).toEqual([404, '{"message":"page not found"}\n']);
    expect(reply.headers['content-type']).toBe('application/json');
  });

  test('rejects an unsupported API version on a known route', async () => {
    await start();
    expect(await call('GET', '/v1.99/echo/x')).toMatchObject({ status: 400 });
    expect((await call('GET', '/v1.23/echo/x')).text).toContain('client version 1.23 is too old');
  });

  test('returns an empty response for OPTIONS, 404 for HEAD on a GET route, and a redirect for an unclean path', async () => {
    await start();
    expect(await call('OPTIONS', '/v1.41/echo/x')).toMatchObject({ status: 200, text: '' });
    expect(await call('HEAD', '/v1.41/echo/x')).toMatchObject({ status: 404, text: '' });
    const moved = await call('GET', '/v1.41//echo/x?a=b');
    expect([moved.status, moved.headers.location]).toEqual([301, '/v1.41/echo/x?a=b']);
  });

  test('maps error kinds to statuses, and logs an unexpected error as a 500', async () => {
    await start();
    expect(await call('GET', '/refused')).toMatchObject({ status: 409, text: '{"message":"swarm is not locked"}\n' });
    expect(logged).toEqual([]);
    expect(await call('GET', '/broken')).toMatchObject({ status: 500, text: '{"message":"not on purpose"}\n' });
    expect(logged).toEqual(['API handler failed']);
  });
});

describe('bodies', () => {
  test('reads a body within the limit regardless of its content type', async () => {
    await start();
    expect((await call('POST', '/length', '12345', { 'content-type': 'nonsense' })).text).toBe('{"length":5}\n');
    expect((await call('POST', '/length')).text).toBe('{"length":0}\n');
  });

  test('rejects a body above the limit, with or without Content-Length', async () => {
    await start();
    expect(await call('POST', '/length', 'x'.repeat(11))).toMatchObject({ status: 400 });
    const chunked = await call('POST', '/length', 'x'.repeat(11), { 'transfer-encoding': 'chunked' });
    expect(chunked.text).toContain('http: request body too large');
  });

  test('disconnects a client that does not finish a rejected body in time, but not one that does', async () => {
    await start();
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    try {
      const rejected = async (body: string) => {
        const socket = connect(path);
        const responded = new Promise((resolve) => socket.once('data', resolve));
        socket.write(`POST /length HTTP/1.1\r\nHost: d\r\nContent-Length: 11\r\n\r\n${body}`);
        expect(String(await responded)).toMatch(/^HTTP\/1.1 400 /);
        return socket;
      };
      const slowClient = await rejected('abc');
      const closed = new Promise((resolve) => slowClient.once('close', resolve));
      const finishingClient = await rejected('abc');
      finishingClient.write('defghijk');
      finishingClient.write('GET /echo/x HTTP/1.1\r\nHost: d\r\n\r\n');
      expect(String(await new Promise((resolve) => finishingClient.once('data', resolve)))).toMatch(/^HTTP\/1.1 200 /);
      vi.advanceTimersByTime(LINGER_MS);
      await closed;
      finishingClient.write('GET /echo/x HTTP/1.1\r\nHost: d\r\n\r\n');
      expect(String(await new Promise((resolve) => finishingClient.once('data', resolve)))).toMatch(/^HTTP\/1.1 200 /);
      finishingClient.destroy();
    } finally {
      vi.useRealTimers();
    }
  });

  test('keeps serving after a client disconnects in the middle of its body', async () => {
    await start();
    const socket = connect(path);
    socket.write('POST /length HTTP/1.1\r\nHost: d\r\nContent-Length: 9\r\n\r\nab');
    const [, response] = await new Promise<[IncomingMessage, ServerResponse]>((resolve) => {
      server?.once('request', (...pair: [IncomingMessage, ServerResponse]) => resolve(pair));
    });
    const closed = new Promise((resolve) => response.once('close', resolve));
    socket.destroy();
    await closed;
    expect((await call('GET', '/echo/x')).status).toBe(200);
    expect(logged).toEqual([]);
  });
});

describe('answers', () => {
  test('aborts a handler that misses its deadline and responds with 503', async () => {
    await start();
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    try {
      const received = new Promise((resolve) => server?.once('request', resolve));
      const reply = call('GET', '/never');
      await received;
      vi.advanceTimersByTime(ACTION_TIMEOUT_MS);
      expect(await reply).toMatchObject({ status: 503, text: expect.stringContaining('took longer than 20 s') });
      expect(abortedWith).toContain('GET /never took longer');
    } finally {
      vi.useRealTimers();
    }
  });

  test('gives a handler an aborted signal if it first reads the signal after the deadline', async () => {
    await start();
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    try {
      const received = new Promise((resolve) => server?.once('request', resolve));
      const reply = call('GET', '/late-signal');
      await received;
      vi.advanceTimersByTime(ACTION_TIMEOUT_MS);
      expect((await reply).status).toBe(503);
      release.resolve();
      await expect.poll(() => abortedWith).toContain('GET /late-signal took longer');
    } finally {
      vi.useRealTimers();
    }
  });

  test('aborts the request signal after a stream ends, but not after a buffered response', async () => {
    const signals: AbortSignal[] = [];
    const routeFor = (kind: 'buffered' | 'stream') =>
      route(`GET /${kind}`, 'system', 'read', async (exchange: Exchange): Promise<ApiResponse> => {
        signals.push(exchange.signal);
        if (kind === 'buffered') return json({});
        return { kind, status: 200, contentType: 'text/plain', chunks: oneChunk() };
      });
    await start({ router: new Router([routeFor('buffered'), routeFor('stream')]) });
    const closed: Promise<unknown>[] = [];
    server?.on('request', (_request, response) => closed.push(once(response, 'close')));
    await call('GET', '/buffered');
    await call('GET', '/stream');
    await Promise.all(closed);
    expect(signals.map((signal) => signal.aborted)).toEqual([false, true]);
  });

  test('cancels unbounded requests when the server stops, and leaks no listeners for finished ones', async () => {
    const stopping = new AbortController();
    const signals: AbortSignal[] = [];
    const handle = async (exchange: Exchange): Promise<ApiResponse> => {
      signals.push(exchange.signal);
      return signals.length === 1 ? json({}) : new Promise(() => undefined);
    };
    const router = new Router([unboundedRoute('GET /endless', 'system', 'read', handle)]);
    await start({ router, stopping: stopping.signal });
    const closed = new Promise((resolve) =>
      server?.once('request', (_request, response) => response.once('close', resolve)),
    );
    await call('GET', '/endless');
    await closed;
    expect(getEventListeners(stopping.signal, 'abort')).toHaveLength(0);
    const received = once(server ?? new EventEmitter(), 'request');
    const pending = call('GET', '/endless').catch((error: Error) => error.message);
    await received;
    expect(getEventListeners(stopping.signal, 'abort')).toHaveLength(1);
    stopping.abort();
    expect(String(signals[1]?.reason)).toContain('the daemon is shutting down');
    server?.closeAllConnections();
    expect(await pending).toContain('socket hang up');
  });

  test('delivers a long list completely', async () => {
    await start();
    const reply = await call('GET', '/many');
    const all = JSON.parse(reply.text);
    expect([all.length, all[0].at, all.at(-1).at]).toEqual([5_000, 0, 4_999]);
    expect(reply.headers['transfer-encoding']).toBe('chunked');
  });

  test('aborts the connection when a stream fails, so that the response does not look complete', async () => {
    await start();
    const reply = await call('GET', '/cut');
    expect(reply).toMatchObject({ status: 200, isTruncated: true });
    expect(logged).toEqual(['API response aborted']);
  });
});

describe('malformed requests', () => {
  test.each([
    ['input that is not HTTP', 'hello\r\n\r\n', 400, 'malformed HTTP request: '],
    ['an oversized header', `GET / HTTP/1.1\r\nX: ${'x'.repeat(4_000_000)}\r\n\r\n`, 431, 'the headers are too large'],
  ])('%s gets a JSON error, even if the client keeps sending', async (_what, text, status, message) => {
    await start();
    const socket = connect(path);
    let reply = '';
    socket.setEncoding('utf8').on('data', (chunk) => {
      reply += chunk;
    });
    const ended = new Promise((resolve, reject) => socket.once('end', resolve).once('error', reject));
    socket.write(text);
    await ended;
    expect(reply).toMatch(new RegExp(`^HTTP/1.1 ${status} [\\s\\S]*\\{"message":"${message}[^]*"\\}\n$`));
    expect((await call('GET', '/echo/x')).status).toBe(200);
    socket.destroy();
  });

  test.each([
    ['a body with Content-Length', 'Content-Length: 9\r\n\r\n{"a'],
    ['a chunked body', 'Transfer-Encoding: chunked\r\n\r\n5\r\n{"a'],
    ['the headers', 'Content-'],
  ])('a half-close in the middle of %s gets an unexpected EOF error', async (_what, rest) => {
    await start();
    const socket = connect({ path, allowHalfOpen: true });
    let reply = '';
    socket.setEncoding('utf8').on('data', (chunk) => {
      reply += chunk;
    });
    const ended = new Promise((resolve, reject) => socket.once('end', resolve).once('error', reject));
    socket.end(`POST /length HTTP/1.1\r\nHost: d\r\n${rest}`);
    await ended;
    expect(reply).toMatch(/^HTTP\/1.1 400 [\s\S]*\{"message":"the request ended early: unexpected EOF"\}\n$/);
    expect(logged).toEqual([]);
  });

  test('closes the connection instead of writing an error into a response in progress', async () => {
    await start();
    const socket = connect(path);
    socket.on('error', () => undefined); // The reset is expected.
    const started = new Promise((resolve) => socket.once('readable', resolve));
    socket.write('GET /many HTTP/1.1\r\nHost: d\r\n\r\n');
    await started;
    // The client has read only the beginning, so the response is still in progress.
    const rejected = new Promise((resolve) => server?.once('clientError', resolve));
    socket.write('garbage\r\n\r\n');
    await rejected;
    let reply = '';
    const closed = new Promise((resolve) => socket.once('close', resolve));
    socket.setEncoding('utf8').on('data', (chunk) => {
      reply += chunk;
    });
    await closed;
    expect(reply).toMatch(/^HTTP\/1.1 200 OK\r\n/);
    expect(reply).not.toContain('malformed');
    expect(reply.endsWith('0\r\n\r\n')).toBe(false);
  });
});

describe('engine routes', () => {
  const echoTarget = ({ apiMinor, target }: Exchange): ApiResponse => {
    return {
      kind: 'bytes',
      status: 200,
      headers: {},
      body: Buffer.from(`${apiMinor} ${target.rawPath}?${target.query}`),
    };
  };
  const start101: Route['upgrade'] = async (_exchange, body) => ({
    kind: 'upgrade',
    status: 101,
    statusText: 'UPGRADED',
    headers: {},
    takeOver: async (socket, head) => void socket.end(`${body}|${head}`),
  });
  const router = new Router([
    route('GET /echo/{id}', 'system', 'read', (exchange) => json({ id: exchange.param('id') })),
    unboundedRoute('GET /containers/{path:.*}', 'container', 'read', echoTarget),
    { ...unboundedRoute('POST /exec/{id}/start', 'container', 'exec', echoTarget), upgrade: start101 },
  ]);

  test('a handler sees the raw path, and its response gets the standard headers', async () => {
    await start({ router });
    const reply = await call('GET', '/v1.40/containers/a%2Fb?x=1');
    expect([reply.text, reply.headers['api-version']]).toEqual(['40 /containers/a%2Fb?x=1', '1.51']);
    expect((await call('GET', '/other')).status).toBe(404);
  });

  test('hands an upgraded connection and its body to the handler', async () => {
    await start({ router, standard: {} });
    expect(await rawRequest('POST /exec/1/start HTTP/1.1', 'Upgrade', '{"a":1}rest')).toBe(
      'HTTP/1.1 101 UPGRADED\r\n\r\n{"a":1}|rest',
    );
  });

  test('hands over an upgraded connection whose body arrives after its headers', async () => {
    const echo = async (_exchange: unknown, body: Buffer) => ({
      kind: 'upgrade' as const,
      status: 101,
      statusText: 'UPGRADED',
      headers: {},
      takeOver: async (socket: Duplex, head: Buffer) => {
        socket.write(`${body}|${head}`);
        socket.pipe(socket);
      },
    });
    const execRoute = { ...unboundedRoute('POST /exec/{id}/start', 'container', 'exec', echoTarget), upgrade: echo };
    await start({ router: new Router([execRoute]), standard: {} });
    const socket = connect({ path, allowHalfOpen: true });
    const head =
      'POST /exec/1/start HTTP/1.1\r\nHost: d\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nContent-Length: 7\r\n\r\n';
    await new Promise((resolve) => socket.write(head, resolve));
    // The server has read those headers by the time that it responds to a later request.
    await call('GET', '/other');
    const input = 'x'.repeat(1_000_000);
    const output = Buffer.concat(await socket.end(`{"a":1}${input}`).toArray()).toString();
    expect(output.replace(input, 'INPUT')).toBe('HTTP/1.1 101 UPGRADED\r\n\r\n{"a":1}|INPUT');
  });

  test('treats an upgrade on a route without an upgrade handler as an ordinary request', async () => {
    await start({ router });
    expect(await rawRequest('GET /echo/x HTTP/1.1', 'Upgrade, close', '{"a":1}')).toContain('"id":"x"');
  });

  test('rejects an upgrade with an unsupported API version with an HTTP error', async () => {
    await start({ router });
    expect(await rawRequest('POST /v1.99/exec/1/start HTTP/1.1', 'Upgrade', '{"a":1}')).toContain('is too new');
  });
});

/** Sends one raw upgrade request with a 7-byte body and returns the full response. */
function rawRequest(requestLine: string, connection: string, body: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect(path);
    let text = '';
    socket.setEncoding('utf8').on('data', (chunk) => {
      text += chunk;
    });
    socket.once('end', () => resolve(text)).once('error', reject);
    socket.write(
      `${requestLine}\r\nHost: d\r\nConnection: ${connection}\r\nUpgrade: tcp\r\nContent-Length: 7\r\n\r\n${body}`,
    );
  });
}

describe('listeners', () => {
  test('restricts the socket to its owner and group', async () => {
    await start();
    expect((await stat(path)).mode & 0o777).toBe(0o660);
  });

  test('replaces a stale socket but not one that is in use', async () => {
    const stale = createNetServer().listen(path);
    await new Promise((resolve) => stale.once('listening', resolve));
    await expect(start()).rejects.toThrow('is already in use by another process');
    await new Promise((resolve) => stale.close(resolve));
    await start();
    expect((await call('GET', '/echo/x')).status).toBe(200);
  });

  test('does not remove a regular file at the socket path', async () => {
    await writeFile(path, 'precious');
    await expect(start()).rejects.toThrow('is not a socket');
  });

  test('rejects an unknown group and explains how to create it', async () => {
    const fresh = createHttpServer({
      router,
      middleware: [],
      transport: { kind: 'unix' },
      log: { warn: recordLog, error: recordLog },
      standard: {},
      stopping: new AbortController().signal,
    });
    await expect(bind(fresh, { kind: 'unix', path, group: 'no-such-group' })).rejects.toThrow('groupadd no-such-group');
  });
});

describe('middleware', () => {
  test('can filter the elements of a list before they are encoded', async () => {
    const firstOnly: Middleware = async (_exchange, next) => {
      const response = await next();
      return response.kind === 'list' ? { ...response, elements: [...response.elements].slice(0, 1) } : response;
    };
    await start({ middleware: [firstOnly] });
    expect(JSON.parse((await call('GET', '/many')).text)).toMatchObject([{ at: 0 }]);
  });

  test('latency is recorded for bounded routes only, with the status of a denial by inner middleware', async () => {
    const recorded: string[] = [];
    const measure = measureLatency((method, path) => (status) => void recorded.push(`${method} ${path} ${status}`));
    await start({ middleware: [measure, failWith(() => apiError('swarm-not-locked'))] });
    for (const target of ['/cut', '/nosuch', '/echo/x']) expect((await call('GET', target)).status).toBe(409);
    await vi.waitFor(() => expect(recorded).toEqual(['GET /echo/{id} 409']));
  });
});
