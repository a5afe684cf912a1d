import { expect, test } from 'vitest';
import { StackWorld, service } from '../../../../../test/support/control/stack-world.ts';
import { nameOf } from '../../../../model/index.ts';
import { runToCompletion } from '../../../runtime/steps.ts';
import { acceptStackRequest } from './accept-request.ts';
import { withExistingVolumes } from './existing-volumes.ts';
import { proposeRequest } from './proposed-revision.ts';

test.each([
  ['missing', true],
  ['empty', true],
  ['filled', false],
])('warns about a node that is down if a host path is %s on the others: %s', (state, warns) => {
  const world = new StackWorld();
  const [up, down] = [world.addNode(), world.addNode()];
  const container = { Mounts: [{ Type: 'bind', Source: '/srv/db', Target: '/data' }] } as const;
  const Services = [service('db', 'db:1', { container, Labels: { 'ruche.volume.affinity': 'require' } })];
  const request = runToCompletion(acceptStackRequest('shop', { Services }));
  const context = { now: world.clock.now(), random: world.random, permissions: undefined, visible: () => world.view };
  const volumes = state === 'missing' ? [] : [{ NodeID: up.ID, Name: '/srv/db', IsEmpty: state === 'empty' }];
  const inventory = { volumes, unreachable: [nameOf('node', down)] };
  const { warnings } = withExistingVolumes(proposeRequest(world.view, request, context), inventory, context);
  expect(warnings).toEqual(warns ? [expect.stringContaining(`${nameOf('node', down)} did not respond`)] : []);
});
