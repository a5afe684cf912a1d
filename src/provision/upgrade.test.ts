import { expect, test } from 'vitest';
import type { Node } from '../model/index.ts';
import { upgradeOrder } from './upgrade.ts';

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
