import { describe, expect, test } from 'vitest';
import { OperationWorld } from '../../../../test/support/control/operation-world.ts';
import { service } from '../../../../test/support/control/stack-world.ts';
import { listOperations } from '../../volumes/records/index.ts';
import { operationCreation, planImport, planMove } from './index.ts';

function start() {
  const world = new OperationWorld();
  const Mounts = [{ Type: 'volume', Source: 'shop_data', Target: '/data' }] as const;
  world.deploy([service('db', 'db:1', { Labels: { 'ruche.backup.restore-command': 'load' }, container: { Mounts } })]);
  const node = world.node(world.assignedTask(world.named('db').ID).NodeID);
  const importOf = (name: string) =>
    operationCreation(world.view, name, planImport(world.view, { name, node, stack: undefined }), world.now);
  return { world, node, importOf };
}

describe('the store', () => {
  test('accepts only one of two concurrent operations on the same data', () => {
    const { world, importOf } = start();
    const plan = planMove(world.view, { service: world.named('db'), slot: 1, target: world.addNode() });
    // With another stack, only the locks of the data conflict.
    const move = operationCreation(world.view, 'move', { ...plan, spec: { ...plan.spec, Stack: 'other' } }, world.now);
    world.apply([move, importOf('shop_data')]);
    expect(listOperations(world.view)).toMatchObject([{ ID: 'move' }]);
  });

  test('keeps concurrent requests within the limit of a stack', () => {
    const { world, importOf } = start();
    for (const name of ['one', 'two', 'three']) world.commit(importOf(name));
    world.apply([importOf('four'), importOf('five')]);
    expect(listOperations(world.view)).toHaveLength(4);
    expect(() => importOf('five')).toThrow('already in progress');
  });
});
