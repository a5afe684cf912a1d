import { expect, test } from 'vitest';
import { cluster, nodeObject, put, write } from '../../../test/support/store/fixtures.ts';
import { isRetryable } from '../../base/index.ts';
import type { NodeId, NodeRole } from '../../model/index.ts';
import { replicationError } from '../../replication/index.ts';
import type { Peers } from '../../rpc/index.ts';
import { confirmedRole, isManagerNow } from './role-requests.ts';

/** A manager whose state says `before` of the node, and `after` once the leader has answered; without that it has no leader. */
function manager(before: NodeRole, after?: NodeRole) {
  const store = cluster();
  const node = nodeObject({ id: 'own' });
  const become = (Role: NodeRole) => write(store, [put('node', { ...node, Internal: { ...node.Internal, Role } })]);
  become(before);
  const readBarrier = async () => {
    if (after === undefined) throw replicationError('manager-starting');
    become(after);
  };
  return { readBarrier, view: () => store };
}

function ask(...managers: ReadonlyArray<ReturnType<typeof manager>>): Promise<NodeRole> {
  const call = async (id: string) => {
    const asked = managers[Number(id)] ?? expect.unreachable('no such manager');
    return { isManager: await isManagerNow(asked, 'own' as NodeId, new AbortController().signal) };
  };
  return confirmedRole(
    { call: call as Peers['call'] },
    managers.map((_, at) => String(at) as NodeId),
    new AbortController().signal,
  );
}

test('the role counts that a manager knows once its state is as new as the leader’s', async () => {
  expect(await ask(manager('worker', 'manager'))).toBe('manager');
  expect(await ask(manager('manager', 'worker'))).toBe('worker');
});

test('a manager that is behind and cut off is passed over', async () => {
  expect(await ask(manager('worker'), manager('worker', 'manager'))).toBe('manager');
});

test('where no manager can tell, the node is not taken for a worker', async () => {
  await expect(ask(manager('worker'), manager('worker'))).rejects.toSatisfy(isRetryable);
  await expect(ask()).rejects.toThrow('knows of no other manager');
});

test('a node that stops asks nobody else', async () => {
  const stopping = new AbortController();
  let asked = 0;
  const call = async () => {
    asked++;
    stopping.abort();
    throw replicationError('manager-starting');
  };
  await expect(confirmedRole({ call }, ['a', 'b'] as NodeId[], stopping.signal)).rejects.toThrow('aborted');
  expect(asked).toBe(1);
});
