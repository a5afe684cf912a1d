import { expect, test } from 'vitest';
import { web } from '../../test/support/control/specs.ts';
import { World } from '../../test/support/control/world.ts';
import { cluster, nodeObject, put, write } from '../../test/support/store/fixtures.ts';
import { conversionFindings, earlyDeletionProblems, poolProblems, poolWarnings } from './volume-pools.ts';

test('a broken pool is a problem, and only those who see all stacks learn its cause', () => {
  const store = cluster();
  const node = { ...nodeObject({}, 1), Description: { Hostname: 'host1', Internal: { PoolProblem: 'volume a_data' } } };
  write(store, [put('node', node), put('node', nodeObject({}, 2))]);
  const Key = `volume-pool/${node.ID}`;
  expect(poolProblems(store, true)).toEqual([{ Key, Message: 'the volume pool of host1: volume a_data' }]);
  expect(poolProblems(store, false)).toEqual([{ Key, Message: expect.not.stringContaining('a_data') }]);
});

test('a file that a standby does not get as it is has a warning without a key, for those who see all stacks', () => {
  const store = cluster();
  const Description = { Hostname: 'host1', Internal: { PoolWarning: 'a file has a flag' } };
  write(store, [put('node', { ...nodeObject({}, 1), Description })]);
  expect(poolWarnings(store, true)).toEqual([{ Message: 'on host1, a file has a flag' }]);
  expect(poolWarnings(store, false)).toEqual([]);
});

test('a deletion for space is a problem, so that it is notified', () => {
  const store = cluster();
  const Description = { Hostname: 'host1', Internal: { EarlyDeletion: 'trash' } } as const;
  const node = { ...nodeObject({}, 1), Description };
  write(store, [put('node', node), put('node', nodeObject({}, 2))]);
  expect(earlyDeletionProblems(store)).toEqual([
    { Key: `early-deletion/${node.ID}`, Message: expect.stringContaining('host1 has deleted its oldest trash early') },
  ]);
});

test('warns about a conversion that waits', () => {
  const world = new World();
  world.addNode();
  const Mounts = [{ Type: 'volume' as const, Source: 'data', Target: '/data' }];
  const { ID } = world.createService(web(1, { TaskTemplate: { ContainerSpec: { Image: 'web:1', Mounts } } }));
  world.run(10);
  expect(conversionFindings(world.view, undefined)).toEqual([]);
  world.updateService(ID, (spec) => ({ ...spec, Labels: { 'ruche.volume.snapshots': '1h' } }));
  expect(conversionFindings(world.view, undefined)).toEqual([
    { Message: expect.stringContaining('not in effect yet') },
  ]);
});
