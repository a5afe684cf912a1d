import { once } from 'node:events';
import { type createServer, request as httpRequest } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { PassThrough, type Readable } from 'node:stream';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { type ContainerInspect, type ExecStream, engineError, type LocalEngine } from '../../../engine/index.ts';
import { imageError } from '../../../images/index.ts';
import type { ContainerId } from '../../../model/index.ts';
import { osError } from '../../../os/errors.ts';
import { engineRoutes } from '../../engine-routes.ts';
import { apiError } from '../../errors.ts';
import { Router } from '../../http/router.ts';
import { createHttpServer, type HttpOptions } from '../../http/server.ts';
import { createEmbeddedBackend } from './backend.ts';
import type { LocalImages } from './local-images.ts';
import type { NetworkStores } from './networks.ts';

type Server = ReturnType<typeof createServer>;
let server: Server;
let stopping: AbortController;
const calls: string[] = [];

/** A fake process that echoes its input in uppercase and exits when the input ends. */
function uppercaseEcho(tty: boolean): ExecStream {
  const stdin = new PassThrough();
  return {
    write: async (bytes) => {
      stdin.write(bytes);
    },
    endInput: () => stdin.end(),
    output: (async function* () {
      if (!tty) yield { stream: 'stderr' as const, bytes: Buffer.from('ready\n') };
      for await (const chunk of stdin)
        yield { stream: 'stdout' as const, bytes: Buffer.from(String(chunk).toUpperCase()) };
    })(),
    resize: async (rows, columns) => {
      calls.push(`${rows}x${columns}`);
    },
    close: () => calls.push('closed'),
    exitCode: Promise.resolve(0),
    kill: async () => void calls.push('killed'),
  };
}

// The handlers read only these fields.
const running = {
  Id: 'c1',
  Name: '/web',
  Config: { Tty: false, StopTimeout: 7 },
  State: { Running: true },
} as unknown as ContainerInspect;

function engine(overrides: Partial<LocalEngine>): LocalEngine {
  const fake: Partial<LocalEngine> = {
    findContainer: (id) => {
      if (id !== 'c1') throw engineError('api-no-such-container', { id });
      return id as ContainerId;
    },
    inspectContainer: async (id) => (id === 'c1' ? running : undefined),
    keepVolumes: async () => undefined,
    inspectExec: () => undefined,
    ...overrides,
  };
  return fake as LocalEngine;
}

async function serve(overrides: { containers?: Partial<LocalEngine>; images?: Partial<LocalImages> }): Promise<number> {
  const log = { warn: () => undefined, error: () => undefined };
  const backend = createEmbeddedBackend(
    engine(overrides.containers ?? {}),
    (overrides.images ?? {}) as LocalImages,
    {} as NetworkStores,
    { inspect: async () => undefined, listByAlias: async () => [] },
  );
  const options: HttpOptions = {
    router: new Router(engineRoutes(backend)),
    middleware: [],
    transport: { kind: 'tcp' },
    log,
    standard: { 'Api-Version': '1.51' },
    stopping: stopping.signal,
  };
  server = createHttpServer(options);
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

beforeEach(() => {
  calls.length = 0;
  stopping = new AbortController();
});
afterEach(async () => {
  stopping.abort();
  server.closeAllConnections();
  server.close();
});

function call(
  port: number,
  method: string,
  path: string,
  body?: string,
): Promise<{ status: number; text: string; type: unknown }> {
  return new Promise((resolve, reject) => {
    const sent = httpRequest({ port, host: '127.0.0.1', method, path }, (response) => {
      const chunks: Buffer[] = [];
      response.on('data', (chunk: Buffer) => chunks.push(chunk));
      response.on('end', () =>
        resolve({
          status: response.statusCode ?? 0,
          text: Buffer.concat(chunks).toString(),
          type: response.headers['content-type'],
        }),
      );
    });
    sent.on('error', reject);
    sent.end(body);
  });
}

async function upgrade(port: number, path: string, body: string): Promise<{ socket: Socket; head: string }> {
  const socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
  socket.write(
    `POST ${path} HTTP/1.1\r\nHost: docker\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
  );
  const [head] = await once(socket, 'data');
  return { socket, head: String(head) };
}

describe('an attached exec process', () => {
  test('a half-close ends the input while multiplexed output is still delivered', async () => {
    const port = await serve({ containers: { startExec: async () => uppercaseEcho(false) } });
    const { socket, head } = await upgrade(port, '/v1.51/exec/e1/start', '{"Detach":false,"Tty":false}');
    expect(head).toContain('101 UPGRADED');
    expect(head).toContain('application/vnd.docker.multiplexed-stream');
    socket.end('hello');
    const received: Buffer[] = [Buffer.from(head.slice(head.indexOf('\r\n\r\n') + 4), 'latin1')];
    for await (const chunk of socket) received.push(chunk as Buffer);
    expect(Buffer.concat(received).toString('latin1')).toBe(
      '\x02\0\0\0\0\0\0\x06ready\n' + '\x01\0\0\0\0\0\0\x05HELLO',
    );
    expect(calls).toEqual(['closed']);
  });

  test('delivers the output even if the terminal closes before it is resized', async () => {
    const resize = () => Promise.reject(osError('engine-tool-failed', { tool: 'stty', reason: 'no such device' }));
    const port = await serve({ containers: { startExec: async () => ({ ...uppercaseEcho(true), resize }) } });
    const { socket, head } = await upgrade(port, '/exec/e1/start', '{"Tty":true,"ConsoleSize":[24,80]}');
    expect(head).toContain('101 UPGRADED');
    socket.end('hi');
    expect(Buffer.concat(await Array.fromAsync(socket as AsyncIterable<Buffer>)).toString()).toBe('HI');
    expect(calls).toEqual(['closed']);
  });

  test('sends raw output and applies the console size when there is a TTY', async () => {
    const port = await serve({ containers: { startExec: async () => uppercaseEcho(true) } });
    const { socket, head } = await upgrade(port, '/exec/e1/start', '{"Tty":true,"ConsoleSize":[24,80]}');
    expect(head).toContain('application/vnd.docker.raw-stream');
    socket.end('hi');
    const received: string[] = [];
    for await (const chunk of socket) received.push(String(chunk));
    expect(received.join('')).toBe('HI');
    expect(calls).toEqual(['24x80', 'closed']);
  });

  test('closes the process stream when the client disconnects', async () => {
    let closed: (() => void) | undefined;
    const isClosed = new Promise<void>((resolve) => {
      closed = resolve;
    });
    const endless: ExecStream = {
      ...uppercaseEcho(false),
      output: (async function* () {
        for (;;) yield { stream: 'stdout' as const, bytes: Buffer.alloc(65_536) };
      })(),
      close: () => closed?.(),
    };
    const port = await serve({ containers: { startExec: async () => endless } });
    const { socket } = await upgrade(port, '/exec/e1/start', '{}');
    socket.destroy();
    await isClosed;
  });

  test('responds with an error status instead of a stream if the exec cannot start', async () => {
    const fail = () => Promise.reject(apiError('api-no-such-exec', { id: 'e9' }));
    const port = await serve({ containers: { startExec: fail } });
    const { head } = await upgrade(port, '/exec/e9/start', '{}');
    expect(head).toMatch(/^HTTP\/1\.1 404 /);
    expect(head).toContain('No such exec instance: e9');
  });
});

test('keeps the exec stream open until the process exits, even after its output ends', async () => {
  let exit: (code: number) => void = () => undefined;
  const exitCode = new Promise<number>((resolve) => {
    exit = resolve;
  });
  const port = await serve({ containers: { startExec: async () => ({ ...uppercaseEcho(true), exitCode }) } });
  const { socket } = await upgrade(port, '/exec/e1/start', '{"Tty":true}');
  socket.end();
  let hasEnded = false;
  socket.resume().once('end', () => {
    hasEnded = true;
  });
  await call(port, 'GET', '/containers/zzz/json');
  expect(hasEnded).toBe(false);
  exit(7);
  await once(socket, 'end');
});

describe('containers', () => {
  test('passes the filters and limit of a list request to the engine', async () => {
    const requested: unknown[] = [];
    const port = await serve({
      containers: {
        listContainerSummaries: (options) => {
          requested.push(options);
          return [{ Id: 'c1' }];
        },
      },
    });
    const filters = encodeURIComponent('{"label":{"a=b":true}}');
    expect(await call(port, 'GET', `/containers/json?all=1&limit=3&filters=${filters}`)).toMatchObject({
      text: '[{"Id":"c1"}]\n',
    });
    expect(requested).toEqual([{ all: true, limit: 3, filters: { label: ['a=b'] } }]);
  });

  test('computes container sizes only when requested', async () => {
    const requested: unknown[] = [];
    const port = await serve({
      containers: {
        listContainerSummaries: () => [
          { Id: 'c1', ImageID: 'i1' },
          { Id: 'c2', ImageID: 'gone' },
          { Id: 'c3', ImageID: 'i1' },
        ],
        inspectContainer: async () => ({ ...running, Image: 'i1' }),
        writableLayerSizes: async (ids) => {
          requested.push(ids);
          return ids.map((id) => ({ c1: 5, c2: 7 })[id as string] ?? -1);
        },
      },
      images: {
        inspect: (reference) => {
          if (reference !== 'i1') throw imageError('image-unknown', { name: reference });
          return { Size: 100 };
        },
      },
    });
    await call(port, 'GET', '/containers/json?size=0');
    await call(port, 'GET', '/containers/c1/json');
    expect(requested).toEqual([]);
    expect(JSON.parse((await call(port, 'GET', '/containers/json?size=1')).text)).toEqual([
      { Id: 'c1', ImageID: 'i1', SizeRw: 5, SizeRootFs: 105 },
      { Id: 'c2', ImageID: 'gone', SizeRw: 7, SizeRootFs: 7 },
      { Id: 'c3', ImageID: 'i1', SizeRw: -1, SizeRootFs: 100 },
    ]);
    expect(JSON.parse((await call(port, 'GET', '/containers/c1/json?size=true')).text)).toMatchObject({
      SizeRw: 5,
      SizeRootFs: 105,
    });
    expect(requested).toEqual([['c1', 'c2', 'c3'], ['c1']]);
    expect(await call(port, 'GET', '/containers/json?limit=x')).toMatchObject({ status: 400 });
  });

  test('restarting a task container only stops it, and a finished task container cannot be started', async () => {
    const requested: string[] = [];
    const Labels = { 'com.docker.swarm.task.id': 't1', 'com.docker.swarm.service.name': 'web' };
    let Status: ContainerInspect['State']['Status'] = 'running';
    const port = await serve({
      containers: {
        inspectContainer: async () => ({
          ...running,
          Config: { Labels },
          State: { ...running.State, Status, Running: Status === 'running' },
        }),
        startContainer: async () => void requested.push('start'),
        stopContainer: async () => {
          requested.push('stop');
          Status = 'exited';
        },
      },
    });
    expect((await call(port, 'POST', '/containers/c1/restart')).status).toBe(204);
    for (const path of ['restart', 'start'])
      expect(await call(port, 'POST', `/containers/c1/${path}`)).toMatchObject({
        status: 409,
        text: expect.stringContaining('docker service update --force web'),
      });
    expect(requested).toEqual(['stop']);
    Status = 'created';
    expect((await call(port, 'POST', '/containers/c1/start')).status).toBe(204);
    expect(requested).toEqual(['stop', 'start']);
  });

  test('stats include the previous sample for CPU usage, except in one-shot mode', async () => {
    let samples = 0;
    const containerStats = async () => ({ read: `t${++samples}`, preread: 't0', cpu_stats: samples, precpu_stats: 0 });
    const port = await serve({ containers: { containerStats } });
    const one = await call(port, 'GET', '/containers/c1/stats?stream=0&one-shot=1');
    expect(JSON.parse(one.text)).toEqual({ read: 't1', preread: 't0', cpu_stats: 1, precpu_stats: 0 });
    const two = await call(port, 'GET', '/containers/c1/stats?stream=false');
    expect(JSON.parse(two.text)).toEqual({ read: 't3', preread: 't2', cpu_stats: 3, precpu_stats: 2 });
  });

  test('kill waits for the container to exit only for SIGKILL', async () => {
    const requested: string[] = [];
    const containers: Partial<LocalEngine> = {
      killContainer: async (_id, signal) => void requested.push(signal),
      waitContainer: async (_id, condition) => requested.push(condition),
    };
    const port = await serve({ containers });
    expect((await call(port, 'POST', '/containers/c1/kill')).status).toBe(204);
    expect((await call(port, 'POST', '/containers/c1/kill?signal=HUP')).status).toBe(204);
    expect(requested).toEqual(['KILL', 'not-running', 'HUP']);
  });

  test("returns 404 with Docker's message for an unknown container", async () => {
    const port = await serve({});
    expect(await call(port, 'GET', '/containers/zzz/json')).toMatchObject({
      status: 404,
      text: '{"message":"No such container: zzz"}\n',
    });
  });

  test('stop uses the requested timeout or the container default, and starting a running container returns 304', async () => {
    const port = await serve({
      containers: {
        stopContainer: async (_id, graceMs) => {
          calls.push(String(graceMs));
        },
      },
    });
    expect((await call(port, 'POST', '/containers/c1/stop?t=3')).status).toBe(204);
    expect((await call(port, 'POST', '/containers/c1/stop')).status).toBe(204);
    expect((await call(port, 'POST', '/containers/c1/start')).status).toBe(304);
    expect((await call(port, 'POST', '/containers/c1/stop?t=x')).status).toBe(400);
    expect(calls).toEqual(['3000', '7000']);
  });

  test('does not remove a running container without force', async () => {
    const port = await serve({
      containers: {
        removeContainer: async (id) => {
          calls.push(id);
        },
      },
    });
    expect(await call(port, 'DELETE', '/containers/c1')).toMatchObject({ status: 409 });
    expect(calls).toEqual([]);
    expect((await call(port, 'DELETE', '/containers/c1?force=1')).status).toBe(204);
    expect(calls).toEqual(['c1']);
  });

  test.each([
    ['/containers/c1/resize?h=1', 400],
    ['/containers/c1/wait?condition=never', 400],
    ['/containers/create', 400],
    ['/containers/c1/exec', 400],
    ['/build?version=2', 501],
  ])('an invalid or unsupported POST %s returns %i with a message', async (path, status) => {
    const port = await serve({});
    const response = await call(port, 'POST', path, '{}');
    expect(response.status).toBe(status);
    expect(JSON.parse(response.text).message).not.toBe('');
  });

  test('does not create a container from an image for a different platform', async () => {
    const requirePlatform = (reference: string, platform: string) => {
      throw imageError('image-platform-mismatch', { name: reference, requested: platform, actual: 'linux/amd64' });
    };
    const port = await serve({ images: { requirePlatform } });
    expect(await call(port, 'POST', '/containers/create?platform=linux/arm64', '{"Image":"a"}')).toMatchObject({
      status: 404,
      text: expect.stringContaining('wanted linux/arm64, actual: linux/amd64'),
    });
  });

  test('rejects a truncated JSON body with 400', async () => {
    const port = await serve({});
    expect(await call(port, 'POST', '/containers/create', '{"Image":')).toMatchObject({ status: 400 });
  });
});

test('disk usage includes virtual image sizes for older clients, and concurrent requests share one scan', async () => {
  let reads = 0;
  const scanDone = Promise.withResolvers<void>();
  const usage = async () => {
    reads += 1;
    await scanDone.promise;
    return [];
  };
  const volumes = { usage } as unknown as LocalEngine['volumes'];
  const images = { usage: () => ({ LayersSize: 5, Images: [{ Id: 'i', Size: 5 }] }) };
  const port = await serve({ containers: { volumes, listContainerSummaries: () => [] }, images });
  const requested = ['/v1.43/system/df?type=image', '/v1.44/system/df?type=image'].map((path) =>
    call(port, 'GET', path),
  );
  const [older, newer] = await Promise.all(requested);
  expect(JSON.parse(older?.text ?? '')).toEqual({ LayersSize: 5, Images: [{ Id: 'i', Size: 5, VirtualSize: 5 }] });
  expect(JSON.parse(newer?.text ?? '')).toEqual({ LayersSize: 5, Images: [{ Id: 'i', Size: 5 }] });
  let requests = 0;
  server.on('request', () => {
    requests += 1;
    if (requests === 2) scanDone.resolve();
  });
  const both = ['volume', 'volume'].map((type) => call(port, 'GET', `/v1.51/system/df?type=${type}`));
  expect((await Promise.all(both)).map(({ text }) => JSON.parse(text))).toEqual([{ Volumes: [] }, { Volumes: [] }]);
  expect(reads).toBe(1);
});

describe('images', () => {
  async function* lines(fail: 'first' | 'later' | 'never') {
    if (fail === 'first') throw engineError('api-no-such-container', { id: 'x' });
    yield { status: 'Pulling' };
    if (fail === 'later') throw new Error('connection lost');
    yield { status: 'done' };
  }

  test('streams progress, reporting a late failure in the stream and an early one as the status', async () => {
    const port = await serve({ images: { pull: (reference) => lines(reference as 'never') } });
    expect((await call(port, 'POST', '/images/create?fromImage=never')).text).toBe(
      '{"status":"Pulling"}\r\n{"status":"done"}\r\n',
    );
    expect((await call(port, 'POST', '/images/create?fromImage=later')).text).toContain('"error":"connection lost"');
    expect(await call(port, 'POST', '/images/create?fromImage=first')).toMatchObject({ status: 404 });
  });

  test('passes references with slashes and digests to the engine intact', async () => {
    const requested: string[] = [];
    const record = (reference: string): object => {
      requested.push(reference);
      return {};
    };
    const port = await serve({
      images: {
        inspect: record,
        tag: async (reference, target) => {
          record(`${reference} → ${target}`);
        },
        pull: (reference) => {
          record(reference);
          return lines('never');
        },
      },
    });
    await call(port, 'GET', '/v1.50/images/registry:5000/a/b:v1/json');
    await call(port, 'POST', '/images/a/b/tag?repo=registry:5000/c&tag=v2');
    await call(port, 'POST', '/images/create?fromImage=a/b&tag=sha256:abc');
    expect(requested).toEqual(['registry:5000/a/b:v1', 'a/b → registry:5000/c:v2', 'a/b@sha256:abc']);
  });

  test('streams an import to the engine with all of its changes', async () => {
    const port = await serve({
      images: {
        import: async function* (archive: Readable, options) {
          let length = 0;
          for await (const chunk of archive) length += (chunk as Buffer).length;
          yield { status: `${length} ${options.reference} ${options.changes.join('|')}` };
        },
      },
    });
    const path = '/images/create?fromSrc=-&repo=busybox&tag=latest&changes=ENV%20A%3Db&changes=CMD%20sh';
    expect((await call(port, 'POST', path, 'x'.repeat(100_000))).text).toContain(
      '100000 busybox:latest ENV A=b|CMD sh',
    );
  });
});
