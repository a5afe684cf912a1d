import { expect, test } from 'vitest';
import { describeDataLoss } from './protection.ts';

test.each([
  [8_001, '9 s'],
  [121_000, '3 min'],
  [25 * 3_600_000, '25 h'],
  [49 * 3_600_000, '3 days'],
])('a loss of %d ms is not understated', (AgeMs, age) => {
  expect(describeDataLoss({ Volume: 'data', Source: 'backup', AgeMs })).toBe(`the last ${age} (backup)`);
});
