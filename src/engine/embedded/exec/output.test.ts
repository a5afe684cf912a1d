import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, test } from 'vitest';
import { mergeOutput, withCarriageReturns } from './output.ts';

test('the output of a process that ended before anybody asked for it is whole', async () => {
  const child = spawn('sh', ['-c', 'echo out; echo err >&2'], { stdio: ['ignore', 'pipe', 'pipe'] });
  const frames = mergeOutput([
    { stream: 'stdout', readable: child.stdout },
    { stream: 'stderr', readable: child.stderr },
  ]);
  await once(child, 'exit');
  // Node throws away what nobody listens to one turn of the loop after the exit.
  await new Promise((resolve) => setImmediate(resolve));
  await new Promise((resolve) => setImmediate(resolve));
  const output = { stdout: '', stderr: '' };
  for await (const { stream, bytes } of frames) output[stream] += Buffer.from(bytes).toString();
  expect(output).toEqual({ stdout: 'out\n', stderr: 'err\n' });
});

test('each line of a terminal ends with one carriage return, wherever its output is cut', async () => {
  const written = Buffer.from('\na\r\n\nb\rc\xff\n', 'latin1');
  for (let cut = 0; cut <= written.length; cut++) {
    async function* frames() {
      for (const bytes of [written.subarray(0, cut), Buffer.alloc(0), written.subarray(cut)])
        yield { stream: 'stdout' as const, bytes };
    }
    const told = await Array.fromAsync(withCarriageReturns(frames()), ({ bytes }) => bytes);
    expect(Buffer.concat(told).toString('latin1')).toBe('\r\na\r\n\r\nb\rc\xff\r\n');
  }
});
