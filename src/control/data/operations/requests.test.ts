import { describe, expect, test } from 'vitest';
import { OperationWorld } from '../../../../test/support/control/operation-world.ts';
import { service } from '../../../../test/support/control/stack-world.ts';
import { LEVEL_0_4, LEVEL_0_5 } from '../../../model/index.ts';
import { listOperations } from '../../volumes/records/index.ts';
import { operationCreation, planImport, planMove } from './index.ts';

function start(level: number) {
  const world = new OperationWorld();
  const Mounts = [{ Type: 'volume', Source: 'shop_data', Target: '/data' }] as const;
  world.deploy([service('db', 'db:1', { Labels: { 'ruche.backup.restore-command': 'load' }, container: { Mounts } })]);
  world.setFeatureLevel(level);
  const node = world.node(world.assignedTask(world.named('db').ID).NodeID);
  const importOf = (name: string) =>
    operationCreation(world.view, name, planImport(world.view, { name, node, stack: undefined }), world.now);
  return { world, node, importOf };
}

describe.each([LEVEL_0_4, LEVEL_0_5])('at feature level %i, the store', (level) => {
  test('accepts only one of two concurrent operations on the same data', () => {
    const { world, importOf } = start(level);
    const plan = planMove(world.view, { service: world.named('db'), slot: 1, target: world.addNode() });
    // With another stack, only the locks of the data conflict.
    const move = operationCreation(world.view, 'move', { ...plan, spec: { ...plan.spec, Stack: 'other' } }, world.now);
    world.apply([move, importOf('shop_data')]);
    expect(listOperations(world.view)).toMatchObject([{ ID: 'move' }]);
  });

  test('keeps concurrent requests within the limit of a stack', () => {
    const { world, importOf } = start(level);
    for (const name of ['one', 'two', 'three']) world.commit(importOf(name));
    world.apply([importOf('four'), importOf('five')]);
    expect(listOperations(world.view)).toHaveLength(4);
    expect(() => importOf('five')).toThrow('already in progress');
  });
});

describe('below the feature level of version 0.5', () => {
  test.each([
    ['move', 'copying stopping finishing swapping starting complete'],
    ['files', 'staging stopping swapping complete'],
    ['dump', 'staging stopping swapping starting loading restarting resuming complete'],
  ] as const)('a %s has the phases that version 0.4 knows, and ends before the level rises', (kind, expected) => {
    const { world } = start(LEVEL_0_4);
    if (kind === 'move') world.startMove('db');
    else world.startRestore(world.snapshot('db', kind));
    world.addNode({ role: 'manager' });
    const Internal = { Ruche: { Version: '0.5.0', OldestLevel: LEVEL_0_4, NewestLevel: LEVEL_0_5 } };
    for (const { ID } of [...world.view.list('node')])
      world.changeNode(ID, (node) => ({ ...node, Description: { ...node.Description, Internal } }));

    const phases = new Set<string | undefined>();
    for (let second = 0; second < 200 && !phases.has('complete'); second++) {
      expect(world.view.cluster()?.Internal.FeatureLevel).toBe(LEVEL_0_4);
      phases.add(world.view.get(kind === 'move' ? 'volumeMove' : 'volumeRestore', 'op')?.Status.Phase);
      world.step();
    }
    expect([...phases].join(' ')).toBe(expected);
    expect(world.view.cluster()?.Internal.FeatureLevel).toBe(LEVEL_0_5);
  });
});
