import { expect, test } from 'vitest';
import type { Node } from '../model/index.ts';
import type { Machine } from './machine.ts';
import { resumeMembership, upgradeOrder } from './upgrade.ts';

const node = (ID: string, Role: string, State: string, Leader = false) =>
  ({ ID, Spec: { Role }, Status: { State }, ManagerStatus: { Leader, Reachability: 'reachable' } }) as Node;

test('upgrades followers, the leader and then workers, starting with the unhealthy ones', () => {
  const nodes = [
    node('a', 'worker', 'ready'),
    node('b', 'worker', 'down'),
    node('c', 'manager', 'ready', true),
    node('d', 'manager', 'ready'),
    node('e', 'manager', 'down'),
  ];
  expect(upgradeOrder(nodes)).toEqual(nodes.toReversed());
});

test('only a manager gets the unlock key', async () => {
  const sent: unknown[] = [];
  const machine = {
    membership: async () => ({ LocalNodeState: 'locked' }),
    call: async (_path: string, body: unknown) => sent.push(body),
    error: (reason: string) => new Error(reason),
  } as unknown as Machine;
  const withRole = (Role: string) => ({ ID: 'a', Spec: { Role } }) as Node;
  await expect(resumeMembership(machine, withRole('worker'), 'key')).rejects.toThrow('a is a worker');
  expect(sent).toEqual([]);
  await resumeMembership(machine, withRole('manager'), 'key');
  expect(sent).toEqual([{ UnlockKey: 'key' }]);
});
