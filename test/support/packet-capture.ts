import { spawn } from 'node:child_process';
import { until } from './command.ts';

/**
 * Notes all that passes a device from now on. What it gives resolves, with all of it, when `last` has come by. `entry`: what `nsenter` is told to
 * be where the device is.
 */
export async function tapWire(entry: readonly string[], device: string): Promise<(last: string) => Promise<string>> {
  const child = spawn('nsenter', [...entry, 'socat', '-d', '-d', '-u', `INTERFACE:${device}`, 'STDOUT']);
  let text = '';
  let said = '';
  child.stdout.setEncoding('latin1').on('data', (more: string) => {
    text += more;
  });
  child.stderr.setEncoding('utf8').on('data', (more: string) => {
    said += more;
  });
  await until('the wire is tapped', async () => said.includes('starting data transfer loop'));
  return async (last) => {
    try {
      await until(`${last} is heard`, async () => text.includes(last));
      return text;
    } finally {
      child.kill();
    }
  };
}
