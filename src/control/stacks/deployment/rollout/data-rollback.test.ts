// @slow

import { expect, test } from 'vitest';
import { operationJob } from '../../../../../test/support/control/operation-job.ts';
import { SiteWorld } from '../../../../../test/support/control/site-world.ts';
import { job, Labels, placeholder, service } from '../../../../../test/support/control/stack-world.ts';
import { trashedCopy } from '../../../../../test/support/trashed-copy.ts';
import {
  DEFAULT_RETENTION,
  httpRoutes,
  MAX_OPERATION_VOLUMES,
  type ServiceSpec,
  type TaskId,
} from '../../../../model/index.ts';
import { errorProblems } from '../../../../status/outages.ts';
import { backupStateOf, repositoryUpdate } from '../../../data/backups/index.ts';
import { planDataRollback, snapshotHoldJob } from '../../../data/operations/index.ts';
import { known } from '../../../runtime/fact.ts';
import type { LeaderJob } from '../../../runtime/leader-job.ts';
import { putIfUnchanged } from '../../../runtime/writes.ts';
import { listOperations } from '../../../volumes/records/index.ts';
import { dataRollbackTarget, releaseSnapshotJob } from './release-snapshots.ts';

const container = {
  Mounts: [{ Type: 'volume', Source: 'shop_data', Target: '/data', VolumeOptions: { Labels } }],
} as const;
const db = (image: string, spec: ServiceSpec = {}) =>
  service('db', image, { container, Labels: { 'ruche.volume.snapshots': '1h' }, ...spec });
const web = (image: string) =>
  service('web', image, {
    after: { db: 'healthy' },
    Mode: { Replicated: { Replicas: 3 } },
    UpdateConfig: { Order: 'start-first', Parallelism: 1 },
  });
const snapshotJob = releaseSnapshotJob(() => expect.unreachable());
const holdJob = snapshotHoldJob(() => expect.unreachable());

/** The ID of each snapshot lists the images that were running when it was taken. */
class DataWorld extends SiteWorld {
  failingJob: LeaderJob | undefined;

  constructor(services = [db('db:1')]) {
    super();
    this.agents.setBehavior('unready:1', { exitsAfterMs: 0, exitCode: 1 });
    this.agents.setBehavior('server:1', { exposes: [3306] });
    this.deploy(services);
    for (const record of [...this.view.list('volumeRecord')])
      this.apply([putIfUnchanged('volumeRecord', { ...record, State: 'marked', IsPooled: true })]);
  }

  get startedImages(): string[] {
    const started = [...this.view.list('task')].filter(({ Status }) => ['starting', 'running'].includes(Status.State));
    const templates = started.map(({ ServiceID, Internal }) => this.view.template(ServiceID, Internal.SpecVersion));
    return [...new Set(templates.map((template) => template?.Spec.ContainerSpec?.Image ?? ''))].sort();
  }

  get restored(): string[] {
    return listOperations(this.view).flatMap(({ Spec: { Source } }) =>
      Source.Kind === 'local-snapshot' ? Source.SnapshotIDs : [],
    );
  }

  /** Returns the snapshots that the leader asks the nodes to hold. */
  get held(): string[] {
    const inputs = Array.from(this.view.list('node'), ({ ID }) => holdJob.input(this.view, ID));
    return [...new Set(inputs.flatMap((input) => input?.holders.flatMap(({ ids }) => ids) ?? []))].sort();
  }

  override finish(eachSecond?: () => void) {
    const record = super.finish(() => {
      this.attempt(snapshotJob, [`[${this.startedImages}]`]);
      this.attempt(operationJob, {});
      eachSecond?.();
    });
    expect(this.view.count('volumeHold')).toBe(0);
    return record;
  }

  attempt(leaderJob: LeaderJob, result: unknown): void {
    const context = { now: this.clock.now(), random: this.random };
    const failure = { kind: 'failed', error: new Error('the disk is full'), failures: 9 } as const;
    const outcome = leaderJob === this.failingJob ? failure : ({ kind: 'succeeded', result } as const);
    for (const key of leaderJob.keys(this.view)) {
      if ((leaderJob.dueAt(this.view, key, undefined) ?? Infinity) > context.now) continue;
      const write = leaderJob.record(this.view, key, outcome, context);
      if (write !== undefined) this.apply([write]);
    }
  }
}

test('a release that was never ready returns to the data from after the stop, each time it is tried', () => {
  const world = new DataWorld();
  for (const restored of [['[]'], ['[]', '[]']]) {
    expect(
      world
        .start([db('unready:1')])
        .notes.map(({ message }) => message)
        .join(),
    ).toContain('it is rolled back automatically');
    expect(world.finish().State).toBe('rolled-back');
    expect(world.restored).toEqual(restored);
    expect(world.startedImages).toEqual(['db:1']);
  }
});

test('requests wait without a gap from the stop of a database until its data and its version are back', () => {
  const site = service('site', 'app:1', { Labels: { 'ruche.http.host': 'shop.test', 'ruche.http.port': '80' } });
  const world = new DataWorld([db('db:1'), site]);
  const { ID } = world.named('db');
  const states = [false];
  const apply = world.apply.bind(world);
  world.apply = (transactions) => {
    apply(transactions);
    const isAwaited = [...world.view.find('task', 'awaitedIn', ID)].length > 0;
    if (isAwaited !== states.at(-1)) states.push(isAwaited);
  };
  expect(world.deploy([db('unready:1'), site]).State).toBe('rolled-back');
  expect(world.restored).toHaveLength(1);
  expect(states).toEqual([false, true, false]);
});

test('a release whose download fails does not suggest discarding the writes of the old task', () => {
  const world = new DataWorld();
  world.agents.setBehavior('db:2', { failsToFetch: true });
  const { State, Notes = [] } = world.deploy([db('db:2')]);
  expect(State).toBe('rolled-back');
  expect(Notes.join()).not.toContain('--data');
});

test('says that a new task with a volume waits for the old one', () => {
  const world = new DataWorld();
  world.agents.setBehavior('db:1', { stopMs: 8_000 });
  world.start([db('db:2')]);
  const messages = new Set<string | undefined>();
  world.finish(() => messages.add(world.stack.Deployment.Services[0]?.Message));
  expect(messages).toContain('waiting for the old task to stop');
});

test.each([
  ['was ready', 'crash:1', 'failed'],
  ['never started', 'missing:1', 'rolled-back'],
  ['works', 'db:2', 'succeeded'],
])('a release that %s keeps the data', (_case, image, state) => {
  const world = new DataWorld();
  expect(world.deploy([db(image)]).State).toBe(state);
  expect(world.restored).toEqual([]);
});

test.each([
  ['crashes before it listens', { ports: [], exitsAfterMs: 20_000, exitCode: 1 }, 'rolled-back', ['[]']],
  ['crashes after it has listened', { exitsAfterMs: 1_000, exitCode: 1 }, 'failed', []],
  ['runs until the deadline without listening', { ports: [] }, 'failed', []],
])(
  'the data of a database without a health check that %s is restored only if it is unused',
  (_case, behavior, state, restored) => {
    const world = new DataWorld([db('server:1')]);
    world.agents.setBehavior('server:2', { exposes: [3306], ...behavior });
    expect(world.deploy([db('server:2')], { TimeoutSeconds: 60 }).State).toBe(state);
    expect(world.restored).toEqual(restored);
  },
);

test.each([
  ['db:2', 'succeeded', []],
  ['unready:1', 'rolled-back', ['[db:1]']],
])('the release %s does not wait for the task that a failover has left on a dead node', (image, state, restored) => {
  const world = new DataWorld();
  const [task = expect.unreachable()] = world.view.list('task');
  const dead = [...world.view.list('node')].find(({ ID }) => ID !== task.NodeID) ?? expect.unreachable();
  world.loseNode(dead.ID);
  const object = { ...task, ID: 'former' as TaskId, NodeID: dead.ID, DesiredState: 'shutdown' } as const;
  world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'task', object }] }]);
  expect(world.deploy([db(image)]).State).toBe(state);
  expect(world.restored).toEqual(restored);
});

test('a release stops before it changes a service if its snapshot fails, unless it skips the snapshot', () => {
  const world = new DataWorld();
  world.failingJob = snapshotJob;
  const tasks = world.taskIds('db');
  const { State, Failure } = world.deploy([db('db:2')]);
  expect([State, world.taskIds('db')]).toEqual(['rolled-back', tasks]);
  expect(Failure?.Message).toMatch(/the disk is full.*--no-snapshot/);
  expect(world.deploy([db('db:2')], { SkipsSnapshots: true }).State).toBe('succeeded');
});

test('a task that becomes ready after the decision to roll back keeps its data', () => {
  const world = new DataWorld();
  world.start([db('slow:1')]);
  const { State } = world.finish(() => {
    const task = [...world.view.list('task')].find(({ Status }) => Status.State === 'starting');
    if (task === undefined || world.record.State !== 'deploying') return;
    world.cancel();
    world.agents.setReady(task, true);
  });
  expect(State).toBe('rollback-failed');
  expect(world.restored).toEqual([]);
  expect(world.images).toEqual({ db: 'slow:1' });
});

test.each([
  ['on its host', [db('unready:1', { EndpointSpec: { Ports: [{ TargetPort: 80, PublishMode: 'host' }] } })]],
  ['another service or job', [job('migrate', 'job:1', { container }), db('unready:1')]],
])('the plan says why the data is not rolled back: %s', (reason, services) => {
  const world = new DataWorld();
  expect(
    world
      .start(services)
      .notes.map(({ message }) => message)
      .join(),
  ).toContain(reason);
  expect(world.finish().State).toBe('failed');
  expect(world.restored).toEqual([]);
});

const app = (image: string) =>
  service('app', image, {
    container: { Mounts: [{ ...container.Mounts[0], Source: 'shop_files' }] },
    Labels: { 'ruche.volume.snapshots': '1h', 'ruche.http.host': 'a.test', 'ruche.http.port': '80' },
  });

test.each([
  ['has changed', 'changed'],
  ['may have changed', 'unreadable'],
] as const)('a release that %s its volume stops if another service has data too', (reason, comparedData) => {
  const world = new DataWorld([db('db:1'), app('app:1')]);
  world.comparedData = comparedData;
  const { State, Notes = [] } = world.deploy([db('db:1'), app('unready:1')]);
  expect([State, world.restored, world.images.app]).toEqual(['failed', [], 'unready:1']);
  expect(Notes.join()).toContain(`the release ${reason} volume shop_files`);
  expect(Notes.join()).toMatch(/"ruche rollback shop 1 --data".*"ruche rollback shop 1"\.$/);
});

test('the snapshots of two groups are taken side by side, before the release and between their tasks', () => {
  const world = new DataWorld([db('db:1'), app('app:1')]);
  const context = { now: world.clock.now(), random: world.random };
  world.start([db('db:2'), app('app:2')]);
  for (const isBetweenTasks of [false, true]) {
    world.run(20);
    const due = [...snapshotJob.keys(world.view)].filter((key) => snapshotJob.input(world.view, key) !== undefined);
    const [first = '', second = ''] = new Set(due);
    const waiting = snapshotJob.input(world.view, first);
    expect([waiting, snapshotJob.input(world.view, second)]).toMatchObject([{ isBetweenTasks }, { isBetweenTasks }]);
    const finish = (key: string) =>
      world.apply([
        snapshotJob.record(world.view, key, { kind: 'succeeded', result: [key] }, context) ?? expect.unreachable(),
      ]);
    finish(second);
    expect(snapshotJob.input(world.view, first)).toEqual(waiting);
    finish(first);
  }
  expect(world.finish().State).toBe('succeeded');
});

test('a recognized database that never becomes ready gets its data back, although another service has data', () => {
  const world = new DataWorld([db('db:1'), app('app:1')]);
  const images = new Map([
    ['shop_db', known({ volumes: [], withChangedFiles: known([]), database: 'PostgreSQL' as const })],
  ]);
  world.volumeInputs = { images, anonymous: [], inventory: { volumes: [], unreachable: [] } };
  const notes = world.start([db('unready:1'), app('app:1')]).notes.map(({ message }) => message);
  expect(notes).toContainEqual(expect.stringContaining('that data returns too'));
  expect([world.finish().State, world.restored, world.images.db]).toEqual(['rolled-back', ['[app:1]'], 'db:1']);
});

test('a release that has left its volume unchanged is rolled back without a restore, and a migration stays', () => {
  const world = new DataWorld([db('db:1'), app('app:1')]);
  world.comparedData = 'unchanged';
  const notes = world.start([db('db:1'), app('unready:1')]).notes.map(({ message }) => message);
  expect(notes).toContainEqual(expect.stringContaining('unless it has changed volume shop_files'));
  expect(world.finish().Notes).toContainEqual(expect.stringMatching(/does not undo .* in volume shop_data/));
  expect([world.record.State, world.restored, world.images.app]).toEqual(['rolled-back', [], 'app:1']);

  const { ID } = world.named('app');
  const FailingRoutes = httpRoutes(world.named('app').Spec.Labels).map(({ Name }) => ({ ServiceID: ID, Name }));
  world.changeNode(world.assignedTask(ID).NodeID, (node) => ({
    ...node,
    Description: { ...node.Description, Internal: { Proxy: { Ports: [80], FailingRoutes } } },
  }));
  const endedAt = Date.parse(world.record.EndedAt ?? '');
  const outageAfter = (minutes: number) =>
    errorProblems(world.view, world.view, endedAt + minutes * 60_000)[0]?.Message;
  expect(outageAfter(1)).toContain('ruche rollback shop 1 --data');
  expect(outageAfter(61)).toMatch(/with errors$/);
});

test('the plans say that a group has too many volumes for a rollback of its data', () => {
  const Mounts = Array.from({ length: MAX_OPERATION_VOLUMES + 1 }, (_, at) => ({
    ...container.Mounts[0],
    Source: `shop_data${at}`,
    Target: `/data${at}`,
  }));
  const large = (image: string) =>
    service('db', image, { container: { Mounts }, Labels: { 'ruche.volume.snapshots': '1h' } });
  const world = new DataWorld([large('db:1')]);
  const notes = world.start([large('db:2')]).notes.map(({ message }) => message);
  expect(notes).toContainEqual(expect.stringContaining('too large for "ruche rollback --data"'));
  expect(notes).toContainEqual(expect.stringContaining('not rolled back automatically, because it has more than 32'));
  world.finish();
  const [snapshot = expect.unreachable()] = dataRollbackTarget(world.stack, undefined).snapshots;
  expect(() => planDataRollback(world.view, 'shop', snapshot)).toThrow('at most 32 volumes');
});

test('a release without snapshots is not undone with older ones', () => {
  const world = new DataWorld();
  world.deploy([db('missing:1')]);
  expect(world.deploy([db('db:2')], { SkipsSnapshots: true }).State).toBe('succeeded');
  expect(() => world.startDataRollback()).toThrow('revision 3 has no snapshot');
});

test('rollback --data undoes a migration, and no task of the release runs with the restored data', () => {
  const world = new DataWorld([db('db:1'), job('migrate', 'job:1'), web('web:1')]);
  world.deploy([db('db:1'), job('migrate', 'job:2'), web('web:2'), service('added', 'added:1')]);
  world.startDataRollback();
  const seen = new Set<string>();
  const { State, Notes } = world.finish(() => {
    if (world.restored.length > 0) seen.add(world.startedImages.join());
    if (world.stack.Deployment.Data?.Phase === 'restoring') expect(() => world.cancel()).toThrow('is restoring');
  });
  expect(State).toBe('succeeded');
  expect(Notes?.join()).not.toContain('does not undo');
  expect(() => dataRollbackTarget(world.stack, world.stack.History[1])).toThrow('was replaced by a rollback');
  expect(world.restored).toEqual(['[db:1,web:1]']);
  expect([...seen].filter((images) => images !== 'db:1')).toEqual(['', 'db:1,web:1']);
});

test('rollback --data waits for an unchanged service that the release has broken', () => {
  const worker = service('worker', 'worker:1', { after: { db: 'healthy' } });
  const world = new DataWorld([db('db:1'), worker]);
  world.deploy([db('db:2'), worker]);
  world.agents.setBehavior('worker:1', { exitsAfterMs: 1_000, exitCode: 1 });
  for (const task of world.running(world.named('worker').ID)) world.agents.exit(task, 1);
  world.run(20);
  world.startDataRollback();
  const { State, Notes } = world.finish(() => {
    if (world.restored.length > 0) world.agents.setBehavior('worker:1', {});
  });
  expect(State).toBe('succeeded');
  expect(Notes?.join()).not.toContain('is not ready');
  expect(world.startedImages).toEqual(['db:1', 'worker:1']);
});

test('rollback --data replaces the backup of the discarded data', () => {
  const Labels = { 'ruche.volume.snapshots': '1h', 'ruche.backup.schedule': '@yearly' };
  const world = new DataWorld([db('db:1', { Labels })]);
  const repository = { Spec: { Location: '/backups', Retention: DEFAULT_RETENTION }, Credentials: { Password: 'x' } };
  world.apply([repositoryUpdate(world.view, repository, world.clock.now())]);
  expect(world.deploy([db('db:2', { Labels })]).State).toBe('succeeded');
  const LastBackup = { Location: '/backups', Kind: 'files', At: world.clock.now() } as const;
  for (const record of [...world.view.list('volumeRecord')])
    world.apply([putIfUnchanged('volumeRecord', { ...record, LastBackup })]);
  world.startDataRollback();
  expect(world.finish().State).toBe('succeeded');
  world.run(60);
  world.attempt(operationJob, {});
  expect(listOperations(world.view)).toMatchObject([{ Status: { Phase: 'complete' } }]);
  expect(backupStateOf(world.view, world.named('db').ID)?.dueAt).toBeLessThanOrEqual(world.clock.now());
});

test('rollback --data undoes the last release, and not what "ruche run" has set up since', () => {
  const world = new DataWorld();
  world.deploy([db('db:2')]);
  world.deploy([db('db:2'), placeholder('tool')]);
  world.startDataRollback();
  expect(world.finish()).toMatchObject({ State: 'succeeded', CopyOf: 1 });
  expect(world.restored).toEqual(['[db:1]']);
});

test('rollback --data skips the data that a failed release has left for its fix', () => {
  const world = new DataWorld();
  world.deploy([db('crash:1')]);
  expect(world.deploy([db('unready:1')]).State).toBe('failed');
  world.startDataRollback();
  expect(world.finish().State).toBe('succeeded');
  expect(world.restored).toEqual(['[db:1]']);
});

test('the snapshots of a release are held until the stack runs a good revision, or is removed', () => {
  const world = new DataWorld();
  const seen = new Set<string>();
  world.start([db('unready:1')]);
  world.finish(() => seen.add(world.held.join(' ')));
  expect(seen).toContain('[] [db:1]');
  expect(world.held).toEqual([]);

  for (const image of ['crash:1', 'unready:1']) {
    expect(world.deploy([db(image)]).State).toBe('failed');
    expect(world.held).toEqual(['[db:1]']);
  }
  world.remove();
  expect(world.held).toEqual([]);
});

test('the snapshots of all restores of a deployment are held from its start', () => {
  const world = new DataWorld();
  world.start([db('db:2')]);
  const [{ ID: nodeId } = expect.unreachable()] = world.view.list('node');
  const copies = ['rows', 'files'].map((name) => trashedCopy(name, 1, 'automatic', nodeId, 1));
  const Approved = { ServiceIDs: [], Volumes: [] };
  const Remaining = copies.map((copy) => ({ Kind: 'restore', Snapshots: [copy], Approved }) as const);
  const Deployment = { ...world.stack.Deployment, VolumeSteps: { Remaining, Started: [] } };
  world.apply([putIfUnchanged('stack', { ...world.stack, Deployment })]);
  expect(world.held).toEqual(copies.map(({ ID }) => ID).sort());
});

test('a failed release does not become the good revision when its rollback fails too', () => {
  const world = new DataWorld();
  world.deploy([db('crash:1')]);
  world.failingJob = operationJob;
  world.startDataRollback();
  expect(world.finish().State).toBe('failed');
  expect(world.deploy([db('crash:1')]).State).not.toBe('succeeded');
  expect(world.stack.Current).toBe(1);
  expect(world.held).toContain('[db:1]');
});

test('a restore that fails leaves the current version running', () => {
  const world = new DataWorld();
  world.deploy([db('db:2')]);
  world.failingJob = operationJob;
  world.startDataRollback();
  expect(world.finish().Failure?.Message).toContain('no data was changed');
  world.run(10);
  expect(world.startedImages).toEqual(['db:2']);
});
