import { expect, test } from 'vitest';
import { AskPace } from './ask-pace.ts';

test('a node that is refused all the time asks ever more rarely, and after a quiet time soon again', () => {
  const pace = new AskPace();
  const askedAt = (from: number, seconds: number) =>
    Array.from({ length: seconds }, (_, second) => second).filter((second) => pace.take((from + second) * 1_000));
  expect(askedAt(0, 100)).toEqual([0, 2, 6, 14, 30, 60, 90]);
  expect(askedAt(200, 10)).toEqual([0, 2, 6]);
});
