// @slow

import { describe, expect, test } from 'vitest';
import { stackOf } from '../../../../test/support/compose-model.ts';
import { OperationWorld } from '../../../../test/support/control/operation-world.ts';
import { stackRequestOf } from '../../../compose/index.ts';
import { hasStandby, isExclusive, type Service, volumesOfSnapshot } from '../../../model/index.ts';
import type { Commit } from '../../../store/index.ts';
import { planRecoveries } from '../../cluster/recovery/index.ts';
import { type BackupResult, backupGroupOf, backupJob, backupRequest, backupStateOf } from '../../data/backups/index.ts';
import {
  findFailoverObstacle,
  operationCreation,
  planDeparture,
  planFailover,
  planMove,
  planRestore,
} from '../../data/operations/index.ts';
import { planDataRollback } from '../../data/operations/rollback-plan.ts';
import { snapshotJob } from '../../data/snapshots/snapshot-job.ts';
import { findStandbyGroup, planSync } from '../../data/standby/index.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { describeOmittedVolumes, planSnapshots } from '../../stacks/deployment/rollout/release-snapshots.ts';
import { nodesAffectedBy, SpecRules } from './index.ts';

interface Definition {
  readonly image?: string;
  readonly volumes?: readonly string[];
  readonly labels?: Readonly<Record<string, string>>;
}

const WITH = 'ruche.placement.with';
const SNAPSHOTS = { 'ruche.volume.snapshots': '24h' };
const STANDBY = { 'ruche.volume.standby': '10s' };
const SOCKET = '/var/run/docker.sock:/var/run/docker.sock';

const keyOf = (name = '') => name.replace('shop_', '');
const keysOf = (services: readonly Pick<Service, 'Spec'>[]) => services.map(({ Spec }) => keyOf(Spec.Name)).sort();

/** Deploys Compose files on one node, so that only their ties decide what belongs together. Each service has a volume with its name. */
class GroupWorld extends OperationWorld {
  readonly source;

  constructor(services: Readonly<Record<string, Definition>>) {
    super();
    for (const { ID } of [...this.view.list('node')]) this.removeNode(ID);
    this.source = this.addNode();
    expect(this.deploy(...requestOf(services)).State).toBe('succeeded');
    for (const record of [...this.view.list('volumeRecord')])
      this.apply([putIfUnchanged('volumeRecord', { ...record, State: 'marked', IsPooled: true })]);
  }

  volume(key: string) {
    return [...this.view.find('volumeRecord', 'volume', `shop_${key}`)][0] ?? expect.unreachable(`no volume ${key}`);
  }

  /** Returns the services that have their own volume in a list. */
  owners(volumes: readonly string[]): string[] {
    return volumes
      .map(keyOf)
      .filter((key) => key in this.images)
      .sort();
  }

  standbyGroup(key: string) {
    this.addNode();
    this.run(20);
    return findStandbyGroup(this.view, this.volume(key)) ?? expect.unreachable('no standby');
  }

  planMove(key: string) {
    return planMove(this.view, { service: this.named(key), slot: undefined, target: this.addNode() });
  }
}

function requestOf(definitions: Readonly<Record<string, Definition>>) {
  const entries = Object.entries(definitions).map(([key, { image = 'app:1', volumes = [], labels = {} }]) => [
    key,
    { image, restart: 'always', volumes, deploy: { labels } },
  ]);
  const volumes = { db: {}, app: {}, other: {}, shared: {}, media: { external: true } };
  const file = JSON.stringify({ services: Object.fromEntries(entries), volumes });
  const request = stackRequestOf(stackOf({ files: { 'compose.yaml': file } }));
  return [request.Services ?? [], request] as const;
}

function stateful(key: string, labels: Definition['labels'] = {}, ...volumes: string[]): Definition {
  return { volumes: [`${key}:/data`, ...volumes], labels };
}

/** Each operation starts from the service `key`, and returns the services that it keeps together. */
const operations: Record<string, { labels: object; run(world: GroupWorld, key: string): readonly string[] }> = {
  'the plan of a deployment': {
    labels: {},
    run(world, key) {
      const specs = Array.from(world.view.list('service'), ({ Spec }) => Spec);
      const group = new SpecRules(specs).groups().get(world.named(key).Spec) ?? [];
      return keysOf(group.map((Spec) => ({ Spec })));
    },
  },
  'the scheduler': {
    labels: {},
    run(world, key) {
      // Without its data, each replacement goes to one of the empty nodes unless a tie brings it to another member.
      const services = [...world.view.list('service')];
      const withoutData = { 'ruche.volume.affinity': 'none' };
      for (const { ID } of services)
        world.updateService(ID, (spec) => ({ ...spec, Labels: { ...spec.Labels, ...withoutData } }));
      world.addNodes(3);
      world.setAvailability(world.source.ID, 'drain');
      world.run(120);
      const nodeOf = ({ ID }: Service) => world.running(ID)[0]?.NodeID ?? expect.unreachable('no running task');
      expect(nodeOf(world.named(key))).not.toBe(world.source.ID);
      return keysOf(services.filter((service) => nodeOf(service) === nodeOf(world.named(key))));
    },
  },
  'a move': {
    labels: {},
    run(world, key) {
      world.startMove(key);
      world.work(90);
      expect(world.operation.Phase).toBe('complete');
      const hasMoved = ({ ID }: Service) => world.running(ID).some(({ NodeID }) => NodeID !== world.source.ID);
      return keysOf([...world.view.list('service')].filter(hasMoved));
    },
  },
  'a drain': {
    labels: STANDBY,
    run(world, key) {
      const plan = planDeparture(world.view, world.standbyGroup(key)) ?? expect.unreachable();
      expect([plan.rejection, plan.spec.Source]).toMatchObject([undefined, { UsesStandby: true }]);
      return keysOf(plan.replicas.map(({ service }) => service));
    },
  },
  'a sync': {
    labels: STANDBY,
    run: (world, key) =>
      world.owners(planSync(world.view, world.standbyGroup(key))?.volumes.map(({ name }) => name) ?? []),
  },
  'a failover': {
    labels: STANDBY,
    run(world, key) {
      const { services } = planFailover(world.view, world.standbyGroup(key), world.addNode());
      expect(services.every(({ Spec }) => hasStandby(Spec))).toBe(true);
      return keysOf(services);
    },
  },
  'a scheduled snapshot': {
    labels: SNAPSHOTS,
    run(world, key) {
      const job = snapshotJob(() => expect.unreachable());
      const groups = [...job.keys(world.view)].flatMap((id) => job.input(world.view, id)?.group ?? []);
      const owners = groups.map(({ volumes }) => world.owners(volumes.map(({ volume }) => volume.Name)));
      // A volume in two groups would appear twice.
      return owners.filter((keys) => keys.includes(key)).flat();
    },
  },
  'a backup': {
    labels: SNAPSHOTS,
    run: (world, key) => keysOf(backupGroupOf(world.view, world.named(key))),
  },
  'a rollback of data': {
    labels: SNAPSHOTS,
    run(world, key) {
      const requests = planSnapshots(world.view, 'shop');
      const request = requests.find((each) => volumesOfSnapshot(each).includes(`shop_${key}`)) ?? expect.unreachable();
      const IDs = volumesOfSnapshot(request);
      return keysOf(planDataRollback(world.view, 'shop', { ...request, State: 'taken', At: 0, IDs }).services);
    },
  },
};

/** What each kind of tie adds to the services `db` and `app`, and the resulting group. The service `other` has no tie of its own. */
const ties: Record<string, { db?: Definition; app?: Definition; members?: string[] }> = {
  'a shared volume': { db: { volumes: ['shared:/shared'] }, app: { volumes: ['shared:/shared'] } },
  'a read-only sharer': { app: { volumes: ['db:/db:ro'] } },
  'a one-way rule': { app: { labels: { [WITH]: 'db' } } },
  'a mutual rule': { db: { labels: { [WITH]: 'app' } }, app: { labels: { [WITH]: 'db' } } },
  // A program with the socket may read every container of its stack.
  'the API socket': { app: { volumes: [SOCKET] }, members: ['app', 'db', 'other'] },
};

describe.each(Object.entries(ties))('%s', (_tie, { members = ['app', 'db'], ...added }) => {
  describe.each(['db', 'app'])('seen from %s', (start) => {
    test.each(Object.entries(operations))('has the same members in %s', (_operation, { labels, run }) => {
      const define = (key: string, { labels: own, volumes = [] }: Definition = {}) =>
        stateful(key, { ...own, ...(key === start && labels) }, ...volumes);
      const world = new GroupWorld({
        db: define('db', added.db),
        app: define('app', added.app),
        other: define('other'),
      });
      expect(run(world, start)).toEqual(members);
    });
  });
});

describe('a member without data', () => {
  const viaProxy = {
    db: stateful('db', SNAPSHOTS),
    proxy: { labels: { [WITH]: 'db' } },
    app: stateful('app', { [WITH]: 'proxy' }),
  };

  test('connects the members with data, and follows their move', () => {
    const world = new GroupWorld(viaProxy);
    expect(world.planMove('app').warnings).toMatchObject([{ code: 'outage', subject: 'shop_proxy' }]);
    expect(operations['a move']?.run(world, 'app')).toEqual(['app', 'db', 'proxy']);
  });

  test('makes the leader examine the groups again when it is removed', () => {
    const world = new GroupWorld(viaProxy);
    const before = world.named('proxy');
    world.removeService(before.ID);
    const changed = { table: 'service', id: before.ID, before } as const;
    expect(nodesAffectedBy(world.view, changed)).toContain(world.source.ID);
  });

  test('refuses a move if it cannot run on the target', () => {
    const world = new GroupWorld(viaProxy);
    const Placement = { Constraints: [`node.id==${world.source.ID}`] };
    world.updateService(world.named('proxy').ID, (spec) => ({
      ...spec,
      TaskTemplate: { ...spec.TaskTemplate, Placement },
    }));
    world.run(30);
    expect(world.planMove('db').rejection).toContain('shop_proxy cannot run on');
  });

  test('is named by a move and prevents an automatic failover, if it has no rule that makes it follow', () => {
    const leased = { 'ruche.unreachable.action': 'stop' };
    const world = new GroupWorld({
      cache: { labels: leased },
      db: stateful('db', { ...STANDBY, ...leased, [WITH]: 'cache' }),
    });
    expect(isExclusive(world.named('cache').Spec.Labels)).toBe(true);
    const advice = expect.stringMatching(/^shop_cache .* not follow the data.* ruche.placement.with=shop_db$/);
    expect(findFailoverObstacle(world.view, world.standbyGroup('db'))?.reason).toEqual(advice);
    expect(world.planMove('db').warnings).toMatchObject([{ message: advice }]);
  });
});

test.each(['db:prefer', 'db@zone:prefer'])('the rule %s is no tie', (rule) => {
  const world = new GroupWorld({ db: stateful('db', SNAPSHOTS), app: stateful('app', { [WITH]: rule }) });
  for (const name of ['the plan of a deployment', 'a scheduled snapshot', 'a move'])
    expect(operations[name]?.run(world, 'db'), name).toEqual(['db']);
});

test('the restore of one member names the data that the others keep', () => {
  const world = new GroupWorld({
    db: stateful('db'),
    app: stateful('app', { [WITH]: 'db' }),
    other: stateful('other'),
  });
  const warningsOf = (...keys: string[]) => {
    const snapshots = keys.map((key) => ({ ...world.snapshot(key, 'files'), Volume: `shop_${key}` }));
    return planRestore(world.view, { snapshots, node: undefined, name: undefined }).warnings.map(
      ({ message }) => message,
    );
  };
  expect(warningsOf('db')).toEqual([expect.stringContaining('shop_app keeps its current data in shop_app')]);
  expect([warningsOf('db', 'app'), warningsOf('other')]).toEqual([[], []]);
});

/** A restore may leave damaged data behind, because the group then has to be restored piece by piece. */
function damage(world: GroupWorld, ...volumes: readonly string[]): void {
  const records = [...world.view.list('volumeRecord')].filter(({ Name }) => volumes.includes(Name));
  world.apply(records.map((record) => putIfUnchanged('volumeRecord', { ...record, Problem: 'missing' })));
}

describe('a restore on another node', () => {
  const planElsewhere = (world: GroupWorld) => {
    const snapshots = [{ ...world.snapshot('db', 'files'), Volume: 'shop_db' }];
    return planRestore(world.view, { snapshots, node: world.addNode(), name: undefined });
  };
  const reader = { volumes: ['db:/db:ro'] };

  test.each([
    ['that follows by its rule', {}],
    [
      'whose damaged group stays behind',
      { app: stateful('app', { [WITH]: 'db,reader' }), proxy: stateful('other', {}, SOCKET) },
    ],
  ])('takes along a reader %s', (_case, others) => {
    const world = new GroupWorld({ db: stateful('db'), reader, ...others });
    damage(world, 'shop_app', 'shop_other');
    const plan = planElsewhere(world);
    expect(plan.moved).toEqual(['shop_db.1', 'shop_reader.1']);
    world.commit(operationCreation(world.view, 'op', plan, world.now));
    world.work(90);
    expect(world.operation.Phase).toBe('complete');
    expect(world.running(world.named('reader').ID)).toMatchObject([{ NodeID: plan.node.ID }]);
  });

  test('splits a group only if the rest is damaged, and then says how to reunite it', () => {
    const leased = { 'ruche.unreachable.action': 'stop' };
    const world = new GroupWorld({
      db: stateful('db', { ...STANDBY, ...leased }),
      app: stateful('app', { ...leased, [WITH]: 'db' }),
    });
    expect(() => planElsewhere(world)).toThrow('would leave volume shop_app of its group');
    damage(world, 'shop_app');
    const plan = planElsewhere(world);
    // The data returns, as when its disk is mounted again.
    const records = [...world.view.find('volumeRecord', 'volume', 'shop_app')];
    world.apply(records.map(({ Problem: _problem, ...record }) => putIfUnchanged('volumeRecord', record)));
    world.commit(operationCreation(world.view, 'op', plan, world.now));
    world.work(90);
    expect(findFailoverObstacle(world.view, world.standbyGroup('app'))?.reason).toMatch(
      /ruche volume move shop_db \w+$/,
    );
  });

  test('names a reader that stays with its own data', () => {
    const world = new GroupWorld({ db: stateful('db'), app: stateful('app', {}, 'db:/db:ro') });
    damage(world, 'shop_app');
    const { moved, warnings } = planElsewhere(world);
    expect(moved).toEqual(['shop_db.1']);
    expect(warnings).toContainEqual(
      expect.objectContaining({ subject: 'shop_app', message: expect.stringContaining('keeps reading the old copy') }),
    );
  });
});

test.each([
  ['in place', (world: GroupWorld) => world.source],
  ['on another node', (world: GroupWorld) => world.addNode()],
])('a restore %s keeps a reader without a rule with the data', (_case, chooseNode) => {
  const world = new GroupWorld({ db: stateful('db', SNAPSHOTS) });
  const Mounts = [{ Type: 'volume', Source: 'shop_db', Target: '/db', ReadOnly: true }] as const;
  const { ID } = world.createService({ Name: 'reader', TaskTemplate: { ContainerSpec: { Image: 'app:1', Mounts } } });
  world.run(10);
  // The scheduler would prefer one of these empty nodes.
  world.addNodes(3);
  const node = chooseNode(world);
  const snapshots = [{ ...world.snapshot('db', 'files'), Volume: 'shop_db' }];
  const plan = planRestore(world.view, { snapshots, node, name: undefined });
  world.commit(operationCreation(world.view, 'op', plan, world.now));
  world.work(90);
  expect(world.running(ID)).toMatchObject([{ NodeID: node.ID }]);
});

test('a move does not mistake the API socket for data that stays behind', () => {
  const world = new GroupWorld({ db: stateful('db', {}, SOCKET) });
  expect(world.planMove('db').warnings).toEqual([]);
});

describe('the backups of a group', () => {
  const DAILY = { ...SNAPSHOTS, 'ruche.backup.schedule': '@daily' };
  const job = backupJob({ backUp: () => expect.unreachable() });

  function start(appLabels: Definition['labels'] = {}) {
    const world = new GroupWorld({
      db: stateful('db', DAILY),
      app: stateful('app', { ...DAILY, [WITH]: 'db', ...appLabels }),
    });
    const [first = expect.unreachable(), second = expect.unreachable()] = ['db', 'app']
      .map((key) => world.named(key).ID)
      .sort();
    const finish = (subject: string, result: Partial<BackupResult>) => {
      const complete = { startedAt: world.now, snapshots: [], errors: [], ...result };
      world.commit(job.record(world.view, subject, { kind: 'succeeded', result: complete }, world.context));
    };
    const archive = (key: string, Time: string) => ({ ...world.snapshot(key, 'files'), Volume: `shop_${key}`, Time });
    return { world, first, second, finish, archive };
  }

  test('are scheduled once, and repeated if any member has failed', () => {
    const { world, first, second, finish } = start();
    expect([job.input(world.view, first)?.kind, job.input(world.view, second)]).toEqual(['back-up', undefined]);
    finish(first, { peers: [{ subject: second, snapshots: [], errors: ['unreadable'] }] });
    expect(backupStateOf(world.view, first)?.record?.SucceededAt).toBe(world.now);
    expect(job.dueAt(world.view, first, undefined)).toBe(world.now + 60_000);
  });

  test('report a failure for every member', () => {
    const { world, first, second } = start();
    const outcome = { kind: 'failed', error: new Error('no repository'), failures: 1 } as const;
    world.commit(job.record(world.view, first, outcome, world.context));
    expect(backupStateOf(world.view, second)?.record?.Attempt?.Error).toBe('no repository');
  });

  test('do not serve a request with the snapshot of an earlier attempt', () => {
    const { world, first, second, finish } = start();
    world.commit(backupRequest(world.view, world.service(second), { ID: 'r', CopiesFiles: false }, world.now));
    finish(first, { peers: [{ subject: second, snapshots: [], errors: [] }] });
    expect(job.input(world.view, second)).toMatchObject({ requestId: 'r' });
    finish(second, { peers: [{ subject: first, snapshots: [], errors: [] }] });
    expect(backupStateOf(world.view, second)?.pendingRequest).toBeUndefined();
  });

  test('continue when the member that runs the schedule is removed', () => {
    const { world, first, second } = start();
    const before = world.service(first);
    world.removeService(first);
    const commit = { changes: [{ table: 'service', id: first, before }] } as unknown as Commit;
    expect([...job.changedKeys(commit, world.view)]).toContain(second);
    expect(job.input(world.view, second)?.kind).toBe('back-up');
  });

  test.each([
    [{ 'ruche.backup.schedule': '@hourly' }, 1],
    [{ 'ruche.backup.command': 'dump' }, 2],
  ])('with a member that has %o, include %i of the services', (labels, size) => {
    const { world, first, second } = start(labels);
    for (const id of [first, second]) expect(backupGroupOf(world.view, world.service(id))).toHaveLength(size);
  });

  test.each([
    ['@daily', ['app', 'db']],
    ['@hourly', ['app']],
  ])('include a service without snapshots that shares a volume, if the schedule %s is the same', (schedule, keys) => {
    const daily = { 'ruche.backup.schedule': '@daily' };
    const world = new GroupWorld({
      db: stateful('db', daily, 'shared:/shared'),
      app: stateful('app', { 'ruche.backup.schedule': schedule }, 'shared:/shared'),
      other: stateful('other', { ...daily, [WITH]: 'db' }),
    });
    for (const { IsPooled: _pooled, ...record } of [...world.view.list('volumeRecord')])
      world.apply([putIfUnchanged('volumeRecord', record)]);
    expect(keysOf(backupGroupOf(world.view, world.named('app')))).toEqual(keys);
  });

  const [MONDAY, TUESDAY, WEDNESDAY] = ['2030-01-07T00:00:00Z', '2030-01-08T00:00:00Z', '2030-01-09T00:00:00Z'];

  test('are restored in one operation, which also brings back a member that has moved away', () => {
    const world = new GroupWorld({ db: stateful('db'), app: stateful('app') });
    const snapshots = ['app', 'db'].map((key) => ({ ...world.snapshot(key, 'files'), Volume: `shop_${key}` }));
    world.startMove('db');
    world.work(90);
    const plan = (chosen = snapshots) =>
      planRestore(world.view, { snapshots: chosen, node: undefined, name: undefined });
    expect(plan()).toMatchObject({ restarted: ['shop_app.1'], moved: ['shop_db.1'] });
    expect(() => plan(snapshots.map((each, at) => ({ ...each, Time: at === 0 ? MONDAY : TUESDAY })))).toThrow(
      'one backup',
    );
  });

  test('are not used in a recovery without a warning if a restore has discarded their data', () => {
    const { world, archive } = start();
    const record = { ...world.volume('db'), Branches: [{ Generation: 2, At: WEDNESDAY, From: { Time: MONDAY } }] };
    const warningsOf = (time: string) => planRecoveries(world.view, [record], [archive('db', time)]).warnings;
    expect(warningsOf(MONDAY)).toEqual([]);
    expect(warningsOf(TUESDAY)).toMatchObject([{ message: expect.stringContaining('a failover replaced at') }]);
  });

  test('give a recovery the last complete one, or else say how far apart they are', () => {
    const { world, archive } = start();
    const recover = (...times: string[]) => {
      const snapshots = [archive('db', MONDAY), ...times.map((time) => archive('app', time))];
      const { recoveries, warnings } = planRecoveries(world.view, [world.volume('app'), world.volume('db')], snapshots);
      const chosen = recoveries.flatMap(({ Volumes }) => Volumes.map(({ Snapshot }) => Snapshot?.Time));
      return [...chosen, ...warnings.map(({ message }) => message)];
    };
    expect(recover(MONDAY)).toEqual([MONDAY, MONDAY]);
    expect(recover(MONDAY, TUESDAY)).toEqual([MONDAY, MONDAY, expect.stringContaining(`${TUESDAY} is not used`)]);
    expect(recover(MONDAY, TUESDAY, WEDNESDAY)).toEqual([WEDNESDAY, MONDAY, expect.stringContaining('apart')]);
  });
});

describe('the exceptions', () => {
  const tied = { db: stateful('db', SNAPSHOTS), app: stateful('app', { ...SNAPSHOTS, [WITH]: 'db' }) };

  test('an automatic rollback restores only the volumes of the service that failed', () => {
    const world = new GroupWorld(tied);
    world.start(...requestOf({ ...tied, app: { ...tied.app, image: 'app:2' } }));
    expect(world.record.Snapshots?.map(volumesOfSnapshot)).toEqual([['shop_app', 'shop_db']]);
    expect(world.stack.Deployment.Checkpoints?.map(({ Snapshot }) => volumesOfSnapshot(Snapshot))).toEqual([
      ['shop_app'],
    ]);
  });

  test('a rollback of data leaves out a member that writes to a volume of another stack', () => {
    const world = new GroupWorld({ ...tied, app: stateful('app', tied.app.labels, 'media:/media') });
    const planned = planSnapshots(world.view, 'shop');
    expect(planned.map(volumesOfSnapshot)).toEqual([['shop_db']]);
    expect(describeOmittedVolumes(world.view, 'shop', planned)).toEqual([
      expect.stringContaining('does not restore volumes media, shop_app'),
    ]);
  });

  test('a reader without a rule is taken along by a move, but does not hold up a failover', () => {
    const world = new GroupWorld({ db: stateful('db', STANDBY) });
    const Mounts = [{ Type: 'volume', Source: 'shop_db', Target: '/db', ReadOnly: true }] as const;
    world.createService({ Name: 'reader', TaskTemplate: { ContainerSpec: { Image: 'app:1', Mounts } } });
    world.run(10);
    expect(keysOf(world.standbyGroup('db').services)).toEqual(['db']);
    expect(keysOf(world.planMove('db').services)).toEqual(['db', 'reader']);
  });

  test('a move leaves a required service that already has a replica on the target', () => {
    const world = new GroupWorld(tied);
    const target = world.addNode();
    world.updateService(world.named('db').ID, (spec) => ({ ...spec, Mode: { Replicated: { Replicas: 2 } } }));
    world.run(30);
    const plan = planMove(world.view, { service: world.named('app'), slot: undefined, target });
    expect([keysOf(plan.services), plan.rejection, plan.warnings]).toEqual([['app'], undefined, []]);
  });

  test('a restore on another node names the members that stay with their damaged data', () => {
    const world = new GroupWorld(tied);
    damage(world, 'shop_app');
    const snapshots = [{ ...world.snapshot('db', 'files'), Volume: 'shop_db' }];
    const { warnings } = planRestore(world.view, { snapshots, node: world.addNode(), name: undefined });
    expect(warnings).toMatchObject([
      { subject: 'shop_app', message: expect.stringContaining('stays with its own data') },
    ]);
  });
});
