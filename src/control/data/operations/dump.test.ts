// @slow

import { expect, test } from 'vitest';
import { operationJob } from '../../../../test/support/control/operation-job.ts';
import { job, StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import { trashedCopy } from '../../../../test/support/trashed-copy.ts';
import {
  type BackupSnapshot,
  chooseFromTrash,
  DATABASE_DIRECTORY_LABEL,
  DATABASE_SERVER_LABEL,
  DEFAULT_RETENTION,
  keptCopyId,
  keptVolumeName,
  type Node,
  unmarkedNodesOf,
  type VolumeOperation,
} from '../../../model/index.ts';
import type { Transaction } from '../../../store/index.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { holdCreation, START_TIMEOUT_MS } from '../../volumes/holds/index.ts';
import { dataRelocation, describeRecordProblem, findOperation, volumeCheckJob } from '../../volumes/records/index.ts';
import { backupJob, repositoryUpdate } from '../backups/index.ts';
import { loadStart, operationCancellation, operationCreation, planRestore } from './index.ts';

const noIo = () => Promise.reject(new Error('these tests supply the outcomes'));
const web = service('web', 'web:1');

function database(key = 'db', volumes = ['shop_data']) {
  const Labels = {
    'ruche.volume.affinity': 'require',
    'ruche.backup.schedule': '@daily',
    'ruche.backup.restore-command': 'load',
  };
  const Mounts = volumes.map((Source) => ({ Type: 'volume', Source, Target: `/${Source}` }) as const);
  return service(key, 'db:1', { Labels, container: { Mounts } });
}

function postgres(container: object = {}) {
  const Labels = { [DATABASE_SERVER_LABEL]: 'PostgreSQL 18', [DATABASE_DIRECTORY_LABEL]: '/data' };
  const Mounts = [{ Type: 'volume', Source: 'shop_data', Target: '/data' } as const];
  return service('db', 'db:1', { Labels, container: { Mounts, ...container } });
}

function deploy(db = database()) {
  const world = new StackWorld();
  world.deploy([db, web]);
  const context = () => ({ now: world.clock.now(), random: world.random });
  const apply = (transaction: Transaction | undefined) => world.apply(transaction ? [transaction] : []);
  const settings = { Spec: { Location: '/backups', Retention: DEFAULT_RETENTION }, Credentials: { Password: 'x' } };
  apply(repositoryUpdate(world.view, settings, world.clock.now()));
  const records = () => [...world.view.list('volumeRecord')];
  const home = world.node(world.assignedTask(world.named('db').ID).NodeID);
  const snapshot: BackupSnapshot = {
    ...{ ID: 'abc', Time: '', Kind: 'dump', ClusterID: '', NodeID: home.ID, Hostname: '', Path: '/dump', SizeBytes: 1 },
    ...{ Stack: 'shop', Service: 'shop_db', Slot: 1, VolumeIDs: records().map(({ ID }) => ID) },
  };
  const plan = (node?: Node, volumes?: string[]) =>
    planRestore(world.view, { snapshots: [snapshot], node, name: undefined, volumes });
  const stored = () => findOperation(world.view, 'r') ?? expect.unreachable();
  return {
    world,
    home,
    other: world.addNode(),
    apply,
    records,
    snapshot,
    plan,
    stored,
    begin: (node?: Node) => apply(operationCreation(world.view, 'r', plan(node), world.clock.now())),
    cancel: (isForced = false) => apply(operationCancellation(world.view, stored(), isForced, context())),
    fail: () =>
      apply(
        operationJob.record(world.view, 'r', { kind: 'failed', error: new Error('broken'), failures: 1 }, context()),
      ),
    nodesOf: (key: string) => world.running(world.named(key).ID).map(({ NodeID }) => NodeID),
    /** Lets each step succeed when it is due, with a new leader each time. */
    reach(phase: VolumeOperation['Status']['Phase'], KeptVolumes = [keptVolumeName('shop_data', 'r')]) {
      const result = { Receipts: ['1-1'], KeptVolumes };
      for (let round = 0; round < 20 && stored().Status.Phase !== phase; round++) {
        const isDue = (operationJob.dueAt(world.view, 'r', undefined) ?? Number.NaN) <= world.clock.now();
        if (isDue) apply(operationJob.record(world.view, 'r', { kind: 'succeeded', result }, context()));
        world.run(15);
        world.changeLeader();
      }
      expect(stored().Status.Phase).toBe(phase);
    },
  };
}

test('runs only the database until the dump is loaded, and holds jobs, backups and deployments', () => {
  const { world, home, begin, reach, nodesOf } = deploy();
  world.createService(
    service('report', 'web:1', { Mode: { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 1 } } }).Spec ?? {},
  );
  world.createService(job('once', 'web:1').Spec ?? {});
  world.run(10);
  expect(nodesOf('report')).toHaveLength(1);
  begin();
  reach('loading');
  world.createService(job('migrate', 'web:1').Spec ?? {});
  world.run(60);
  const keys = ['db', 'web', 'report', 'migrate'];
  expect(keys.map(nodesOf)).toEqual([[home.ID], [], [], []]);
  expect(world.live(world.named('migrate').ID)[0]?.Status.Err).toContain('waiting for restore r');
  const backupInput = () => backupJob({ backUp: noIo }).input(world.view, world.named('db').ID);
  expect(backupInput()).toBeUndefined();
  expect(() => world.start([database()])).toThrow('data is being restored');
  const [loader] = world.running(world.named('db').ID);
  reach('complete');
  expect(keys.flatMap(nodesOf)).toHaveLength(4);
  expect(world.running(world.named('db').ID)[0]?.ID).not.toBe(loader?.ID);
  expect(backupInput()).toBeDefined();
  // Its restart policy forbids a second attempt.
  expect(nodesOf('once')).toEqual([]);
});

test('loads a dump while another operation holds the stack', () => {
  const { world, apply, begin, reach, nodesOf } = deploy();
  const hold = holdCreation(world.view, 'other', { Slots: [], Stack: 'shop', Reason: 'a test' }, world.clock.now());
  apply({ preconditions: [], changes: [hold] });
  world.run(30);
  begin();
  reach('complete');
  expect(['db', 'web'].flatMap(nodesOf)).toEqual([]);
});

test.each([
  ['a recognized database is ready', postgres(), true],
  ['a recognized database without a check is stable', postgres({ Healthcheck: { Test: ['NONE'] } }), false],
  ['any other service is stable', database(), false],
])('releases the clients when %s', (_title, db, isEarly) => {
  const { world, apply, begin, reach, stored } = deploy(db);
  begin();
  reach('restarting');
  const context = { now: world.clock.now(), random: world.random };
  apply(operationJob.record(world.view, 'r', { kind: 'succeeded', result: {} }, context));
  expect(stored().Status.Phase).toBe('resuming');
  while (world.running(world.named('db').ID).length === 0) world.run(1);
  expect(operationJob.dueAt(world.view, 'r', undefined) === 0).toBe(isEarly);
});

test.each([
  ['its own stack', 'shop', 'own'],
  ['another stack', 'blog', 'foreign'],
])('passes the origin of a dump from %s to the built-in command', (_title, Stack, origin) => {
  const { world, snapshot } = deploy(postgres());
  const snapshots = [{ ...snapshot, Stack, Service: `${Stack}_db` }];
  const { spec } = planRestore(world.view, { snapshots, node: undefined, name: undefined, stack: 'shop' });
  expect(spec.Source).toHaveProperty('Command', `ruche_postgresql load /data ${origin}`);
});

test('never runs the command twice', () => {
  const { world, apply, begin, reach } = deploy();
  begin();
  reach('loading');
  apply(loadStart(world.view, 'r'));
  expect(() => loadStart(world.view, 'r')).toThrow('interrupted');
});

test.each(['initializing', 'loading', 'restarting', 'resuming'] as const)(
  'returns to the previous node and its copy if it is canceled while %s',
  (phase) => {
    const { world, home, other, begin, reach, cancel, nodesOf, records } = deploy();
    const [{ ID, Generation, Claims } = expect.unreachable()] = records();
    begin(other);
    reach(phase);
    expect(volumeCheckJob({ check: noIo, supersede: noIo }).input(world.view, home.ID)).toBeUndefined();
    cancel();
    reach('failed');
    expect(records()).toMatchObject([{ ID, Generation, Claims, NodeID: home.ID, State: 'marked' }]);
    expect(records().flatMap(unmarkedNodesOf)).toEqual([]);
    expect([nodesOf('db'), nodesOf('web').length]).toEqual([[home.ID], 1]);
  },
);

test.each([
  ['had data', [keptVolumeName('shop_data', 'r')], 'unmarked'],
  ['was empty, and has been removed', [], 'new'],
])('after a failure, the record of a volume that %s lets the task start', (_title, kept, State) => {
  const { world, apply, begin, reach, fail, stored, records } = deploy();
  for (const record of records()) apply(putIfUnchanged('volumeRecord', { ...record, State: 'marked' }));
  begin();
  reach('loading', kept);
  fail();
  world.run(15);
  const context = { now: world.clock.now(), random: world.random };
  apply(operationJob.record(world.view, 'r', { kind: 'succeeded', result: {} }, context));
  expect([stored().Status.Phase, ...records().map((record) => record.State)]).toEqual(['failed', State]);
});

test('waits for lost data again after a failure, instead of starting empty', () => {
  const { world, home, other, begin, reach, fail, nodesOf } = deploy();
  world.loseNode(home.ID);
  world.removeNode(home.ID);
  world.run(30);
  begin(other);
  reach('loading');
  fail();
  reach('failed');
  world.run(600);
  expect(nodesOf('db')).toEqual([]);
});

test.each<[string, (world: StackWorld) => void]>([
  ['the task has ended', (world) => world.agents.exit(world.assignedTask(world.named('db').ID), 1)],
  ['was not ready within', (world) => world.run(START_TIMEOUT_MS / 1_000)],
  ['changed or removed', (world) => world.removeService(world.named('db').ID)],
])('reverts with the reason "%s"', (reason, disturb) => {
  const { world, begin, reach, stored } = deploy();
  if (reason.includes('ready')) world.agents.setBehavior('db:1', { startMs: 2 * START_TIMEOUT_MS });
  begin();
  reach('initializing');
  disturb(world);
  world.run(10);
  reach('reverting');
  expect(stored().Status.Failure).toContain(reason);
});

test('expects a mark that the node lacks if a reversal is abandoned, so that no task uses half of a dump', () => {
  const { world, home, begin, reach, fail, cancel, records } = deploy();
  begin();
  reach('loading');
  world.loseNode(home.ID);
  reach('reverting');
  fail();
  expect(cancel).toThrow('--yes');
  cancel(true);
  expect([records(), world.view.count('volumeHold')]).toMatchObject([[{ Generation: 3, State: 'marked' }], 0]);
});

test.each([1, 2])('leads to the data that was in use last if restore number %i is abandoned', (count) => {
  const { world, home, apply, plan, begin, reach, fail, cancel, records, stored } = deploy();
  const record = () => records()[0] ?? expect.unreachable();
  const trash: BackupSnapshot[] = [];
  const setAside = () => trash.push(trashedCopy(record().ID, record().Generation, 'replaced', 'node1', trash.length));
  if (count === 2) {
    setAside();
    const relocated = plan().spec.Volumes.map(({ Volume }) => ({ volume: Volume, record: record(), branch: {} }));
    const context = { now: world.clock.now(), random: world.random };
    apply(dataRelocation(world.view, { nodeId: home.ID, relocated, slots: [] }, context));
  }
  setAside();
  begin();
  reach('loading');
  world.loseNode(home.ID);
  reach('reverting');
  fail();
  cancel(true);
  expect(record().Branches).toHaveLength(count);
  expect(chooseFromTrash(trash, records())).toBe(trash.at(-1));

  const Status = { ...stored().Status, KeptVolumes: [keptVolumeName('shop_data', 'r')] };
  apply({ preconditions: [], changes: [{ kind: 'put', table: 'volumeOperation', object: { ...stored(), Status } }] });
  expect(describeRecordProblem(world.view, { ...record(), Problem: 'replaced' })).toContain(
    `from the trash: ruche volume restore --snapshot ${keptCopyId('shop_data', 'r').slice(0, 8)}`,
  );
});

test('reaches a service that was renamed since the backup', () => {
  const { world, plan } = deploy();
  world.deploy([database('postgres'), web]);
  expect(plan().spec.Source).toHaveProperty('ServiceID', world.named('postgres').ID);
});

test('empties one of several volumes only if the user names it', () => {
  const { plan } = deploy(database('db', ['shop_data', 'shop_uploads']));
  expect(plan).toThrow('--volume');
  expect(() => plan(undefined, ['blog_data'])).toThrow('does not write to');
  expect(plan(undefined, ['shop_data']).spec.Volumes).toMatchObject([{ Volume: { Name: 'shop_data' } }]);
});
