import { randomUUID } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { acquireSlots } from './slots.ts';

test('admits requests that fit together, and one that exceeds the pool alone', async () => {
  const pool = { name: randomUUID(), size: 4 };
  const [releaseSmall, releaseLarge] = await Promise.all([acquireSlots(pool, 1), acquireSlots(pool, 3)]);
  releaseLarge();
  const oversized = acquireSlots(pool, 9);
  expect(await Promise.race([oversized, setImmediate('waiting')])).toBe('waiting');
  releaseSmall();
  (await oversized)();
});

test('does not deadlock if each of two requests needs most of the pool', async () => {
  const pool = { name: randomUUID(), size: 4 };
  const events: string[] = [];
  const use = async () => {
    const release = await acquireSlots(pool, 3);
    events.push('start');
    await setImmediate();
    events.push('end');
    release();
  };
  await Promise.all([use(), use()]);
  expect(events).toEqual(['start', 'end', 'start', 'end']);
});
