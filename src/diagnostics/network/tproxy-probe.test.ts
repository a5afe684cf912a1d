import { expect, test } from 'vitest';
import { ManualClock } from '../../base/index.ts';
import { NO_HOLDS_MS, tproxyProbe } from './tproxy-probe.ts';

test('a try that failed is told once and made again after a while; one that succeeded is the last', async () => {
  const clock = new ManualClock(0);
  const warned: string[] = [];
  let tries = 0;
  const run = () => (++tries <= 2 ? Promise.reject(new Error('no more processes')) : Promise.resolve(''));
  const has = tproxyProbe({ run, clock, log: { warn: (_facts, event) => void warned.push(event) } });
  const seen: unknown[] = [];
  for (const waitMs of [0, NO_HOLDS_MS - 1, 1, NO_HOLDS_MS, 100 * NO_HOLDS_MS]) {
    clock.advance(waitMs);
    seen.push([...(await Promise.all([has(), has()])), tries]);
  }
  expect(seen).toEqual([
    [false, false, 1],
    [false, false, 1],
    [false, false, 2],
    [true, true, 3],
    [true, true, 3],
  ]);
  expect(warned).toEqual(['the kernel took no tproxy rule']);
});
