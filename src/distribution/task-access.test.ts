import { expect, test } from 'vitest';
import { web } from '../../test/support/control/specs.ts';
import { World } from '../../test/support/control/world.ts';
import { findOperation, operationCancellation, operationCreation, planMove } from '../control/index.ts';
import type { Node } from '../model/index.ts';
import { hasTaskWith } from './task-access.ts';

test('only the target of a move gets its image, and only while the move needs it', async () => {
  const world = new World();
  world.addNode();
  const ContainerSpec = { Image: 'db:1', Mounts: [{ Type: 'volume' as const, Source: 'data', Target: '/data' }] };
  const { ID } = world.createService(web(1, { TaskTemplate: { ContainerSpec } }));
  world.run(10);
  const [target, other] = [world.addNode(), world.addNode()];
  const manager = { view: () => world.view, readBarrier: async () => undefined };
  const mayFetch = (node: Node, image = 'db:1') =>
    hasTaskWith(manager, node.ID, ({ Spec }) => Spec.ContainerSpec?.Image === image);
  expect(await mayFetch(target)).toBe(false);

  const plan = planMove(world.view, { service: world.service(ID), slot: 1, target: world.node(target.ID) });
  world.apply([operationCreation(world.view, 'm', plan, world.clock.now())]);
  expect([await mayFetch(target), await mayFetch(target, 'other:1'), await mayFetch(other)]).toEqual([
    true,
    false,
    false,
  ]);

  const move = findOperation(world.view, 'm') ?? expect.unreachable();
  world.apply([operationCancellation(world.view, move, false, { now: world.clock.now(), random: world.random })]);
  expect(await mayFetch(target)).toBe(false);
});
