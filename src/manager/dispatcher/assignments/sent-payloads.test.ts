import { expect, test } from 'vitest';
import { change, FakeAgent, setUp } from '../../../../test/support/manager/dispatcher.ts';
import { settle } from '../../../../test/support/replication/fixtures.ts';
import { put, taskObject, write } from '../../../../test/support/store/fixtures.ts';
import { type Secret, type SecretId, timestamp } from '../../../model/index.ts';
import { memoryPair } from '../../../rpc/index.ts';

/** Sets up a service with these secrets. Tasks `a` and `b` run on node1, and node2 has one failed task. */
function withSecrets(ids: readonly string[], Data = 'AAAA') {
  const Secrets = ids.map((id) => ({ SecretID: id, SecretName: id, File: { Name: id } }));
  const fixture = setUp({
    nodes: 2,
    service: { spec: { TaskTemplate: { ContainerSpec: { Image: 'one', Secrets } } } },
    tasks: [
      { id: 'a', node: 'node1', state: 'running' },
      { id: 'b', node: 'node1', state: 'running' },
      { id: 'old', node: 'node2', state: 'failed' },
    ],
  });
  const meta = { Version: { Index: 0 }, CreatedAt: timestamp(0), UpdatedAt: timestamp(0) };
  for (const id of [...ids, 'unrelated']) {
    const object: Secret = { ID: id as SecretId, ...meta, Spec: { Name: id }, Internal: { Revision: 0, Data } };
    write(fixture.store, [{ kind: 'put', table: 'secret', object }]);
  }
  return fixture;
}

async function payloadChanges(agent: FakeAgent): Promise<string[]> {
  await settle();
  return agent.received.splice(0).flatMap((message) => {
    if (message.kind !== 'assignments') return [];
    const { payloads = [], removedPayloads = [] } = message.assignments;
    return [...payloads.map(({ ID }) => `+${ID}`), ...removedPayloads.map((id) => `-${id}`)];
  });
}

test('sends a secret once to a node with active tasks and removes it with the last one', async () => {
  const { connect, store } = withSecrets(['key']);
  const [one, other] = [connect(), connect()];
  one.open('node1');
  other.open('node2');
  expect(await payloadChanges(one)).toEqual(['+key']);
  change(store, 'a', { DesiredState: 'shutdown' });
  expect(await payloadChanges(one)).toEqual([]);
  change(store, 'b', { Status: { State: 'failed', Message: 'm', Timestamp: timestamp(0) } });
  expect(await payloadChanges(one)).toEqual(['-key']);
  expect(await payloadChanges(other)).toEqual([]);
});

test('keeps the secrets of a task that the leader rejected until it is shut down', async () => {
  const { join, store } = withSecrets(['key']);
  const agent = await join();
  for (const id of ['a', 'b'])
    change(store, id, { Status: { State: 'rejected', Message: 'm', Timestamp: timestamp(0) } });
  expect(await payloadChanges(agent)).toEqual([]);
  for (const id of ['a', 'b']) change(store, id, { DesiredState: 'shutdown' });
  expect(await payloadChanges(agent)).toEqual(['-key']);
});

test('keeps a secret when its last task is replaced by another that needs it', async () => {
  const { join, store } = withSecrets(['key']);
  const agent = await join();
  for (const id of ['a', 'b']) write(store, [{ kind: 'remove', table: 'task', id }]);
  write(store, [put('task', taskObject(store, { id: 'c', node: 'node1', state: 'assigned' }))]);
  expect(await payloadChanges(agent)).toEqual([]);
  change(store, 'c', { DesiredState: 'remove' });
  expect(await payloadChanges(agent)).toEqual(['-key']);
});

test('sends large secrets one at a time under backpressure, before the tasks', async () => {
  const { dispatcher } = withSecrets(['one', 'two', 'three'], 'A'.repeat(600_000));
  const { manager, agent: agentSide } = memoryPair();
  const agent = new FakeAgent(agentSide);
  let backpressure: PromiseWithResolvers<void> | undefined = Promise.withResolvers();
  dispatcher.accept(Object.assign(manager, { backlog: () => backpressure?.promise }));
  agent.open();
  expect(await payloadChanges(agent)).toEqual(['+one']);
  expect(await payloadChanges(agent)).toEqual([]);
  backpressure.resolve();
  backpressure = undefined;
  await settle();
  expect(agent.received).toMatchObject([
    { assignments: { payloads: [{ ID: 'two' }], tasks: [] } },
    { assignments: { payloads: [{ ID: 'three' }], tasks: [{ ID: 'a' }, { ID: 'b' }] } },
  ]);
});
