import { expect, test } from 'vitest';
import type { NodeId, Task } from '../../model/index.ts';
import { NodeTasks } from './node-tasks.ts';

const node = (name: string) => name as NodeId;

/** An index over a table of tasks that are nothing but where they are. */
function index() {
  const rows = new Map<string, Task>();
  const tasks = new NodeTasks(rows);
  const put = (id: string, to: string | undefined) => {
    const from = rows.get(id)?.NodeID;
    if (to === undefined) rows.delete(id);
    else rows.set(id, { NodeID: node(to) } as Task);
    if (from !== undefined) tasks.remove(from);
    if (to !== undefined) tasks.add(node(to), id);
  };
  return { tasks, put };
}

test('a task is listed where it is, once, in the order of coming', () => {
  const { tasks, put } = index();
  for (const id of ['a', 'b', 'c']) put(id, 'one');
  put('a', 'other');
  put('a', 'one');
  put('b', undefined);
  expect(tasks.of(node('one'))).toEqual(['a', 'c']);
  expect(tasks.of(node('other'))).toEqual([]);
});

test('of many that came and went only those that are there are listed', () => {
  const { tasks, put } = index();
  for (let round = 0; round < 1_000; round++) {
    put(`task${round}`, 'one');
    if (round >= 3) put(`task${round - 3}`, undefined);
  }
  expect(tasks.of(node('one'))).toEqual(['task997', 'task998', 'task999']);
});
