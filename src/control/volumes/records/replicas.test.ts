import { expect, test } from 'vitest';
import { OperationWorld } from '../../../../test/support/control/operation-world.ts';
import { Labels, service } from '../../../../test/support/control/stack-world.ts';
import { STACK_LABEL } from '../../../model/index.ts';
import { planMove, planRestore } from '../../data/operations/index.ts';
import { findGroup } from '../../placement/groups/index.ts';
import { servicesOfRecord } from './discard.ts';

test.each([
  ['writes to', { Source: 'shop_data' }],
  ['reads', { Source: 'shop_data', ReadOnly: true }],
  ['names by a template', { Source: 'shop_{{"data"}}' }],
])('a service of another stack that %s a volume is not one of its users', (_case, fields) => {
  const world = new OperationWorld();
  const mount = { Type: 'volume', Source: 'shop_data', Target: '/data', VolumeOptions: { Labels } } as const;
  const affinity = { 'ruche.volume.affinity': 'require' };
  world.deploy([service('db', 'db:1', { container: { Mounts: [mount] }, Labels: affinity })]);
  const record = () => [...world.view.find('volumeRecord', 'volume', 'shop_data')][0] ?? expect.unreachable();

  // This world runs the task, as a forecast does. A real node rejects it.
  const other = { [STACK_LABEL]: 'other' };
  const ContainerSpec = { Image: 'app:1', Mounts: [{ ...mount, ...fields, VolumeOptions: { Labels: other } }] };
  const Placement = { Constraints: [`node.id==${record().NodeID}`] };
  world.createService({
    Name: 'other_x',
    Labels: { ...other, ...affinity },
    TaskTemplate: { ContainerSpec, Placement },
  });
  world.run(10);

  const db = world.named('db');
  const move = planMove(world.view, { service: db, slot: undefined, target: world.addNode() });
  const restore = planRestore(world.view, {
    snapshots: [world.snapshot('db', 'files')],
    node: undefined,
    name: undefined,
  });
  expect(move.rejection).toBeUndefined();
  const group = findGroup(world.view, record());
  for (const users of [move.services, restore.services, group.services, servicesOfRecord(world.view, record())])
    expect(users.map(({ ID }) => ID)).toEqual([db.ID]);
});
