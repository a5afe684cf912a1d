import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { WorkQueue } from './work-queue.ts';

/** Creates operations that finish when the test calls `finish`. */
function manualOperations(queue: WorkQueue) {
  const started: string[] = [];
  const resolvers = new Map<string, () => void>();
  return {
    started,
    add: (kind: Parameters<WorkQueue['run']>[0], name: string, signal = new AbortController().signal) =>
      queue.run(kind, signal, () => {
        started.push(name);
        return new Promise<void>((resolve) => resolvers.set(name, resolve));
      }),
    finish: async (name: string) => {
      resolvers.get(name)?.();
      await settled();
    },
  };
}

const settled = () => new Promise((resolve) => setImmediate(resolve));

test('limits concurrency, runs starts before creates, and does not queue stops behind them', async () => {
  const { add, started, finish } = manualOperations(new WorkQueue(1, new ManualClock()));
  const all = [add('create', 'create1'), add('create', 'create2'), add('start', 'start1'), add('stop', 'stop1')];
  await settled();
  expect(started).toEqual(['create1', 'stop1']);
  await finish('create1');
  expect(started.at(-1)).toBe('start1');
  await finish('start1');
  expect(started.at(-1)).toBe('create2');
  await finish('create2');
  await finish('stop1');
  await Promise.all(all);
});

test('lets tasks join their networks without occupying or waiting for an engine slot', async () => {
  const { add, started, finish } = manualOperations(new WorkQueue(1, new ManualClock()));
  const all = [add('network', 'join1'), add('create', 'create1'), add('network', 'join2')];
  await settled();
  expect(started).toEqual(['join1', 'create1', 'join2']);
  for (const name of started) await finish(name);
  await Promise.all(all);
});

test('skips an operation that is canceled while waiting and runs the next one', async () => {
  const { add, started, finish } = manualOperations(new WorkQueue(1, new ManualClock()));
  const controller = new AbortController();
  const first = add('create', 'first');
  const second = add('create', 'second', controller.signal);
  const third = add('create', 'third');
  controller.abort(new Error('canceled'));
  await expect(second).rejects.toMatchObject({ code: 'step-canceled' });
  await finish('first');
  await finish('third');
  await Promise.all([first, third]);
  expect(started).toEqual(['first', 'third']);
});

test('releases the slot of a failed operation', async () => {
  const queue = new WorkQueue(1, new ManualClock());
  const { signal } = new AbortController();
  await expect(queue.run('start', signal, () => Promise.reject(new Error('no')))).rejects.toThrow('no');
  await expect(queue.run('start', signal, () => Promise.resolve('yes'))).resolves.toBe('yes');
});

test('releases the slot of a slow stop, with at most 500 stops in flight', async () => {
  const clock = new ManualClock();
  const { add, started, finish } = manualOperations(new WorkQueue(2, clock));
  const all = Array.from({ length: 600 }, (_, index) => add('stop', `${index}`));
  const startedAfter = async (ms: number) => {
    clock.advance(ms);
    await settled();
    return started.length;
  };
  expect(await startedAfter(0)).toBe(8);
  expect(await startedAfter(499)).toBe(8);
  expect(await startedAfter(1)).toBe(16);
  for (let round = 0; round < 70; round += 1) await startedAfter(500);
  expect(started).toHaveLength(500);
  await finish('0');
  expect(started).toHaveLength(501);
  for (let index = 0; index < 600; index += 1) await finish(`${index}`);
  await Promise.all(all);
});

test('frees the slot of an operation that outlasts its slot timeout', async () => {
  const clock = new ManualClock(0);
  const queue = new WorkQueue(1, clock);
  const { signal } = new AbortController();
  const started = Promise.withResolvers<void>();
  void queue.run('create', signal, () => new Promise(() => started.resolve()), 100);
  await started.promise;
  const next = queue.run('create', signal, async () => 'done');
  clock.advance(100);
  expect(await next).toBe('done');
});
