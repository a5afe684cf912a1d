import { expect, test } from 'vitest';
import type { RolloutStatus } from '../../contract/index.ts';
import { assessChange, type Change } from './wait.ts';

const tasks = (Ready: number, Failures = 0) => ({ Image: 'web', Tasks: Ready, Ready, Failures, RunningTaskIDs: [] });
const started: RolloutStatus = { ServiceID: 's', ServiceName: 'web', Version: 1, DesiredTasks: 2, Current: tasks(2) };
const rollout = { Message: 'rolled back', StartedAt: '' };

test.each<[Change['kind'], string, Partial<RolloutStatus>]>([
  ['restart', 'waits', { Current: tasks(0), Previous: tasks(2) }],
  ['restart', 'waits', { Rollout: { ...rollout, State: 'updating' } }],
  ['restart', 'done', { Rollout: { ...rollout, State: 'completed' } }],
  ['restart', 'rolled back', { Version: 2, Rollout: { ...rollout, State: 'rollback_completed' } }],
  ['scale', 'waits', { Current: tasks(3) }],
  ['scale', 'done', { DesiredTasks: 0, Current: tasks(0) }],
  ['scale', 'done', { Current: tasks(1), Previous: tasks(1), Rollout: { ...rollout, State: 'updating' } }],
  ['scale', 'a task has failed', { Current: tasks(2, 1) }],
  ['scale', 'another update has replaced this one', { Version: 2 }],
])('%s: %s (%#)', (kind, expected, status) => {
  const { isDone, failure } = assessChange({ kind, started }, { ...started, ...status });
  expect(failure ?? (isDone ? 'done' : 'waits')).toBe(expected);
});
