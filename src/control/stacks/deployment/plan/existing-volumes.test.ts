import { expect, test } from 'vitest';
import { StackWorld, service } from '../../../../../test/support/control/stack-world.ts';
import { nameOf } from '../../../../model/index.ts';

test.each([
  ['missing', true],
  ['empty', true],
  ['filled', false],
])('warns about a node that is down if a host path is %s on the others: %s', (state, warns) => {
  const world = new StackWorld();
  const [up, down] = [world.addNode(), world.addNode()];
  const container = { Mounts: [{ Type: 'bind', Source: '/srv/db', Target: '/data' }] } as const;
  const Services = [service('db', 'db:1', { container, Labels: { 'ruche.volume.affinity': 'require' } })];
  const volumes = state === 'missing' ? [] : [{ NodeID: up.ID, Name: '/srv/db', IsEmpty: state === 'empty' }];
  const inventory = { volumes, unreachable: [nameOf('node', down)] };
  world.volumeInputs = { images: new Map(), anonymous: [], inventory };
  const warnings = world
    .start(Services)
    .warnings.filter(({ code }) => code === 'setting')
    .map(({ message }) => message);
  expect(warnings).toEqual(warns ? [expect.stringContaining(`${nameOf('node', down)} did not respond`)] : []);
});
