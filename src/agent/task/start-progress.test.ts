import { expect, test } from 'vitest';
import type { TaskId, TaskSpec, TaskTemplate } from '../../model/index.ts';
import { STALL_HOLD_MS, STALLED_AFTER_MS, StartProgress } from './start-progress.ts';

const [first, second] = ['first' as TaskId, 'second' as TaskId];

function waiting(Spec: TaskSpec = {}) {
  const clock = { time: 0, now: () => clock.time };
  const progress = new StartProgress(clock);
  progress.begin(first, 'start', { Spec } as TaskTemplate);
  return { clock, progress };
}

test('reports a start that keeps failing, and holds the report after the task has left', () => {
  const { clock, progress } = waiting();
  clock.time += STALLED_AFTER_MS - 1;
  progress.begin(first, 'start', { Spec: {} } as TaskTemplate);
  expect(progress.problem()).toBeUndefined();
  clock.time += 1;
  expect(progress.problem()).toBe('the node could not start a container within 20 s');
  progress.forget(first);
  clock.time += STALL_HOLD_MS - 1;
  expect(progress.problem()).toBeDefined();
  clock.time += 1;
  expect(progress.problem()).toBeUndefined();
});

test('ends the report when another start succeeds, but not when only a create does', () => {
  const { clock, progress } = waiting();
  clock.time += STALLED_AFTER_MS;
  progress.succeed(second, 'create');
  expect(progress.problem()).toBeDefined();
  progress.succeed(second, 'start');
  expect(progress.problem()).toBeUndefined();
});

test.each<TaskSpec>([
  { ContainerSpec: { Mounts: [{ Type: 'bind', Source: '/share', Target: '/data' }] } },
  { LogDriver: { Name: 'fluentd' } },
])('does not blame the node for a task with %j', (spec) => {
  const { clock, progress } = waiting(spec);
  clock.time += STALLED_AFTER_MS;
  expect(progress.problem()).toBeUndefined();
});
