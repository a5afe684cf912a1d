import { once } from 'node:events';
import { request as httpRequest, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { connect, type Socket } from 'node:net';
import { text as textOf } from 'node:stream/consumers';
import { afterEach, describe, expect, test } from 'vitest';
import { StubEngine, type StubOptions, sendJson } from '../../../../test/support/engine/docker/stub-engine.ts';
import type { LivenessOptions } from '../../../engine/docker/index.ts';
import { engineRoutes } from '../../engine-routes.ts';
import { standardHeaders } from '../../http/response-writer.ts';
import { Router } from '../../http/router.ts';
import { createHttpServer } from '../../http/server.ts';
import { createDockerProxy } from './index.ts';

let stub: StubEngine;
let server: Server;
const logged: unknown[] = [];
const stopping = new AbortController();

afterEach(async () => {
  server.closeAllConnections();
  server.close();
  await stub.stop();
  logged.length = 0;
});

/** Starts the API in front of a stub engine and resolves with its port. */
async function serve(options: StubOptions, probing?: LivenessOptions): Promise<number> {
  stub = await StubEngine.start(options);
  const log = {
    warn: (fields: unknown) => void logged.push(fields),
    error: (fields: unknown) => void logged.push(fields),
  };
  const proxy = createDockerProxy(stub.connection(), probing === undefined ? {} : { probing });
  const router = new Router(engineRoutes(proxy));
  const standard = standardHeaders('0.0.0');
  server = createHttpServer({
    router,
    middleware: [],
    transport: { kind: 'tcp' },
    log,
    standard,
    stopping: stopping.signal,
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = server.address();
  if (address === null || typeof address === 'string') throw new Error('no port');
  return address.port;
}

interface RequestOptions {
  readonly method?: string;
  readonly body?: string;
  readonly headers?: Readonly<Record<string, string | string[]>>;
}

function sendRequest(port: number, path: string, options: RequestOptions = {}): Promise<IncomingMessage> {
  const { method = 'GET', body = '', headers = {} } = options;
  return new Promise((resolve, reject) => {
    httpRequest({ host: '127.0.0.1', port, path, method, headers, agent: false }, resolve)
      .on('error', reject)
      .end(body);
  });
}

async function fetchText(port: number, path: string, options: RequestOptions = {}) {
  const reply = await sendRequest(port, path, options);
  const chunks = await Array.fromAsync(reply as AsyncIterable<Buffer>);
  const text = Buffer.concat(chunks).toString('utf8');
  return { status: reply.statusCode, headers: reply.headers, text };
}

const errorMessage = (text: string): string => JSON.parse(text).message;

describe('parameters', () => {
  test('escapes a query that Go would read differently, and rejects a form', async () => {
    const urls: unknown[] = [];
    const port = await serve({
      handle: (request, response) => {
        urls.push(request.path.split('archive')[1]);
        sendJson(response, 200, {});
      },
    });
    await fetchText(port, '/containers/a/archive??path=/a;b%zz%20&path=/c');
    expect(urls).toEqual(['?path=/a%3Bb%25zz%20&path=/c']);
    const form = {
      method: 'POST',
      body: 'signal=KILL',
      headers: { 'content-type': 'application/x-www-form-urlencoded' },
    };
    expect((await fetchText(port, '/containers/a/kill?signal=HUP', form)).status).toBe(400);
    expect(urls).toHaveLength(1);
  });
});

describe('versions', () => {
  test.each([
    ['1.50', '1.41', '1.12', 41],
    ['1.40', '1.41', '1.12', 40],
    ['1.30', '1.48', '1.44', 44],
    ['1.51', '1.51', '1.44', 51],
  ])(
    'with a client at %s and an engine at %s (minimum %s), forwards with API 1.%i',
    async (client, maxVersion, minVersion, minor) => {
      const port = await serve({ maxVersion, minVersion, handle: (_call, response) => sendJson(response, 200, []) });
      const reply = await fetchText(port, `/v${client}/containers/json?all=1&filters=%7B%7D`);
      expect(reply).toMatchObject({ status: 200, text: '[]' });
      expect(reply.headers).toMatchObject({ 'api-version': '1.51', server: 'Ruche/0.0.0 (linux)' });
      const [call] = stub.endpointCalls();
      expect(call).toMatchObject({ minor, path: '/containers/json?all=1&filters=%7B%7D' });
    },
  );

  test('does not proxy endpoints that do not belong to the engine', async () => {
    const port = await serve({ handle: (_call, response) => sendJson(response, 200, {}) });
    for (const path of ['/services', '/swarm', '/info', '/events', '/plugins', '/networks/ingress']) {
      expect((await fetchText(port, path)).status).toBe(404);
    }
    expect((await fetchText(port, '/containers/a/b/c')).status).toBe(501);
    expect(stub.calls).toEqual([]);
  });
});

describe('features that the engine is too old for', () => {
  test.each([
    ['POST', '/containers/x/stop?signal=SIGHUP', '', 'the parameter "signal" of POST /containers/{id}/stop requires'],
    [
      'GET',
      '/images/json?shared-size=1',
      '',
      'the parameter "shared-size" of GET /images/json requires Docker Engine API 1.42',
    ],
    ['DELETE', '/images/a/b?platforms=x', '', 'the parameter "platforms" of DELETE /images/{name:.*} requires'],
    ['POST', '/containers/create', '{"HostConfig":{"Annotations":{"a":"b"}}}', 'HostConfig.Annotations requires'],
    ['POST', '/volumes/create', '{"ClusterVolumeSpec":{"Group":"g"}}', 'creating cluster volumes'],
    ['POST', '/volumes/prune', '', 'pruning only anonymous volumes requires Docker Engine API 1.42'],
  ])('rejects %s %s and names the feature', async (method, path, body, text) => {
    const port = await serve({ maxVersion: '1.41', handle: (_call, response) => sendJson(response, 200, {}) });
    const reply = await fetchText(port, `/v1.50${path}`, { method, body });
    expect(reply.status).toBe(501);
    expect(errorMessage(reply.text)).toContain(text);
    expect(stub.endpointCalls()).toEqual([]);
  });

  test('allows empty values, and requests from a client as old as the engine', async () => {
    const port = await serve({ maxVersion: '1.41', handle: (_call, response) => sendJson(response, 201, {}) });
    const body = '{"Image":"a","HostConfig":{"Annotations":{},"Memory":9007199254740993}}';
    expect((await fetchText(port, '/v1.50/containers/create?platform=', { method: 'POST', body })).status).toBe(201);
    expect(stub.endpointCalls()[0]?.body).toBe(body);
    const annotated = '{"HostConfig":{"Annotations":{"a":"b"}}}';
    expect((await fetchText(port, '/v1.41/containers/create', { method: 'POST', body: annotated })).status).toBe(201);
    expect((await fetchText(port, '/v1.50/images/json?shared-size=false')).status).toBe(201);
  });

  test('allows a request for image manifests, which are optional in the response', async () => {
    const port = await serve({ maxVersion: '1.41', handle: (_call, response) => sendJson(response, 200, []) });
    expect((await fetchText(port, '/v1.51/images/json?manifests=1')).status).toBe(200);
  });

  test('leaves invalid JSON for the engine to reject', async () => {
    const port = await serve({
      maxVersion: '1.41',
      handle: (_call, response) => sendJson(response, 400, { message: 'invalid JSON' }),
    });
    const reply = await fetchText(port, '/v1.50/containers/create', { method: 'POST', body: '{"HostConfig":' });
    expect(reply).toMatchObject({ status: 400, text: '{"message":"invalid JSON"}' });
  });
});

describe('version translation', () => {
  const created: StubOptions = { maxVersion: '1.41', handle: (_call, response) => sendJson(response, 201, {}) };

  test('moves the MAC address of a single endpoint to where an older engine reads it', async () => {
    const port = await serve(created);
    const body = '{"Image":"a","NetworkingConfig":{"EndpointsConfig":{"n":{"MacAddress":"02:42:00:00:00:01"}}}}';
    await fetchText(port, '/v1.50/containers/create', { method: 'POST', body });
    expect(JSON.parse(stub.endpointCalls()[0]?.body ?? '')).toMatchObject({ MacAddress: '02:42:00:00:00:01' });
  });

  test('volume prune drops the all filter for an older engine and adds it for an older client', async () => {
    const port = await serve({ handle: (_call, response) => sendJson(response, 200, {}), maxVersion: '1.41' });
    const filters = encodeURIComponent('{"all":["true"],"label":["a"]}');
    await fetchText(port, `/v1.50/volumes/prune?filters=${filters}`, { method: 'POST' });
    expect(decodeURIComponent(stub.endpointCalls()[0]?.path ?? '')).toBe('/volumes/prune?filters={"label":["a"]}');
    await stub.stop();
    server.close();
    const newer = await serve({ handle: (_call, response) => sendJson(response, 200, {}), minVersion: '1.44' });
    await fetchText(newer, '/v1.41/volumes/prune', { method: 'POST' });
    expect(decodeURIComponent(stub.endpointCalls()[0]?.path ?? '')).toBe('/volumes/prune?filters={"all":["1"]}');
  });

  test("returns the image fields of the client's version and preserves large integers", async () => {
    const image =
      '{"Id":"i","Size":9007199254740993,"VirtualSize":9007199254740993,"Container":"c","Config":{"Cmd":null,"Tty":false}}';
    const port = await serve({ maxVersion: '1.41', handle: (_call, response) => void response.end(image) });
    expect((await fetchText(port, '/v1.50/images/a/json')).text.trim()).toBe(
      '{"Id":"i","Size":9007199254740993,"Config":{"Cmd":null}}',
    );
    expect((await fetchText(port, '/v1.41/images/a/json')).text).toBe(image);
  });

  test('restores removed fields for an older client of a newer engine', async () => {
    const port = await serve({
      minVersion: '1.44',
      handle: (_call, response) => void response.end('[{"Id":"i","Size":5}]'),
    });
    expect(JSON.parse((await fetchText(port, '/v1.41/images/json')).text)).toEqual([
      { Id: 'i', Size: 5, VirtualSize: 5 },
    ]);
  });

  test.each([
    [true, 'application/vnd.docker.raw-stream'],
    [false, 'application/vnd.docker.multiplexed-stream'],
  ])("uses the stream content type of the client's version (TTY: %s)", async (Tty, type) => {
    const port = await serve({
      maxVersion: '1.41',
      handle: (call, response) => {
        if (call.path.endsWith('/json')) return sendJson(response, 200, { Config: { Tty } });
        response.writeHead(200, { 'content-type': 'application/vnd.docker.raw-stream' }).end('x');
      },
    });
    expect((await fetchText(port, '/v1.50/containers/c/logs?stdout=1')).headers['content-type']).toBe(type);
  });
});

describe('streams', () => {
  test('streams the request body to the engine and the response back', async () => {
    const port = await serve({
      handle: (call, response) => void response.writeHead(200, { 'x-length': String(call.body.length) }).end(call.body),
    });
    const body = 'x'.repeat(500_000);
    const headers = {
      'transfer-encoding': 'chunked',
      'content-type': 'application/x-tar',
      'x-registry-auth': 'secret',
    };
    const reply = await fetchText(port, '/v1.51/images/load', { method: 'POST', body, headers });
    expect(reply.headers['x-length']).toBe('500000');
    expect(reply.text).toBe(body);
    expect(stub.endpointCalls()[0]?.headers).toMatchObject({ 'x-registry-auth': 'secret' });
  });

  test('keeps repeated request headers separate', async () => {
    const port = await serve({
      handle: (_call, response) => void response.end(`${response.req.headersDistinct['x-method']?.length}`),
    });
    const reply = await fetchText(port, '/v1.51/build', { method: 'POST', headers: { 'x-method': ['a', 'b'] } });
    expect(reply.text).toBe('2');
  });

  test('sends the headers before the first byte of the body', async () => {
    const port = await serve({ handle: (_call, response) => response.flushHeaders() });
    const reply = await sendRequest(port, '/containers/c/logs?follow=1');
    expect(reply.statusCode).toBe(200);
    reply.destroy();
  });

  test("closes the engine's stream when the client disconnects", async () => {
    const closed = Promise.withResolvers<void>();
    const port = await serve({
      handle: (_call, response) => {
        response.on('close', () => closed.resolve());
        response.write('first');
      },
    });
    const reply = await sendRequest(port, '/containers/c/stats');
    await once(reply, 'data');
    reply.destroy();
    await closed.promise;
  });

  test('applies backpressure to the engine when the client does not read', async () => {
    let written = 0;
    const full = Promise.withResolvers<void>();
    const port = await serve({
      handle: (_call, response) => {
        const chunk = Buffer.alloc(64 * 1024);
        const write = () => {
          while (written < 1e9) {
            written += chunk.length;
            if (!response.write(chunk)) break;
          }
        };
        response.on('drain', write);
        response.on('error', () => response.destroy());
        write();
        full.resolve();
      },
    });
    const reply = await sendRequest(port, '/containers/c/export');
    reply.pause();
    await full.promise;
    // Writing stops once the socket buffers are full.
    let before = -1;
    const isStalled = () => {
      const same = before === written;
      before = written;
      return same;
    };
    await expect.poll(isStalled, { interval: 100 }).toBe(true);
    expect(written).toBeLessThan(64 * 1024 * 1024);
    reply.destroy();
  });

  test('aborts the client connection when a stream from the engine is truncated', async () => {
    const port = await serve({
      handle: (_call, response) => void response.write('part', () => response.destroy()),
    });
    await expect(fetchText(port, '/containers/c/export')).rejects.toThrow('aborted');
  });

  test('responds with 503 when a document from the engine is truncated', async () => {
    const port = await serve({
      handle: (_call, response) => void response.write('[{"Id":', () => response.destroy()),
    });
    const reply = await fetchText(port, '/containers/json');
    expect(reply.status).toBe(503);
    expect(errorMessage(reply.text)).toContain('the socket was closed');
  });

  test('responds with 503 when the engine is unreachable', async () => {
    const port = await serve({});
    await stub.shutDownServer();
    const reply = await fetchText(port, '/containers/json');
    expect(reply.status).toBe(503);
    expect(errorMessage(reply.text)).toMatch(/^Cannot connect to the Docker Engine at unix:/);
  });
});

describe('an unresponsive engine', () => {
  const fastProbing: LivenessOptions = { initialIntervalMs: 5, maxIntervalMs: 5, timeoutMs: 20 };
  const hang = {
    status: 503,
    text: expect.stringContaining('the engine is not responding (GET /_ping took longer than 20 ms)'),
  };

  test('responds with 503 when the liveness probe times out', async () => {
    const port = await serve({ handle: () => undefined }, fastProbing);
    expect(await fetchText(port, '/containers/json')).toMatchObject(hang);
  });

  test.each(['/v1.41/containers/json', '/v1.50/images/json'])(
    'responds with 503 when the engine hangs in the middle of a document: %s',
    async (path) => {
      const handle: StubOptions['handle'] = (call, response) =>
        void (call.path === '/_ping' || response.write('[{"Id":'));
      const port = await serve({ maxVersion: '1.41', handle }, fastProbing);
      expect(await fetchText(port, path)).toMatchObject(hang);
    },
  );

  test.each([
    ['GET', '/v1.50/containers/c/logs?stdout=1', {}],
    ['POST', '/v1.50/containers/c/attach?stream=1', { connection: 'Upgrade', upgrade: 'tcp' }],
  ])(
    'responds with 503 when the engine hangs while the stream type is determined: %s %s',
    async (method, path, headers) => {
      const port = await serve({ maxVersion: '1.41', handle: () => undefined }, fastProbing);
      expect(await fetchText(port, path, { method, headers })).toMatchObject(hang);
    },
  );

  test('does not abort a stream that has already started', async () => {
    let building: ServerResponse | undefined;
    let isAlive = true;
    const handle: StubOptions['handle'] = (call, response) => {
      if (call.path === '/_ping') return void (isAlive ? response.end('OK') : response.destroy());
      if (call.path !== '/build') return;
      building = response;
      response.write('first, ');
    };
    const port = await serve({ handle }, { ...fastProbing, timeoutMs: 5_000 });
    const reply = await sendRequest(port, '/build', { method: 'POST' });
    isAlive = false;
    expect((await fetchText(port, '/containers/json')).status).toBe(503);
    building?.end('last');
    expect(await textOf(reply)).toBe('first, last');
  });

  test('waits for a slow engine that still responds to probes', async () => {
    let pings = 0;
    const waiting: (() => void)[] = [];
    const port = await serve(
      {
        handle: (call, response) => {
          if (call.path !== '/_ping') return void waiting.push(() => sendJson(response, 200, { StatusCode: 0 }));
          response.end('OK');
          pings += 1;
          if (pings === 3) for (const finish of waiting) finish();
        },
      },
      { initialIntervalMs: 5, maxIntervalMs: 5, timeoutMs: 5_000 },
    );
    expect((await fetchText(port, '/containers/c/wait', { method: 'POST' })).text).toBe('{"StatusCode":0}');
  });
});

describe('raw streams', () => {
  /** Opens a connection and sends an upgrade request, followed by `extra`. */
  async function open(port: number, path: string, body: string, extra = ''): Promise<Socket> {
    const socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
    socket.setEncoding('utf8');
    const head = `POST ${path} HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nContent-Type: application/json`;
    socket.write(`${head}\r\nContent-Length: ${body.length}\r\n\r\n${body}${extra}`);
    return socket;
  }
  const readRemaining = async (socket: Socket) => (await Array.fromAsync(socket as AsyncIterable<string>)).join('');

  test('relays both directions and ends each independently', async () => {
    const port = await serve({
      maxVersion: '1.41',
      upgrade: (_call, socket) => {
        socket.write('HTTP/1.1 101 UPGRADED\r\nContent-Type: application/vnd.docker.raw-stream\r\n');
        socket.write('Connection: Upgrade\r\nUpgrade: tcp\r\nApi-Version: 1.41\r\n\r\nhello ');
        let input = '';
        socket.on('data', (chunk: Buffer) => {
          input += chunk.toString('utf8');
        });
        socket.on('end', () => socket.end(`received ${input.slice(input.indexOf('early'))}`));
      },
    });
    const socket = await open(port, '/v1.50/exec/e/start', '{"Tty":false}', 'early ');
    await once(socket, 'readable');
    socket.end('and late');
    const text = await readRemaining(socket);
    expect(text).toMatch(/^HTTP\/1\.1 101 UPGRADED\r\n/);
    expect(text).toContain('content-type: application/vnd.docker.multiplexed-stream\r\n');
    expect(text).toContain('Api-Version: 1.51\r\n');
    expect(text.split('\r\n\r\n')[1]).toBe('hello received early and late');
    expect(stub.endpointCalls()[0]).toMatchObject({ minor: 41, path: '/exec/e/start' });
  });

  test('delivers all output to a slow client after the engine closes', async () => {
    const output = 'x'.repeat(5_000_000);
    const engineClosed = Promise.withResolvers<void>();
    const port = await serve({
      upgrade: (_call, socket) => {
        socket.on('close', () => engineClosed.resolve()).resume();
        socket.write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n');
        socket.end(output, () => socket.destroy());
      },
    });
    const socket = await open(port, '/containers/c/attach', '');
    await once(socket, 'readable');
    const received = readRemaining(socket);
    await engineClosed.promise;
    const text = await received;
    expect(text.slice(text.indexOf('\r\n\r\n') + 4)).toHaveLength(output.length);
  });

  test('resizes the terminal after the start if the engine does not support ConsoleSize', async () => {
    const port = await serve({
      maxVersion: '1.41',
      handle: (_call, response) => void response.writeHead(201).end(),
      upgrade: (_call, socket) => socket.end('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n'),
    });
    const socket = await open(port, '/v1.50/exec/e/start', '{"Tty":true,"ConsoleSize":[37,123]}');
    socket.end();
    await readRemaining(socket);
    expect(stub.endpointCalls().map(({ path }) => path)).toEqual(['/exec/e/start', '/exec/e/resize?h=37&w=123']);
  });

  test('passes on the status and message of a rejected upgrade', async () => {
    const port = await serve({
      upgrade: (_call, socket) =>
        socket.end(
          'HTTP/1.1 409 Conflict\r\nContent-Length: 27\r\nConnection: close\r\n\r\n{"message":"not running"}\r\n',
        ),
    });
    const socket = await open(port, '/containers/c/attach?stream=1', '');
    const text = await readRemaining(socket);
    expect(text).toMatch(/^HTTP\/1\.1 409 Conflict\r\n/);
    expect(text).toContain('{"message":"not running"}');
    socket.destroy();
  });

  test.each([
    ['in the middle of an error response', 'HTTP/1.1 409 Conflict\r\nContent-Length: 27\r\n\r\n{"mess', '503'],
    ['before the terminal is resized', 'HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n', '101'],
  ])('responds to the client when the engine hangs %s', async (_when, engineOutput, status) => {
    let isAlive = true;
    const options: StubOptions = {
      maxVersion: '1.41',
      handle: (call, response) => {
        if (call.path === '/_ping') return void (isAlive ? response.end('OK') : response.destroy());
        isAlive = false;
      },
      upgrade: (_call, socket) => {
        isAlive = status === '101';
        socket.resume().write(engineOutput);
      },
    };
    const port = await serve(options, { initialIntervalMs: 5, maxIntervalMs: 5, timeoutMs: 5_000 });
    const socket = await open(port, '/v1.50/exec/e/start', '{"Tty":true,"ConsoleSize":[37,123]}');
    const [head] = await once(socket, 'data');
    expect(head).toMatch(`HTTP/1.1 ${status} `);
    socket.resetAndDestroy();
  });

  test('closes the engine connection when the client disconnects', async () => {
    const closed = Promise.withResolvers<void>();
    const port = await serve({
      upgrade: (_call, socket) => {
        socket.on('close', () => closed.resolve()).on('end', () => socket.end());
        socket.resume();
        socket.write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\nx');
      },
    });
    const socket = await open(port, '/containers/c/attach', '');
    await once(socket, 'readable');
    socket.resetAndDestroy();
    await closed.promise;
  });

  test('closes the client connection when the engine disconnects', async () => {
    const port = await serve({
      upgrade: (_call, socket) =>
        void socket.write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\nx', () =>
          socket.destroy(),
        ),
    });
    const socket = await open(port, '/containers/c/attach', '');
    socket.on('error', () => socket.destroy());
    const closed = once(socket, 'close');
    socket.resume();
    socket.once('end', () => socket.end());
    await closed;
  });
});
