import { expect, test } from 'vitest';
import type { NodeId, Task } from '../../model/index.ts';
import { NodeTasks } from './node-tasks.ts';

const node = (name: string) => name as NodeId;

/** Creates an index over stub tasks that have only a node ID. */
function createIndex() {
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

test('lists each task once under its current node, in assignment order', () => {
  const { tasks, put } = createIndex();
  for (const id of ['a', 'b', 'c']) put(id, 'one');
  put('a', 'other');
  put('a', 'one');
  put('b', undefined);
  expect(tasks.get(node('one'))).toEqual(['a', 'c']);
  expect(tasks.get(node('other'))).toEqual([]);
});

test('lists only the remaining tasks after many additions and removals', () => {
  const { tasks, put } = createIndex();
  for (let round = 0; round < 1_000; round++) {
    put(`task${round}`, 'one');
    if (round >= 3) put(`task${round - 3}`, undefined);
  }
  expect(tasks.get(node('one'))).toEqual(['task997', 'task998', 'task999']);
});
