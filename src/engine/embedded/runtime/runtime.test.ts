import { expect, test } from 'vitest';
import { isHelperProcess } from './runtime.ts';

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
