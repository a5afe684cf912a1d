import { afterEach, expect, test, vi } from 'vitest';
import type { RolloutStatus } from '../contract/index.ts';
import { followRollout } from './rollout.ts';

afterEach(() => vi.restoreAllMocks());

async function follow(Ready: number, Tasks: number) {
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  const status: RolloutStatus = {
    ServiceID: 'id',
    ServiceName: 'web',
    Version: 7,
    DesiredTasks: 2,
    Rollout: { State: 'completed', Message: 'update completed', StartedAt: '2026-01-01T00:00:00Z' },
    Current: { Image: 'web:2', Tasks, Ready, Failures: 0, RunningTaskIDs: [] },
  };
  const hasSucceeded = await followRollout('/unused.sock', status, 'forward');
  return { hasSucceeded, output: write.mock.calls.map(([text]) => text).join('') };
}

test('a completed rollout succeeds if all tasks are ready', async () => {
  expect(await follow(2, 2)).toEqual({ hasSucceeded: true, output: expect.stringContaining('update completed') });
});

test.each([
  ['keeps restarting or never becomes ready', 2],
  ['has ended and is not restarted', 1],
])('a completed rollout fails if a task %s', async (_case, tasks) => {
  expect(await follow(1, tasks)).toEqual({
    hasSucceeded: false,
    output: expect.stringContaining('update completed, but only 1 of 2 tasks are ready; run: ruche explain web'),
  });
});
