import { EventEmitter, getEventListeners, once } from 'node:events';
import { mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import http, { type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { connect, createServer as createNetServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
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

let folder = '';
let path = '';
let server: Server | undefined;
const noted: string[] = [];

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'ruche-api-'));
  path = join(folder, 'api.sock');
  noted.length = 0;
});

afterEach(async () => {
  server?.closeAllConnections();
  server?.close();
  server = undefined;
  await rm(folder, { recursive: true });
});

const note = (_facts: unknown, event: string) => void noted.push(event);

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
  route('GET /asks-late', 'system', 'read', async (exchange) => {
    await held.promise;
    abortedWith = String(exchange.signal.reason);
    return json({});
  }),
  route('GET /never', 'system', 'read', (exchange) => new Promise(() => untilAborted(exchange.signal))),
  unboundedRoute('GET /cut', 'system', 'read', () => ({
    kind: 'stream',
    status: 200,
    contentType: 'text/plain',
    chunks: failAfterOne(),
  })),
]);

let abortedWith = '';
const held = Promise.withResolvers<void>();

function untilAborted(signal: AbortSignal): void {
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

async function start(more: Partial<HttpOptions> = {}): Promise<void> {
  server = createHttpServer({
    router,
    middleware: [],
    transport: { kind: 'unix' },
    log: { warn: note, error: note },
    standard: standardHeaders('0.0.0'),
    stopping: new AbortController().signal,
    ...more,
  });
  await bind(server, { kind: 'unix', path });
}

interface Got {
  readonly status: number;
  readonly headers: IncomingMessage['headers'];
  readonly text: string;
  readonly isCut: boolean;
}

function call(method: string, target: string, body?: string, headers: Record<string, string> = {}): Promise<Got> {
  return new Promise((resolve, reject) => {
    const request = http.request({ socketPath: path, method, path: target, headers }, (response) => {
      let text = '';
      const end = (isCut: boolean) =>
        resolve({ status: response.statusCode ?? 0, headers: response.headers, text, isCut });
      response.setEncoding('utf8').on('data', (part: string) => {
        text += part;
      });
      response.once('end', () => end(false)).once('error', () => end(true));
    });
    request.once('error', reject).end(body);
  });
}

describe('routing and errors', () => {
  test('a route is served bare and under every version that we speak', async () => {
    await start();
    const answer = await call('GET', '/v1.24/echo/a%20b');
    expect(answer).toMatchObject({ status: 200, text: '{"id":"a b","minor":24}\n' });
    expect(answer.headers).toMatchObject({
      'api-version': '1.51',
      'docker-experimental': 'false',
      ostype: 'linux',
      server: 'Ruche/0.0.0 (linux)',
      'content-type': 'application/json',
      'content-length': String(answer.text.length),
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
  ])('%s %s is no page', async (method, target) => {
    await start();
    const answer = await call(method, target);
    expect([answer.status, answer.text]).toEqual([404, '{"message":"page not found"}\n']);
    expect(answer.headers['content-type']).toBe('application/json');
  });

  test('a known route under a version out of range says so', async () => {
    await start();
    expect(await call('GET', '/v1.99/echo/x')).toMatchObject({ status: 400 });
    expect((await call('GET', '/v1.23/echo/x')).text).toContain('client version 1.23 is too old');
  });

  test('OPTIONS is empty, HEAD of a GET route is none, an unclean path moves', async () => {
    await start();
    expect(await call('OPTIONS', '/v1.41/echo/x')).toMatchObject({ status: 200, text: '' });
    expect(await call('HEAD', '/v1.41/echo/x')).toMatchObject({ status: 404, text: '' });
    const moved = await call('GET', '/v1.41//echo/x?a=b');
    expect([moved.status, moved.headers.location]).toEqual([301, '/v1.41/echo/x?a=b']);
  });

  test('refusals answer by their kind; a fault of ours is 500 and noted', async () => {
    await start();
    expect(await call('GET', '/refused')).toMatchObject({ status: 409, text: '{"message":"swarm is not locked"}\n' });
    expect(noted).toEqual([]);
    expect(await call('GET', '/broken')).toMatchObject({ status: 500, text: '{"message":"not on purpose"}\n' });
    expect(noted).toEqual(['api handler failed']);
  });
});

describe('bodies', () => {
  test('a body within the limit is read, whatever its content type', async () => {
    await start();
    expect((await call('POST', '/length', '12345', { 'content-type': 'nonsense' })).text).toBe('{"length":5}\n');
    expect((await call('POST', '/length')).text).toBe('{"length":0}\n');
  });

  test('a body above the limit is refused, stated or not', async () => {
    await start();
    expect(await call('POST', '/length', 'x'.repeat(11))).toMatchObject({ status: 400 });
    const chunked = await call('POST', '/length', 'x'.repeat(11), { 'transfer-encoding': 'chunked' });
    expect(chunked.text).toContain('http: request body too large');
  });

  test('a client that goes on sending what was refused is cut off after a while; one that comes to its end is not', async () => {
    await start();
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    try {
      const refused = async (body: string) => {
        const socket = connect(path);
        const answered = new Promise((resolve) => socket.once('data', resolve));
        socket.write(`POST /length HTTP/1.1\r\nHost: d\r\nContent-Length: 11\r\n\r\n${body}`);
        expect(String(await answered)).toMatch(/^HTTP\/1.1 400 /);
        return socket;
      };
      const dripping = await refused('abc');
      const closed = new Promise((resolve) => dripping.once('close', resolve));
      const patient = await refused('abc');
      patient.write('defghijk');
      patient.write('GET /echo/x HTTP/1.1\r\nHost: d\r\n\r\n');
      expect(String(await new Promise((resolve) => patient.once('data', resolve)))).toMatch(/^HTTP\/1.1 200 /);
      vi.advanceTimersByTime(LINGER_MS);
      await closed;
      patient.write('GET /echo/x HTTP/1.1\r\nHost: d\r\n\r\n');
      expect(String(await new Promise((resolve) => patient.once('data', resolve)))).toMatch(/^HTTP\/1.1 200 /);
      patient.destroy();
    } finally {
      vi.useRealTimers();
    }
  });

  test('a client that goes away within its body leaves the server well', async () => {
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
    expect(noted).toEqual([]);
  });
});

describe('answers', () => {
  test('a handler that does not answer in time is told to stop, and the client so', async () => {
    await start();
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    try {
      const asked = new Promise((resolve) => server?.once('request', resolve));
      const answer = call('GET', '/never');
      await asked;
      vi.advanceTimersByTime(ACTION_TIMEOUT_MS);
      expect(await answer).toMatchObject({ status: 503, text: expect.stringContaining('took longer than 20000 ms') });
      expect(abortedWith).toContain('GET /never took longer');
    } finally {
      vi.useRealTimers();
    }
  });

  test('a handler that asks for its signal after the deadline finds it aborted, and commits nothing', async () => {
    await start();
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    try {
      const asked = new Promise((resolve) => server?.once('request', resolve));
      const answer = call('GET', '/asks-late');
      await asked;
      vi.advanceTimersByTime(ACTION_TIMEOUT_MS);
      expect((await answer).status).toBe(503);
      held.resolve();
      await expect.poll(() => abortedWith).toContain('GET /asks-late took longer');
    } finally {
      vi.useRealTimers();
    }
  });

  test('the signal of a request ends with what works for it: not by a whole answer, but by the end of a stream', async () => {
    const signals: AbortSignal[] = [];
    const ofKind = (kind: 'whole' | 'stream') =>
      route(`GET /${kind}`, 'system', 'read', async (exchange: Exchange): Promise<ApiResponse> => {
        signals.push(exchange.signal);
        if (kind === 'whole') return json({});
        return { kind, status: 200, contentType: 'text/plain', chunks: oneChunk() };
      });
    await start({ router: new Router([ofKind('whole'), ofKind('stream')]) });
    const closed: Promise<unknown>[] = [];
    server?.on('request', (_request, response) => closed.push(once(response, 'close')));
    await call('GET', '/whole');
    await call('GET', '/stream');
    await Promise.all(closed);
    expect(signals.map((signal) => signal.aborted)).toEqual([false, true]);
  });

  test('the stop of the server ends what has no deadline, and keeps nothing of what was answered', async () => {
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
    const asked = once(server ?? new EventEmitter(), 'request');
    const unanswered = call('GET', '/endless').catch((error: Error) => error.message);
    await asked;
    expect(getEventListeners(stopping.signal, 'abort')).toHaveLength(1);
    stopping.abort();
    expect(String(signals[1]?.reason)).toContain('the daemon stops');
    server?.closeAllConnections();
    expect(await unanswered).toContain('socket hang up');
  });

  test('a long list arrives whole', async () => {
    await start();
    const answer = await call('GET', '/many');
    const all = JSON.parse(answer.text);
    expect([all.length, all[0].at, all.at(-1).at]).toEqual([5_000, 0, 4_999]);
    expect(answer.headers['transfer-encoding']).toBe('chunked');
  });

  test('a stream whose source fails is cut off, so that nobody takes it for whole', async () => {
    await start();
    const answer = await call('GET', '/cut');
    expect(answer).toMatchObject({ status: 200, isCut: true });
    expect(noted).toEqual(['api answer cut off']);
  });
});

describe('what is no request', () => {
  test.each([
    ['no HTTP at all', 'hello\r\n\r\n', 400, 'malformed HTTP request: '],
    ['headers without end', `GET / HTTP/1.1\r\nX: ${'x'.repeat(4_000_000)}\r\n\r\n`, 431, 'the headers are too large'],
  ])('%s is answered in words, also to a client that goes on sending', async (_what, text, status, words) => {
    await start();
    const socket = connect(path);
    let answer = '';
    socket.setEncoding('utf8').on('data', (part) => {
      answer += part;
    });
    const ended = new Promise((resolve, reject) => socket.once('end', resolve).once('error', reject));
    socket.write(text);
    await ended;
    expect(answer).toMatch(new RegExp(`^HTTP/1.1 ${status} [\\s\\S]*\\{"message":"${words}[^]*"\\}\n$`));
    expect((await call('GET', '/echo/x')).status).toBe(200);
    socket.destroy();
  });

  test.each([
    ['a body of a stated length', 'Content-Length: 9\r\n\r\n{"a'],
    ['a body in chunks', 'Transfer-Encoding: chunked\r\n\r\n5\r\n{"a'],
    ['the headers', 'Content-'],
  ])('a client that ends its half within %s is told that the request ended early', async (_what, rest) => {
    await start();
    const socket = connect({ path, allowHalfOpen: true });
    let answer = '';
    socket.setEncoding('utf8').on('data', (part) => {
      answer += part;
    });
    const ended = new Promise((resolve, reject) => socket.once('end', resolve).once('error', reject));
    socket.end(`POST /length HTTP/1.1\r\nHost: d\r\n${rest}`);
    await ended;
    expect(answer).toMatch(/^HTTP\/1.1 400 [\s\S]*\{"message":"the request ended early: unexpected EOF"\}\n$/);
    expect(noted).toEqual([]);
  });

  test('nothing is written into an answer that has begun: it is cut off', async () => {
    await start();
    const socket = connect(path);
    socket.on('error', () => undefined); // being cut is what is looked for
    const begun = new Promise((resolve) => socket.once('readable', resolve));
    socket.write('GET /many HTTP/1.1\r\nHost: d\r\n\r\n');
    await begun;
    // Nobody has read more than its beginning, so that the answer can't have ended.
    const refused = new Promise((resolve) => server?.once('clientError', resolve));
    socket.write('garbage\r\n\r\n');
    await refused;
    let answer = '';
    const closed = new Promise((resolve) => socket.once('close', resolve));
    socket.setEncoding('utf8').on('data', (part) => {
      answer += part;
    });
    await closed;
    expect(answer).toMatch(/^HTTP\/1.1 200 OK\r\n/);
    expect(answer).not.toContain('malformed');
    expect(answer.endsWith('0\r\n\r\n')).toBe(false);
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
    const answer = await call('GET', '/v1.40/containers/a%2Fb?x=1');
    expect([answer.text, answer.headers['api-version']]).toEqual(['40 /containers/a%2Fb?x=1', '1.51']);
    expect((await call('GET', '/other')).status).toBe(404);
  });

  test('takes over upgraded connections with their bodies', async () => {
    await start({ router, standard: {} });
    expect(await raw('POST /exec/1/start HTTP/1.1', 'Upgrade', '{"a":1}rest')).toBe(
      'HTTP/1.1 101 UPGRADED\r\n\r\n{"a":1}|rest',
    );
  });

  test('an upgrade that is none of its routes is an ordinary request', async () => {
    await start({ router });
    expect(await raw('GET /echo/x HTTP/1.1', 'Upgrade, close', '{"a":1}')).toContain('"id":"x"');
  });

  test('an upgrade with a bad version is refused in HTTP', async () => {
    await start({ router });
    expect(await raw('POST /v1.99/exec/1/start HTTP/1.1', 'Upgrade', '{"a":1}')).toContain('is too new');
  });
});

/** One raw request with a body of seven bytes; the whole answer. */
function raw(first: string, connection: string, body: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect(path);
    let text = '';
    socket.setEncoding('utf8').on('data', (part) => {
      text += part;
    });
    socket.once('end', () => resolve(text)).once('error', reject);
    socket.write(
      `${first}\r\nHost: d\r\nConnection: ${connection}\r\nUpgrade: tcp\r\nContent-Length: 7\r\n\r\n${body}`,
    );
  });
}

describe('listeners', () => {
  test('the socket is for owner and group only', async () => {
    await start();
    expect((await stat(path)).mode & 0o777).toBe(0o660);
  });

  test('a socket that nobody serves is replaced, one that somebody serves is not', async () => {
    const stale = createNetServer().listen(path);
    await new Promise((resolve) => stale.once('listening', resolve));
    await expect(start()).rejects.toThrow('is served by another process already');
    await new Promise((resolve) => stale.close(resolve));
    await start();
    expect((await call('GET', '/echo/x')).status).toBe(200);
  });

  test('a file in the way is not removed', async () => {
    await writeFile(path, 'precious');
    await expect(start()).rejects.toThrow('is not a socket');
  });

  test('an unknown group is refused with the way out', async () => {
    const fresh = createHttpServer({
      router,
      middleware: [],
      transport: { kind: 'unix' },
      log: { warn: note, error: note },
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
