import { text } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import type { AccessLogs } from './access-logs.ts';
import type { LogArchive } from './archive.ts';
import { NodeTaskLogs } from './node-task-logs.ts';

test('does not let one user take all scans of a node', async () => {
  // A scan that is admitted waits for the engine, so it starts no helper.
  const listing = Promise.withResolvers<never>();
  const engine = { listContainers: () => listing.promise };
  const logs = new NodeTaskLogs({
    engine,
    archive: {} as LogArchive,
    access: {} as AccessLogs,
    clock: new ManualClock(),
  });
  const scan = (userId: string) =>
    text(logs.scan({ services: ['web'], logs: [], userId }, new AbortController().signal));
  const admitted = Array.from({ length: 8 }, () => scan('greedy'));
  expect(await scan('greedy')).toContain('8 of your searches');
  admitted.push(scan('other'));
  listing.reject(new Error('admitted'));
  for (const output of await Promise.all(admitted)) expect(output).toContain('admitted');
  expect(await scan('greedy')).toContain('admitted');
});
