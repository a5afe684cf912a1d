import { describe, expect, test } from 'vitest';
import { OperationWorld } from '../../../../test/support/control/operation-world.ts';
import { SPREAD, toReplicas, web } from '../../../../test/support/control/specs.ts';
import { job, service } from '../../../../test/support/control/stack-world.ts';
import { type Node, nameOf, oldCopiesOf } from '../../../model/index.ts';
import { dependentServices } from '../../cluster/recovery/index.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { findOperation } from '../../volumes/records/index.ts';
import { operationCreation, planRestore } from './index.ts';

function stateful(key: string, Source: string, { Replicas = 1, ReadOnly = false, labels = {} } = {}) {
  return service(key, 'db:1', {
    Labels: { 'ruche.volume.affinity': 'require', 'ruche.backup.restore-command': 'load', ...labels },
    Mode: { Replicated: { Replicas } },
    TaskTemplate: { Placement: SPREAD },
    container: { Mounts: [{ Type: 'volume', Source, Target: '/data', ReadOnly }] },
  });
}

function deploy(...services: Array<ReturnType<typeof service>>) {
  const world = new OperationWorld();
  world.deploy(services);
  const nodeOf = (key: string, at = 0) =>
    world.node(world.running(world.named(key).ID)[at]?.NodeID ?? expect.unreachable());
  const plan = (name?: string, node?: Node) =>
    planRestore(world.view, { snapshots: [world.snapshot('db', 'files')], node, name });
  const oldCopies = () => oldCopiesOf(findOperation(world.view, 'op') ?? expect.unreachable());
  return { world, nodeOf, plan, oldCopies };
}

const db = stateful('db', 'shop_data');

describe("a restore into another service's volume", () => {
  test('goes to the node of that service', () => {
    const { nodeOf, plan } = deploy(db, stateful('test', 'shop_test'));
    expect(nodeOf('test').ID).not.toBe(nodeOf('db').ID);
    expect(plan('shop_test')).toMatchObject({ node: { ID: nodeOf('test').ID }, restarted: ['shop_test.1'] });
  });

  test('takes that service to a chosen node, and names the copy that it leaves', () => {
    const { world, nodeOf, plan, oldCopies } = deploy(db, stateful('test', 'shop_test'));
    const [former, chosen] = [nodeOf('test'), world.addNode()];
    world.commit(operationCreation(world.view, 'op', plan('shop_test', chosen), world.now));
    world.work(60);
    expect([world.operation.Phase, nodeOf('test').ID]).toEqual(['complete', chosen.ID]);
    expect(oldCopies()).toEqual([{ Name: 'shop_test', IsTrashed: true, Hostname: nameOf('node', former) }]);
  });

  test.each([
    ['has a copy on several nodes', { Replicas: 2 }],
    ['only reads it', { ReadOnly: true }],
  ])('asks for the node if that service %s', (_what, options) => {
    const { nodeOf, plan } = deploy(db, stateful('test', 'shop_test', options));
    expect(() => plan('shop_test')).toThrow('--node');
    expect(plan('shop_test', nodeOf('test')).restarted).toEqual(['shop_test.1']);
  });
});

describe.each(['files', 'dump'] as const)('a restore of %s', (kind) => {
  function restoreUntil(phase: string) {
    const { world, nodeOf } = deploy(db);
    const home = nodeOf('db');
    world.agents.setBehavior('db:1', { stopMs: 10_000 });
    world.startRestore(world.snapshot('db', kind));
    while (world.operation.Phase !== phase) world.step();
    return { world, home };
  }

  test.each(['staging', 'stopping'])('fails and frees its locks if the node dies in the phase %s', (phase) => {
    const { world, home } = restoreUntil(phase);
    world.loseNode(home.ID);
    world.work(2);
    expect(world.operation).toMatchObject({ Phase: 'failed', Error: expect.stringContaining('is down') });
  });

  test.each(['staging', 'stopping'])('prevents a release and the removal of the volumes in the phase %s', (phase) => {
    const { world } = restoreUntil(phase);
    const refusal = 'data is being restored in the stack shop';
    expect(() => world.start([db, job('migrate', 'job:1')])).toThrow(refusal);
    expect(() => world.submit({ kind: 'removal', stack: 'shop', forgetsVolumes: true })).toThrow(refusal);
    world.work(60);
    expect(world.operation.Phase).toBe('complete');
    expect(world.deploy([db, service('web', 'web:1')]).State).toBe('succeeded');
  });
});

test.each([false, true])('a restore of files stops a job that uses the volume (read-only: %s)', (ReadOnly) => {
  const { world, nodeOf, plan } = deploy(db);
  const { ID } = world.createService({
    Name: 'report',
    Mode: { ReplicatedJob: {} },
    TaskTemplate: {
      ContainerSpec: { Image: 'report:1', Mounts: [{ Type: 'volume', Source: 'shop_data', Target: '/in', ReadOnly }] },
      Placement: { Constraints: [`node.id==${nodeOf('db').ID}`] },
    },
  });
  world.run(10);
  const [before = expect.unreachable()] = world.running(ID);
  expect(plan().restarted).toEqual(['shop_db.1', 'report.0']);

  world.startRestore(world.snapshot('db', 'files'));
  while (world.operation.Phase !== 'stopping') world.step();
  while (world.operation.Phase === 'stopping') world.step();
  expect(world.running(ID)).toEqual([]);

  world.work(60);
  expect(world.operation.Phase).toBe('complete');
  expect(world.running(ID).map((task) => task.ID === before.ID)).toEqual([false]);
});

test('a restore warns that it discards the migration of a deployment in progress', () => {
  const { world } = deploy(db);
  world.start([db, job('migrate', 'job:1')]);
  expect(world.startRestore(world.snapshot('db', 'files'))).toEqual([
    expect.stringContaining('shop is being deployed'),
  ]);
});

test('a restore does not silently go to the copy of a replica that was scaled away', () => {
  const { world, nodeOf } = deploy(stateful('db', 'shop_data', { Replicas: 2 }));
  const second = nodeOf('db', 1);
  const VolumeIDs = Array.from(world.view.find('volumeRecord', 'node', second.ID), ({ ID }) => ID);
  const snapshots = [{ ...world.snapshot('db', 'files'), Slot: 2, NodeID: second.ID, VolumeIDs }];
  world.updateService(world.named('db').ID, toReplicas(1));
  world.run(30);
  const plan = (node?: Node) => planRestore(world.view, { snapshots, node, name: undefined });
  expect(plan).toThrow('--node');
  expect(plan(second).warnings.map(({ message }) => message)).toEqual([
    expect.stringContaining('would not get the data'),
  ]);
  expect(plan(nodeOf('db')).restarted).toEqual(['shop_db.1']);
});

test('a copy of a local snapshot stays in the pool, unless it is for a preview or was never there', () => {
  const { world } = deploy(db);
  const isPooled = (stack: string, IsOutsidePool: boolean) => {
    const Local = { Reason: 'removed', UnchangedUntil: '', ExpiresAt: '', IsOutsidePool } as const;
    const snapshots = [{ ...world.snapshot('db', 'files'), Local }];
    return planRestore(world.view, { snapshots, node: undefined, name: undefined, stack }).spec.Volumes[0]?.Volume
      .IsPooled;
  };
  expect([isPooled('blog', false), isPooled('shop--preview-a', false), isPooled('blog', true)]).toEqual([
    true,
    undefined,
    undefined,
  ]);
});

test('a record that has come back from the trash continues above all generations that the nodes have', () => {
  const { world } = deploy(db);
  const copyOf = (Generation: number) => ({
    ...world.snapshot('db', 'files'),
    Local: { Reason: 'removed', UnchangedUntil: '', ExpiresAt: '', Generation } as const,
  });
  const request = { snapshots: [copyOf(1)], copies: [copyOf(3)], node: undefined, name: undefined };
  const [record = expect.unreachable()] = world.view.list('volumeRecord');
  const object = { ...record, Problem: 'missing' } as const;
  world.commit({ preconditions: [], changes: [{ kind: 'put', table: 'volumeRecord', object }] });
  world.commit(operationCreation(world.view, 'op', planRestore(world.view, request), world.now));
  world.work(60);
  expect(world.view.get('volumeRecord', record.ID)?.Generation).toBe(4);
});

test('a restore does not reuse a generation if its record is removed meanwhile', () => {
  const { world, plan } = deploy(db);
  const [record = expect.unreachable()] = world.view.list('volumeRecord');
  const object = { ...record, Generation: 5 };
  world.commit({ preconditions: [], changes: [{ kind: 'put', table: 'volumeRecord', object }] });
  world.commit(operationCreation(world.view, 'op', plan(), world.now));
  world.commit({ preconditions: [], changes: [{ kind: 'remove', table: 'volumeRecord', id: record.ID }] });
  world.work(60);
  expect(world.view.get('volumeRecord', record.ID)?.Generation).toBe(6);
});

test('the recovery of data does not wait for the services of other stacks', () => {
  const { world } = deploy(db, service('web', 'web:1'));
  world.createService(web(1, { Name: 'unrelated' }));
  const awaited = dependentServices(world.view, [...world.view.list('volumeRecord')]);
  expect(awaited.map(({ Spec }) => Spec.Name)).toEqual(['shop_db', 'shop_web']);
});

test('any member loads the dump of one that is gone, and the old copies of the others are named', () => {
  const labels = { 'ruche.volume.rebuild': 'true' };
  const { world, nodeOf, oldCopies } = deploy(stateful('db', 'shop_data', { Replicas: 2, labels }));
  world.startRestore({ ...world.snapshot('db', 'dump'), Slot: 3, VolumeIDs: ['gone'] });
  world.work(120);
  expect(world.operation.Phase).toBe('complete');
  const Hostname = nameOf('node', nodeOf('db', 1));
  expect(oldCopies()).toEqual([{ Name: 'shop_data', Hostname, IsTrashed: true }]);
});

test.each([
  ['before', 'complete'],
  ['during', 'failed'],
])('if another service of the stack breaks %s a restore of files, the restore is %s', (when, phase) => {
  const { world } = deploy(db, service('web', 'site:1'));
  const breakSite = () => {
    world.agents.setBehavior('site:1', { exitsAfterMs: 1_000, exitCode: 1 });
    world.agents.exit(world.assignedTask(world.named('web').ID), 1);
  };
  if (when === 'before') breakSite();
  world.startRestore(world.snapshot('db', 'files'));
  world.work(2);
  if (when === 'during') breakSite();
  world.work(200);
  expect(world.operation.Phase).toBe(phase);
});

test('a restore on another node also moves the sharers of a renamed service that has not run yet', () => {
  const audit = stateful('audit', 'shop_data');
  const { world, nodeOf } = deploy(stateful('old', 'shop_data'), audit);
  const snapshots = [{ ...world.snapshot('old', 'files'), Service: 'shop_db' }];
  const [lost, target] = [nodeOf('old'), world.addNode()];
  world.agents.setBehavior('db:1', { prepareMs: 1_000_000 });
  world.start([db, audit]);
  world.run(10);
  world.loseNode(lost.ID);
  world.run(10);
  const { moved } = planRestore(world.view, { snapshots, node: target, name: undefined });
  expect(moved.toSorted()).toEqual(['shop_audit.1', 'shop_db.1']);
});

test('a restore on another node takes its whole group, or is refused while the rest of the data works', () => {
  const app = stateful('app', 'shop_files', { labels: { 'ruche.placement.with': 'db' } });
  const { world, nodeOf, plan } = deploy(db, app);
  for (const record of [...world.view.list('volumeRecord')])
    world.commit(putIfUnchanged('volumeRecord', { ...record, State: 'marked' }));
  const node = world.addNode();
  expect(() => plan(undefined, node)).toThrow('shop_db.1 would leave volume shop_files of its group');

  const ofDatabase = world.snapshot('db', 'files');
  const snapshots = [ofDatabase, { ...world.snapshot('app', 'files'), Volume: 'shop_files', Service: 'shop_db' }];
  expect(planRestore(world.view, { snapshots, node, name: undefined }).moved).toHaveLength(2);

  world.loseNode(nodeOf('db').ID);
  expect(planRestore(world.view, { snapshots: [ofDatabase], node, name: undefined }).moved).toEqual(['shop_db.1']);
});
