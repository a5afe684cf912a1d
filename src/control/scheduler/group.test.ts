import { expect, test } from 'vitest';
import { cluster, taskObject } from '../../../test/support/store/fixtures.ts';
import { assert } from '../../base/index.ts';
import type { Task } from '../../model/index.ts';
import { Group } from './group.ts';
import { requestOf } from './request.ts';

const blocked = { byTasks: true, text: 'no room', epoch: 0, touched: 0 };

/** A group of waiting tasks, the store that has them, and how often it was asked. */
function waiting(count: number) {
  const store = cluster({ service: {} });
  const tasks = new Map<string, Task>();
  const asked = { times: 0 };
  const get = (_table: string, id: string) => {
    asked.times++;
    return tasks.get(id);
  };
  const view = Object.assign(Object.create(store), { get });
  const [template] = store.list('template');
  assert(template !== undefined, 'a service has a template');
  const group = new Group(requestOf(template));
  const put = (id: string, Err?: string) => {
    const task = taskObject(store, { id, state: 'pending', status: Err === undefined ? {} : { Err } });
    tasks.set(id, task);
    return task;
  };
  for (let at = 0; at < count; at++) group.add(put(`task${at}`), false, 0);
  const told = (reason: string) => Array.from(group.toTell(view, reason), ({ ID }) => ID);
  return { group, view, tasks, asked, put, told };
}

const nowhere = () => false;

test('who waits and knows why is not walked over again', () => {
  const { group, view, asked, told } = waiting(1_000);
  group.blocked = blocked;
  expect(told('no room')).toHaveLength(1_000);
  asked.times = 0;
  expect(group.first(view, nowhere, 1)?.ID).toBe('task0');
  expect(told('no room')).toEqual([]);
  expect(asked.times).toBe(1);
  expect(told('no nodes')).toHaveLength(1_000);
});

test('a task that knows the reason is no news; one that was not told, or whose telling was dropped, is', () => {
  const { group, put, told } = waiting(2);
  group.blocked = blocked;
  told('no room');
  expect(group.add(put('task0', 'no room'), true, 0)).toBe(false);
  expect(group.add(put('task1'), true, 0)).toBe(true);
  expect(group.add(put('task2'), true, 0)).toBe(true);
  expect(told('no room')).toEqual(['task1', 'task2']);
  // Its place was not committed.
  expect(group.add(put('task0', 'no room'), false, 0)).toBe(true);
});

test('who was passed over for an end that was not committed comes back, though it knows the reason', () => {
  const { group, view, tasks, put, told } = waiting(2);
  group.blocked = blocked;
  told('no room');
  tasks.delete('task0');
  expect(group.first(view, nowhere, 1)?.ID).toBe('task1');
  expect(group.add(put('task0', 'no room'), true, 2)).toBe(true);
  group.take();
  expect(group.first(view, nowhere, 2)?.ID).toBe('task0');
});

test('who is gone or placed is passed over when its turn comes', () => {
  const { group, view, tasks, put } = waiting(3);
  group.add(put('task2'), true, 0);
  tasks.delete('task0');
  expect(group.first(view, (id) => id === 'task1', 1)?.ID).toBe('task2');
  group.take();
  expect(group.first(view, (id) => id === 'task2', 1)).toBeUndefined();
  expect(group.size).toBe(0);
});

test('a long group keeps its order while its tasks are taken and told', () => {
  const { group, view, told } = waiting(5_000);
  for (let at = 0; at < 4_000; at++) {
    expect(group.first(view, nowhere, 1)?.ID).toBe(`task${at}`);
    group.take();
  }
  expect(group.size).toBe(1_000);
  expect(told('no room')).toHaveLength(1_000);
  group.take();
  expect(told('no nodes')).toHaveLength(999);
});
