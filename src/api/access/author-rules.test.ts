import { expect, test } from 'vitest';
import { StackWorld, service } from '../../../test/support/control/stack-world.ts';
import type { ProposedRevision } from '../../control/index.ts';
import { authorsCoverLiveServices } from './author-rules.ts';

test("an operator's variable may not reach a running service whose privilege the release drops", () => {
  const world = new StackWorld();
  world.deploy([service('web', 'web:1', { container: { CapabilityAdd: ['CAP_SYS_ADMIN'] } })]);
  const privileged = world.named('web').Spec;
  const { CapabilityAdd: _dropped, ...ContainerSpec } = privileged.TaskTemplate?.ContainerSpec ?? {};
  const plain = { ...privileged, TaskTemplate: { ContainerSpec } };
  const olga = { Name: 'olga', Grants: [{ Role: 'operator', Stack: 'shop' }] };
  const isCovered = (Spec: object, authors: object[]) => {
    const proposed = { view: world.view, stack: 'shop', content: { Services: [{ Spec }] }, inherited: [{ authors }] };
    return authorsCoverLiveServices(proposed as unknown as ProposedRevision);
  };
  expect([isCovered(plain, [olga]), isCovered(plain, []), isCovered(privileged, [olga])]).toEqual([false, true, true]);
});
