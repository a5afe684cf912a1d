import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { followProgram } from './follow.ts';

test('a program that the kernel refuses to start has ended, as is told after the call', async () => {
  const ends: string[] = [];
  followProgram(['true', 'x'.repeat(4 * 1024 ** 2)], { data: () => undefined, end: (why) => ends.push(why) });
  expect(ends).toEqual([]);
  await expect.poll(() => ends).toEqual(['spawn E2BIG']);
});

test('so has one for which no descriptor is left, and this process goes on', async () => {
  const script = `
    import { openSync, writeSync } from 'node:fs';
    import { followProgram } from ${JSON.stringify(new URL('./follow.ts', import.meta.url))};
    try {
      for (;;) openSync('/dev/null');
    } catch {
      followProgram(['true'], { data() {}, end: (why) => writeSync(1, why) });
    }`;
  const node = [process.execPath, '--input-type=module', '--eval', script];
  const { stdout } = await promisify(execFile)('sh', ['-c', 'ulimit -n 128; exec "$@"', 'sh', ...node]);
  expect(stdout).toBe('spawn setpriv EMFILE');
});
