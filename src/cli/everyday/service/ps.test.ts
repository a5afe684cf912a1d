import { expect, test } from 'vitest';
import type { FeedObject, TaskSummary } from '../../../contract/index.ts';
import { pickServices } from '../../shared/inventory.ts';
import { withTasks } from './ps.ts';

/** Lists a service with these tasks, oldest first. */
function list(tasks: readonly Partial<TaskSummary>[], flags = {}) {
  const running = { Kind: 'task', ServiceID: 's', Slot: 1, NodeID: 'up', State: 'running', DesiredState: 'running' };
  const objects = [
    { Kind: 'service', ID: 's', Name: 'web', Mode: 'replicated' },
    { Kind: 'node', ID: 'up', Name: 'node1', State: 'ready' },
    { Kind: 'node', ID: 'lost', Name: 'node2', State: 'down' },
    ...tasks.map((task, at) => ({ ...running, ID: `t${at}`, CreatedAt: new Date(at).toISOString(), ...task })),
  ] as FeedObject[];
  const inventory = { objects: new Map(objects.map((object) => [object.ID, object])) };
  return withTasks(inventory, pickServices(inventory, []), flags).flatMap(({ Tasks }) => Tasks);
}

const crashed = { State: 'failed', DesiredState: 'shutdown', Error: 'exit 1' } as const;

test('a replacement shows the error of its predecessor, which only --all lists', () => {
  expect(list([crashed, {}])).toMatchObject([{ Name: 'web.1', Node: 'node1', PreviousError: 'exit 1' }]);
  expect(list([crashed, {}], { all: true })).toMatchObject([{ Status: 'running' }, { Status: 'failed' }]);
});

test('lists a failed task without a replacement, and a replica that was scaled away until it has stopped', () => {
  const removed = { Slot: 2, DesiredState: 'remove' } as const;
  expect(list([crashed, removed])).toMatchObject([{ Status: 'failed' }, { Status: 'stopping' }]);
  expect(list([crashed, { ...removed, State: 'shutdown' }])).toMatchObject([{ Status: 'failed' }]);
});

test('a task that cannot serve does not look healthy', () => {
  const tasks = list([{ NodeID: 'lost' }, { Slot: 2, Unready: true }, { Slot: 3, State: 'ready' }]);
  expect(tasks.map(({ Status }) => Status)).toEqual(['unknown (node down)', 'running (not ready)', 'waiting to start']);
});

test('lists an old task on a node that is down after its replacement was scaled away', () => {
  const old = { NodeID: 'lost', DesiredState: 'remove' } as const;
  expect(list([old, { State: 'shutdown', DesiredState: 'remove' }])).toMatchObject([{ Status: 'unknown (node down)' }]);
});
