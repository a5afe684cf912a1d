import { expect, test } from 'vitest';
import type { NetworkId, Task, TaskState } from '../../../src/model/index.ts';
import type { Commit, View } from '../../../src/store/index.ts';
import { OwnerWatch } from './owner-watch.ts';

const ADDRESS = { Network: 'n' as NetworkId, Addresses: ['10.0.0.2/24'] };

const empty = { storeTime: 0, list: () => [] } as unknown as View;

/** Commits by what became of tasks that all have the same address; nothing else of a commit or a view is asked for. */
function watched(): (
  storeTime: number,
  states: Readonly<Record<string, TaskState>>,
  seenAt?: number,
) => string | undefined {
  const watch = new OwnerWatch(empty);
  const tasks = new Map<string, Task>();
  return (storeTime, states, seenAt = storeTime) => {
    const changes = Object.entries(states).map(([id, State]) => {
      const before = tasks.get(id);
      const Internal = { AppliedAt: seenAt };
      const after = { ID: id, Status: { State }, NetworksAttachments: [ADDRESS], Internal } as unknown as Task;
      tasks.set(id, after);
      return { table: 'task', id, ...(before !== undefined && { before }), after } as const;
    });
    const commit: Commit = { index: storeTime, storeTime, changes };
    return watch.look(commit, { ...empty, storeTime } as View);
  };
}

test.each(['assigned', 'running'] as const)('an address of a task that was %s rests before another has it', (state) => {
  const commit = watched();
  expect(commit(0, { a: state })).toBeUndefined();
  expect(commit(5, { a: 'complete', b: 'pending' })).toContain('went from a to b within 0 ms');
});

test('it rests half of the time at least, whoever looks away meanwhile', () => {
  const commit = watched();
  commit(0, { a: 'running' });
  expect(commit(100, { a: 'complete' })).toBeUndefined();
  expect(commit(2_599, { b: 'pending' })).toContain('went from a to b within 2499 ms');
  const other = watched();
  other(0, { a: 'running' });
  other(100, { a: 'complete' });
  expect(other(2_600, { b: 'pending' })).toBeUndefined();
});

// Found by the simulator, seed 225.
test('an end that waited for the log counts from when it was seen', () => {
  const commit = watched();
  commit(0, { a: 'running' });
  expect(commit(15_000, { a: 'complete' }, 100)).toBeUndefined();
  expect(commit(15_001, { b: 'pending' })).toBeUndefined();
});

test('one of a task that came to no node is free at once', () => {
  const commit = watched();
  commit(0, { a: 'pending' });
  expect(commit(5, { a: 'shutdown', b: 'pending' })).toBeUndefined();
});

test('nothing belongs to two, used or held', () => {
  const commit = watched();
  commit(0, { a: 'pending' });
  expect(commit(5, { b: 'pending' })).toBe('address 10.0.0.2 of n belongs to a and to b');
});
