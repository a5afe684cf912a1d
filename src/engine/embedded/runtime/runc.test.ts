import { expect, test } from 'vitest';
import { isHelperProcess } from './runc.ts';
import { runcMessage } from './runc-message.ts';

test("extracts the last error from runc's log and unquotes it", () => {
  const log = [
    'time="2026-11-20T10:00:00Z" level=warning msg="something else"',
    'time="2026-11-20T10:00:00Z" level=error msg="runc create failed: unable to start container process: exec: \\"nosuch\\": executable file not found in $PATH"',
    '',
  ].join('\n');
  expect(runcMessage(log)).toBe(
    'runc create failed: unable to start container process: exec: "nosuch": executable file not found in $PATH',
  );
});

test('reports a missing command alike for all versions of runc', () => {
  expect(runcMessage('failed: error during container init: exec: "nosuch"')).toBe('failed: exec: "nosuch"');
});

test('returns output that is not in log format unchanged', () => {
  expect(runcMessage('mount: merged: no such device\n')).toBe('mount: merged: no such device');
  expect(runcMessage('')).toBe('');
});

test.each([
  ['a monitor', ['conmon', '-c', 'c1', '--runtime-arg=--root=/run/ruche/runc', '-b', '/b/c1'], true],
  [
    'the shell that executes the monitor',
    ['/bin/sh', '-c', 'mount', 'sh', 'l/0', 'conmon', '-c', 'c1', '--runtime-arg=--root=/run/ruche/runc'],
    true,
  ],
  ["a monitor's runc", ['runc', '--root=/run/ruche/runc', 'create', '--bundle', '/b/c1', 'c1'], true],
  ["the engine's runc", ['runc', '--root', '/run/ruche/runc', 'start', 'c1'], true],
  ['a client', ['docker', 'start', 'c1'], false],
  ["another container's monitor", ['conmon', '-c', 'c2', '--runtime-arg=--root=/run/ruche/runc'], false],
  ["another engine's runc", ['runc', '--root', '/run/other/runc', 'start', 'c1'], false],
])('decides whether %s is a helper process of the container: %#', (_what, args, expected) => {
  expect(isHelperProcess(args, 'c1', '/run/ruche/runc')).toBe(expected);
});
