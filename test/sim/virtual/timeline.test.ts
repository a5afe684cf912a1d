import { expect, test } from 'vitest';
import { SeededRandom } from '../../support/base/seeded-random.ts';
import { drive } from './driver.ts';
import { Process } from './process.ts';
import { Timeline } from './timeline.ts';

test('events come in order of their time, whatever the order of their setting', () => {
  const timeline = new Timeline(new SeededRandom(1));
  const random = new SeededRandom(2);
  const seen: number[] = [];
  for (let count = 0; count < 500; count++) timeline.after(random.below(1_000), () => seen.push(timeline.now));
  while (timeline.step());
  expect(seen).toHaveLength(500);
  expect(seen).toEqual([...seen].sort((a, b) => a - b));
});

test('chance decides between events of one instant, the same in each run', () => {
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

test('a cancelled event never comes', () => {
  const timeline = new Timeline(new SeededRandom(1));
  const cancel = timeline.after(1, () => expect.unreachable());
  cancel();
  expect(timeline.step()).toBe(false);
});

test('time moves on only when everything that an event set in motion has come to rest', async () => {
  const timeline = new Timeline(new SeededRandom(1));
  const seen: string[] = [];
  timeline.after(1, () => {
    (async () => {
      for (let turn = 0; turn < 50; turn++) await undefined;
      seen.push('after fifty promises');
    })();
  });
  timeline.after(2, () => seen.push('next event'));
  await drive(timeline, { isOver: () => false, onError: (error) => expect.unreachable(String(error)) });
  expect(seen).toEqual(['after fifty promises', 'next event']);
});

test.each([
  ['Date.now', () => Date.now()],
  ['new Date()', () => new Date()],
  ['random', () => Math.random()],
  ['setTimeout', () => setTimeout(() => undefined, 0)],
  ['now', () => performance.now()],
  ['randomUUID', () => crypto.randomUUID()],
])('a run that asks the real world for %s is stopped, also when it catches the error', async (name, ask) => {
  const timeline = new Timeline(new SeededRandom(1));
  const errors: string[] = [];
  timeline.after(1, () => {
    try {
      ask();
    } catch {
      timeline.after(1_000_000, () => undefined);
    }
  });
  await drive(timeline, { isOver: () => false, onError: (error) => errors.push(String(error)) });
  expect(errors).toEqual([`Error: a run asked the real world for ${name}`]);
  expect(Date.now()).toBeGreaterThan(0);
  expect(new Date(0).toISOString()).toBe('1970-01-01T00:00:00.000Z');
});

test('a promise that is rejected and owned by nobody ends a run', async () => {
  const timeline = new Timeline(new SeededRandom(1));
  const errors: unknown[] = [];
  timeline.after(1, () => void Promise.reject(new Error('nobody cares')));
  for (let at = 2; at < 3_000; at++) timeline.after(at, () => undefined);
  await drive(timeline, { isOver: () => errors.length > 0, onError: (error) => errors.push(error) });
  expect(errors).toEqual([new Error('nobody cares')]);
});

test('a paused process hears of everything afterwards, in order; a dead one of nothing', () => {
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
