import { expect, test } from 'vitest';
import { cluster, taskObject } from '../../../../test/support/store/fixtures.ts';
import { assert } from '../../../base/index.ts';
import type { Task } from '../../../model/index.ts';
import { createRequest, Group } from './request.ts';

const blocked = { dependsOnTasks: true, advice: '', text: 'insufficient resources', epoch: 0, changeSequence: 0 };

/** Creates a group of pending tasks and a view that counts lookups. */
function pendingGroup(count: number) {
  const store = cluster({ service: {} });
  const tasks = new Map<string, Task>();
  const lookups = { count: 0 };
  const get = (_table: string, id: string) => {
    lookups.count++;
    return tasks.get(id);
  };
  const view = Object.assign(Object.create(store), { get });
  const [template] = store.list('template');
  assert(template !== undefined, 'the service must have a template');
  const group = new Group(createRequest(template));
  const put = (id: string, Err?: string) => {
    const task = taskObject(store, { id, state: 'pending', status: Err === undefined ? {} : { Err } });
    tasks.set(id, task);
    return task;
  };
  for (let index = 0; index < count; index++) group.add(put(`task${index}`), false, 0);
  const report = (reason: string) => Array.from(group.takeUnreported(view, reason), ({ ID }) => ID);
  return { group, view, tasks, lookups, put, report };
}

const neverPlaced = () => false;

test('does not rescan tasks that already have the current reason', () => {
  const { group, view, lookups, report } = pendingGroup(1_000);
  group.blocked = blocked;
  expect(report('insufficient resources')).toHaveLength(1_000);
  lookups.count = 0;
  expect(group.first(view, neverPlaced, 1)?.ID).toBe('task0');
  expect(report('insufficient resources')).toEqual([]);
  expect(lookups.count).toBe(1);
  expect(report('no nodes')).toHaveLength(1_000);
});

test('requeues a task only if it lacks the current reason or its assignment was dropped', () => {
  const { group, put, report } = pendingGroup(2);
  group.blocked = blocked;
  report('insufficient resources');
  expect(group.add(put('task0', 'insufficient resources'), true, 0)).toBe(false);
  expect(group.add(put('task1'), true, 0)).toBe(true);
  expect(group.add(put('task2'), true, 0)).toBe(true);
  expect(report('insufficient resources')).toEqual(['task1', 'task2']);
  // The task's assignment was dropped.
  expect(group.add(put('task0', 'insufficient resources'), false, 0)).toBe(true);
});

test('requeues a skipped task whose shutdown was dropped, even if it has the current reason', () => {
  const { group, view, tasks, put, report } = pendingGroup(2);
  group.blocked = blocked;
  report('insufficient resources');
  tasks.delete('task0');
  expect(group.first(view, neverPlaced, 1)?.ID).toBe('task1');
  expect(group.add(put('task0', 'insufficient resources'), true, 2)).toBe(true);
  group.dequeue();
  expect(group.first(view, neverPlaced, 2)?.ID).toBe('task0');
});

test('skips deleted and assigned tasks when they reach the head', () => {
  const { group, view, tasks, put } = pendingGroup(3);
  group.add(put('task2'), true, 0);
  tasks.delete('task0');
  expect(group.first(view, (id) => id === 'task1', 1)?.ID).toBe('task2');
  group.dequeue();
  expect(group.first(view, (id) => id === 'task2', 1)).toBeUndefined();
  expect(group.size).toBe(0);
});

test('keeps its order and counts across compaction', () => {
  const { group, view, report } = pendingGroup(5_000);
  for (let index = 0; index < 4_000; index++) {
    expect(group.first(view, neverPlaced, 1)?.ID).toBe(`task${index}`);
    group.dequeue();
  }
  expect(group.size).toBe(1_000);
  expect(report('insufficient resources')).toHaveLength(1_000);
  group.dequeue();
  expect(report('no nodes')).toHaveLength(999);
});
