import { expect, test } from 'vitest';
import { cluster, nodeObject, put, write } from '../../../test/support/store/fixtures.ts';
import { isRetryable } from '../../base/index.ts';
import type { NodeId, NodeRole } from '../../model/index.ts';
import { replicationError } from '../../replication/index.ts';
import type { Peers } from '../../rpc/index.ts';
import { confirmedRole, isManagerNow } from './role-requests.ts';

/**
 * A manager whose store has the role `before` for the node, and `after` following a read barrier. Without `after`, it
 * has no leader.
 */
function manager(before: NodeRole, after?: NodeRole) {
  const store = cluster();
  const node = nodeObject({ id: 'own' });
  const setRole = (Role: NodeRole) => write(store, [put('node', { ...node, Internal: { ...node.Internal, Role } })]);
  setRole(before);
  const readBarrier = async () => {
    if (after === undefined) throw replicationError('manager-starting');
    setRole(after);
  };
  return { readBarrier, view: () => store };
}

function queryRole(...managers: ReadonlyArray<ReturnType<typeof manager>>): Promise<NodeRole> {
  const call = async (id: string) => {
    const target = managers[Number(id)] ?? expect.unreachable('no such manager');
    return { isManager: await isManagerNow(target, 'own' as NodeId, new AbortController().signal) };
  };
  return confirmedRole(
    { call: call as Peers['call'] },
    managers.map((_, index) => String(index) as NodeId),
    new AbortController().signal,
  );
}

test('uses the role that a manager sees after a read barrier', async () => {
  expect(await queryRole(manager('worker', 'manager'))).toBe('manager');
  expect(await queryRole(manager('manager', 'worker'))).toBe('worker');
});

test('skips a manager that is stale and partitioned', async () => {
  expect(await queryRole(manager('worker'), manager('worker', 'manager'))).toBe('manager');
});

test('rejects instead of assuming the worker role if no manager can confirm it', async () => {
  await expect(queryRole(manager('worker'), manager('worker'))).rejects.toSatisfy(isRetryable);
  await expect(queryRole()).rejects.toThrow('no other manager is known');
});

test('does not try further managers after an abort', async () => {
  const stopping = new AbortController();
  let calls = 0;
  const call = async () => {
    calls++;
    stopping.abort();
    throw replicationError('manager-starting');
  };
  await expect(confirmedRole({ call }, ['a', 'b'] as NodeId[], stopping.signal)).rejects.toThrow('aborted');
  expect(calls).toBe(1);
});
