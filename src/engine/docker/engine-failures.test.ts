// @slow

import type { ServerResponse } from 'node:http';
import { afterAll, describe, expect, test } from 'vitest';
import { type StubCall, StubEngine, sendJson } from '../../../test/support/engine/docker/stub-engine.ts';
import type { ContainerId } from '../../model/index.ts';
import { type Deadlines, DockerEngine } from './index.ts';

const id = 'c'.repeat(64) as ContainerId;
/** A timeout in milliseconds that is long enough for a busy host and short enough for a test. */
const SHORT_MS = 1_000;
const short: Deadlines = {
  queryMs: SHORT_MS,
  // This exceeds the query timeout, because these tests cover an engine that hangs entirely, not on one container.
  listInspectMs: 100 * SHORT_MS,
  createMs: SHORT_MS,
  startMs: SHORT_MS,
  killMs: SHORT_MS,
  removeMs: SHORT_MS,
  pullStartMs: SHORT_MS,
  loadMs: SHORT_MS,
};

interface Call {
  readonly name: string;
  /** Matches the HTTP request during which the failure is injected. */
  readonly request: RegExp;
  readonly run: (engine: DockerEngine, signal: AbortSignal) => Promise<unknown>;
  /** The complete response body. */
  readonly responseBody: unknown;
  /** The response is a stream, so only its headers have a deadline. */
  readonly isStream?: true;
  /** The response is an archive, so only its consumer can detect truncation. */
  readonly isArchive?: true;
}

const container = { Id: id, Config: { Labels: {} }, State: {} };
const calls: readonly Call[] = [
  {
    name: 'describe',
    request: /^GET \/info/,
    run: (engine, signal) => engine.describe(signal),
    responseBody: { Name: 'n' },
  },
  {
    name: 'findImage',
    request: /^GET \/images\//,
    run: (engine, signal) => engine.findImage('app', signal),
    responseBody: { Id: 'sha256:a', RepoDigests: [] },
  },
  {
    name: 'pullImage',
    request: /^POST \/images\/create/,
    run: (engine, signal) => engine.pullImage('app', { signal }),
    responseBody: { status: 'Pulling from app' },
    isStream: true,
  },
  {
    name: 'saveImage',
    request: /^GET \/images\/app\/get/,
    run: async (engine, signal) => {
      for await (const _chunk of engine.saveImage('app', signal));
    },
    responseBody: 'an archive',
    isStream: true,
    isArchive: true,
  },
  {
    name: 'loadImages',
    request: /^POST \/images\/load/,
    run: (engine, signal) => engine.loadImages(ReadableStream.from([Buffer.from('an archive')]), signal),
    responseBody: { stream: 'Loaded image: app:latest' },
    isStream: true,
  },
  {
    name: 'createContainer',
    request: /^POST \/containers\/create/,
    run: (engine, signal) => engine.createContainer('c', { Image: 'app' }, { signal }),
    responseBody: { Id: id },
  },
  {
    name: 'startContainer',
    request: /^POST .*\/start/,
    run: (engine, signal) => engine.startContainer(id, signal),
    responseBody: {},
  },
  {
    name: 'stopContainer',
    request: /^POST .*\/stop/,
    run: (engine, signal) => engine.stopContainer(id, 0, signal),
    responseBody: {},
  },
  {
    name: 'removeContainer',
    request: /^DELETE /,
    run: (engine, signal) => engine.removeContainer(id, signal),
    responseBody: {},
  },
  {
    name: 'inspectContainer',
    request: /^GET \/containers\/c+\/json/,
    run: (engine, signal) => engine.inspectContainer(id, signal),
    responseBody: container,
  },
  {
    name: 'listContainers',
    request: /^GET \/containers\/json/,
    run: (engine, signal) => engine.listContainers('a=b', signal),
    responseBody: [{ Id: id }],
  },
  {
    name: 'listContainers (inspecting a container)',
    request: /^GET \/containers\/c+\/json/,
    run: (engine, signal) => engine.listContainers('a=b', signal),
    responseBody: container,
  },
  {
    name: 'watch',
    request: /^GET \/events/,
    run: (engine, signal) => collect(engine.watch(signal)),
    responseBody: { Type: 'container', Action: 'die' },
    isStream: true,
  },
  {
    name: 'logs',
    request: /^GET .*\/logs/,
    run: (engine, signal) => collect(engine.logs(id, { stdout: true, stderr: true, follow: false }, signal)),
    responseBody: 'text',
    isStream: true,
  },
];

type Failure = (response: ServerResponse, responseBody: string) => void;

const hangs: Failure = () => undefined;
const hangsMidResponse: Failure = (response, responseBody) => {
  response.writeHead(200, { 'content-type': 'application/json' });
  response.write(responseBody.slice(0, responseBody.length >> 1));
};
const dies: Failure = (response) => response.destroy();
const diesMidResponse: Failure = (response, responseBody) => {
  hangsMidResponse(response, responseBody);
  setImmediate(() => response.destroy());
};
/** Ends the response cleanly after half of the body, as a proxy does when its upstream connection breaks. */
const endsMidResponse: Failure = (response, responseBody) => {
  response.writeHead(200, { 'content-type': 'application/json' });
  response.end(responseBody.slice(0, Math.max(1, responseBody.length >> 1)));
};

/** The stubs stop at the end, because the tests that wait for a timeout run concurrently. */
const stubs: StubEngine[] = [];
afterAll(() => Promise.all(stubs.map((stub) => stub.stop())));

async function startStub(options: Parameters<typeof StubEngine.start>[0]): Promise<StubEngine> {
  const stub = await StubEngine.start(options);
  stubs.push(stub);
  return stub;
}

/** Starts an engine on which one call fails for as long as `state.isFailing` is set. */
async function failing({ request, responseBody }: Call, failure: Failure, deadlines: Partial<Deadlines> = {}) {
  const state = { isFailing: true, failed: 0 };
  const fails = (call: StubCall) => state.isFailing && request.test(`${call.method} ${call.path}`);
  const stub = await startStub({
    intercept: (call, response) => {
      if (!fails(call)) return false;
      state.failed += 1;
      failure(response, JSON.stringify(responseBody));
      return true;
    },
    handle: ({ method, path }, response) => {
      if (path.startsWith('/containers/json')) sendJson(response, 200, [{ Id: id }]);
      else if (path.startsWith('/images/create')) response.end(JSON.stringify({ status: 'done' }));
      else if (path.startsWith('/images/')) sendJson(response, 200, { Id: 'sha256:a', RepoDigests: [] });
      else if (path.startsWith('/containers/create')) sendJson(response, 201, { Id: id });
      else if (path.startsWith('/events') || path.includes('/logs')) response.writeHead(200).end();
      else if (method === 'GET') sendJson(response, 200, container);
      else response.writeHead(204).end();
    },
  });
  state.isFailing = false;
  const engine = await DockerEngine.connect(stub.connection(), new AbortController().signal, deadlines);
  state.isFailing = true;
  return { engine, state };
}

async function collect(items: AsyncIterable<unknown>): Promise<unknown[]> {
  const collected: unknown[] = [];
  for await (const item of items) collected.push(item);
  return collected;
}

const never = () => new AbortController().signal;

/**
 * Returns the expected timeout error. A read that times out means that the engine is hung, but a mutation may just be
 * slow.
 */
const expectedTimeout = ({ request }: Call) =>
  request.source.startsWith('^GET')
    ? { kind: 'unavailable', code: 'engine-unreachable', message: expect.stringMatching(hungEngineMessage) }
    : { kind: 'unavailable', code: 'deadline-exceeded' };
const hungEngineMessage =
  /^Cannot connect to the Docker Engine at unix:.*: the engine is not responding \(GET \/.* took longer than [\d.]+ m?s\)/;

test.each(calls.filter(({ isArchive }) => isArchive !== true))(
  'rejects a truncated response to $name even if it ends cleanly',
  async (call) => {
    const { engine } = await failing(call, endsMidResponse);
    await expect(call.run(engine, never())).rejects.toMatchObject({ kind: 'unavailable' });
  },
);

// A stream may be idle indefinitely, so its body has no deadline.
test.concurrent.for(calls.filter(({ isStream }) => isStream !== true))(
  'times out if the engine hangs in the middle of its response to $name',
  async (call, { expect }) => {
    const { engine } = await failing(call, hangsMidResponse, short);
    await expect(call.run(engine, never())).rejects.toMatchObject(expectedTimeout(call));
  },
);

test.concurrent.for(calls)('times out if the engine hangs during $name', async (call, { expect }) => {
  const { engine, state } = await failing(call, hangs, short);
  await expect(call.run(engine, never())).rejects.toMatchObject(expectedTimeout(call));
  expect(state.failed).toBe(1);
});

describe.each(calls)('during $name', (call) => {
  test.each([
    ['dies', dies],
    ['dies in the middle of its response', diesMidResponse],
  ] as const)(
    'reports a lost connection without retrying if the engine %s, and recovers afterward',
    async (_how, failure) => {
      const { engine, state } = await failing(call, failure);
      await expect(call.run(engine, never())).rejects.toMatchObject({
        kind: 'unavailable',
        code: 'engine-connection-lost',
      });
      // A mutation must not be sent twice. The caller inspects the container to learn whether it took effect.
      expect(state.failed).toBe(1);
      state.isFailing = false;
      const later = call.run(engine, never());
      if (call.name === 'watch')
        await expect(later).rejects.toMatchObject({ message: expect.stringContaining('the event stream ended') });
      else await later;
    },
  );

  test('stops when the caller aborts', async () => {
    const { engine } = await failing(call, call.isStream ? hangsMidResponse : hangs);
    const controller = new AbortController();
    const outcome = call.run(engine, controller.signal);
    setTimeout(() => controller.abort(new Error('canceled by the caller')), 20);
    if (call.name === 'watch' || call.name === 'logs') await outcome;
    else await expect(outcome).rejects.toThrow('canceled by the caller');
  });
});

test('an idle event stream stays open', async () => {
  const watch = calls.find(({ name }) => name === 'watch');
  if (watch === undefined) throw new Error('the watch call is missing');
  const { engine } = await failing(watch, (response) => response.writeHead(200).flushHeaders(), short);
  const controller = new AbortController();
  const events = engine.watch(controller.signal)[Symbol.asyncIterator]();
  expect((await events.next()).value).toBe('listening');
  const next = events.next();
  const silence = new Promise((resolve) => setTimeout(resolve, 3 * SHORT_MS, 'silence'));
  expect(await Promise.race([next, silence])).toBe('silence');
  controller.abort();
  expect((await next).done).toBe(true);
});

test('a logs request detects a hung engine before its deadline', async () => {
  let isHanging = false;
  const stub = await startStub({
    intercept: () => isHanging,
    handle: (_call, response) => sendJson(response, 200, {}),
  });
  const liveness = { initialIntervalMs: 20, maxIntervalMs: 20, timeoutMs: SHORT_MS };
  const engine = await DockerEngine.connect(stub.connection(), never(), {}, liveness);
  isHanging = true;
  const reading = collect(engine.logs(id, { stdout: true, stderr: true, follow: false }, never()));
  await expect(reading).rejects.toMatchObject({
    code: 'engine-unreachable',
    message: expect.stringMatching(hungEngineMessage),
  });
});

test.each([
  ['running', 'Up 5 minutes (unhealthy)', { Running: true, ExitCode: 0, Health: { Status: 'unhealthy' } }],
  ['running', 'Up 1 second (health: starting)', { Running: true, Health: { Status: 'starting' } }],
  ['exited', 'Exited (137) 2 hours ago', { Running: false, ExitCode: 137 }],
  ['dead', 'Dead', { Running: false, ExitCode: 255 }],
])('lists a container that the engine fails to inspect: %s, %s', async (State, Status, state) => {
  const damaged = {
    Id: 'damaged',
    Names: ['/web.1'],
    Created: 1,
    ImageID: 'sha256:a',
    Labels: { a: 'b' },
    State,
    Status,
  };
  const stub = await startStub({
    handle: ({ path }, response) => {
      if (path.startsWith('/containers/json')) sendJson(response, 200, [damaged, { Id: id }]);
      else if (path.includes('damaged')) sendJson(response, 500, { message: 'layer does not exist' });
      else sendJson(response, 200, container);
    },
  });
  const engine = await DockerEngine.connect(stub.connection(), never());
  const listed = await engine.listContainers('a=b', never());
  expect(listed).toHaveLength(2);
  expect(listed.find(({ Id }) => Id === 'damaged')).toMatchObject({ Config: { Labels: { a: 'b' } }, State: state });
});

test('containers that hang while starting do not block a list, and are inspected again once they recover', async () => {
  const stuck = Array.from({ length: 9 }, (_, index) => ({
    Id: `stuck${index}`,
    Names: null,
    Created: 1,
    State: 'created',
    Status: 'Created',
  }));
  let hangs = true;
  const stub = await startStub({
    handle: ({ path }, response) => {
      if (path.startsWith('/containers/json')) sendJson(response, 200, [...stuck, { ...stuck[0], Id: id }]);
      else if (!(hangs && path.includes('stuck'))) sendJson(response, 200, container);
    },
  });
  const engine = await DockerEngine.connect(stub.connection(), never(), { listInspectMs: 1_000 });
  const states = async () =>
    (await engine.listContainers('a=b', never())).filter(({ Id }) => Id !== id).map(({ State }) => State.Status);
  expect(await states()).toEqual(stuck.map(() => 'created'));
  hangs = false;
  await expect.poll(states).toEqual([]);
});
