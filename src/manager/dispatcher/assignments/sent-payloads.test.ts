import { expect, test } from 'vitest';
import { change, FakeAgent, setUp } from '../../../../test/support/manager/dispatcher.ts';
import { settle } from '../../../../test/support/replication/fixtures.ts';
import { put, taskObject, write } from '../../../../test/support/store/fixtures.ts';
import { type Secret, type SecretId, timestamp } from '../../../model/index.ts';
import { memoryPair } from '../../../rpc/index.ts';

/** A service with these secrets, whose tasks `a` and `b` run on node1; one that node2 had has ended. */
function withSecrets(ids: readonly string[], Data = 'AAAA') {
  const Secrets = ids.map((id) => ({ SecretID: id, SecretName: id, File: { Name: id } }));
  const bed = setUp({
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
    write(bed.store, [{ kind: 'put', table: 'secret', object }]);
  }
  return bed;
}

async function news(agent: FakeAgent): Promise<string[]> {
  await settle();
  return agent.heard.splice(0).flatMap((message) => {
    if (message.kind !== 'assignments') return [];
    const { payloads = [], removedPayloads = [] } = message.assignments;
    return [...payloads.map(({ ID }) => `+${ID}`), ...removedPayloads.map((id) => `-${id}`)];
  });
}

test('a node gets the secrets of its own living tasks, once, and loses them with the last of these', async () => {
  const { connect, store } = withSecrets(['key']);
  const [one, other] = [connect(), connect()];
  one.open('node1');
  other.open('node2');
  expect(await news(one)).toEqual(['+key']);
  change(store, 'a', { DesiredState: 'shutdown' });
  expect(await news(one)).toEqual([]);
  change(store, 'b', { Status: { State: 'failed', Message: 'm', Timestamp: timestamp(0) } });
  expect(await news(one)).toEqual(['-key']);
  expect(await news(other)).toEqual([]);
});

test('a task that the leader rejected keeps its secrets until its agent is told to stop it', async () => {
  const { join, store } = withSecrets(['key']);
  const agent = await join();
  for (const id of ['a', 'b'])
    change(store, id, { Status: { State: 'rejected', Message: 'm', Timestamp: timestamp(0) } });
  expect(await news(agent)).toEqual([]);
  for (const id of ['a', 'b']) change(store, id, { DesiredState: 'shutdown' });
  expect(await news(agent)).toEqual(['-key']);
});

test('a secret stays where a task that needs it takes the place of the last one', async () => {
  const { join, store } = withSecrets(['key']);
  const agent = await join();
  for (const id of ['a', 'b']) write(store, [{ kind: 'remove', table: 'task', id }]);
  write(store, [put('task', taskObject(store, { id: 'c', node: 'node1', state: 'assigned' }))]);
  expect(await news(agent)).toEqual([]);
  change(store, 'c', { DesiredState: 'remove' });
  expect(await news(agent)).toEqual(['-key']);
});

test('large ones go one by one, each when the link has taken the one before, and the tasks after them', async () => {
  const { dispatcher } = withSecrets(['one', 'two', 'three'], 'A'.repeat(600_000));
  const { manager, agent: end } = memoryPair();
  const agent = new FakeAgent(end);
  let link: PromiseWithResolvers<void> | undefined = Promise.withResolvers();
  dispatcher.accept(Object.assign(manager, { backlog: () => link?.promise }));
  agent.open();
  expect(await news(agent)).toEqual(['+one']);
  expect(await news(agent)).toEqual([]);
  link.resolve();
  link = undefined;
  await settle();
  expect(agent.heard).toMatchObject([
    { assignments: { payloads: [{ ID: 'two' }], tasks: [] } },
    { assignments: { payloads: [{ ID: 'three' }], tasks: [{ ID: 'a' }, { ID: 'b' }] } },
  ]);
});
