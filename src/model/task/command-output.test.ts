import { expect, test } from 'vitest';
import { commandFailure, withoutCommandOutput } from './command-output.ts';

test.each([
  (output: string) => commandFailure('health-check', ['3 times in a row', '-2'], output),
  (output: string) => commandFailure('health-timeout', ['1m0.5s'], output),
  (output: string) => commandFailure('backup', ['2'], output),
  (output: string) => commandFailure('hook', ['2'], output),
])('removes all output from quoted failure %#, even if it imitates another failure', (describe) => {
  const output = `secret\n${commandFailure('health-check', ['secret', '1'], 'secret')}`;
  expect(withoutCommandOutput(`service db: ${describe(output)}`)).toBe(`service db: ${describe('')}`);
});
