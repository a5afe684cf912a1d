import { expect, test, vi } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { Haproxy } from './haproxy.ts';
import { RequestDrains } from './request-drains.ts';
import type { WorkerServers } from './servers.ts';

const disabledServers = { isEnabled: () => false } as unknown as WorkerServers;

test('a drain continues until every worker has reported that its server is idle', async () => {
  const clock = new ManualClock();
  const haproxy = new Haproxy('/nonexistent', clock);
  vi.spyOn(haproxy, 'processes').mockResolvedValue({ oldWorkers: [7] } as never);
  vi.spyOn(haproxy, 'command').mockResolvedValue('web,t1,0,0,0\n');
  const askOldWorker = vi.spyOn(haproxy, 'commandOldWorker').mockRejectedValue(new Error('no response'));
  const drains = new RequestDrains(haproxy, clock);
  drains.add('web', 't1');

  await drains.check(disabledServers);
  expect(drains.delaysAcknowledgment).toBe(true);

  askOldWorker.mockResolvedValue('web,t1,0,0,0\n');
  await drains.check(disabledServers);
  expect(drains.delaysAcknowledgment).toBe(false);
});

test('a held server delays the acknowledgment for a few seconds, and is never reported as busy', async () => {
  const clock = new ManualClock();
  const haproxy = new Haproxy('/nonexistent', clock);
  vi.spyOn(haproxy, 'processes').mockResolvedValue({ oldWorkers: [] } as never);
  vi.spyOn(haproxy, 'command').mockImplementation(async (command) =>
    command.startsWith('show stat') ? 'web,t1,0,0,1\n' : '0x1\n  backend=web\n  server=t1\n',
  );
  const enabledServers = { isEnabled: () => true } as unknown as WorkerServers;
  const drains = new RequestDrains(haproxy, clock);
  drains.add('web', 't1', { isHeld: true });

  clock.advance(3_000);
  await drains.check(enabledServers);
  expect([drains.delaysAcknowledgment, drains.busyTasks]).toEqual([true, []]);

  clock.advance(1_000);
  await drains.check(enabledServers);
  expect([drains.delaysAcknowledgment, drains.busyTasks]).toEqual([false, []]);
});
