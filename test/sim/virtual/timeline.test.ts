import { expect, test } from 'vitest';
import { SeededRandom } from '../../support/base/seeded-random.ts';
import { drive } from './driver.ts';
import { Process } from './process.ts';
import { Timeline } from './timeline.ts';

test('runs events in time order regardless of the scheduling order', () => {
  const timeline = new Timeline(new SeededRandom(1));
  const random = new SeededRandom(2);
  const seen: number[] = [];
  for (let count = 0; count < 500; count++) timeline.after(random.below(1_000), () => seen.push(timeline.now));
  while (timeline.step());
  expect(seen).toHaveLength(500);
  expect(seen).toEqual([...seen].sort((a, b) => a - b));
});

test('orders simultaneous events randomly, but identically for the same seed', () => {
  const orderOf = (seed: number) => {
    const timeline = new Timeline(new SeededRandom(seed));
    const seen: number[] = [];
    for (let count = 0; count < 20; count++) timeline.at(5, () => seen.push(count));
    while (timeline.step());
    return seen.join(' ');
  };
  expect(orderOf(1)).toBe(orderOf(1));
  expect(orderOf(1)).not.toBe(orderOf(2));
});

test('never runs a canceled event', () => {
  const timeline = new Timeline(new SeededRandom(1));
  const cancel = timeline.after(1, () => expect.unreachable());
  cancel();
  expect(timeline.step()).toBe(false);
});

test('advances time only after all promises triggered by an event have settled', async () => {
  const timeline = new Timeline(new SeededRandom(1));
  const seen: string[] = [];
  timeline.after(1, () => {
    void (async () => {
      for (let iteration = 0; iteration < 50; iteration++) await undefined;
      seen.push('after fifty promises');
    })();
  });
  timeline.after(2, () => seen.push('next event'));
  await drive(timeline, { isDone: () => false, onError: (error) => expect.unreachable(String(error)) });
  expect(seen).toEqual(['after fifty promises', 'next event']);
});

test.each([
  ['Date.now', () => Date.now()],
  ['new Date()', () => new Date()],
  ['random', () => Math.random()],
  ['setTimeout', () => setTimeout(() => undefined, 0)],
  ['now', () => performance.now()],
  ['randomUUID', () => crypto.randomUUID()],
])('stops a run that calls %s, even if it catches the error', async (name, call) => {
  const timeline = new Timeline(new SeededRandom(1));
  const errors: string[] = [];
  timeline.after(1, () => {
    try {
      call();
    } catch {
      timeline.after(1_000_000, () => undefined);
    }
  });
  await drive(timeline, { isDone: () => false, onError: (error) => errors.push(String(error)) });
  expect(errors).toEqual([`Error: simulation called the nondeterministic API ${name}`]);
  expect(Date.now()).toBeGreaterThan(0);
  expect(new Date(0).toISOString()).toBe('1970-01-01T00:00:00.000Z');
});

test('stops a run on an unhandled rejection', async () => {
  const timeline = new Timeline(new SeededRandom(1));
  const errors: unknown[] = [];
  timeline.after(1, () => void Promise.reject(new Error('unhandled rejection')));
  for (let at = 2; at < 3_000; at++) timeline.after(at, () => undefined);
  await drive(timeline, { isDone: () => errors.length > 0, onError: (error) => errors.push(error) });
  expect(errors).toEqual([new Error('unhandled rejection')]);
});

test('delivers events in order after a paused process resumes, and never to a dead process', () => {
  const timeline = new Timeline(new SeededRandom(1));
  const [paused, dead] = [new Process(timeline, 'paused'), new Process(timeline, 'dead')];
  const seen: number[] = [];
  for (const at of [1, 2, 3]) paused.after(at, () => seen.push(at));
  dead.after(1, () => expect.unreachable());
  paused.pause();
  dead.kill();
  while (timeline.step());
  expect(seen).toEqual([]);
  paused.resume();
  while (timeline.step());
  expect(seen).toEqual([1, 2, 3]);
});
