import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { followProcess } from './follow.ts';

test('reports a spawn failure asynchronously as an exit', async () => {
  const exits: string[] = [];
  followProcess(['true', 'x'.repeat(4 * 1024 ** 2)], { data: () => undefined, end: (reason) => exits.push(reason) });
  expect(exits).toEqual([]);
  await expect.poll(() => exits).toEqual(['spawn E2BIG']);
});

test('reports running out of file descriptors as an exit without crashing', async () => {
  const script = `\n    import { openSync, writeSync } from 'node:fs';\n    import { followProcess } from ${JSON.stringify(new URL('./follow.ts', import.meta.url))};\n    try {\n      for (;;) openSync('/dev/null');\n    } catch {\n      followProcess(['true'], { data() {}, end: (reason) => writeSync(1, reason) });\n    }`;
  const node = [process.execPath, '--input-type=module', '--eval', script];
  const { stdout } = await promisify(execFile)('sh', ['-c', 'ulimit -n 128; exec "$@"', 'sh', ...node]);
  expect(stdout).toBe('spawn setpriv EMFILE');
});
