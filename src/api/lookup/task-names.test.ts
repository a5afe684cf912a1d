import { expect, test } from 'vitest';
import { cluster, put, type TaskInput, taskObject, write } from '../../../test/support/store/fixtures.ts';
import type { ContainerId, Task } from '../../model/index.ts';
import { findTask } from './task-names.ts';

const store = cluster({
  nodes: [{ hostname: 'a.example.com' }, { hostname: 'twin' }, { hostname: 'twin' }],
  services: [{ name: 'web' }, { name: 'agent', mode: { Global: {} } }, { name: 'db' }],
});

function add(input: TaskInput, DesiredState: Task['DesiredState'], container: string): void {
  const task = taskObject(store, { node: 'node1', ...input });
  const ContainerStatus = { ContainerID: container.repeat(32) as ContainerId };
  write(
    store,
    [put('task', { ...task, DesiredState, Status: { ...task.Status, ContainerStatus } })],
    store.storeTime + 1,
  );
}

add({ id: 'current000000', slot: 1, state: 'running' }, 'running', 'db');
add({ id: 'stopping', slot: 1, state: 'running' }, 'shutdown', '02');
add({ id: 'older', slot: 2, state: 'failed' }, 'shutdown', '03');
add({ id: 'crashed', slot: 2, state: 'failed' }, 'shutdown', '04');
add({ id: 'waiting', slot: 2, state: 'ready' }, 'ready', '05');
add({ id: 'pending', slot: 3, state: 'pending' }, 'running', '');
add({ id: 'unhealthy', slot: 10, state: 'starting' }, 'running', '');
for (const node of ['node1', 'node2', 'node3'])
  add({ id: `on-${node}`, service: 'service2', slot: 0, node, state: 'running' }, 'running', 'ee');

test.each([
  ['web.1', 'current000000'],
  ['web.1.stopping', 'stopping'],
  ['web.2', 'crashed'],
  ['web.10', 'unhealthy'],
  ['agent.a.example.com', 'on-node1'],
  ['agent.node2', 'on-node2'],
  ['agent.node3.on-node3', 'on-node3'],
  ['dbdbdbdbdbdb', 'current000000'],
  ['dbdb', undefined],
  ['other.1', undefined],
])('%s means the task %s', (reference, id) => {
  expect(findTask(store, reference)?.ID).toBe(id);
});

test.each([
  ['web', 'use one of its tasks: web.1, web.10'],
  ['web.7', 'service web has no such task'],
  ['web.2.stopping', 'service web has no such task'],
  ['web.3', 'the task is pending and has no container'],
  ['db', 'it has no running tasks'],
  ['current00000', 'use the name web.1.current000000'],
  ['agent.twin', 'use one of agent.node2, agent.node3'],
  ['eeeeeeeeeeee', 'several tasks match this ID'],
])('%s is not a container', (reference, hint) => {
  const expected = { kind: 'notFound', message: expect.stringContaining(hint) };
  expect(() => findTask(store, reference)).toThrow(expect.objectContaining(expected));
});
