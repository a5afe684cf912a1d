import { expect, test } from 'vitest';
import { formatEpisode } from './report.ts';
import { startWorker } from './simulated/start-worker.ts';

test('the real CLI deploys and restores on a simulated cluster, and no request fails', async () => {
  using worker = startWorker();
  const result = await worker.play({ name: 'takeSnapshot,restore@2', shrinks: false, traces: false });
  const transcript = formatEpisode(result, true);
  expect(result.violation, transcript).toBeUndefined();
  expect(transcript).toMatch(/ruche restore .* # exit 0$/m);
  expect(transcript).toMatch(/# shop \d+ serves .* [1-9]\d* rows[^\n]*$/);
});
