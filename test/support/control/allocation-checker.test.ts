import { expect, test } from 'vitest';
import type { NetworkId, Task, TaskState } from '../../../src/model/index.ts';
import type { Commit, View } from '../../../src/store/index.ts';
import { AllocationChecker } from './allocation-checker.ts';

const ADDRESS = { Network: 'n' as NetworkId, Addresses: ['10.0.0.2/24'] };

const empty = { storeTime: 0, list: () => [] } as unknown as View;

/**
 * Returns a function that commits state changes for tasks that all have the same address. The commits and views contain
 * only the fields that the checker reads.
 */
function createChecker(): (
  storeTime: number,
  states: Readonly<Record<string, TaskState>>,
  seenAt?: number,
) => string | undefined {
  const checker = new AllocationChecker(empty);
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
    return checker.check(commit, { ...empty, storeTime } as View);
  };
}

test.each(['assigned', 'running'] as const)('reports immediate reuse of the address of a task that was %s', (state) => {
  const commit = createChecker();
  expect(commit(0, { a: state })).toBeUndefined();
  expect(commit(5, { a: 'complete', b: 'pending' })).toContain('went from a to b within 0 ms');
});

test('enforces half of the cooldown across separate commits', () => {
  const commit = createChecker();
  commit(0, { a: 'running' });
  expect(commit(100, { a: 'complete' })).toBeUndefined();
  expect(commit(2_599, { b: 'pending' })).toContain('went from a to b within 2499 ms');
  const other = createChecker();
  other(0, { a: 'running' });
  other(100, { a: 'complete' });
  expect(other(2_600, { b: 'pending' })).toBeUndefined();
});

// Found by the simulator, seed 225.
test('measures the cooldown from when a release was observed, not from when it was committed', () => {
  const commit = createChecker();
  commit(0, { a: 'running' });
  expect(commit(15_000, { a: 'complete' }, 100)).toBeUndefined();
  expect(commit(15_001, { b: 'pending' })).toBeUndefined();
});

test('allows immediate reuse of the address of a task that was never assigned', () => {
  const commit = createChecker();
  commit(0, { a: 'pending' });
  expect(commit(5, { a: 'shutdown', b: 'pending' })).toBeUndefined();
});

test('reports an address with two owners even if it is only reserved', () => {
  const commit = createChecker();
  commit(0, { a: 'pending' });
  expect(commit(5, { b: 'pending' })).toBe('address 10.0.0.2 of n belongs to a and to b');
});
