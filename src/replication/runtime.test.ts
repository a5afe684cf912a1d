import { expect, test } from 'vitest';
import { nextTurn } from './runtime.ts';

test('those who wait together have a turn each, in order, and the event loop its own between them', async () => {
  const heard: string[] = [];
  const work = async (name: string) => {
    for (const step of [1, 2]) {
      await nextTurn();
      heard.push(`${name}${step}`);
    }
  };
  const turn = () => {
    if (heard.at(-1) !== '|') heard.push('|');
    turning = setImmediate(turn);
  };
  let turning = setImmediate(turn);
  await Promise.all([work('a'), work('b')]);
  clearImmediate(turning);
  expect(heard.join('')).toBe('|a1|b1|a2|b2');
});
