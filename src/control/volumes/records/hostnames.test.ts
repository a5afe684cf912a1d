// @slow

import { describe, expect, test } from 'vitest';
import { OperationWorld } from '../../../../test/support/control/operation-world.ts';
import { toReplicas } from '../../../../test/support/control/specs.ts';
import { Labels, StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import type { ContainerId, ContainerSpec, Mount } from '../../../model/index.ts';
import { replaceTask } from '../../replicas/tasks/index.ts';

const volume = (name: string): Mount => ({
  Type: 'volume',
  Source: `shop_${name}`,
  Target: `/${name}`,
  VolumeOptions: { Labels },
});

function stateful(key: string, image = 'queue:1', container: ContainerSpec = {}, { Replicas = 1, labels = {} } = {}) {
  return service(key, image, {
    container: { Mounts: [volume('data')], ...container },
    Labels: { 'ruche.volume.affinity': 'require', ...labels },
    Mode: { Replicated: { Replicas } },
  });
}

function hostnamesOf(world: StackWorld, key: string): Array<string | undefined> {
  return world.running(world.named(key).ID).map(({ Internal }) => Internal.Hostname);
}

function crash(world: StackWorld, key: string): void {
  const task = world.assignedTask(world.named(key).ID);
  world.agents.exit(task, 1);
  world.run(20);
  expect(world.assignedTask(world.named(key).ID).ID).not.toBe(task.ID);
}

function deployQueue() {
  const world = new OperationWorld();
  world.deploy([stateful('queue')]);
  const hostnames = hostnamesOf(world, 'queue');
  expect(hostnames).toEqual([expect.stringMatching(/^[0-9a-f]{12}$/)]);
  return { world, hostnames };
}

describe('a deployed replica with data keeps its hostname', () => {
  test('through a crash, and a release that adds a volume', () => {
    const { world, hostnames } = deployQueue();
    crash(world, 'queue');
    expect(hostnamesOf(world, 'queue')).toEqual(hostnames);
    world.deploy([stateful('queue', 'other:2', { Mounts: [volume('cache'), volume('data')] })]);
    expect(hostnamesOf(world, 'queue')).toEqual(hostnames);
  });

  test('through a move', () => {
    const { world, hostnames } = deployQueue();
    world.startMove('queue');
    world.work(30);
    expect(world.operation.Phase).toBe('complete');
    expect(hostnamesOf(world, 'queue')).toEqual(hostnames);
  });

  test('through a rename, after which a new service with the old name gets another one', () => {
    const { world, hostnames } = deployQueue();
    world.remove();
    world.deploy([stateful('broker'), stateful('queue', 'queue:1', { Mounts: [volume('new')] })]);
    expect(hostnamesOf(world, 'broker')).toEqual(hostnames);
    expect(hostnamesOf(world, 'queue')).not.toEqual(hostnames);
  });

  test('through a rename of all services that share its volume', () => {
    const world = new StackWorld();
    world.deploy([stateful('queue'), stateful('agent', 'agent:1')]);
    const before = [hostnamesOf(world, 'queue'), hostnamesOf(world, 'agent')];
    expect(before[0]).not.toEqual(before[1]);
    world.remove();
    world.deploy([stateful('broker', 'queue:2'), stateful('sidecar', 'agent:1'), stateful('added', 'added:1')]);
    expect([hostnamesOf(world, 'broker'), hostnamesOf(world, 'sidecar')]).toEqual(before);
  });

  test('through scaling, and no two replicas have the same one', () => {
    const world = new StackWorld();
    world.deploy([stateful('queue', 'queue:1', {}, { Replicas: 4 })]);
    const before = new Set(hostnamesOf(world, 'queue'));
    expect(before.size).toBe(4);
    for (const replicas of [1, 4]) {
      world.updateService(world.named('queue').ID, toReplicas(replicas));
      world.run(20);
    }
    expect(new Set(hostnamesOf(world, 'queue'))).toEqual(before);
  });

  test('through the restore of a backup that has recorded none', () => {
    const { world, hostnames } = deployQueue();
    world.startRestore(world.snapshot('queue', 'files'));
    world.work(30);
    expect(world.operation.Phase).toBe('complete');
    expect(hostnamesOf(world, 'queue')).toEqual(hostnames);
  });
});

test.each(['queue.1', 'former.2'])('restored data brings the hostname of %s, which other volumes follow', (Replica) => {
  const world = new OperationWorld();
  world.deploy([stateful('queue', 'queue:1', { Mounts: [volume('cache'), volume('data')] })]);
  const Hostnames = [{ Replica, Hostname: 'abcdef012345', Repository: '' }];
  world.startRestore({ ...world.snapshot('queue', 'files'), Hostnames });
  world.work(30);
  expect(hostnamesOf(world, 'queue')).toEqual(['abcdef012345']);
});

test('a task of version 0.5 keeps running, and passes the name of its container on', () => {
  const world = new StackWorld();
  world.deploy([stateful('queue')]);
  const task = world.assignedTask(world.named('queue').ID);
  const { Hostname: _hostname, ...Internal } = task.Internal;
  const ContainerStatus = { ContainerID: '0123456789abcdef0123' as ContainerId };
  const records = Array.from(world.view.list('volumeRecord'), ({ Hostnames: _hostnames, ...record }) => record);
  world.apply([
    { preconditions: [], changes: records.map((object) => ({ kind: 'put', table: 'volumeRecord', object })) },
    replaceTask(task, { ...task, Internal, Status: { ...task.Status, ContainerStatus } }),
  ]);
  world.changeLeader();
  world.run(5);

  expect(world.running(task.ServiceID).map(({ ID }) => ID)).toEqual([task.ID]);
  world.remove();
  world.deploy([stateful('broker')]);
  expect(hostnamesOf(world, 'broker')).toEqual(['0123456789ab']);
});

test.each([
  ['has no data', { Mounts: [] }, {}],
  ['has its own hostname', { Hostname: 'mine' }, {}],
  ["starts by Swarm's rules", {}, { 'ruche.startup': 'swarm' }],
  [
    "uses Docker's API",
    { Mounts: [volume('data'), { Type: 'bind', Source: '/var/run/docker.sock', Target: '/var/run/docker.sock' }] },
    {},
  ],
] satisfies Array<[string, ContainerSpec, object]>)(
  'a service that %s is given no hostname',
  (_what, container, labels) => {
    const world = new StackWorld();
    world.deploy([stateful('queue', 'queue:1', container, { labels })]);
    expect(hostnamesOf(world, 'queue')).toEqual([undefined]);
  },
);
