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
    .warnings.filter(({ code, message }) => code === 'setting' && !message.includes('exists already'))
    .map(({ message }) => message);
  expect(warnings).toEqual(warns ? [expect.stringContaining(`${nameOf('node', down)} did not respond`)] : []);
});

test.each([
  ['of Compose', {}, undefined, true],
  ['of Compose for a service with a hostname', { Hostname: 'queue' }, undefined, false],
  ['of the stack itself', {}, 'shop', false],
])('gives advice on the hostname only if needed when it adopts a volume %s', (_title, keys, Stack, advises) => {
  const world = new StackWorld();
  const VolumeOptions = { Labels: { 'com.docker.stack.namespace': 'shop' } };
  const container = {
    ...keys,
    Mounts: [{ Type: 'volume', Source: 'shop_data', Target: '/data', VolumeOptions }],
  } as const;
  const Services = [service('queue', 'queue:1', { container, Labels: { 'ruche.volume.affinity': 'require' } })];
  const volumes = [{ NodeID: world.addNode().ID, Name: 'shop_data', ...(Stack && { Stack }) }];
  world.volumeInputs = { images: new Map(), anonymous: [], inventory: { volumes, unreachable: [] } };
  const { warnings } = world.start(Services);
  expect(warnings.some(({ message }) => message.includes('set the service\'s "hostname"'))).toBe(advises);
});
