import { expect, test } from 'vitest';
import { cluster, type TaskInput } from '../../../../test/support/store/fixtures.ts';
import { assert } from '../../../base/index.ts';
import type { ServiceId, Task } from '../../../model/index.ts';
import { ServiceSurvey } from './service-survey.ts';

type Tasks = readonly TaskInput[];

/** Surveys the given tasks and reports whether a service with two replicas has converged. */
function isConverged(tasks: Tasks, change: (task: Task) => Task = (task) => task, invalidated?: string): boolean {
  const store = cluster({ nodes: 1, service: { replicas: 2 }, tasks });
  const survey = new ServiceSurvey();
  for (const task of store.list('task')) survey.record(change(task));
  if (invalidated !== undefined) survey.invalidate(invalidated as ServiceId);
  const [service] = store.list('service');
  assert(service !== undefined, 'the cluster must have a service');
  return survey.isConverged(service);
}

const running = (slot: number) => ({ slot, state: 'running', node: 'node1' }) as const;
const ended = (slot: number) => ({ slot, state: 'failed', desired: 'shutdown', node: 'node1' }) as const;

test('a service has converged when each slot has one live task, with or without task history', () => {
  expect(isConverged([running(1), running(2)])).toBe(true);
  expect(isConverged([ended(1), running(1), running(40)])).toBe(true);
});

test.each<[string, Tasks]>([
  ['a task is missing', [running(1)]],
  ['there are no tasks', []],
  ['there is an extra task', [running(1), running(2), running(3)]],
  ['two tasks share a slot', [running(1), running(1)]],
  ['a slot has only task history', [running(1), running(2), ended(3)]],
])('a service has not converged when %s', (_what, tasks) => {
  expect(isConverged(tasks)).toBe(false);
});

test('a service has not converged when a task has another spec, is migrating, or changed during the scan', () => {
  const two = [running(1), running(2)];
  const withInternal = (internal: Partial<Task['Internal']>) => (task: Task) =>
    task.Slot === 1 ? { ...task, Internal: { ...task.Internal, ...internal } } : task;
  expect(isConverged(two, withInternal({ SpecVersion: 99 }))).toBe(false);
  expect(isConverged(two, withInternal({ LeaveBy: 1 }))).toBe(false);
  expect(isConverged(two, undefined, 'service1')).toBe(false);
  expect(isConverged(two, undefined, 'another')).toBe(true);
});
