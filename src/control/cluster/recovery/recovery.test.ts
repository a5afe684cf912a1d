// @slow

import { describe, expect, test } from 'vitest';
import { operationJob } from '../../../../test/support/control/operation-job.ts';
import { SPREAD } from '../../../../test/support/control/specs.ts';
import { job, type RequestedService, StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import {
  type BackupSnapshot,
  CLUSTER_BACKUP,
  CLUSTER_RESTORE_ID,
  DEFAULT_RETENTION,
  type NodeId,
  proxySettings,
  type ServiceSpec,
  UNENCRYPTED_BACKUP_WARNING,
  type VolumeOperation,
} from '../../../model/index.ts';
import type { Transaction } from '../../../store/index.ts';
import {
  backupJob,
  backupStateOf,
  maintenanceJob,
  repositoryUpdate,
  stateBackupRequest,
} from '../../data/backups/index.ts';
import { operationCreation, planRestore } from '../../data/operations/index.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { activeOperations, listOperations, volumeReset } from '../../volumes/records/index.ts';
import { rejectAbandonedData } from '../members/index.ts';
import {
  affectedServices,
  chooseState,
  clusterRestoreStart,
  missingVolumes,
  nodeRecovery,
  planClusterRestore,
  planNodeRecovery,
  planRecoveries,
  recoveryCreation,
  restoredStateChanges,
  unreadyServices,
} from './index.ts';

const noIo = () => Promise.reject(new Error('these tests supply the outcomes'));
const backups = backupJob({ backUp: noIo });
const Credentials = { Password: 'x' };
const web = service('web', 'web:1');

function stateful(key: string, volumes: readonly string[], spec: ServiceSpec = {}) {
  const Labels = {
    'ruche.volume.affinity': 'require',
    'ruche.backup.schedule': '@daily',
    'ruche.backup.restore-command': 'load',
    ...spec.Labels,
  };
  const Mounts = volumes.map((Source) => ({ Type: 'volume', Source, Target: `/${Source}` }) as const);
  return service(key, 'db:1', { ...spec, Labels, container: { Mounts } });
}

class RecoveryWorld extends StackWorld {
  readonly snapshots: BackupSnapshot[] = [];

  constructor(services: readonly RequestedService[]) {
    super();
    this.addNode({ labels: { disk: 'ssd', 'ruche.ssh': 'old' } });
    expect(this.deploy(services).State).toBe('succeeded');
    this.commit(
      repositoryUpdate(
        this.view,
        { Spec: { Location: '/backups', Retention: DEFAULT_RETENTION }, Credentials },
        this.clock.now(),
      ),
    );
  }

  get context() {
    return { now: this.clock.now(), random: this.random };
  }

  get reasons(): string[] {
    const missing = [...this.view.list('recovery')].flatMap((recovery) => missingVolumes(this.view, recovery));
    return missing.map((volume) => (volume.state === 'blocked' ? String(volume.reason) : volume.state));
  }

  commit(transaction: Transaction | undefined): void {
    this.apply(transaction ? [transaction] : []);
  }

  counts(...keys: string[]): number[] {
    return keys.map((key) => this.running(this.named(key).ID).length);
  }

  /** Adds a snapshot for each replica of a service. */
  save(key: string, Kind: 'files' | 'dump', ...names: string[]): void {
    const { ID: ServiceID } = this.named(key);
    for (const { NodeID = '', Slot, Internal } of this.running(ServiceID)) {
      const VolumeIDs = (Internal.Volumes ?? []).filter(({ Name }) => names.includes(Name)).map(({ ID }) => ID);
      this.snapshots.push({
        ...{
          ID: String(this.snapshots.length),
          Time: new Date(this.clock.now()).toISOString(),
          Path: '/file',
          SizeBytes: 1,
        },
        ...{
          Kind,
          ClusterID: 'c',
          NodeID,
          Hostname: '',
          Stack: 'shop',
          Service: `shop_${key}`,
          ServiceID,
          Slot,
          VolumeIDs,
        },
        ...(Kind === 'files' && { Volume: names[0] ?? '' }),
      });
    }
  }

  /** Replaces all nodes, and returns the plan's warnings, except for the one about encryption. */
  restoreOn(machines: number, IsRehearsal = false): readonly string[] {
    const plan = planClusterRestore(this.view, { Location: '/backups', SavedAt: '', IsRehearsal }, this.snapshots);
    for (const change of restoredStateChanges(this.view, plan, Credentials, this.context)) this.commit(change);
    this.changeLeader();
    for (const { ID } of this.addNodes(machines)) this.setAvailability(ID, 'pause');
    this.run(5);
    this.startRestore();
    return plan.spec.Warnings.filter((warning) => warning !== UNENCRYPTED_BACKUP_WARNING);
  }

  startRestore(): void {
    this.commit(
      clusterRestoreStart(this.view, this.view.get('clusterRestore', CLUSTER_RESTORE_ID) ?? expect.unreachable()),
    );
  }

  /** Performs the steps of the restores, each under a new leader. */
  work(fails: (restore: VolumeOperation) => boolean = () => false): void {
    for (let round = 0; round < 60; round++) {
      for (const restore of activeOperations(this.view)) {
        if ((operationJob.dueAt(this.view, restore.ID, undefined) ?? Number.POSITIVE_INFINITY) > this.clock.now())
          continue;
        const outcome = fails(restore)
          ? ({ kind: 'failed', error: new Error('broken'), failures: 3 } as const)
          : ({ kind: 'succeeded', result: { Receipts: ['1'], KeptVolumes: [] } } as const);
        this.commit(operationJob.record(this.view, restore.ID, outcome, this.context));
      }
      this.run(3);
      this.changeLeader();
    }
    expect(this.quarantined).toEqual([]);
  }

  /** Turns off the node of a service's first task, and returns it. */
  loseNodeOf(key: string) {
    const { NodeID } = this.assignedTask(this.named(key).ID);
    this.loseNode(NodeID);
    this.run(30);
    return this.node(NodeID);
  }

  replace(id: NodeId): void {
    const request = { snapshots: this.snapshots, inventories: new Map(), isForced: false };
    this.commit(nodeRecovery(this.view, this.node(id), request, this.context));
  }

  giveUp(name: string): void {
    for (const record of [...this.view.find('volumeRecord', 'volume', name)])
      this.commit(volumeReset(this.view, record, undefined, this.context));
  }
}

test('starts a stack on fewer machines only when all of its data is back, and repeats no job', () => {
  const once = service('once', 'web:1', { TaskTemplate: { RestartPolicy: { Condition: 'none' } } });
  const world = new RecoveryWorld([
    stateful('db', ['data']),
    stateful('app', ['one', 'two']),
    web,
    once,
    job('migrate', 'job:1'),
  ]);
  world.save('db', 'dump', 'data');
  for (const name of ['one', 'two']) world.save('app', 'files', name);
  const identities = () => [
    Array.from(world.view.list('volumeRecord'), ({ ID }) => ID).sort(),
    world.taskIds('migrate'),
  ];
  const before = identities();
  expect(world.restoreOn(2)).toEqual([]);
  world.work(() => {
    expect(world.counts('app', 'web', 'once')).toEqual([0, 0, 0]);
    return false;
  });
  expect(world.counts('db', 'app', 'web', 'once')).toEqual([1, 1, 1, 1]);
  expect(identities()).toEqual(before);
  expect([
    ...world.view.list('recovery'),
    ...world.view.list('volumeHold'),
    ...unreadyServices(world.view, world.clock.now()),
  ]).toEqual([]);
});

test.each(['require', 'prefer'])(
  'waits for a volume without a backup until it is given up, with the affinity %s',
  (affinity) => {
    const world = new RecoveryWorld([
      stateful('app', ['one', 'two'], { Labels: { 'ruche.volume.affinity': affinity } }),
      web,
    ]);
    world.save('app', 'files', 'one');
    world.restoreOn(2);
    world.work();
    expect(world.counts('app', 'web')).toEqual([0, 0]);
    expect(world.reasons).toEqual([expect.stringContaining('ruche volume reset two')]);
    expect(() => world.start([web])).toThrow('is waiting for its data');
    expect(backups.input(world.view, world.named('app').ID)).toBeUndefined();
    world.giveUp('two');
    world.work();
    expect(world.counts('app', 'web')).toEqual([1, 1]);
    expect([...world.view.find('volumeRecord', 'volume', 'one')]).toMatchObject([
      { Generation: 2, Claims: [{ Slot: 1 }] },
    ]);
  },
);

test('repeats a failed load on another node, stops after three attempts, and tries again on request', () => {
  const world = new RecoveryWorld([stateful('db', ['data']), web]);
  world.save('db', 'dump', 'data');
  world.restoreOn(2);
  world.work(({ Status }) => Status.Phase === 'loading');
  const nodes = Array.from(listOperations(world.view), ({ Spec }) => Spec.Target.NodeID);
  expect([nodes.length, new Set(nodes).size]).toEqual([3, 2]);
  expect(world.reasons).toEqual([expect.stringContaining('broken')]);
  expect(world.counts('db', 'web')).toEqual([0, 0]);
  world.startRestore();
  world.work();
  expect(world.counts('db', 'web')).toEqual([1, 1]);
});

test('does not guess which of two volumes a dump covers', () => {
  const world = new RecoveryWorld([stateful('db', ['data', 'uploads'])]);
  world.save('db', 'dump', 'data', 'uploads');
  world.restoreOn(1);
  world.work();
  expect(world.reasons[0]).toContain('may belong in this volume or in');
  world.giveUp('uploads');
  world.work();
  expect(world.counts('db')).toEqual([1]);
});

test('restores the files of all volumes, and names a newer dump that may not cover them', () => {
  const world = new RecoveryWorld([stateful('db', ['data', 'uploads'])]);
  for (const name of ['data', 'uploads']) world.save('db', 'files', name);
  world.run(10);
  world.save('db', 'dump', 'data', 'uploads');
  expect(world.restoreOn(1)).toContainEqual(expect.stringContaining('is newer than the backup of uploads'));
  world.work();
  expect(Array.from(listOperations(world.view), ({ Spec }) => Spec.Source.Kind)).toEqual(['snapshot', 'snapshot']);
  expect(world.counts('db')).toEqual([1]);
});

test('does not load a dump into the one volume whose files have failed', () => {
  const world = new RecoveryWorld([stateful('db', ['data', 'uploads'])]);
  world.save('db', 'files', 'data');
  world.save('db', 'dump', 'data', 'uploads');
  world.restoreOn(1);
  world.work();
  expect(world.reasons).toEqual([expect.stringContaining('ruche volume reset uploads')]);
});

test('loads the dump of a service that has got a new volume since, and says so', () => {
  const world = new RecoveryWorld([stateful('db', ['v15'])]);
  world.save('db', 'dump', 'v15');
  expect(world.deploy([stateful('db', ['v17'])]).State).toBe('succeeded');
  world.run(30);
  expect(world.restoreOn(1)).toContainEqual(expect.stringContaining('v17 has no backup of its own'));
  world.work();
  expect(world.counts('db')).toEqual([1]);
});

test('records the restored snapshot as the last backup of its volume', () => {
  const world = new RecoveryWorld([stateful('db', ['data'])]);
  world.save('db', 'files', 'data');
  world.restoreOn(1, true);
  world.work();
  expect([...world.view.list('volumeRecord')]).toMatchObject([{ LastBackup: { Location: '/backups', Kind: 'files' } }]);
});

test('takes a volume from the service that saves its files, although a newer dump names it', () => {
  const world = new RecoveryWorld([stateful('db', ['data', 'uploads']), stateful('app', ['uploads'])]);
  world.save('app', 'files', 'uploads');
  world.save('db', 'dump', 'data', 'uploads');
  world.restoreOn(3);
  world.work();
  expect(Array.from(listOperations(world.view), ({ Spec }) => Spec.Volumes[0]?.Volume.Name)).toEqual([
    'uploads',
    'data',
  ]);
  expect(world.counts('db', 'app')).toEqual([1, 1]);
});

test.each(['files', 'dump'] as const)('never puts the %s of two replicas into one volume', (kind) => {
  const replicas = { Mode: { Replicated: { Replicas: 2 } }, TaskTemplate: { Placement: SPREAD } };
  const world = new RecoveryWorld([stateful('db', ['data'], replicas)]);
  world.save('db', kind, 'data');
  world.restoreOn(1);
  world.work();
  expect(world.reasons).toEqual([expect.stringContaining('ruche node add')]);
  world.addNode();
  world.work();
  for (const { Slot, Internal } of world.running(world.named('db').ID))
    expect(Internal.Volumes?.map(({ ID }) => ID)).toEqual(
      world.snapshots.find((each) => each.Slot === Slot)?.VolumeIDs,
    );
  expect(world.counts('db')).toEqual([2]);
});

test('keeps the slot of a replica whose lower slots were removed', () => {
  const world = new RecoveryWorld([
    stateful('db', ['data'], { Mode: { Replicated: { Replicas: 2 } }, Labels: { 'ruche.volume.affinity': 'prefer' } }),
  ]);
  const { ID } = world.named('db');
  world.loseNode(world.running(ID).find(({ Slot }) => Slot === 1)?.NodeID ?? expect.unreachable());
  world.run(20);
  world.updateService(ID, (spec) => ({ ...spec, Mode: { Replicated: { Replicas: 1 } } }));
  world.run(20);
  world.save('db', 'dump', 'data');
  world.restoreOn(1);
  world.work();
  expect(world.running(ID)).toMatchObject([{ Slot: 2, Internal: { Volumes: [{ Generation: 2 }] } }]);
});

test('passes the labels of the lost nodes on, and places the data by them', () => {
  const world = new RecoveryWorld([
    stateful('db', ['data'], { TaskTemplate: { Placement: { Constraints: ['node.labels.disk==ssd'] } } }),
  ]);
  world.save('db', 'files', 'data');
  world.restoreOn(3);
  world.work();
  expect(world.node(world.assignedTask(world.named('db').ID).NodeID).Spec.Labels).toEqual({ disk: 'ssd' });
});

const onSsd = { TaskTemplate: { Placement: { Constraints: ['node.labels.disk==ssd'] } } };
const globalOnSsd = { ...onSsd, Mode: { Global: {} } };

test('restores the volumes of a global service that ran on one node, before its stack starts', () => {
  const world = new RecoveryWorld([stateful('db', ['one', 'two'], globalOnSsd), web]);
  for (const name of ['one', 'two']) world.save('db', 'files', name);
  expect(world.restoreOn(3)).toEqual([]);
  world.work(() => {
    expect(world.counts('db', 'web')).toEqual([0, 0]);
    return false;
  });
  const Volumes = world.snapshots.map(({ VolumeIDs = [] }) => ({ ID: VolumeIDs[0], Generation: 2 }));
  expect(world.running(world.named('db').ID)).toMatchObject([{ Internal: { Volumes } }]);
});

const inHostPath = service('db', 'db:1', {
  Labels: { 'ruche.volume.affinity': 'require' },
  container: { Mounts: [{ Type: 'bind', Source: '/srv/db', Target: '/data' }] },
});

test.each([
  ['a global service', stateful('db', ['data'], globalOnSsd), 'data'],
  ['a host path', inHostPath, '/srv/db'],
])('explains how to load the dump of %s, and waits for the reset', (_case, database, name) => {
  const world = new RecoveryWorld([database, web]);
  world.save('db', 'dump', name);
  world.restoreOn(1);
  world.work();
  expect(world.reasons).toEqual([expect.stringContaining(`load it yourself after: ruche volume reset ${name}`)]);
  expect(world.counts('db', 'web')).toEqual([0, 0]);
  world.giveUp(name);
  world.work();
  expect(world.counts('db', 'web')).toEqual([1, 1]);
});

test.each([1, 6])(
  'gives each of %i new nodes one copy of the data of a global service before it starts',
  (machines) => {
    const world = new RecoveryWorld([stateful('agent', ['data'], { Mode: { Global: {} } })]);
    world.save('agent', 'files', 'data');
    expect(world.restoreOn(machines)).toContainEqual(expect.stringContaining('each new node gets one'));
    world.work(() => {
      expect(world.counts('agent')).toEqual([0]);
      return false;
    });
    const volumes = world.running(world.named('agent').ID).flatMap(({ Internal }) => Internal.Volumes ?? []);
    expect(volumes).toHaveLength(machines);
    const restored = volumes.filter(({ Generation }) => Generation === 2);
    expect(restored).toHaveLength(Math.min(machines, world.snapshots.length));
  },
);

test('restores the data of a global service of the docker CLI before it starts', () => {
  const world = new RecoveryWorld([web]);
  const ContainerSpec = { Image: 'db:1', Mounts: [{ Type: 'volume', Source: 'data', Target: '/data' } as const] };
  const Labels = { 'ruche.backup.schedule': '@daily' };
  const { ID } = world.createService({
    Name: 'shop_agent',
    Labels,
    Mode: { Global: {} },
    TaskTemplate: { ContainerSpec },
  });
  world.run(10);
  world.save('agent', 'files', 'data');
  world.restoreOn(2);
  world.work(() => {
    expect(world.running(ID)).toEqual([]);
    return false;
  });
  expect(world.running(ID)).toMatchObject(Array(2).fill({ Internal: { Volumes: [{ Generation: 2 }] } }));
});

test('does not wait for the volumes of a global service on several nodes that have no backup', () => {
  const world = new RecoveryWorld([stateful('agent', ['cache'], { Mode: { Global: {} } })]);
  world.restoreOn(1);
  world.work();
  expect(world.counts('agent')).toEqual([1]);
});

test('does not report the error of a release that was rolled back', () => {
  const world = new RecoveryWorld([service('web', 'slow:1')]);
  expect(world.deploy([service('web', 'crash:1')]).State).toBe('rolled-back');
  const [task] = world.running(world.named('web').ID);
  world.setAvailability(task?.NodeID ?? expect.unreachable(), 'drain');
  world.run(20);
  expect(unreadyServices(world.view, world.clock.now())).toMatchObject([{ Reason: 'its tasks are not ready' }]);
});

test('does not wait for the task of a global service on a drained node', () => {
  const world = new RecoveryWorld([service('agent', 'web:1', { Mode: { Global: {} } })]);
  const [task] = world.running(world.named('agent').ID);
  world.setAvailability(task?.NodeID ?? expect.unreachable(), 'drain');
  world.run(30);
  expect(world.view.get('task', task?.ID ?? '')?.DesiredState).toBe('shutdown');
  expect(unreadyServices(world.view, world.clock.now())).toEqual([]);
});

test('names the constraint that only the lost node satisfied, and continues when another does', () => {
  const world = new RecoveryWorld([stateful('db', ['data'], onSsd)]);
  world.save('db', 'files', 'data');
  const { recoveries } = planRecoveries(world.view, [...world.view.list('volumeRecord')], world.snapshots);
  const { NodeID } = world.assignedTask(world.named('db').ID);
  world.apply(recoveries.map((recovery) => recoveryCreation(world.view, recovery, 'replicas', world.context)));
  world.removeNode(NodeID);
  world.work();
  expect(world.reasons).toEqual([expect.stringContaining('needs a node with node.labels.disk==ssd')]);
  world.addNode({ labels: { disk: 'ssd' } });
  world.work();
  expect(world.counts('db')).toEqual([1]);
});

test.each([true, false])('keeps the floating address unless it is a rehearsal (%s)', (isRehearsal) => {
  const world = new RecoveryWorld([web]);
  const cluster = world.view.cluster() ?? expect.unreachable();
  const Labels = { 'ruche.ingress.enabled': 'true', 'ruche.ingress.floating-address': '192.0.2.100' };
  world.commit(putIfUnchanged('cluster', { ...cluster, Spec: { ...cluster.Spec, Labels } }));
  const warnings = world.restoreOn(1, isRehearsal);
  expect(proxySettings(world.view.cluster()?.Spec)?.FloatingAddress).toBe(isRehearsal ? undefined : '192.0.2.100');
  expect(warnings).toEqual(isRehearsal ? [] : [expect.stringContaining('192.0.2.100')]);
});

test('ends a deployment that was in progress, and warns about a migration that the data lacks', () => {
  const db = stateful('db', ['data']);
  const world = new RecoveryWorld([db, web]);
  world.save('db', 'dump', 'data');
  world.run(10);
  world.start([db, service('web', 'slow:1'), job('migrate', 'job:1')]);
  world.run(20);
  expect(world.restoreOn(1)).toEqual([
    expect.stringContaining('ruche restart shop_migrate'),
    expect.stringContaining('was being deployed'),
  ]);
  world.work();
  expect(world.counts('db', 'web')).toEqual([1, 1]);
});

test.each([true, false])(
  'runs schedules, writes to the repository and mounts shared storage unless it is a rehearsal (%s)',
  (isRehearsal) => {
    const VolumeOptions = {
      DriverConfig: { Name: 'local', Options: { type: 'nfs', device: ':/srv', o: 'addr=192.0.2.1' } },
    };
    const shared = service('shared', 'web:1', {
      container: { Mounts: [{ Type: 'volume', Source: 'nfs', Target: '/nfs', VolumeOptions }] },
    });
    const world = new RecoveryWorld([
      stateful('db', ['data']),
      shared,
      job('report', 'job:1', { Labels: { 'ruche.cron.schedule': '* * * * *' } }),
    ]);
    world.save('db', 'files', 'data');
    world.restoreOn(1, isRehearsal);
    world.work();
    const activities = [
      world.named('report').Internal.Cron?.Totals.succeeded,
      world.images.shared,
      backups.input(world.view, CLUSTER_BACKUP),
      backups.input(world.view, world.named('db').ID),
      maintenanceJob({ maintain: noIo, verify: noIo }).input(world.view, ''),
    ];
    expect(activities.map(Boolean)).toEqual(activities.map(() => !isRehearsal));
    if (isRehearsal) expect(() => stateBackupRequest(world.view, 'r', 0)).toThrow('only reads the backup repository');
  },
);

test('restores the files of one lost node while the rest of the stack runs', () => {
  const world = new RecoveryWorld([stateful('db', ['data']), web]);
  world.save('db', 'files', 'data');
  const { recoveries } = planRecoveries(world.view, [...world.view.list('volumeRecord')], world.snapshots);
  const tasks = world.taskIds('web');
  const { NodeID } = world.assignedTask(world.named('db').ID);
  world.apply(recoveries.map((recovery) => recoveryCreation(world.view, recovery, 'replicas', world.context)));
  world.removeNode(NodeID);
  world.work();
  expect(world.counts('db')).toEqual([1]);
  expect(world.taskIds('web')).toEqual(tasks);
});

test.each([
  ['a replica', onSsd],
  ['a global service', globalOnSsd],
])('does not start %s without its data on the machine that inherits the labels', (_case, spec) => {
  const world = new RecoveryWorld([stateful('db', ['data'], spec), web]);
  world.save('db', 'files', 'data');
  const node = world.loseNodeOf('db');
  expect(() => rejectAbandonedData(world.view, node)).toThrow(/has the data in data.*ruche node replace/);
  world.replace(node.ID);
  world.run(30);
  world.addNode({ labels: { disk: 'ssd' } });
  world.run(30);
  expect(world.counts('db')).toEqual([0]);
  world.work();
  expect(world.running(world.named('db').ID)).toMatchObject([{ Internal: { Volumes: [{ Generation: 2 }] } }]);
  expect(world.counts('web')).toEqual([1]);
});

test.each([
  ['a cache', { Labels: { 'ruche.volume.affinity': 'prefer' } }],
  ['a service that runs on every node', { Mode: { Global: {} } }],
])('the volume of %s does not prevent the removal of its node', (_case, spec) => {
  const world = new RecoveryWorld([stateful('db', ['data'], spec)]);
  const node = world.loseNodeOf('db');
  expect(() => rejectAbandonedData(world.view, node)).not.toThrow();
});

test.each([
  ['dump', ['the stack shop stops while a dump is loaded']],
  ['files', []],
] as const)('the plan for a lost node says whether a restore from %s stops the stack', (kind, messages) => {
  const world = new RecoveryWorld([stateful('db', ['data']), web]);
  world.save('db', kind, 'data');
  const node = world.loseNodeOf('db');
  const { warnings } = planNodeRecovery(world.view, node, { snapshots: world.snapshots, inventories: new Map() });
  expect(warnings.map(({ message }) => message)).toEqual(messages);
});

describe('data whose service reserves most of a node', () => {
  const large = { TaskTemplate: { Resources: { Reservations: { MemoryBytes: 3 * 2 ** 30 } } } };

  /** Returns a cluster in which only the node of `db` has enough memory for it. */
  function crowded() {
    const world = new RecoveryWorld([stateful('db', ['data'], large)]);
    world.save('db', 'files', 'data');
    const { NodeID } = world.assignedTask(world.named('db').ID);
    for (const { ID } of [...world.view.list('node')]) if (ID !== NodeID) world.removeNode(ID);
    return { world, small: world.addNode({ memoryMiB: 1024 }) };
  }

  test('waits for a node on which the service can run', () => {
    const { world } = crowded();
    world.replace(world.loseNodeOf('db').ID);
    world.work();
    expect(world.reasons).toEqual([expect.stringContaining('3 GiB of memory requested, 1 GiB available')]);
    world.addNode();
    world.work();
    expect(world.counts('db')).toEqual([1]);
  });

  test('is not restored by hand on a node that is too small', () => {
    const { world, small } = crowded();
    const request = { snapshots: world.snapshots, name: undefined };
    expect(() => planRestore(world.view, { ...request, node: small })).toThrow('shop_db cannot run on');
    expect(planRestore(world.view, { ...request, node: undefined }).restarted).toEqual(['shop_db.1']);
  });

  test('leaves room for the services whose data is back, but which have not started yet', () => {
    const world = new RecoveryWorld([web]);
    const node = world.addNode({ memoryMiB: 8192 });
    const onNode = { ...large, Labels: { 'ruche.volume.nodes': node.Description?.Hostname ?? '' } };
    world.deploy([stateful('db', ['data', 'logs'], onNode), stateful('search', ['index'], onNode)]);
    for (const name of ['data', 'logs']) world.save('db', 'files', name);
    world.save('search', 'files', 'index');
    world.replace(world.loseNodeOf('db').ID);
    world.work();
    expect(world.counts('db', 'search')).toEqual([1, 1]);
  });
});

test('tells the services that need a new machine from those that were failing already', () => {
  const others = ['crashing', 'unplaced'].map((key) => service(key, 'web:1'));
  const world = new RecoveryWorld([stateful('db', ['data'], onSsd), service('pinned', 'web:1', onSsd), web, ...others]);
  const change = (key: string, task: ServiceSpec['TaskTemplate']) =>
    world.updateService(world.named(key).ID, (spec) => ({
      ...spec,
      UpdateConfig: { Parallelism: 1, FailureAction: 'continue', Order: 'stop-first' },
      TaskTemplate: { ...spec.TaskTemplate, ...task },
    }));
  change('crashing', { ContainerSpec: { Image: 'crash:1' } });
  change('unplaced', { Placement: { Constraints: ['node.labels.disk==tape'] } });
  world.run(120);
  const node = world.loseNodeOf('db');
  expect(affectedServices(world.view, node, world.clock.now())).toEqual({
    Services: ['shop_db', 'shop_pinned', 'shop_web'],
    NeedNode: ['shop_db', 'shop_pinned'],
    Failing: ['shop_crashing', 'shop_unplaced'],
  });
});

test('backs up the state at once, daily, and when a deployment has ended', () => {
  const world = new RecoveryWorld([web]);
  const dueIn = () => (backupStateOf(world.view, CLUSTER_BACKUP)?.dueAt ?? Number.NaN) - world.clock.now();
  expect(dueIn()).toBe(0);
  const result = { startedAt: world.clock.now(), snapshots: [], errors: [] };
  world.commit(backups.record(world.view, CLUSTER_BACKUP, { kind: 'succeeded', result }, world.context));
  world.start([service('web', 'slow:1')]);
  world.run(30);
  expect(Math.ceil(dueIn() / 3_600_000)).toBe(24);
  world.finish();
  expect(dueIn()).toBeLessThanOrEqual(0);
});

test('backs up the state when encryption is turned on, and warns about a backup from before that', () => {
  const world = new RecoveryWorld([web]);
  const warningsOfPlan = () =>
    planClusterRestore(world.view, { Location: '/backups', SavedAt: '', IsRehearsal: false }, []).spec.Warnings;
  const result = { startedAt: world.clock.now(), snapshots: [], errors: [] };
  world.commit(backups.record(world.view, CLUSTER_BACKUP, { kind: 'succeeded', result }, world.context));
  expect(warningsOfPlan()).toEqual([expect.stringContaining('ruche cluster update --encryption')]);
  world.clock.advance(120_000);
  const cluster = world.view.cluster() ?? expect.unreachable();
  const object = { ...cluster, Spec: { ...cluster.Spec, Labels: { 'ruche.network.encryption': 'true' } } };
  world.commit({ preconditions: [], changes: [{ kind: 'put', table: 'cluster', object, newVersion: true }] });
  expect(backupStateOf(world.view, CLUSTER_BACKUP)?.dueAt).toBeLessThanOrEqual(world.clock.now());
  expect(warningsOfPlan()).toEqual([]);
});

test('makes the user choose between the clusters of a repository', () => {
  const state = (ID: string, ClusterID: string): BackupSnapshot => ({
    ID,
    ClusterID,
    Kind: 'cluster',
    Time: '2026-01-01',
    NodeID: '',
    Hostname: '',
    Path: '',
    SizeBytes: 1,
  });
  const snapshots = [state('1', 'abc'), state('2', 'abc'), state('3', 'xyz')];
  expect(() => chooseState(snapshots)).toThrow(/--cluster: abc .*, xyz/);
  expect(chooseState(snapshots, 'a').ID).toBe('2');
  expect(() => chooseState(snapshots, 'q')).toThrow('no matching backup');
});

describe('a service with ruche.volume.rebuild', () => {
  function members(rebuild = 'true') {
    const world = new RecoveryWorld([web]);
    for (const { ID } of [...world.view.list('node')].slice(3)) world.removeNode(ID);
    const db = stateful('db', ['data'], {
      Labels: { 'ruche.volume.rebuild': rebuild },
      Mode: { Replicated: { Replicas: 3 } },
      TaskTemplate: { Placement: { MaxReplicas: 1 } },
    });
    expect(world.deploy([db, web]).State).toBe('succeeded');
    const tasks = () => world.running(world.named('db').ID).toSorted((a, b) => a.Slot - b.Slot);
    const [first, second, third] = tasks().map(({ NodeID }) => NodeID) as [NodeId, NodeId, NodeId];
    const restore = () => {
      const planned = planRestore(world.view, {
        snapshots: world.snapshots.filter(({ Slot }) => Slot === 1),
        node: undefined,
        name: undefined,
      });
      world.commit(operationCreation(world.view, 'r', planned, world.clock.now()));
    };
    const emptied = () =>
      tasks()
        .filter(({ Internal }) => Internal.Volumes?.[0]?.StartsEmpty)
        .map(({ Slot }) => Slot);
    return { world, tasks, first, second, third, restore, emptied };
  }

  test.each([
    ['true', [1]],
    ['false', []],
  ])('with the value %s, rebuilds the replicas %j after their node was removed', (value, rebuilt) => {
    const { world, first, emptied } = members(value);
    world.loseNode(first);
    world.addNode();
    world.run(300);
    expect(emptied()).toEqual([]);
    world.removeNode(first);
    world.run(30);
    expect([emptied(), world.counts('db')]).toEqual([rebuilt, [2 + rebuilt.length]]);
    expect(world.view.count('volumeRecord')).toBe(3);
  });

  test('has an unplaced replica from the loss of a node until the moment that another joins', () => {
    const { world } = members();
    const node = world.loseNodeOf('db');
    expect(() => rejectAbandonedData(world.view, node)).not.toThrow();
    expect(affectedServices(world.view, node, world.clock.now()).NeedNode).toEqual(['shop_db']);
    world.replace(node.ID);
    world.run(30);
    expect(unreadyServices(world.view, world.clock.now())).toMatchObject([{ Unstable: 1, Unplaced: 1, Desired: 3 }]);
    world.addNode();
    expect(unreadyServices(world.view, world.clock.now())).toMatchObject([{ Unstable: 1, Unplaced: 0 }]);
  });

  test('gets an empty volume only while another replica is ready', () => {
    const { world, first, second, third, emptied } = members();
    world.removeNode(first);
    world.run(30);
    for (const id of [second, third]) world.setState(id, 'down');
    world.addNode();
    world.run(120);
    const waiting = world.live(world.named('db').ID).find(({ Slot }) => Slot === 1);
    expect(waiting?.Status.Err).toContain('rebuilt when another replica is ready');
    world.setState(second, 'ready');
    world.run(30);
    expect(emptied()).toEqual([1]);
  });

  test('never takes the node of a replica that is restarting', () => {
    const { world, tasks, first, second, third } = members();
    world.removeNode(first);
    world.setAvailability(second, 'drain');
    world.run(30);
    world.setAvailability(second, 'active');
    world.run(30);
    expect(tasks().map(({ Slot, NodeID }) => [Slot, NodeID])).toEqual([
      [2, second],
      [3, third],
    ]);
  });

  test('empties the other replicas after one has loaded a dump, including one that is down', () => {
    const { world, first, restore, emptied } = members();
    world.save('db', 'dump', 'data');
    world.setState(first, 'down');
    restore();
    world.work();
    world.setState(first, 'ready');
    world.run(30);
    const loaders = world.tasks(world.named('db').ID).filter(({ Internal }) => Internal.Volumes?.[0]?.AwaitsDump);
    expect(loaders).toMatchObject([{ DesiredState: 'shutdown' }]);
    expect(emptied()).toEqual([1, 2, 3].filter((slot) => slot !== loaders[0]?.Slot));
    expect(emptied()).toContain(1);
  });

  test('empties the copies that a scale-down has released', () => {
    const { world, restore, emptied } = members();
    const scale = (Replicas: number) => {
      world.updateService(world.named('db').ID, (spec) => ({ ...spec, Mode: { Replicated: { Replicas } } }));
      world.run(30);
    };
    scale(1);
    world.save('db', 'dump', 'data');
    restore();
    world.work();
    scale(3);
    expect(emptied()).toHaveLength(2);
  });

  test('keeps the data of all replicas if a dump fails to load', () => {
    const { world, restore, emptied } = members();
    world.save('db', 'dump', 'data');
    restore();
    world.work(({ Status }) => Status.Phase === 'loading');
    expect([emptied(), world.counts('db')]).toEqual([[], [3]]);
  });

  test('refuses to replace the files of one replica', () => {
    const { world, restore } = members();
    world.save('db', 'files', 'data');
    expect(restore).toThrow('the files of one replica cannot be replaced');
  });

  test('recovers a node from a backup only if it has the last copy', () => {
    const { world, first, second, third } = members();
    world.save('db', 'dump', 'data');
    const plan = () => planRecoveries(world.view, [...world.view.find('volumeRecord', 'node', third)], world.snapshots);
    world.setState(second, 'down');
    world.removeNode(first);
    expect(plan()).toMatchObject({
      recoveries: [],
      warnings: [{ message: expect.stringContaining('rebuilt from the newer data') }],
    });
    world.removeNode(second);
    expect(plan().recoveries).toMatchObject([{ Volumes: [{ Snapshot: world.snapshots.at(-1) }] }]);
  });

  test('restores a cluster from one dump, even if the replicas were rebuilt since', () => {
    const { world, first, second, third, emptied } = members();
    world.save('db', 'dump', 'data');
    for (const id of [first, second, third]) {
      world.addNode();
      world.removeNode(id);
      world.run(30);
    }
    world.restoreOn(3);
    world.work();
    expect([listOperations(world.view).length, emptied()]).toEqual([1, [2, 3]]);
    expect(unreadyServices(world.view, world.clock.now())).toEqual([]);
  });
});

test('a service whose image is missing was failing already, even before its third attempt', () => {
  const world = new RecoveryWorld([stateful('db', ['data'], onSsd), web]);
  const node = world.loseNodeOf('db');
  world.updateService(world.named('web').ID, (spec) => ({
    ...spec,
    UpdateConfig: { Parallelism: 1, FailureAction: 'continue', Order: 'stop-first' },
    TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: { Image: 'missing:1' }, RestartPolicy: { Delay: 600e9 } },
  }));
  world.run(30);
  expect(affectedServices(world.view, node, world.clock.now()).Failing).toEqual(['shop_web']);
});

test('only the volumes in use can have backups that disagree', () => {
  const world = new RecoveryWorld([stateful('db', ['old', 'data'], onSsd)]);
  world.save('db', 'files', 'old');
  world.run(60);
  world.save('db', 'files', 'data');
  const plan = () => planRecoveries(world.view, [...world.view.list('volumeRecord')], world.snapshots);
  const spreads = () => plan().warnings.filter(({ message }) => message.includes('may disagree'));
  expect(spreads()).toHaveLength(1);

  world.deploy([stateful('db', ['data'], onSsd)]);
  expect(plan().recoveries.flatMap(({ Volumes }) => Volumes)).toHaveLength(2);
  expect(spreads()).toEqual([]);
});
