import { expect, test } from 'vitest';
import { nextTurn } from './runtime.ts';

test('concurrent waiters resume in order, each in its own event loop iteration', async () => {
  const events: string[] = [];
  const work = async (name: string) => {
    for (const step of [1, 2]) {
      await nextTurn();
      events.push(`${name}${step}`);
    }
  };
  const markIteration = () => {
    if (events.at(-1) !== '|') events.push('|');
    immediate = setImmediate(markIteration);
  };
  let immediate = setImmediate(markIteration);
  await Promise.all([work('a'), work('b')]);
  clearImmediate(immediate);
  expect(events.join('')).toBe('|a1|b1|a2|b2');
});
