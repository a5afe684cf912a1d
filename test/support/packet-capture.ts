import { spawn } from 'node:child_process';
import { waitFor } from './command.ts';

/**
 * Starts capturing all traffic on a device. The returned function waits until the string `last` appears and returns
 * everything captured.
 *
 * @param nsenterArgs The `nsenter` arguments for the device's namespace.
 */
export async function capturePackets(
  nsenterArgs: readonly string[],
  device: string,
): Promise<(last: string) => Promise<string>> {
  const child = spawn('nsenter', [...nsenterArgs, 'socat', '-d', '-d', '-u', `INTERFACE:${device}`, 'STDOUT']);
  let captured = '';
  let stderrText = '';
  child.stdout.setEncoding('latin1').on('data', (chunk: string) => {
    captured += chunk;
  });
  child.stderr.setEncoding('utf8').on('data', (chunk: string) => {
    stderrText += chunk;
  });
  await waitFor('the capture has started', async () => stderrText.includes('starting data transfer loop'));
  return async (last) => {
    try {
      await waitFor(`${last} is captured`, async () => captured.includes(last));
      return captured;
    } finally {
      child.kill();
    }
  };
}
