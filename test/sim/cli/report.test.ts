import { expect, test } from 'vitest';
import type { RunResult } from '../run.ts';
import { parseArguments } from './arguments.ts';
import { failureText } from './report.ts';

test.each([
  '',
  '--managers 3 ',
  '--plan storm --minutes 2 ',
])('a failure says how to play the same run again: %s', (flags) => {
  const result = { seed: 7, failure: { invariant: 'one', text: 'broken', atMs: 1 }, tail: [] } as unknown as RunResult;
  const given = parseArguments(`${flags}--seeds 20`.split(' '));
  expect(failureText(result, given)).toContain(`Again: npm run sim -- --seed 7 ${flags}--trace`);
});
