import { expect, test } from 'vitest';
import { complete, fence, increment, task, worldWith } from '../../../test/support/agent/world.ts';
import type { Assignments } from '../../rpc/index.ts';

/** How long the agent waits for a response to `needComplete` before it retries, in milliseconds. */
const RETRY_TIMEOUT_MS = 10_000;

function chunk(set: number, number: number, isLast: boolean, ids: readonly string[], index = 2): Assignments {
  const tasks = ids.map((id) => task(id));
  return { ...complete(index, tasks), set, chunk: { number, isLast } };
}

/** Creates a node that runs `t1`, and a manager that sends only what the test specifies. */
async function setUp() {
  const world = await worldWith(['t1']);
  await world.advance(3000);
  const send = async (...all: readonly Assignments[]) => {
    for (const message of all) {
      world.manager.assign(message);
      world.manager.assignments = undefined;
      await world.advance(10);
    }
  };
  return { world, send, syncRequests: () => world.manager.messagesOfKind('needComplete') };
}

test('does not request a full sync for duplicate chunks or chunks of a finished set', async () => {
  const { world, send, syncRequests } = await setUp();
  const chunks = [chunk(1, 1, false, ['t1']), chunk(1, 2, false, ['t2']), chunk(1, 3, true, ['t3'])] as const;
  await send(chunks[0], chunks[0], chunks[1], chunks[1], chunks[0], chunks[2], chunks[2], chunks[1]);
  await world.advance(3 * RETRY_TIMEOUT_MS);
  expect(world.running()).toEqual(['web.1.t1', 'web.1.t2', 'web.1.t3']);
  expect(world.manager.messagesOfKind('applied').at(-1)).toMatchObject({ fence: fence(2) });
  expect(syncRequests()).toEqual([]);
});

test('ignores a set that is repeated after an incremental update and keeps the session', async () => {
  const { world, send } = await setUp();
  const all = { ...complete(2, [task('t1')]), set: 1 };
  await send(all, increment(2, 3, { tasks: [task('t2')] }), all);
  await world.advance(3000);
  expect(world.running()).toEqual(['web.1.t1', 'web.1.t2']);
  expect(world.manager.sessions).toBe(1);
});

test('ignores chunks of an older set once a newer set has started', async () => {
  const { world, send, syncRequests } = await setUp();
  await send(chunk(1, 1, false, ['t1']), chunk(2, 1, false, ['t2'], 3), chunk(1, 2, true, ['t3']));
  await send(chunk(2, 2, true, ['t4'], 3));
  await world.advance(3000);
  expect(world.running()).toEqual(['web.1.t2', 'web.1.t4']);
  expect(syncRequests()).toEqual([]);
});

test('requests a full sync once and stops no tasks when a chunk is missing', async () => {
  const { world, send, syncRequests } = await setUp();
  await send(chunk(1, 1, false, ['t2']), chunk(1, 3, false, ['t3']), chunk(1, 4, true, ['t4']));
  expect(syncRequests()).toEqual([{ kind: 'needComplete', sessionId: 's1', request: 1 }]);
  expect(world.running()).toContain('web.1.t1');
  // The agent sends another request if the response is also missing a chunk.
  await send(chunk(2, 2, true, ['t4']), chunk(2, 2, true, ['t4']));
  expect(syncRequests()).toMatchObject([{ request: 1 }, { request: 2 }]);
  await send(chunk(3, 1, false, ['t2']), chunk(3, 2, true, ['t3']));
  await world.advance(3 * RETRY_TIMEOUT_MS);
  expect(syncRequests()).toHaveLength(2);
  expect(world.running()).toEqual(['web.1.t2', 'web.1.t3']);
});

test('keeps one request outstanding for out-of-sequence updates and retries it after a timeout', async () => {
  const { world, send, syncRequests } = await setUp();
  await send(increment(5, 6, {}), increment(6, 7, {}), increment(7, 8, {}));
  expect(syncRequests()).toMatchObject([{ request: 1 }]);
  await world.advance(RETRY_TIMEOUT_MS);
  expect(syncRequests()).toMatchObject([{ request: 1 }, { request: 2 }]);
  await send({ ...complete(9, [task('t1')]), set: 1 });
  await world.advance(3 * RETRY_TIMEOUT_MS);
  expect(syncRequests()).toHaveLength(2);
  await send(increment(10, 11, {}));
  expect(syncRequests()).toHaveLength(3);
});

test('requests a full sync when a set stalls', async () => {
  const { world, send, syncRequests } = await setUp();
  await send(chunk(1, 1, false, ['t2']));
  await world.advance(RETRY_TIMEOUT_MS - 1000);
  await send(chunk(1, 2, false, ['t3']));
  await world.advance(RETRY_TIMEOUT_MS - 1000);
  expect(syncRequests()).toEqual([]);
  await world.advance(2000);
  expect(syncRequests()).toHaveLength(1);
});
