import type { ServerResponse } from 'node:http';
import { afterEach, describe, expect, test } from 'vitest';
import { answerJson, type StubCall, StubEngine } from '../../../test/support/engine/docker/stub-engine.ts';
import type { ContainerId } from '../../model/index.ts';
import { type Deadlines, DockerEngine } from './index.ts';

const id = 'c'.repeat(64) as ContainerId;
/** Long enough for a busy machine to answer, short enough to wait for, ms. */
const SHORT_MS = 1_000;
const short: Deadlines = {
  queryMs: SHORT_MS,
  // Longer than a query may take: these tests are of an engine that hangs as a whole, not at one container.
  showMs: 100 * SHORT_MS,
  createMs: SHORT_MS,
  startMs: SHORT_MS,
  killMs: SHORT_MS,
  removeMs: SHORT_MS,
  pullBeginMs: SHORT_MS,
  loadMs: SHORT_MS,
};

interface Call {
  readonly name: string;
  /** The request of the call in whose midst things go wrong. */
  readonly request: RegExp;
  readonly run: (engine: DockerEngine, signal: AbortSignal) => Promise<unknown>;
  /** What a whole answer would be. */
  readonly answer: unknown;
  /** Its answer is a stream, of which only the beginning has a deadline. */
  readonly isStream?: true;
  /** Whether that is whole only who reads it can tell. */
  readonly isArchive?: true;
}

const container = { Id: id, Config: { Labels: {} }, State: {} };
const calls: readonly Call[] = [
  { name: 'describe', request: /^GET \/info/, run: (engine, signal) => engine.describe(signal), answer: { Name: 'n' } },
  {
    name: 'findImage',
    request: /^GET \/images\//,
    run: (engine, signal) => engine.findImage('app', signal),
    answer: { Id: 'sha256:a', RepoDigests: [] },
  },
  {
    name: 'pullImage',
    request: /^POST \/images\/create/,
    run: (engine, signal) => engine.pullImage('app', { signal }),
    answer: { status: 'Pulling from app' },
    isStream: true,
  },
  {
    name: 'saveImage',
    request: /^GET \/images\/app\/get/,
    run: async (engine, signal) => {
      for await (const _piece of engine.saveImage('app', signal));
    },
    answer: 'an archive',
    isStream: true,
    isArchive: true,
  },
  {
    name: 'loadImages',
    request: /^POST \/images\/load/,
    run: (engine, signal) => engine.loadImages(ReadableStream.from([Buffer.from('an archive')]), signal),
    answer: { stream: 'Loaded image: app:latest' },
    isStream: true,
  },
  {
    name: 'createContainer',
    request: /^POST \/containers\/create/,
    run: (engine, signal) => engine.createContainer('c', { Image: 'app' }, { signal }),
    answer: { Id: id },
  },
  {
    name: 'startContainer',
    request: /^POST .*\/start/,
    run: (engine, signal) => engine.startContainer(id, signal),
    answer: {},
  },
  {
    name: 'stopContainer',
    request: /^POST .*\/stop/,
    run: (engine, signal) => engine.stopContainer(id, 0, signal),
    answer: {},
  },
  {
    name: 'removeContainer',
    request: /^DELETE /,
    run: (engine, signal) => engine.removeContainer(id, signal),
    answer: {},
  },
  {
    name: 'inspectContainer',
    request: /^GET \/containers\/c+\/json/,
    run: (engine, signal) => engine.inspectContainer(id, signal),
    answer: container,
  },
  {
    name: 'listContainers',
    request: /^GET \/containers\/json/,
    run: (engine, signal) => engine.listContainers('a=b', signal),
    answer: [{ Id: id }],
  },
  {
    name: 'listContainers, at one of its containers',
    request: /^GET \/containers\/c+\/json/,
    run: (engine, signal) => engine.listContainers('a=b', signal),
    answer: container,
  },
  {
    name: 'watch',
    request: /^GET \/events/,
    run: (engine, signal) => all(engine.watch(signal)),
    answer: { Type: 'container', Action: 'die' },
    isStream: true,
  },
  {
    name: 'logs',
    request: /^GET .*\/logs/,
    run: (engine, signal) => all(engine.logs(id, { stdout: true, stderr: true, follow: false }, signal)),
    answer: 'text',
    isStream: true,
  },
];

type Failure = (response: ServerResponse, answer: string) => void;

const hangs: Failure = () => undefined;
const hangsWithin: Failure = (response, answer) => {
  response.writeHead(200, { 'content-type': 'application/json' });
  response.write(answer.slice(0, answer.length >> 1));
};
const dies: Failure = (response) => response.destroy();
const diesWithin: Failure = (response, answer) => {
  hangsWithin(response, answer);
  setImmediate(() => response.destroy());
};
/** Ends properly, with half of a document: a proxy in between that was cut off. */
const endsWithin: Failure = (response, answer) => {
  response.writeHead(200, { 'content-type': 'application/json' });
  response.end(answer.slice(0, Math.max(1, answer.length >> 1)));
};

let stub: StubEngine;
afterEach(() => stub.stop());

/** An engine of which one call goes wrong, until `mend`. */
async function failing({ request, answer }: Call, failure: Failure, deadlines: Partial<Deadlines> = {}) {
  const world = { isFailing: true, failed: 0 };
  const fails = (call: StubCall) => world.isFailing && request.test(`${call.method} ${call.path}`);
  stub = await StubEngine.start({
    intercept: (call, response) => {
      if (!fails(call)) return false;
      world.failed += 1;
      failure(response, JSON.stringify(answer));
      return true;
    },
    handle: ({ method, path }, response) => {
      if (path.startsWith('/containers/json')) answerJson(response, 200, [{ Id: id }]);
      else if (path.startsWith('/images/create')) response.end(JSON.stringify({ status: 'done' }));
      else if (path.startsWith('/images/')) answerJson(response, 200, { Id: 'sha256:a', RepoDigests: [] });
      else if (path.startsWith('/containers/create')) answerJson(response, 201, { Id: id });
      else if (path.startsWith('/events') || path.includes('/logs')) response.writeHead(200).end();
      else if (method === 'GET') answerJson(response, 200, container);
      else response.writeHead(204).end();
    },
  });
  world.isFailing = false;
  const engine = await DockerEngine.connect(stub.connection(), new AbortController().signal, deadlines);
  world.isFailing = true;
  return { engine, world };
}

async function all(items: AsyncIterable<unknown>): Promise<unknown[]> {
  const found: unknown[] = [];
  for await (const item of items) found.push(item);
  return found;
}

const never = () => new AbortController().signal;

/** An engine that does not say what it knows hangs; what it does may take long. */
const lateAnswer = ({ request }: Call) =>
  request.source.startsWith('^GET')
    ? { kind: 'unavailable', code: 'engine-unreachable', message: expect.stringMatching(itHangs) }
    : { kind: 'unavailable', code: 'deadline-passed' };
const itHangs = /^Cannot connect to the Docker Engine at unix:.*: it hangs \(GET \/.* took longer than \d+ ms\)/;

test.each(
  calls.filter(({ isArchive }) => isArchive !== true),
)('an answer to $name that is cut, though properly ended, is not believed', async (call) => {
  const { engine } = await failing(call, endsWithin);
  await expect(call.run(engine, never())).rejects.toMatchObject({ kind: 'unavailable' });
});

// A stream may be silent for ever; it has no deadline within its answer.
test.each(
  calls.filter(({ isStream }) => isStream !== true),
)('an engine that hangs within its answer to $name is told by the deadline', async (call) => {
  const { engine } = await failing(call, hangsWithin, short);
  await expect(call.run(engine, never())).rejects.toMatchObject(lateAnswer(call));
});

describe.each(calls)('in the midst of $name an engine', (call) => {
  test('that hangs is told by the deadline', async () => {
    const { engine, world } = await failing(call, hangs, short);
    await expect(call.run(engine, never())).rejects.toMatchObject(lateAnswer(call));
    expect(world.failed).toBe(1);
  });

  test.each([
    ['dies', dies],
    ['dies within its answer', diesWithin],
  ] as const)('that %s is told as an outage, once, and serves again when it is back', async (_how, failure) => {
    const { engine, world } = await failing(call, failure);
    await expect(call.run(engine, never())).rejects.toMatchObject({
      kind: 'unavailable',
      code: 'engine-connection-lost',
    });
    // What has an effect must not be sent twice: whether the first was obeyed, a look will tell.
    expect(world.failed).toBe(1);
    world.isFailing = false;
    const later = call.run(engine, never());
    if (call.name === 'watch')
      await expect(later).rejects.toMatchObject({ message: expect.stringContaining('the events ended') });
    else await later;
  });

  test('is given up with the caller’s reason', async () => {
    const { engine } = await failing(call, call.isStream ? hangsWithin : hangs);
    const giveUp = new AbortController();
    const outcome = call.run(engine, giveUp.signal);
    setTimeout(() => giveUp.abort(new Error('no longer wanted')), 20);
    if (call.name === 'watch' || call.name === 'logs') await outcome;
    else await expect(outcome).rejects.toThrow('no longer wanted');
  });
});

test('a silent event stream stays open: nothing happening is no outage', async () => {
  const watch = calls.find(({ name }) => name === 'watch');
  if (watch === undefined) throw new Error('no watch');
  const { engine } = await failing(watch, (response) => response.writeHead(200).flushHeaders(), short);
  const giveUp = new AbortController();
  const events = engine.watch(giveUp.signal)[Symbol.asyncIterator]();
  expect((await events.next()).value).toBe('listening');
  const next = events.next();
  const silence = new Promise((resolve) => setTimeout(resolve, 3 * SHORT_MS, 'silence'));
  expect(await Promise.race([next, silence])).toBe('silence');
  giveUp.abort();
  expect((await next).done).toBe(true);
});

test('who waits for logs is told of an engine that hangs before their deadline', async () => {
  let isHanging = false;
  stub = await StubEngine.start({
    intercept: () => isHanging,
    handle: (_call, response) => answerJson(response, 200, {}),
  });
  const probing = { firstMs: 20, mostMs: 20, timeoutMs: SHORT_MS };
  const engine = await DockerEngine.connect(stub.connection(), never(), {}, probing);
  isHanging = true;
  const reading = all(engine.logs(id, { stdout: true, stderr: true, follow: false }, never()));
  await expect(reading).rejects.toMatchObject({ code: 'engine-unreachable', message: expect.stringMatching(itHangs) });
});

test.each([
  ['running', 'Up 5 minutes (unhealthy)', { Running: true, ExitCode: 0, Health: { Status: 'unhealthy' } }],
  ['running', 'Up 1 second (health: starting)', { Running: true, Health: { Status: 'starting' } }],
  ['exited', 'Exited (137) 2 hours ago', { Running: false, ExitCode: 137 }],
  ['dead', 'Dead', { Running: false, ExitCode: 255 }],
])('a container that the engine refuses to show is listed beside the others: %s, %s', async (State, Status, state) => {
  const damaged = {
    Id: 'damaged',
    Names: ['/web.1'],
    Created: 1,
    ImageID: 'sha256:a',
    Labels: { a: 'b' },
    State,
    Status,
  };
  stub = await StubEngine.start({
    handle: ({ path }, response) => {
      if (path.startsWith('/containers/json')) answerJson(response, 200, [damaged, { Id: id }]);
      else if (path.includes('damaged')) answerJson(response, 500, { message: 'layer does not exist' });
      else answerJson(response, 200, container);
    },
  });
  const engine = await DockerEngine.connect(stub.connection(), never());
  const listed = await engine.listContainers('a=b', never());
  expect(listed).toHaveLength(2);
  expect(listed.find(({ Id }) => Id === 'damaged')).toMatchObject({ Config: { Labels: { a: 'b' } }, State: state });
});

test('containers that hang in their start hide no other, and are shown again once they go on', async () => {
  const stuck = Array.from({ length: 9 }, (_, at) => ({
    Id: `stuck${at}`,
    Names: null,
    Created: 1,
    State: 'created',
    Status: 'Created',
  }));
  let hangs = true;
  stub = await StubEngine.start({
    handle: ({ path }, response) => {
      if (path.startsWith('/containers/json')) answerJson(response, 200, [...stuck, { Id: id }]);
      else if (!(hangs && path.includes('stuck'))) answerJson(response, 200, container);
    },
  });
  const engine = await DockerEngine.connect(stub.connection(), never(), { showMs: 1_000 });
  const states = async () =>
    (await engine.listContainers('a=b', never())).filter(({ Id }) => Id !== id).map(({ State }) => State.Status);
  expect(await states()).toEqual(stuck.map(() => 'created'));
  hangs = false;
  await expect.poll(states).toEqual([]);
});
