import { expect, test } from 'vitest';
import { exec, execOutput } from './exec.ts';
import { findByArgument } from './processes.ts';

/** An argument for `sleep` that no other process has. */
const unique = (seconds: number) => `${seconds}.${process.pid}`;

test('exec passes input and returns the exit code and both outputs', async () => {
  const result = await exec('sh', ['-c', 'cat; echo err >&2; exit 3'], { input: 'in' });
  expect(result).toEqual({ code: 3, stdout: 'in', stderr: 'err\n' });
});

test('exec tolerates a program that does not read its input', async () => {
  expect(await exec('true', [], { input: 'x'.repeat(4_000_000) })).toMatchObject({ code: 0 });
});

test('exec truncates output at the limit, and execOutput rejects it', async () => {
  const options = { maxOutputBytes: 4 };
  expect(await exec('seq', ['100000'], options)).toMatchObject({ code: 0, stdout: '1\n2\n' });
  await expect(execOutput('seq', ['100000'], options)).rejects.toThrow('limit of 4 bytes');
});

test('errors name the command and the reason', async () => {
  await expect(exec('/no/such', ['x'])).rejects.toThrow('/no/such x failed: spawn /no/such ENOENT');
  await expect(execOutput('false', [])).rejects.toThrow('false failed: it exited with code 1');
  await expect(execOutput('sh', ['-c', 'echo bad >&2; exit 1'])).rejects.toMatchObject({ reason: 'bad' });
});

test('a timeout kills the whole process group', async () => {
  const running = exec('sh', ['-c', `sleep ${unique(71)} & wait`], { timeoutMs: 50, processGroup: true });
  await expect(running).rejects.toThrow('timed out');
  await expect.poll(() => findByArgument(unique(71))).toEqual([]);
});

test('aborting kills the program and rejects with the reason of the signal', async () => {
  const controller = new AbortController();
  const running = exec('sleep', [unique(72)], { signal: controller.signal });
  controller.abort(new Error('canceled'));
  await expect(running).rejects.toThrow('canceled');
  await expect.poll(() => findByArgument(unique(72))).toEqual([]);
});
