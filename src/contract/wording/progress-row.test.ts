import { expect, test } from 'vitest';
import { progressRow } from './stacks.ts';

test('a service that has completed is done, although it has a message', () => {
  const entry = { Name: 'setup', Action: 'create', State: 'done', Desired: 1, Message: 'it has completed' } as const;
  const phase = { isRollback: false, isOver: false };
  expect(progressRow({ ...entry, Job: false, WaitsFor: [], Ready: 1 }, phase).kind).toBe('done');
  expect(progressRow({ ...entry, Job: false, WaitsFor: [], Action: 'none', Ready: 0 }, phase).state).toBe('not ready');
});
