// @slow

import { expect, test } from 'vitest';
import { database, MemberWorld } from '../../../../test/support/control/member-world.ts';
import { toReplicas } from '../../../../test/support/control/specs.ts';
import { StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import type { ServiceSpec } from '../../../model/index.ts';
import { planBackup } from '../../data/backups/index.ts';

test('the primary keeps its role against another claim until it fails its probe, also under a new leader', () => {
  const world = new MemberWorld(2);
  world.claim(1, true);
  world.changeLeader();
  world.run(10);
  expect(world.primarySlot).toBe(2);
  world.claim(2, false);
  expect(world.primarySlot).toBe(1);
  world.claim(1, false);
  expect(world.primarySlot).toBeUndefined();
});

test.each([true, false])('a stale primary that returns does not get its role back (early successor: %s)', (isEarly) => {
  const world = new MemberWorld(1);
  world.claim(3, isEarly);
  world.loseNode(world.nodeOf(1));
  world.run(10);
  expect(world.primarySlot).toBe(isEarly ? 3 : 1);
  world.claim(3, true);
  world.setState(world.nodeOf(1), 'ready');
  world.run(10);
  expect(world.member(1).Status.Probes?.Primary?.State).toBe('passing');
  expect(world.primarySlot).toBe(3);
});

test('scaling down removes an unready member first, and spares the primary', () => {
  const world = new MemberWorld(3);
  world.agents.setReady(world.member(1), false);
  const scaleTo = (replicas: number) => {
    world.updateService(world.db.ID, toReplicas(replicas));
    world.run(10);
    return world.live(world.db.ID).map(({ Slot }) => Slot);
  };
  expect([scaleTo(2), scaleTo(1)]).toEqual([[2, 3], [3]]);
});

test('a backup dumps only the primary, for the volume of the first slot', () => {
  const world = new MemberWorld(2, [database(1, { 'ruche.backup.command': 'dump' })]);
  expect(planBackup(world.view, world.db, false)).toMatchObject({
    targets: [{ node: { ID: world.nodeOf(2) }, slot: 1, owners: [{ NodeID: world.nodeOf(1) }] }],
    errors: [],
  });
  world.claim(2, false);
  expect(planBackup(world.view, world.db, false)).toEqual({
    targets: [],
    errors: [expect.stringContaining('no primary')],
  });
});

test('a deployment waits for a primary', () => {
  const world = new StackWorld();
  world.start([database(1), service('web', 'web:1', { after: { db: 'healthy' } })]);
  world.run(60);
  expect(world.images).toEqual({ db: 'db:1' });
  expect(JSON.stringify(world.stack.Deployment.Services)).toContain('no primary');
});

test.each<[ServiceSpec, string]>([
  [{ Mode: { Global: {} } }, 'needs a replicated service'],
  [{ EndpointSpec: { Mode: 'dnsrr' } }, 'use the mode vip'],
  [{ EndpointSpec: { Ports: [{ TargetPort: 5432, PublishMode: 'host' }] } }, 'would also lead to standbys'],
])('rejects a primary probe with %j', (spec, message) => {
  const container = { Labels: { 'ruche.probe.primary': 'tcp://:1' } };
  expect(() => new StackWorld().start([service('db', 'db:1', { ...spec, container })])).toThrow(message);
});
