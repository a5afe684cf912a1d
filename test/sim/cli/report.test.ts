import { expect, test } from 'vitest';
import type { RunResult } from '../run.ts';
import { parseArguments } from './arguments.ts';
import { formatFailure } from './report.ts';

test.each(['', '--managers 3 ', '--plan storm --minutes 2 '])(
  'prints the command that reproduces a failure: %s',
  (flags) => {
    const result = {
      seed: 7,
      failure: { invariant: 'one', text: 'broken', atMs: 1 },
      tail: [],
    } as unknown as RunResult;
    const args = parseArguments(`${flags}--seeds 20`.split(' '));
    expect(formatFailure(result, args)).toContain(`To reproduce: npm run sim -- --seed 7 ${flags}--trace`);
  },
);
