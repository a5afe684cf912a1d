import { describe, expect, test } from 'vitest';
import { operationJob } from '../../../../test/support/control/operation-job.ts';
import { globalWeb, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import {
  acceptServiceSpec,
  type Mount,
  type NodeId,
  nodesWithCopy,
  type ServiceSpec,
  syncedStandbyOf,
  type VolumeCheck,
  type VolumeRecord,
} from '../../../model/index.ts';
import {
  dataRelocation,
  findVolumeRecord,
  RecordWrites,
  volumeCheckJob,
  volumeRecordProblems,
} from '../../volumes/records/index.ts';
import { planBackup } from '../backups/index.ts';
import {
  handoverProgress,
  operationCreation,
  phaseCompletion,
  planFailover,
  planImport,
  planManualFailover,
  planMove,
  snapshotHoldJob,
} from '../operations/index.ts';
import {
  findStandbyGroup,
  retirementJob,
  standbyComparisonJob,
  standbyImageJob,
  standbyReleaseJob,
  standbyReport,
  standbySyncJob,
  templatesOfStandby,
} from './index.ts';

/** Returns the assignment of a record, with the states of the standbys' copies. */
function standbyOf(record: VolumeRecord) {
  const [replaced] = nodesWithCopy(record, 'replaced');
  return { ...record.Standby, replaced, synced: syncedStandbyOf(record) && true };
}

const STANDBY = { 'ruche.volume.standby': '10s' };
const volume = (Source: string): Mount => ({ Type: 'volume', Source, Target: `/${Source}` });
const hostPath: Mount = { Type: 'bind', Source: '/srv/files', Target: '/files' };
const unused = () => expect.unreachable();
const syncs = standbySyncJob({ sync: unused });

function specOf(
  Name: string,
  Labels: Record<string, string>,
  Mounts: Mount[],
  Constraints: string[] = [],
): ServiceSpec {
  const TaskTemplate = { ContainerSpec: { Image: 'web:1', Mounts }, Placement: { Constraints } };
  return web(1, { Name, Labels, TaskTemplate });
}

/** Starts services on the only node. The first one has the volume `data`. */
function start(first = specOf('db', STANDBY, [volume('data')]), ...others: ServiceSpec[]) {
  const world = new World();
  const primary = world.addNode({ labels: { disk: 'ssd' } }).ID;
  const db = world.createService(first).ID;
  for (const spec of others) world.createService(spec);
  const context = () => ({ now: world.clock.now(), random: world.random });
  const check = (nodeId = primary, isPooled = (_name: string) => true) => {
    world.run(10);
    const job = volumeCheckJob({ check: unused, supersede: unused });
    const result =
      job.input(world.view, nodeId)?.current.map(({ Name }) => (isPooled(Name) ? { isPooled: true as const } : {})) ??
      [];
    const write = job.record(world.view, nodeId, { kind: 'succeeded', result }, context());
    if (write !== undefined) world.apply([write]);
    world.run(1);
  };
  check();
  const { ID } = findVolumeRecord(world.view, primary, 'data') ?? expect.unreachable();
  const record = () => world.view.get('volumeRecord', ID) ?? expect.unreachable();
  const addNode = (disk = 'ssd') => {
    const node = world.addNode({ labels: { disk } }).ID;
    world.run(20);
    return node;
  };
  /** Returns whether the outcome was stored. */
  const finishSync = (outcome: Parameters<typeof syncs.record>[2] = { kind: 'succeeded', result: { entries: [] } }) => {
    const write = syncs.record(world.view, ID, outcome, context());
    if (write !== undefined) world.apply([write]);
    return write !== undefined;
  };
  const holdersOn = (id: NodeId) => snapshotHoldJob(unused).input(world.view, id)?.holders.length ?? 0;
  const plan = () => syncs.input(world.view, ID);
  return { world, primary, db, context, check, record, addNode, finishSync, holdersOn, plan };
}

test('refuses the label where a standby could not have the data', () => {
  const accepting = (spec: ServiceSpec) => () => acceptServiceSpec(spec);
  const { TaskTemplate = {} } = specOf('db', {}, [volume('data')]);
  expect(accepting(globalWeb({ Labels: STANDBY, TaskTemplate }))).toThrow('standby does not work with a global');
  expect(accepting(specOf('db', STANDBY, []))).toThrow('standby needs a named, writable local volume');
  expect(accepting(specOf('db', { ...STANDBY, 'ruche.volume.rebuild': 'true' }, [volume('data')]))).toThrow(
    'from each other',
  );
  expect(accepting(specOf('db', STANDBY, [volume('data'), hostPath]))).toThrow('host path at /files');
  expect(
    accepting(specOf('db', { ...STANDBY, 'ruche.volume.ignore': '/files' }, [volume('data'), hostPath])),
  ).not.toThrow();
  expect(accepting(specOf('db', { 'ruche.volume.standby': '10ms' }, [volume('data')]))).toThrow('from 1s to 1h');
});

test('stores the state of the copy at once, and then at most once a minute while it changes', () => {
  const { world, record, addNode, finishSync } = start();
  addNode();
  const sync = (snapshotId: string) => {
    const entry = { recordId: record().ID, snapshotId, generation: 1, sequence: 1, confirmedAt: 0 };
    finishSync({ kind: 'succeeded', result: { entries: [entry] } });
    return record().KnownCopy?.Entry.snapshotId;
  };
  expect([sync('first'), sync('second')]).toEqual(['first', 'first']);
  world.run(61);
  expect(sync('third')).toBe('third');
  const stored = record().KnownCopy;
  world.run(61);
  sync('third');
  expect(record().KnownCopy).toEqual(stored);
});

describe('a node with a generation that the store has forgotten', () => {
  function fork() {
    const cluster = start();
    const { world, record, addNode, finishSync, context } = cluster;
    const standby = addNode();
    finishSync();
    const report = (check: VolumeCheck) => {
      const job = volumeCheckJob({ check: unused, supersede: unused });
      expect(job.input(world.view, standby)?.foreign).toMatchObject([{ ID: record().ID, State: 'new' }]);
      const write = job.record(world.view, standby, { kind: 'succeeded', result: [check] }, context());
      world.apply(write === undefined ? [] : [write]);
    };
    const relocate = (nodeId: NodeId) => {
      const relocated = [{ volume: { Name: 'data', Labels: {}, IsPooled: true as const }, record: record() }];
      world.apply([dataRelocation(world.view, { nodeId, relocated, slots: [] }, context())]);
    };
    const problems = () => volumeRecordProblems(world.view, undefined).map(({ Message }) => Message);
    return { ...cluster, standby, report, relocate, problems };
  }

  test('is reported, and gets neither a move nor a failover, even after it has ceased to be the standby', () => {
    const { world, db, standby, record, report, problems, addNode, finishSync, context } = fork();
    report({ generation: 2 });
    const target = world.node(standby);
    const group = findStandbyGroup(world.view, record()) ?? expect.unreachable();
    const failover = planFailover(world.view, group, target);
    expect(failover.rejection).toContain('has newer data');
    const successor = addNode();
    world.run(320);
    finishSync();
    expect(standbyOf(record())).toEqual({ NodeID: successor, synced: true });
    report({ generation: 2 });
    expect(problems()).toEqual([expect.stringMatching(/has newer data of volume data.*volume reset data --to/)]);
    const move = planMove(world.view, { service: world.service(db), slot: undefined, target });
    expect(() => operationCreation(world.view, 'op', move, context().now)).toThrow('has newer data');
  });

  test('keeps the next task from starting on the older data, until a user has chosen', () => {
    const { world, db, report } = fork();
    report({ generation: 2 });
    world.updateService(db, (spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: 1 } }));
    world.run(60);
    expect(world.running(db)).toEqual([]);
    report({ problem: 'missing' });
    world.run(30);
    expect(world.running(db)).toHaveLength(1);
  });

  test('also keeps a new service from starting, although its label names the node with the older data', () => {
    const { world, db, record, report } = fork();
    report({ generation: 2 });
    world.removeService(db);
    world.run(30);
    const { ID } = world.createService(
      specOf('renamed', { 'ruche.volume.nodes': record().Hostname }, [volume('data')]),
    );
    world.run(60);
    expect(world.running(ID)).toEqual([]);
    report({ problem: 'missing' });
    world.run(30);
    expect(world.running(ID)).toHaveLength(1);
  });

  test('keeps that generation to itself, also after its volume has been removed', () => {
    const { primary, record, report, relocate, problems } = fork();
    report({ generation: 3 });
    report({ problem: 'missing' });
    expect(problems()).toEqual([]);
    relocate(primary);
    expect(record().Generation).toBe(4);
  });

  test('is not confused with a former primary', () => {
    const { world, primary, standby, record, relocate, report, problems, context } = fork();
    relocate(standby);
    relocate(primary);
    const writes = new RecordWrites(world.view, context());
    writes.update(record(), {}, { kind: 'marked' });
    world.apply(writes.transactions());
    report({ generation: 2 });
    expect(problems()).toEqual([]);
  });
});

test('chooses one node on which all services of the group could run', () => {
  const together = { 'ruche.placement.with': 'db,files,proxy' };
  const { world, primary, record, addNode, plan } = start(
    specOf('db', { ...STANDBY, ...together }, [volume('data')]),
    specOf('files', { 'ruche.volume.snapshots': '48h', ...together }, [volume('uploads')]),
    specOf('proxy', together, [], ['node.labels.disk==ssd']),
  );
  const unfit = addNode('hdd');
  expect(record().Standby).toEqual({ Obstacle: expect.stringContaining('no other node') });
  const standby = addNode();
  expect(findVolumeRecord(world.view, primary, 'uploads')?.Standby).toEqual({ NodeID: standby });
  expect(plan()).toMatchObject({
    from: primary,
    to: standby,
    volumes: [{ name: 'data' }, { name: 'uploads' }],
    snapshots: { retentionMs: 48 * 3_600_000 },
  });
  const servicesOf = (id: NodeId) => new Set(templatesOfStandby(world.view, id).map(({ ServiceName }) => ServiceName));
  expect([servicesOf(standby), servicesOf(unfit)]).toEqual([new Set(['db', 'files', 'proxy']), new Set()]);
});

test('stops the syncs and says why if a companion has data outside the pool', () => {
  const { world, primary, check, record, addNode, finishSync, plan } = start();
  const standby = addNode();
  finishSync();
  world.createService(specOf('files', { 'ruche.placement.with': 'db' }, [volume('uploads')]));
  check(primary, (name) => name === 'data');
  world.run(20);
  expect(record().Standby).toEqual({ NodeID: standby, Obstacle: expect.stringContaining('volume uploads is not in') });
  expect(plan()).toBeUndefined();
});

test('writes to the store only after the first copy, and when syncs begin or cease to fail', () => {
  const { record, addNode, finishSync, plan } = start();
  const standby = addNode();
  const before = plan();
  const fail = (failures: number) => finishSync({ kind: 'failed', error: new Error(`full ${failures}`), failures });
  expect([finishSync(), finishSync(), ...[1, 2, 3, 4].map(fail)]).toEqual([true, false, false, false, true, false]);
  expect(standbyOf(record())).toEqual({ NodeID: standby, synced: true, PassError: 'full 3' });
  expect(plan()).toEqual(before);
  finishSync();
  expect(standbyOf(record())).toEqual({ NodeID: standby, synced: true });
});

test('starts a sync at every interval, and rests after a long one', () => {
  const { world, record, addNode } = start();
  addNode();
  const dueAfter = (endedAt: number) => syncs.dueAt(world.view, record().ID, endedAt) ?? expect.unreachable();
  const startedAt = dueAfter(world.clock.now());
  expect([100, 7_000, 9_000].map((ms) => dueAfter(startedAt + ms) - startedAt)).toEqual([10_000, 10_000, 20_000]);
});

test('replaces a standby five minutes after it fails, and keeps its copy until the next one is complete', () => {
  const { world, record, addNode, finishSync, holdersOn } = start();
  const [first, second] = [addNode(), addNode()];
  finishSync();
  world.setAvailability(first, 'drain');
  world.run(200);
  world.setAvailability(first, 'active');
  world.run(200);
  expect(standbyOf(record())).toEqual({ NodeID: first, synced: true });
  world.setAvailability(first, 'drain');
  world.run(340);
  expect(standbyOf(record())).toEqual({ NodeID: second, replaced: first });
  expect(holdersOn(first)).toBe(1);
  finishSync();
  expect([holdersOn(first), holdersOn(second)]).toEqual([0, 1]);
});

test('nothing takes the copy away while the primary is down', () => {
  const { world, primary, db, record, addNode, finishSync } = start();
  const [standby] = [addNode(), addNode()];
  finishSync();
  world.loseNode(primary);
  world.setAvailability(standby, 'pause');
  world.run(400);
  world.removeService(db);
  world.run(30);
  expect(standbyOf(record())).toMatchObject({ NodeID: standby, synced: true });
});

describe('a standby whose label is removed', () => {
  function removeLabel() {
    const cluster = start();
    const { world, db, record, addNode, finishSync, context } = cluster;
    const standby = addNode();
    finishSync();
    const job = standbyReleaseJob({ prove: unused }, { check: unused });
    expect(job.input(world.view, record().ID)).toBeUndefined();
    world.updateService(db, (spec) => ({ ...spec, Labels: { 'ruche.volume.snapshots': '24h' } }));
    world.run(30);
    const compare = (result: VolumeCheck) => {
      expect(job.input(world.view, record().ID)).toMatchObject({ standby });
      world.apply([
        job.record(world.view, record().ID, { kind: 'succeeded', result }, context()) ?? expect.unreachable(),
      ]);
      world.run(30);
    };
    return { ...cluster, standby, compare };
  }

  test('gets no further sync, and ends once the primary has proven its data', () => {
    const { primary, standby, record, holdersOn, plan, compare } = removeLabel();
    expect([plan(), holdersOn(standby)]).toEqual([undefined, 1]);
    compare({});
    expect([record().Standby, holdersOn(primary), holdersOn(standby)]).toEqual([undefined, 0, 0]);
  });

  test('keeps its copy if the primary has gone back in time', () => {
    const { world, standby, record, compare } = removeLabel();
    compare({ problem: 'diverged' });
    expect(syncedStandbyOf(record())).toBe(standby);
    expect(volumeRecordProblems(world.view, undefined)[0]?.Message).toContain('--accept-data-loss');
  });
});

test('a volume keeps its copy when its service is removed, and the next service continues with that standby', () => {
  const { world, db, record, addNode, finishSync, holdersOn, plan } = start();
  const [standby] = [addNode(), addNode(), addNode()];
  finishSync();
  world.removeService(db);
  world.run(30);
  expect([standbyOf(record()), plan(), holdersOn(standby)]).toEqual([{ NodeID: standby, synced: true }, undefined, 1]);
  world.createService(specOf('db', STANDBY, [volume('data')]));
  world.run(30);
  expect(plan()?.to).toBe(standby);
});

test('a standby without a copy ends with its service', () => {
  const { world, db, record, addNode } = start();
  addNode();
  world.removeService(db);
  world.run(30);
  expect(record().Standby).toBeUndefined();
});

test('the nodes exchange their roles when the data goes to the standby', () => {
  const { world, primary, context, record, addNode, finishSync } = start();
  const nodeId = addNode();
  finishSync();
  const relocated = [{ volume: { Name: 'data', Labels: {}, IsPooled: true as const }, record: record() }];
  world.apply([dataRelocation(world.view, { nodeId, relocated, slots: [] }, context())]);
  expect(record().Standby).toEqual({ NodeID: primary });
});

test('a report trusts the age of a copy only in the current generation', () => {
  const { world, record, addNode } = start();
  addNode();
  const group = findStandbyGroup(world.view, record()) ?? expect.unreachable();
  const entry = { recordId: record().ID, snapshotId: 's1', generation: 1, sequence: 1, confirmedAt: 100_000 };
  const stateAt = (now: number, change = {}, at?: number) =>
    standbyReport(group, { sequence: 1, entries: [{ ...entry, ...change }], snapshotIds: [] }, now, at).state;
  expect([stateAt(160_000), stateAt(160_001), stateAt(900_000, {}, 110_000)]).toEqual(['current', 'behind', 'current']);
  expect([stateAt(50_000), stateAt(100_000, { generation: 2 })]).toEqual(['mismatched', 'mismatched']);
  expect(stateAt(100_000, { recordId: 'other' })).toBe('incomplete');
  expect(standbyReport(group, undefined, 0).state).toBe('unreachable');
});

const LEASED = { ...STANDBY, 'ruche.unreachable.action': 'stop' };

/** Starts a database whose standby has a copy. */
function startProtected(spec = specOf('db', LEASED, [volume('data')]), ...others: ServiceSpec[]) {
  const started = start(spec, ...others);
  const { world, context } = started;
  const standby = started.addNode();
  started.finishSync();
  const operations = () => [...world.view.list('volumeOperation')];
  /** Lets all I/O of the operations succeed. */
  const work = (seconds: number) => {
    const result = { Receipts: ['1-1'], CopiedAt: world.clock.now() };
    for (let second = 0; second < seconds; second++) {
      world.run(1);
      for (const { ID } of operations()) {
        const isDue = (operationJob.dueAt(world.view, ID, undefined) ?? Number.POSITIVE_INFINITY) <= world.clock.now();
        const write = isDue && operationJob.record(world.view, ID, { kind: 'succeeded', result }, context());
        if (write) world.apply([write]);
      }
    }
  };
  return { ...started, standby, operations, work };
}

test('fails over when the lease has ended, and the nodes exchange their roles', () => {
  const { world, primary, standby, db, record, operations, work } = startProtected();
  world.setState(primary, 'down');
  work(34);
  expect(operations()).toEqual([]);
  work(20);
  expect(record()).toMatchObject({ NodeID: standby, Generation: 2 });
  expect(nodesWithCopy(record(), 'outdated')).toEqual([primary]);
  expect(record().Standby?.NodeID).toBe(primary);
  const running = [...world.view.tasksOfService(db)].filter(({ DesiredState }) => DesiredState === 'running');
  expect(running).toMatchObject([{ NodeID: standby }]);
});

test.each(['removed', 'deployed again', 'deployed again without the label', 'stripped of the label'])(
  'the copy can be promoted after its service was %s during the outage',
  (change) => {
    const { world, primary, standby, db, record, context, work } = startProtected(
      specOf('db', STANDBY, [volume('data')]),
    );
    world.setState(primary, 'down');
    const withoutLabel = specOf('db', { 'ruche.volume.affinity': 'require' }, [volume('data')]);
    if (change === 'stripped of the label')
      world.updateService(db, (spec) => ({ ...spec, Labels: withoutLabel.Labels ?? {} }));
    else world.removeService(db);
    work(40);
    if (change === 'deployed again') world.createService(specOf('db', STANDBY, [volume('data')]));
    if (change === 'deployed again without the label') world.createService(withoutLabel);
    work(40);

    const [service] = world.view.list('service');
    const subject = service === undefined ? { record: record() } : { service, slot: undefined };
    const plan = planManualFailover(world.view, { ...subject, target: world.node(standby) }, context().now);
    world.apply([operationCreation(world.view, 'promotion', plan, context().now)]);
    work(30);
    expect(record()).toMatchObject({ NodeID: standby, Generation: 2 });
    if (service !== undefined) expect(world.live(service.ID)).toMatchObject([{ NodeID: standby }]);
  },
);

test('a scheduled job that has yet to create its volume prevents neither a failover nor a backup', () => {
  const { world, primary, operations, work } = startProtected();
  const Labels = { ...LEASED, 'ruche.cron.schedule': '0 3 1 1 *', 'ruche.placement.with': 'db' };
  const job = world.createService({ ...specOf('nightly', Labels, [volume('out')]), Mode: { ReplicatedJob: {} } });
  work(5);
  expect(planBackup(world.view, world.service(job.ID), false)).toEqual({ targets: [], errors: [] });
  world.setState(primary, 'down');
  work(40);
  expect(operations()).toHaveLength(1);
});

const idleSpec = (name: string): ServiceSpec => ({
  ...specOf('tool', { ...LEASED, 'ruche.placement.with': 'db' }, [volume(name)]),
  Mode: { Replicated: { Replicas: 0 } },
});

test('a service without replicas that has yet to create its volume does not prevent a failover', () => {
  const { world, primary, operations, work } = startProtected();
  world.createService(idleSpec('out'));
  work(5);
  world.setState(primary, 'down');
  work(40);
  expect(operations()).toHaveLength(1);
});

test('a service that returns without a task claims its volume', () => {
  const { world, work } = startProtected();
  const { ID } = world.createService({ ...idleSpec('out'), Mode: { Replicated: { Replicas: 1 } } });
  work(5);
  world.removeService(ID);
  work(15);
  const record = () => [...world.view.list('volumeRecord')].find(({ Name }) => Name === 'out');
  expect(record()?.Claims).toEqual([]);
  const returned = world.createService(idleSpec('out'));
  work(5);
  expect(record()?.Claims).toEqual([{ ServiceID: returned.ID, Slot: 1 }]);
});

test('never fails over from a node that has lost only its daemon', () => {
  const { world, primary, record, operations } = startProtected();
  world.setState(primary, 'down', { By: primary, LostCount: 1, HasLostDaemon: true });
  world.run(40);
  world.clock.advance(25 * 3_600_000);
  world.run(5);
  expect(operations()).toEqual([]);
  expect(record().Standby?.Failover).toMatchObject({ Refusal: expect.stringContaining('only its daemon') });
});

test.each([
  ['has no lease', specOf('db', STANDBY, [volume('data')]), 'needs three managers'],
  [
    'reads a volume without a copy',
    specOf('db', LEASED, [volume('data'), { ...volume('fonts'), ReadOnly: true }]),
    'no copy of volume fonts',
  ],
])('refuses the failover of a service that %s', (_case, spec, reason) => {
  const { world, primary, record, operations, work } = startProtected(spec);
  world.setState(primary, 'down');
  work(40);
  expect(operations()).toEqual([]);
  expect(record().Standby?.Failover).toMatchObject({ Refusal: expect.stringContaining(reason) });
});

test('a failover waits for its standby', () => {
  const { world, primary, standby, record, work } = startProtected();
  for (const node of [primary, standby]) world.setState(node, 'down');
  work(60);
  expect(record().NodeID).toBe(primary);
  world.setState(standby, 'ready');
  work(10);
  expect(record().NodeID).toBe(standby);
});

test.each(['staging', 'stopping', 'swapping'])('the data stays on a primary that returns during %s', (phase) => {
  const { world, primary, record, operations, work } = startProtected();
  world.setState(primary, 'down');
  world.run(36);
  while (operations()[0]?.Status.Phase !== phase) work(1);
  world.setState(primary, 'ready');
  work(20);
  expect(operations()).toMatchObject([
    { Status: { Phase: 'failed', Error: expect.stringContaining('is back online') } },
  ]);
  expect(record()).toMatchObject({ NodeID: primary, Generation: 1, Copies: [{ State: 'synced' }] });
});

test('a drain moves the data to the standby', () => {
  const { world, primary, standby, record, operations, work } = startProtected();
  world.setAvailability(primary, 'drain');
  work(20);
  expect(operations()).toMatchObject([{ Spec: { Source: { Kind: 'node', UsesStandby: true } } }]);
  expect(record().NodeID).toBe(standby);
});

test('a drain moves the data back immediately after a move whose task has failed on arrival', () => {
  const { world, primary, standby, record, operations, finishSync, work } = startProtected();
  world.agents.setBehavior('web:1', { missing: true });
  world.setAvailability(primary, 'drain');
  work(25);
  expect([operations()[0]?.Status.Phase, record().NodeID]).toEqual(['failed', standby]);
  world.agents.setBehavior('web:1', {});
  world.setAvailability(primary, 'active');
  work(20);
  finishSync();
  world.setAvailability(standby, 'drain');
  work(10);
  expect(record().NodeID).toBe(primary);
});

const runningOn = (world: World, nodeId: NodeId) =>
  [...world.view.tasksOfNode(nodeId)].filter(({ Status }) => Status.State === 'running').length;

test('a drain leaves the whole group running until the first sync has arrived, and stops other tasks immediately', () => {
  const follower = specOf('proxy', { 'ruche.placement.with': 'db' }, []);
  const { world, primary, standby, work } = startProtected(undefined, follower, specOf('other', {}, []));
  world.setAvailability(primary, 'drain');
  world.run(120);
  expect([runningOn(world, primary), runningOn(world, standby)]).toEqual([2, 1]);
  work(10);
  expect([runningOn(world, primary), runningOn(world, standby)]).toEqual([0, 3]);
});

test.each(['before', 'during'])('a drain stops a group whose standby fails %s the move', (when) => {
  const { world, primary, standby, record, work } = startProtected();
  world.setAvailability(primary, 'drain');
  if (when === 'during') world.run(5);
  world.setState(standby, 'down');
  work(5);
  expect([runningOn(world, primary), record().NodeID]).toEqual([0, primary]);
});

test('a drain also moves a member that only one side names', () => {
  const follower = specOf('db', { ...LEASED, 'ruche.placement.with': 'app' }, [volume('data')]);
  const { world, primary, standby, work } = startProtected(follower, specOf('app', LEASED, [volume('files')]));
  world.setAvailability(primary, 'drain');
  work(20);
  expect([...world.view.list('volumeRecord')].map(({ NodeID }) => NodeID)).toEqual([standby, standby]);
});

test('refuses the failover of a service that follows one without data', () => {
  const follower = specOf('db', { ...LEASED, 'ruche.placement.with': 'app' }, [volume('data')]);
  const { world, primary, record, work } = startProtected(
    follower,
    specOf('app', { 'ruche.unreachable.action': 'stop' }, []),
  );
  world.setState(primary, 'down');
  work(40);
  expect(record().Standby?.Failover).toMatchObject({ Refusal: expect.stringContaining('app would not follow') });
});

test('a restore is complete only when the standby has its data', () => {
  const { world, context, check, finishSync, operations, work } = startProtected();
  const plan = planImport(world.view, { name: 'data', node: undefined, stack: undefined });
  world.apply([operationCreation(world.view, 'op', plan, context().now)]);
  world.apply([phaseCompletion(world.view, operations()[0] ?? expect.unreachable(), {}, context().now)]);
  work(60);
  check();
  expect(operations()[0]?.Status.Phase).toBe('starting');
  finishSync();
  work(1);
  expect(operations()[0]?.Status.Phase).toBe('complete');
});

function announceShutdown(world: World, id: NodeId): void {
  world.changeNode(id, (node) => {
    const Internal = { ...node.Description?.Internal, IsShuttingDown: true as const };
    return { ...node, Description: { ...node.Description, Internal } };
  });
}

test('a host that shuts down waits until its data has moved, and the members without data have stopped', () => {
  const follower = specOf('proxy', { 'ruche.unreachable.action': 'stop', 'ruche.placement.with': 'db' }, []);
  const { world, primary, standby, record, work } = startProtected(undefined, follower);
  announceShutdown(world, primary);
  work(1);
  for (let second = 0; second < 60 && handoverProgress(world.view, primary).state === 'moving'; second++) work(1);
  expect([handoverProgress(world.view, primary).state, record().NodeID]).toEqual(['done', standby]);
  world.agents.powerOff(primary);
  world.setState(primary, 'down', { By: standby, LostCount: 1, HasLostDaemon: true });
  work(10);
  const running = [...world.view.list('task')].filter(({ Status }) => Status.State === 'running');
  expect(running.map(({ NodeID }) => NodeID)).toEqual([standby, standby]);
});

test('nothing moves to a standby that is shutting down too, and no failover follows', () => {
  const { world, primary, standby, record, operations, work } = startProtected();
  for (const id of [standby, primary]) announceShutdown(world, id);
  work(5);
  const message = expect.stringContaining('is shutting down');
  expect(handoverProgress(world.view, primary)).toEqual({ state: 'blocked', message });
  expect(handoverProgress(world.view, standby).state).toBe('done');
  world.setState(primary, 'down', { By: standby, LostCount: 1, HasLostDaemon: true });
  work(40);
  expect(operations()).toEqual([]);
  expect(record().Standby?.Failover).toMatchObject({ Refusal: expect.stringContaining('its host has shut down') });
});

test('a former primary keeps its volume until the new generation has a copy, and then a snapshot for seven days', () => {
  const { world, primary, context, check, record, finishSync, work } = startProtected();
  const job = retirementJob(unused);
  const next = () => job.input(world.view, record().ID);
  world.setState(primary, 'down');
  work(55);
  world.setState(primary, 'ready');
  work(5);
  expect(next()).toBeUndefined();
  finishSync();
  expect(next()).toBeUndefined();
  check(primary);
  expect(next()).toMatchObject({ nodeId: primary, snapshots: { retentionMs: 7 * 24 * 3_600_000 } });
  world.apply([job.record(world.view, record().ID, { kind: 'succeeded', result: undefined }, context()) ?? unused()]);
  expect(next()).toBeUndefined();
});

test('replaces a standby that cannot start the tasks, but never with one that has failed in the same way', () => {
  const { world, standby, context, record, addNode } = startProtected();
  const other = addNode();
  const failToPrepare = () => {
    const outcome = { kind: 'failed', error: new Error('no such path'), failures: 3 } as const;
    const job = standbyImageJob({ prepare: unused });
    world.apply([job.record(world.view, record().ID, outcome, context()) ?? unused()]);
    world.run(340);
  };
  failToPrepare();
  expect(standbyOf(record())).toEqual({ NodeID: other, replaced: standby, RejectedNodeIDs: [standby] });
  failToPrepare();
  expect(record().Standby).toMatchObject({ NodeID: other, StartError: 'no such path' });
});

test('compares a copy at once and then daily, but not while its primary is down', () => {
  const { world, primary, standby, context, record } = startProtected();
  const job = standbyComparisonJob({ compare: unused });
  const { ID } = record();
  expect(job.input(world.view, ID)).toEqual({ from: primary, to: standby, recordIds: [ID] });
  expect(job.dueAt(world.view, ID, undefined)).toBe(0);

  const failure = { kind: 'failed', error: new Error('the pool is full'), failures: 3 } as const;
  world.apply([job.record(world.view, ID, failure, context()) ?? unused()]);
  world.run(20);
  expect(record().Standby?.ComparisonError).toBe('the pool is full');
  const finishedAt = world.clock.now();
  world.apply([job.record(world.view, ID, { kind: 'succeeded', result: undefined }, context()) ?? unused()]);
  world.run(20);
  expect(record().Standby?.ComparisonError).toBeUndefined();
  expect(job.dueAt(world.view, ID, undefined)).toBe(finishedAt + 24 * 3_600_000);

  world.setState(primary, 'down');
  expect(job.input(world.view, ID)).toBeUndefined();
});

test('a standby that the constraints exclude gets no further sync, and is given up at once', () => {
  const { world, record, addNode, finishSync, plan } = start(
    specOf('db', STANDBY, [volume('data')], ['node.labels.disk==ssd']),
  );
  const exclude = (id: NodeId) => world.changeNode(id, (node) => ({ ...node, Spec: { ...node.Spec, Labels: {} } }));
  const first = addNode();
  finishSync();
  const second = addNode();
  expect(plan()?.to).toBe(first);

  exclude(first);
  expect(plan()).toBeUndefined();
  world.run(20);
  expect(standbyOf(record())).toEqual({ NodeID: second, replaced: first });
  finishSync();

  exclude(second);
  world.run(20);
  expect(record().Standby).toEqual({ Obstacle: expect.stringContaining('meets their constraints') });
  expect(templatesOfStandby(world.view, second)).toEqual([]);
});

test('a standby that has left the cluster is replaced without the delay', () => {
  const { world, record, addNode } = start();
  const first = addNode();
  const second = addNode();
  world.changeNode(first, (node) => ({ ...node, Internal: { ...node.Internal, HasLeft: true } }));
  world.loseNode(first);
  world.run(20);
  expect(record().Standby?.NodeID).toBe(second);
});
