import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, test } from 'vitest';
import { mergeOutput, withCarriageReturns } from './output.ts';

test('keeps all output of a process that exits before it is read', async () => {
  const child = spawn('sh', ['-c', 'echo out; echo err >&2'], { stdio: ['ignore', 'pipe', 'pipe'] });
  const frames = mergeOutput([
    { stream: 'stdout', readable: child.stdout },
    { stream: 'stderr', readable: child.stderr },
  ]);
  await once(child, 'exit');
  // Node.js discards unobserved output one event loop iteration after the exit.
  await new Promise((resolve) => setImmediate(resolve));
  await new Promise((resolve) => setImmediate(resolve));
  const output = { stdout: '', stderr: '' };
  for await (const { stream, bytes } of frames) output[stream] += Buffer.from(bytes).toString();
  expect(output).toEqual({ stdout: 'out\n', stderr: 'err\n' });
});

test('ends each terminal line with exactly one carriage return, regardless of chunk boundaries', async () => {
  const written = Buffer.from('\na\r\n\nb\rc\xff\n', 'latin1');
  for (let splitAt = 0; splitAt <= written.length; splitAt++) {
    async function* frames() {
      for (const bytes of [written.subarray(0, splitAt), Buffer.alloc(0), written.subarray(splitAt)])
        yield { stream: 'stdout' as const, bytes };
    }
    const chunks = await Array.fromAsync(withCarriageReturns(frames()), ({ bytes }) => bytes);
    expect(Buffer.concat(chunks).toString('latin1')).toBe('\r\na\r\n\r\nb\rc\xff\r\n');
  }
});
