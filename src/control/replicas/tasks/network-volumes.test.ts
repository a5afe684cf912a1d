// @slow

import { expect, test } from 'vitest';
import { FailoverWorld } from '../../../../test/support/control/failover-world.ts';
import { web } from '../../../../test/support/control/specs.ts';
import { FENCING_DELAY_MS, type Mount, type ServiceSpec } from '../../../model/index.ts';
import { volumeCheckJob } from '../../volumes/records/index.ts';

const named: Mount = { Type: 'volume', Source: 'shared', Target: '/data' };
const nfs: Mount = { ...named, VolumeOptions: { DriverConfig: { Options: { type: 'nfs', device: ':/export' } } } };
const plugin: Mount = { ...named, VolumeOptions: { DriverConfig: { Name: 'rbd' } } };
const volumes = [
  ['NFS', nfs],
  ['a plugin', plugin],
  ['a volume that only its node knows as network storage', named],
] as const;

/** Starts a service, and then cuts its node off. */
function loseWriter(managers: number, mount: Mount, overrides: ServiceSpec = {}) {
  const world = new FailoverWorld({ managers });
  const TaskTemplate = { ContainerSpec: { Image: 'app:1', Mounts: [mount] } };
  const { ID } = world.createService(web(1, { Name: 'app', TaskTemplate, ...overrides }));
  world.run(10);
  const { NodeID: home } = world.assignedTask(ID);
  if (mount === named) reportNetworkStorage(world, home);
  world.run(10);
  const { LeaseGrant } = world.assignedTask(ID).Internal;
  world.report(home, { LeaseGrants: LeaseGrant === undefined ? [] : [LeaseGrant] });
  world.loseNode(home, { By: world.standby, LostCount: 1 });
  const runsElsewhere = () => world.running(ID).some(({ NodeID }) => NodeID !== home);
  return { world, ID, home, hasLease: LeaseGrant !== undefined, runsElsewhere };
}

function reportNetworkStorage(world: FailoverWorld, nodeId: string): void {
  const job = volumeCheckJob({ check: () => expect.unreachable(), supersede: () => expect.unreachable() });
  const result = job
    .input(world.view, nodeId)
    ?.current.map(({ Name }) => (Name === 'shared' ? { isShared: true as const } : {}));
  world.commit(job.record(world.view, nodeId, { kind: 'succeeded', result: result ?? [] }, world.context));
}

test.each(volumes)('one replica with %s moves only after its lease has expired', (_name, mount) => {
  const { world, hasLease, runsElsewhere } = loseWriter(3, mount);
  world.run(FENCING_DELAY_MS / 1_000 - 1);
  expect([hasLease, runsElsewhere()]).toEqual([true, false]);
  world.run(20);
  expect(runsElsewhere()).toBe(true);
});

test.each(volumes)('with one manager, one replica with %s waits until its node is removed', (_name, mount) => {
  const { world, home, hasLease, runsElsewhere } = loseWriter(1, mount);
  world.run(3_600);
  expect([hasLease, runsElsewhere()]).toEqual([false, false]);
  world.removeNode(home);
  world.run(60);
  expect(runsElsewhere()).toBe(true);
});

test('a task returns to the node that is known to have its network volume, although another is idle', () => {
  const world = new FailoverWorld({ managers: 3 });
  const TaskTemplate = { ContainerSpec: { Image: 'app:1', Mounts: [named] } };
  const { ID } = world.createService(web(1, { Name: 'app', TaskTemplate }));
  world.run(10);
  const { NodeID: home, ID: first } = world.assignedTask(ID);
  reportNetworkStorage(world, home);
  const Placement = { Constraints: [`node.id==${home}`] };
  world.createService(web(8, { Name: 'load', TaskTemplate: { ContainerSpec: { Image: 'app:1' }, Placement } }));
  world.run(10);
  for (const Replicas of [0, 1]) {
    world.updateService(ID, (spec) => ({ ...spec, Mode: { Replicated: { Replicas } } }));
    world.run(30);
  }
  expect(world.running(ID).map((task) => [task.ID === first, task.NodeID])).toEqual([[false, home]]);
});

test.each([
  [{}, true],
  [{ 'ruche.volume.affinity': 'none' }, undefined],
])('with the labels %j, a new node must have a named volume as network storage too: %s', (Labels, expected) => {
  const { world, ID, runsElsewhere } = loseWriter(3, named, { Labels });
  world.run(120);
  expect(runsElsewhere()).toBe(true);
  expect(world.assignedTask(ID).Internal.Volumes?.map(({ IsShared }) => IsShared)).toEqual([expected]);
});

test.each<[string, Mount, ServiceSpec]>([
  ['start-first', nfs, { UpdateConfig: { Order: 'start-first' } }],
  ['the action keep', nfs, { Labels: { 'ruche.unreachable.action': 'keep' } }],
  ['a read-only mount', { ...nfs, ReadOnly: true }, {}],
])('a replica with %s is replaced at once, as in Swarm', (_name, mount, overrides) => {
  const { world, hasLease, runsElsewhere } = loseWriter(3, mount, overrides);
  world.run(10);
  expect([hasLease, runsElsewhere()]).toEqual([false, true]);
});
