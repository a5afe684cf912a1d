import { Command } from 'commander';
import { expect, onTestFinished, test, vi } from 'vitest';
import { removeRelativeSearchPaths, runProgram } from './root.ts';

test('an error keeps its lines, but it cannot control the terminal', async () => {
  const printed = Promise.withResolvers<unknown>();
  vi.spyOn(process.stderr, 'write').mockImplementation((text) => {
    printed.resolve(text);
    return true;
  });
  onTestFinished(() => {
    vi.restoreAllMocks();
    process.exitCode = undefined;
  });
  const program = new Command();
  vi.spyOn(program, 'parseAsync').mockRejectedValue(new Error('\x1b[2Jfirst\r\n  second\rthird'));
  runProgram(program);
  expect(await printed.promise).toBe('ruche: first\n  second third\n');
});

test.each([
  ['.:/usr/bin::node_modules/.bin:/bin:', { PATH: '/usr/bin:/bin' }],
  ['', {}],
])('no program is looked up in the working directory with the PATH "%s"', (PATH, expected) => {
  const env = { PATH };
  removeRelativeSearchPaths(env);
  expect(env).toEqual(expected);
});
