import { afterEach, describe, expect, test } from 'vitest';
import {
  StubEngine,
  type StubHandler,
  type StubOptions,
  sendJson,
} from '../../../test/support/engine/docker/stub-engine.ts';
import { gateOnly } from '../../../test/support/skip.ts';
import type { ContainerId } from '../../model/index.ts';
import type { ContainerEvent } from '../interface/container.ts';
import { EngineConnection, MAX_REQUESTS_IN_FLIGHT } from './connection.ts';
import type { Deadlines } from './engine.ts';
import { DockerEngine } from './engine.ts';

let stub: StubEngine | undefined;
afterEach(() => stub?.stop());

const never = new AbortController().signal;
const id = 'a'.repeat(64) as ContainerId;

async function connect(options: StubOptions = {}, deadlines: Partial<Deadlines> = {}) {
  stub = await StubEngine.start(options);
  return { stub, engine: await DockerEngine.connect(stub.connection(), never, deadlines) };
}
const connectWithHandler = (handle: StubHandler, options: StubOptions = {}) => connect({ handle, ...options });

describe('API version negotiation', () => {
  test.each([
    ['an engine that requires at least 1.44', '1.48', '1.44', 48],
    ['an engine that is newer than Ruche', '1.99', '1.24', 51],
    ['the oldest supported engine', '1.40', '1.12', 40],
  ])('chooses the newest common version with %s', async (_case, maxVersion, minVersion, negotiated) => {
    const { stub, engine } = await connectWithHandler((_call, response) => sendJson(response, 200, []), {
      maxVersion,
      minVersion,
    });
    await engine.listContainers('x', never);
    expect(stub.endpointCalls().map(({ minor }) => minor)).toEqual([negotiated]);
  });

  test.each([
    ['below 1.40', '1.39', '1.12', 'engine-too-old', 'at least 1.40 is required'],
    ['that requires a newer API than Ruche supports', '1.60', '1.52', 'engine-too-new', 'upgrade Ruche'],
    ['that reports no valid version', 'x', 'y', 'engine-too-old', 'at least 1.40'],
  ])('rejects an engine %s', async (_case, maxVersion, minVersion, code, text) => {
    const message = expect.stringContaining(text);
    await expect(connect({ maxVersion, minVersion })).rejects.toMatchObject({ code, message });
  });

  test('negotiates again when a watch restarts, because the engine may have been upgraded', async () => {
    const { stub, engine } = await connectWithHandler((_call, response) => void response.end());
    const callsToConnect = stub.calls.length;
    for (const _time of [1, 2])
      await expect(Array.fromAsync(engine.watch(never))).rejects.toThrow('the event stream ended');
    expect(stub.calls.slice(callsToConnect).filter(({ path }) => path === '/version')).toHaveLength(2);
  });
});

test('connects to an engine over TCP', async () => {
  const { stub, engine } = await connectWithHandler((_call, response) => sendJson(response, 200, []), { tcp: true });
  expect(await engine.listContainers('a', never)).toEqual([]);
  expect(stub.endpointCalls()).toHaveLength(1);
});

test.each([
  [2, 4],
  [64, 32],
  [0, 2],
])('an engine with %i cores allows %i concurrent starts', async (NCPU, starts) => {
  const { engine } = await connect({ info: { NCPU } });
  expect(engine.startParallelism).toBe(starts);
});

test('rejects requests beyond the in-flight limit instead of queuing them', gateOnly, async () => {
  stub = await StubEngine.start({ handle: () => undefined });
  const connection = stub.connection();
  const engine = await DockerEngine.connect(connection, never);
  const stop = new AbortController();
  const calls = Array.from({ length: MAX_REQUESTS_IN_FLIGHT }, () => engine.startContainer(id, stop.signal));
  const ended = Promise.allSettled(calls);
  await expect(engine.startContainer(id, never)).rejects.toMatchObject({ code: 'queue-full', kind: 'unavailable' });
  stop.abort();
  await ended;
  await expect(engine.describe(never)).resolves.toBeDefined();
});

describe('an engine in swarm mode', () => {
  test.each(['active', 'pending', 'locked', 'error'])('is rejected with instructions (%s)', async (LocalNodeState) => {
    await expect(connect({ info: { Swarm: { LocalNodeState } } })).rejects.toMatchObject({
      code: 'engine-in-swarm-mode',
      message: expect.stringMatching(/docker swarm leave.*embedded engine/),
    });
  });
});

describe('engine responses', () => {
  test.each([
    [400, '{"message":"bad parameter"}', 'engine-returned-invalid', 'bad parameter'],
    [401, '{"message":"who are you"}', 'engine-returned-unauthorized', 'who are you'],
    [403, '{"message":"not you"}', 'engine-returned-forbidden', 'not you'],
    [404, '{"message":"No such container: x"}', 'engine-returned-not-found', 'No such container: x'],
    [409, '{"message":"it is paused"}', 'engine-returned-conflict', 'it is paused'],
    [418, 'a plain text\n', 'engine-returned-invalid', 'a plain text'],
    [500, '{"message":"OCI runtime create failed"}', 'engine-returned-failed', 'OCI runtime create failed'],
    [501, '{"message":"not here"}', 'engine-returned-not-implemented', 'not here'],
    [503, '', 'engine-returned-unavailable', 'the Docker Engine returned status 503'],
  ])('status %i keeps the engine’s message', async (status, body, code, message) => {
    const { engine } = await connectWithHandler((_call, response) => void response.writeHead(status).end(body));
    await expect(engine.startContainer(id, never)).rejects.toMatchObject({ code, message });
  });

  test('a body that is not JSON is reported as malformed', async () => {
    const { engine } = await connectWithHandler((_call, response) => void response.end('<html>'));
    await expect(engine.listContainers('x', never)).rejects.toMatchObject({ code: 'engine-response-malformed' });
  });
});

test('does not start a container again whose earlier start has just completed', async () => {
  const methods: string[] = [];
  const { engine } = await connectWithHandler(({ method }, response) => {
    methods.push(method);
    sendJson(response, 200, { State: { Status: 'running', Running: true } });
  });
  await engine.startContainer(id, never);
  expect(new Set(methods)).toEqual(new Set(['GET']));
});

describe('an unresponsive engine', () => {
  test('a slow response exceeds the deadline', async () => {
    stub = await StubEngine.start({
      handle: ({ method }, response) => (method === 'GET' ? sendJson(response, 200, {}) : undefined),
    });
    const engine = await DockerEngine.connect(stub.connection(), never, { queryMs: 5_000, startMs: 20 });
    const started = engine.startContainer(id, never);
    await expect(started).rejects.toMatchObject({ code: 'deadline-exceeded', kind: 'unavailable' });
  });

  test('a missing socket is reported with its path', async () => {
    const stopped = await StubEngine.start();
    await stopped.stop();
    const { socket } = stopped;
    const reopened = new EngineConnection({ kind: 'unix', path: socket });
    await expect(DockerEngine.connect(reopened, never)).rejects.toMatchObject({
      code: 'engine-unreachable',
      message: `Cannot connect to the Docker Engine at unix://${socket}: the socket does not exist. Is the docker daemon running?`,
    });
    await reopened.close();
  });

  test('a truncated response is reported as a lost connection', async () => {
    const { engine } = await connectWithHandler((_call, response) => {
      response.writeHead(200, { 'content-length': '100' });
      response.write('[', () => response.destroy());
    });
    await expect(engine.listContainers('x', never)).rejects.toMatchObject({ code: 'engine-connection-lost' });
  });

  test('an aborted request rejects with the caller’s reason', async () => {
    const stop = new AbortController();
    const { engine } = await connectWithHandler(() => stop.abort(new Error('canceled')));
    await expect(engine.startContainer(id, stop.signal)).rejects.toThrow('canceled');
  });
});

describe('creating', () => {
  test('sends 64-bit integers without losing precision', async () => {
    const { stub, engine } = await connectWithHandler((_call, response) =>
      sendJson(response, 201, { Id: id, Warnings: null }),
    );
    const create = { Image: 'busybox', HostConfig: { NanoCpus: 9_007_199_254_740_993n, Memory: 5 } };
    expect(await engine.createContainer('web.1', create, { signal: never })).toBe(id);
    const [call] = stub.endpointCalls();
    expect(call?.path).toBe('/containers/create?name=web.1');
    expect(call?.body).toBe('{"Image":"busybox","HostConfig":{"NanoCpus":9007199254740993,"Memory":5}}');
  });

  test('distinguishes a name conflict from other conflicts', async () => {
    const nameConflict =
      'Conflict. The container name "/web" is already in use by container "1". You have to remove it.';
    const { engine } = await connectWithHandler((call, response) =>
      sendJson(response, 409, { message: call.path.endsWith('=web') ? nameConflict : 'another conflict' }),
    );
    const create = (name: string) => engine.createContainer(name, { Image: 'busybox' }, { signal: never });
    await expect(create('web')).rejects.toMatchObject({ code: 'container-name-taken' });
    await expect(create('db')).rejects.toMatchObject({ code: 'engine-returned-conflict', message: 'another conflict' });
  });

  test('rejects a field that the engine does not support without sending the request', async () => {
    const { stub, engine } = await connect({ maxVersion: '1.41' });
    const Mounts = [{ Type: 'bind', Source: '/a', Target: '/a', BindOptions: { ReadOnlyNonRecursive: true } }] as const;
    const created = engine.createContainer('x', { Image: 'busybox', HostConfig: { Mounts } }, { signal: never });
    await expect(created).rejects.toMatchObject({
      code: 'engine-field-too-old',
      message: expect.stringContaining(
        'HostConfig.Mounts[].BindOptions.ReadOnlyNonRecursive requires Docker Engine API 1.44',
      ),
    });
    expect(stub.endpointCalls()).toEqual([]);
  });

  test('rejects a network namespace path, which the Docker Engine does not support', async () => {
    const { engine } = await connect();
    const options = { signal: never, networkNamespace: '/run/netns/x' };
    await expect(engine.createContainer('x', { Image: 'b' }, options)).rejects.toMatchObject({
      code: 'engine-network-namespace',
    });
  });
});

describe('stopping and removing', () => {
  test('rounds the grace period up to whole seconds', async () => {
    const { stub, engine } = await connectWithHandler((_call, response) => void response.writeHead(304).end());
    await engine.stopContainer(id, 1_001, never);
    expect(stub.endpointCalls()[0]?.path).toBe(`/containers/${id}/stop?t=2`);
  });

  test('waits for a removal that is already in progress', async () => {
    const { stub, engine } = await connectWithHandler((call, response) =>
      call.method === 'DELETE'
        ? sendJson(response, 409, { message: `removal of container ${id} is already in progress` })
        : sendJson(response, 404, { message: `No such container: ${id}` }),
    );
    await engine.removeContainer(id, never);
    expect(stub.endpointCalls().map(({ method, path }) => `${method} ${path}`)).toEqual([
      `DELETE /containers/${id}?force=1&v=1`,
      `POST /containers/${id}/wait?condition=removed`,
    ]);
  });
});

describe('pulling', () => {
  test('sends the credentials, reports progress and returns the image', async () => {
    const { stub, engine } = await connectWithHandler((call, response) => {
      if (call.method === 'GET') return sendJson(response, 200, { Id: 'sha256:1', RepoDigests: ['a@sha256:2'] });
      response.write('{"status":"Pulling from a","id":"latest"}\r\n{"status":"Downloading","id":"l1",');
      return void response.end('"progressDetail":{"current":1,"total":2}}\r\n');
    });
    const reported: unknown[] = [];
    const onProgress = (progress: unknown) => reported.push(progress);
    const credentials = { RegistryAuth: 'eyJ1IjoxfQ==' };
    const image = await engine.pullImage('reg:5000/a', { credentials, onProgress, signal: never });
    expect(image).toEqual({ id: 'sha256:1', repoDigests: ['a@sha256:2'] });
    expect(reported).toEqual([
      { status: 'Pulling from a', id: 'latest' },
      { status: 'Downloading', id: 'l1', progressDetail: { current: 1, total: 2 } },
    ]);
    const [call] = stub.endpointCalls();
    expect(call?.path).toBe('/images/create?fromImage=reg%3A5000%2Fa%3Alatest');
    expect(call?.headers['x-registry-auth']).toBe('eyJ1IjoxfQ==');
  });

  test.each([
    ['manifest for a:1 not found: manifest unknown', 'engine-returned-not-found'],
    ['toomanyrequests: slow down', 'engine-returned-failed'],
  ])('rejects with an error from the pull stream (%s)', async (message, code) => {
    const { engine } = await connectWithHandler(
      (_call, response) => void response.end(`${JSON.stringify({ error: message, errorDetail: { message } })}\n`),
    );
    await expect(engine.pullImage('a:1', { signal: never })).rejects.toMatchObject({ code, message });
  });
});

describe('watching', () => {
  const start = { Type: 'container', Action: 'start', Actor: { ID: id, Attributes: { name: 'x', a: 'b' } }, time: 1 };

  test('reports listening after the response headers arrive, and requests the events since just before', async () => {
    let sendHeaders: (() => void) | undefined;
    const { stub, engine } = await connectWithHandler(
      (_call, response) => {
        sendHeaders = () => {
          order.push('begun');
          response.flushHeaders();
        };
        called.resolve();
      },
      { info: { SystemTime: '2026-01-02T03:04:05.123456789Z' } },
    );
    const order: string[] = [];
    const called = Promise.withResolvers<void>();
    const watch = engine.watch(never)[Symbol.asyncIterator]();
    const first = watch.next().then(({ value }) => order.push(String(value)));
    await called.promise;
    sendHeaders?.();
    await first;
    expect(order).toEqual(['begun', 'listening']);
    const query = new URLSearchParams(stub.endpointCalls()[0]?.path.split('?')[1]);
    expect(query.get('since')).toBe('1767323045.123456789');
    expect(JSON.parse(query.get('filters') ?? '')).toMatchObject({ type: ['container'] });
  });

  test('yields events with exact times and labels, and fails when the connection is lost', async () => {
    const { engine } = await connectWithHandler((_call, response) => {
      const exact = JSON.stringify(start).replace(/}$/, ',"timeNano":1767323045123456789}');
      response.write(`${exact}\n{"Type":"container","Action":"exec_start: sh","Actor":{"ID":"x"}}\n`);
      response.write(`${exact.replace('"start"', '"health_status: healthy"')}\n`, () => response.destroy());
    });
    const seen: (string | ContainerEvent)[] = [];
    const watching = (async () => {
      for await (const event of engine.watch(never)) seen.push(event);
    })();
    await expect(watching).rejects.toMatchObject({ code: 'engine-connection-lost' });
    const at = '2026-01-02T03:04:05.123456789Z';
    expect(seen).toEqual([
      'listening',
      { kind: 'started', id, labels: { a: 'b' }, at },
      { kind: 'healthChanged', id, labels: { a: 'b' }, at },
    ]);
  });

  test('ends without an error when it is aborted', async () => {
    const { engine } = await connectWithHandler((_call, response) => response.flushHeaders());
    const stop = new AbortController();
    const seen: unknown[] = [];
    for await (const event of engine.watch(stop.signal)) {
      seen.push(event);
      stop.abort();
    }
    expect(seen).toEqual(['listening']);
  });
});

describe('listing', () => {
  test('omits containers that were removed during the listing', async () => {
    const { engine } = await connectWithHandler((call, response) => {
      if (call.path.startsWith('/containers/json')) return sendJson(response, 200, [{ Id: 'gone' }, { Id: id }]);
      if (call.path.includes('gone')) return sendJson(response, 404, { message: 'No such container: gone' });
      return sendJson(response, 200, { Id: id });
    });
    expect(await engine.listContainers('a=b', never)).toEqual([{ Id: id }]);
  });
});
