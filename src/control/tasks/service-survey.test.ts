import { expect, test } from 'vitest';
import { cluster, type TaskInput } from '../../../test/support/store/fixtures.ts';
import { assert } from '../../base/index.ts';
import type { ServiceId, Task } from '../../model/index.ts';
import { ServiceSurvey } from './service-survey.ts';

type Tasks = readonly TaskInput[];

/** Whether a service that is to have two replicas is as it is meant to be, by one walk over these tasks. */
function isAtRest(tasks: Tasks, change: (task: Task) => Task = (task) => task, doubted?: string): boolean {
  const store = cluster({ nodes: 1, service: { replicas: 2 }, tasks });
  const survey = new ServiceSurvey();
  for (const task of store.list('task')) survey.note(change(task));
  if (doubted !== undefined) survey.doubt(doubted as ServiceId);
  const [service] = store.list('service');
  assert(service !== undefined, 'the cluster has a service');
  return survey.isAtRest(service);
}

const running = (slot: number) => ({ slot, state: 'running', node: 'node1' }) as const;
const ended = (slot: number) => ({ slot, state: 'failed', desired: 'shutdown', node: 'node1' }) as const;

test('a live task in each slot is rest, with history behind it or not', () => {
  expect(isAtRest([running(1), running(2)])).toBe(true);
  expect(isAtRest([ended(1), running(1), running(40)])).toBe(true);
});

test.each<[string, Tasks]>([
  ['one is missing', [running(1)]],
  ['none is there', []],
  ['one is too many', [running(1), running(2), running(3)]],
  ['two share a slot', [running(1), running(1)]],
  ['a slot has history alone', [running(1), running(2), ended(3)]],
])('it is none when %s', (_what, tasks) => {
  expect(isAtRest(tasks)).toBe(false);
});

test('nor is it when a task is of another spec, leaves its node, or changed during the walk', () => {
  const two = [running(1), running(2)];
  const having = (internal: Partial<Task['Internal']>) => (task: Task) =>
    task.Slot === 1 ? { ...task, Internal: { ...task.Internal, ...internal } } : task;
  expect(isAtRest(two, having({ SpecVersion: 99 }))).toBe(false);
  expect(isAtRest(two, having({ LeaveBy: 1 }))).toBe(false);
  expect(isAtRest(two, undefined, 'service1')).toBe(false);
  expect(isAtRest(two, undefined, 'another')).toBe(true);
});
