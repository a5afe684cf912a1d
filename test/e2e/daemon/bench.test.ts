import { expect, onTestFinished, test } from 'vitest';
import { succeed } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';

test('the benchmark measures the daemon at a socket and prints one JSON object per line', async () => {
  const daemon = await Daemon.start({ engine: 'embedded' });
  onTestFinished(() => daemon.dispose());
  await daemon.initSwarm();
  const flags = ['--json', '--quick', '--only', 'GET /services', '--host', daemon.socket];
  const lines = (await succeed(process.execPath, ['bench/run.ts', 'lifecycle', ...flags])).split('\n');
  const stats = Object.fromEntries(['n', 'min', 'median', 'p99', 'max'].map((name) => [name, expect.any(Number)]));
  expect(lines.map((line) => JSON.parse(line))).toMatchObject([
    { bench: 'lifecycle', case: 'GET /services', unit: 'ms', ...stats },
  ]);
});
