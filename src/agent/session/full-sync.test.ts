import { expect, test } from 'vitest';
import { complete, fence, increment, task, worldWith } from '../../../test/support/agent/world.ts';
import type { Assignments } from '../../rpc/index.ts';

/** How long the answer to `needComplete` may take before it is asked for again, ms. */
const PATIENCE_MS = 10_000;

function part(set: number, number: number, isLast: boolean, ids: readonly string[], index = 2): Assignments {
  const tasks = ids.map((id) => task(id));
  return { ...complete(index, tasks), set, part: { number, isLast } };
}

/** A node that runs `t1` and a manager that sends nothing unless the test does. */
async function listening() {
  const world = await worldWith(['t1']);
  await world.pass(3000);
  const send = async (...all: readonly Assignments[]) => {
    for (const one of all) {
      world.manager.assign(one);
      world.manager.assignments = undefined;
      await world.pass(10);
    }
  };
  return { world, send, asked: () => world.manager.kinds('needComplete') };
}

test('parts that come twice, and those of a set that is over, are no reason to ask for all', async () => {
  const { world, send, asked } = await listening();
  const parts = [part(1, 1, false, ['t1']), part(1, 2, false, ['t2']), part(1, 3, true, ['t3'])] as const;
  await send(parts[0], parts[0], parts[1], parts[1], parts[0], parts[2], parts[2], parts[1]);
  await world.pass(3 * PATIENCE_MS);
  expect(world.running()).toEqual(['web.1.t1', 'web.1.t2', 'web.1.t3']);
  expect(world.manager.kinds('applied').at(-1)).toMatchObject({ fence: fence(2) });
  expect(asked()).toEqual([]);
});

test('a set that comes again after an increment on it neither undoes that nor ends the session', async () => {
  const { world, send } = await listening();
  const all = { ...complete(2, [task('t1')]), set: 1 };
  await send(all, increment(2, 3, { tasks: [task('t2')] }), all);
  await world.pass(3000);
  expect(world.running()).toEqual(['web.1.t1', 'web.1.t2']);
  expect(world.manager.sessions).toBe(1);
});

test('parts of an older set than one that has begun are passed over', async () => {
  const { world, send, asked } = await listening();
  await send(part(1, 1, false, ['t1']), part(2, 1, false, ['t2'], 3), part(1, 2, true, ['t3']));
  await send(part(2, 2, true, ['t4'], 3));
  await world.pass(3000);
  expect(world.running()).toEqual(['web.1.t2', 'web.1.t4']);
  expect(asked()).toEqual([]);
});

test('a set of which a part is missing is asked for once, and stops nothing', async () => {
  const { world, send, asked } = await listening();
  await send(part(1, 1, false, ['t2']), part(1, 3, false, ['t3']), part(1, 4, true, ['t4']));
  expect(asked()).toEqual([{ kind: 'needComplete', sessionId: 's1', request: 1 }]);
  expect(world.running()).toContain('web.1.t1');
  // So is the answer when of it, too, a part is missing.
  await send(part(2, 2, true, ['t4']), part(2, 2, true, ['t4']));
  expect(asked()).toMatchObject([{ request: 1 }, { request: 2 }]);
  await send(part(3, 1, false, ['t2']), part(3, 2, true, ['t3']));
  await world.pass(3 * PATIENCE_MS);
  expect(asked()).toHaveLength(2);
  expect(world.running()).toEqual(['web.1.t2', 'web.1.t3']);
});

test('increments that do not fit lead to one question until it is answered, or for too long is not', async () => {
  const { world, send, asked } = await listening();
  await send(increment(5, 6, {}), increment(6, 7, {}), increment(7, 8, {}));
  expect(asked()).toMatchObject([{ request: 1 }]);
  await world.pass(PATIENCE_MS);
  expect(asked()).toMatchObject([{ request: 1 }, { request: 2 }]);
  await send({ ...complete(9, [task('t1')]), set: 1 });
  await world.pass(3 * PATIENCE_MS);
  expect(asked()).toHaveLength(2);
  await send(increment(10, 11, {}));
  expect(asked()).toHaveLength(3);
});

test('a set that does not go on is asked for again', async () => {
  const { world, send, asked } = await listening();
  await send(part(1, 1, false, ['t2']));
  await world.pass(PATIENCE_MS - 1000);
  await send(part(1, 2, false, ['t3']));
  await world.pass(PATIENCE_MS - 1000);
  expect(asked()).toEqual([]);
  await world.pass(2000);
  expect(asked()).toHaveLength(1);
});
