import { expect, test } from 'vitest';
import { ManualClock } from '../../base/index.ts';
import type { NodeId, NodeRole } from '../../model/index.ts';
import { cluster, nodeObject, put, write } from '../../store/testing.ts';
import { isConfirmedManager } from './own-role.ts';

/** A manager whose state says `before`, and `after` once the leader has answered; without that it never does. */
function ask(before: NodeRole, after?: NodeRole): Promise<boolean> {
  const store = cluster();
  const node = nodeObject({ id: 'own' });
  const become = (Role: NodeRole) => write(store, [put('node', { ...node, Internal: { ...node.Internal, Role } })]);
  become(before);
  const readBarrier = () =>
    new Promise<void>((resolve) => {
      if (after === undefined) return;
      become(after);
      resolve();
    });
  const clock = new ManualClock(0);
  const answer = isConfirmedManager({ readBarrier, view: () => store }, 'own' as NodeId, clock);
  if (after === undefined) clock.advance(10_000);
  return answer;
}

test('the role counts that the state has once it is as new as the leader’s', async () => {
  expect(await ask('worker', 'manager')).toBe(true);
  expect(await ask('manager', 'worker')).toBe(false);
});

test('a manager whom no leader answers is not confirmed, and does not wait for ever', async () => {
  expect(await ask('manager')).toBe(false);
});
