import { describe, expect, test } from 'vitest';
import { operationJob } from '../../../../test/support/control/operation-job.ts';
import { web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import {
  type BackupSnapshot,
  CLUSTER_BACKUP,
  type ContainerId,
  DEFAULT_RETENTION,
  type Mount,
  type Node,
  type NodeId,
  type ServiceSpec,
} from '../../../model/index.ts';
import { backupStatuses, backupWarnings, lastBackupOf } from '../../../status/backups.ts';
import type { Transaction } from '../../../store/index.ts';
import type { JobOutcome, LeaderJob } from '../../runtime/leader-job.ts';
import { findOperation } from '../../volumes/records/index.ts';
import {
  operationCancellation,
  operationCreation,
  phaseCompletion,
  planImport,
  planRestore,
  UPLOAD_LEASE_MS,
  uploadRenewal,
} from '../operations/index.ts';
import {
  backupJob,
  backupRequest,
  backupStateOf,
  findMissingBackups,
  isLockAbandoned,
  maintainerRelease,
  maintainerUpdate,
  maintenanceJob,
  missingSnapshotsUpdate,
  planBackup,
  repositoryUpdate,
  servicesToBackUp,
  stateBackupRequest,
  verificationUpdate,
} from './index.ts';
import { OVERDUE_GRACE_MS } from './state.ts';

const HOUR_MS = 3_600_000;
const noIo = () => Promise.reject(new Error('these tests supply the outcomes'));
const backups = backupJob({ backUp: noIo });

function database(Labels: Record<string, string> = {}, replicas = 1, Source = 'data', Name = 'db'): ServiceSpec {
  const ContainerSpec = { Image: 'web:1', Mounts: [{ Type: 'volume', Source, Target: '/data' }] } as const;
  return web(replicas, {
    Name,
    Labels: { 'ruche.volume.affinity': 'require', ...Labels },
    TaskTemplate: { ContainerSpec },
  });
}

function start(spec: ServiceSpec) {
  const world = new World();
  const nodes = world.addNodes(2);
  const now = () => world.clock.now();
  const apply = (transaction: Transaction | undefined) => world.apply(transaction === undefined ? [] : [transaction]);
  const setRepository = (Location: string) =>
    apply(
      repositoryUpdate(
        world.view,
        { Spec: { Location, Retention: DEFAULT_RETENTION }, Credentials: { Password: 'x' } },
        now(),
      ),
    );
  setRepository('/backups');
  const { ID } = world.createService(spec);
  world.run(10);
  const record = <Input, Result>(job: LeaderJob<Input, Result>, key: string, outcome: JobOutcome<Result>) =>
    apply(job.record(world.view, key, outcome, { now: now(), random: world.random }));
  const home = world.node(world.assignedTask(ID).NodeID);
  const other = nodes.find((node) => node.ID !== home.ID) as Node;
  return { world, ID, now, apply, setRepository, record, home, other };
}

describe('the schedule', () => {
  function startHourly() {
    const context = start(database({ 'ruche.backup.schedule': '@hourly' }));
    const { world, ID, now, record, home } = context;
    const finish = (...errors: string[]) => {
      const snapshot = { ID: 'a', Kind: 'files', NodeID: home.ID, Volumes: ['data'], SizeBytes: 1, At: now() } as const;
      const result = { startedAt: now(), snapshots: errors.length === 0 ? [snapshot] : [], errors };
      record(backups, ID, { kind: 'succeeded', result });
    };
    const dueAt = () => backups.dueAt(world.view, ID, undefined) ?? Number.NaN;
    return { ...context, finish, dueAt, midnight: now() - 10_000 };
  }

  test('starts at the next scheduled time, and makes up for an outage with one backup', () => {
    const { world, ID, finish, dueAt, midnight } = startHourly();
    expect(dueAt()).toBe(midnight + HOUR_MS);
    expect(backupStateOf(world.view, ID)?.overdueAt).toBe(midnight + HOUR_MS + OVERDUE_GRACE_MS);
    world.run(5.5 * 3600);
    expect(dueAt()).toBe(midnight + HOUR_MS);
    finish();
    expect(dueAt()).toBe(midnight + 6 * HOUR_MS);
  });

  test('retries with growing delays until the next scheduled time, and remembers the last good snapshot', () => {
    const { world, ID, now, finish, dueAt, midnight } = startHourly();
    finish();
    const delaysInMinutes = [1, 2, 3].map(() => {
      finish('broken');
      return (dueAt() - now()) / 60_000;
    });
    expect(delaysInMinutes).toEqual([1, 4, 16]);
    finish('broken');
    expect(dueAt()).toBe(midnight + HOUR_MS);
    expect(backupStateOf(world.view, ID)?.record).toMatchObject({ SucceededAt: now(), Snapshots: [{ ID: 'a' }] });
  });

  test('serves a request once, and uses its options only for that attempt', () => {
    const { world, ID, now, apply, finish, dueAt } = startHourly();
    const request = () => apply(backupRequest(world.view, world.service(ID), { ID: 'r', CopiesFiles: true }, now()));
    request();
    expect([dueAt(), backups.input(world.view, ID)]).toMatchObject([0, { copiesFiles: true }]);
    expect(request).toThrow('already in progress');
    finish();
    expect(dueAt()).toBeGreaterThan(now());
    expect(backups.input(world.view, ID)).toMatchObject({ copiesFiles: false });
  });

  test('shows the last backup of a volume after its service was renamed, but not for another repository', () => {
    const { world, ID, now, record, home, setRepository } = startHourly();
    const VolumeIDs = Array.from(world.view.list('volumeRecord'), (volume) => volume.ID);
    const snapshot = {
      ID: 'a',
      Kind: 'dump',
      NodeID: home.ID,
      Volumes: ['data'],
      VolumeIDs,
      SizeBytes: 1,
      At: now(),
    } as const;
    record(backups, ID, { kind: 'succeeded', result: { startedAt: now(), snapshots: [snapshot], errors: [] } });
    world.removeService(ID);
    record(backups, ID, { kind: 'succeeded', result: undefined });
    world.createService(database({}, 1, 'data', 'postgres'));
    world.run(30);
    expect(lastBackupOf(world.view, home.ID, 'data')).toMatchObject({ Kind: 'dump' });
    setRepository('/other');
    expect(lastBackupOf(world.view, home.ID, 'data')).toBeUndefined();
  });

  test('does not count a backup in another repository, and deletes the record of a removed service', () => {
    const { world, ID, finish, setRepository, record } = startHourly();
    finish();
    setRepository('/other');
    expect(backupStateOf(world.view, ID)?.record).toBeUndefined();
    world.removeService(ID);
    expect(backups.input(world.view, ID)).toEqual({ kind: 'forget' });
    record(backups, ID, { kind: 'succeeded', result: undefined });
    expect(world.view.count('backupRecord')).toBe(0);
  });
});

describe('the status', () => {
  function begin() {
    const context = start(database({ 'ruche.backup.schedule': '@hourly' }));
    const { world, ID, now, record, home } = context;
    const VolumeIDs = Array.from(world.view.list('volumeRecord'), (volume) => volume.ID);
    const problems = () => backupWarnings(world.view, now(), undefined).problems.map(({ Message }) => Message);
    const saveDump = (SizeBytes: number, measured: { VolumeBytes?: number }) => {
      const snapshot = {
        ...measured,
        ID: 'a',
        Kind: 'dump',
        NodeID: home.ID,
        Volumes: ['data'],
        VolumeIDs,
        SizeBytes,
        At: now(),
      } as const;
      record(backups, ID, { kind: 'succeeded', result: { startedAt: now(), snapshots: [snapshot], errors: [] } });
      return problems().length;
    };
    return { ...context, problems, saveDump, save: (SizeBytes: number) => saveDump(SizeBytes, {}) };
  }

  test('reports a backup that has shrunk until it recovers, or until a user accepts it', () => {
    const { world, ID, now, apply, save, problems } = begin();
    expect([9_000, 8_000, 700, 700, 8_000, 700].map(save)).toEqual([0, 0, 1, 1, 0, 1]);
    expect(problems()).toEqual([expect.stringContaining('has shrunk')]);
    apply(backupRequest(world.view, world.service(ID), { ID: 'plain', CopiesFiles: false }, now()));
    expect(save(700)).toBe(1);
    apply(backupRequest(world.view, world.service(ID), { ID: 'r', CopiesFiles: false, AcceptsSize: true }, now()));
    expect(save(700)).toBe(0);
  });

  test('accepts the size of unchanged data, whose backup is the previous snapshot again', () => {
    const { world, ID, now, apply, record, save, problems } = begin();
    expect([9_000, 700].map(save)).toEqual([0, 1]);
    const snapshots = backupStateOf(world.view, ID)?.record?.Snapshots ?? [];
    apply(backupRequest(world.view, world.service(ID), { ID: 'r', CopiesFiles: false, AcceptsSize: true }, now()));
    record(backups, ID, { kind: 'succeeded', result: { startedAt: now(), snapshots, errors: [] } });
    expect(problems()).toEqual([]);
  });

  test('reports a dump that is tiny for its volume until a user accepts it, and again when the volume grows', () => {
    const { world, ID, now, apply, saveDump, problems } = begin();
    const save = (megabytes: number) => saveDump(693, { VolumeBytes: megabytes * 2 ** 20 });
    const request = (id: string) =>
      apply(backupRequest(world.view, world.service(ID), { ID: id, CopiesFiles: false, AcceptsSize: true }, now()));
    request('first');
    expect([save(45), save(45)]).toEqual([1, 1]);
    expect(problems()).toEqual([expect.stringContaining('has only 693 bytes, although its volume has 45 MiB')]);
    request('second');
    expect([save(45), save(80), save(100)]).toEqual([0, 0, 1]);
    expect(saveDump(5_000, { VolumeBytes: 100 * 2 ** 20 })).toBe(0);
  });

  test('does not report the dump of a small database whose volume is mostly write-ahead logs', () => {
    const { saveDump } = begin();
    expect(saveDump(2_500, { VolumeBytes: 2 ** 30 })).toBe(0);
    expect(saveDump(2_500, { VolumeBytes: 5 * 2 ** 30 })).toBe(1);
  });

  test('does not call a backup complete after the service has got another volume', () => {
    const { world, ID, now, save } = begin();
    save(1);
    expect(backupStatuses(world.view, now())[0]?.State).toBe('complete');
    world.updateService(ID, () => database({ 'ruche.backup.schedule': '@hourly' }, 1, 'new'));
    world.run(60);
    expect(backupStatuses(world.view, now())[0]?.State).toBe('none');
    expect(backupWarnings(world.view, now(), undefined).notes.map(({ Message }) => Message)).toContainEqual(
      expect.stringContaining('does not include the volume new'),
    );
  });

  test('names a backup in progress that pauses the tasks', () => {
    const { world, ID, now, apply, save } = begin();
    const notes = () => backupWarnings(world.view, now(), undefined).notes.map(({ Message }) => Message);
    apply(backupRequest(world.view, world.service(ID), { ID: 'r', CopiesFiles: false }, now()));
    expect(notes()).toEqual([expect.stringContaining('a backup of db is due or in progress')]);
    save(1);
    expect(notes()).toEqual([]);
  });

  test('warns that a recovery leaves out the dumps of a global service, but not its files', () => {
    const { world, now, record, home, other } = begin();
    const spec = database({ 'com.docker.stack.namespace': 'shop' }, 1, 'cache', 'agent');
    const { ID } = world.createService({ ...spec, Mode: { Global: {} } });
    const warningsAfterSaving = (Kind: 'files' | 'dump', ...nodes: Node[]) => {
      const snapshot = { ID: 'a', Kind, Volumes: ['cache'], SizeBytes: 1, At: now() } as const;
      const snapshots = nodes.map((node) => ({ ...snapshot, NodeID: node.ID }));
      record(backups, ID, { kind: 'succeeded', result: { startedAt: now(), snapshots, errors: [] } });
      return backupStatuses(world.view, now()).flatMap(({ Warnings = [] }) => Warnings);
    };
    expect(warningsAfterSaving('files', home, other)).toEqual([]);
    expect(warningsAfterSaving('dump', home)).toContainEqual(expect.stringContaining('the global service agent'));
  });

  test('names the mounts that a requested backup of the files has left out', () => {
    const { world, now, record, home } = begin();
    const Mounts = [
      { Type: 'volume', Source: 'cache', Target: '/cache' },
      { Type: 'bind', Source: '/srv/uploads', Target: '/uploads' },
      { Type: 'bind', Source: '/etc/app', Target: '/config', ReadOnly: true },
    ] as const;
    const TaskTemplate = { ContainerSpec: { Image: 'app', Mounts: [...Mounts] } };
    const { ID } = world.createService({ Name: 'app', TaskTemplate });
    const snapshot = { ID: 'a', Kind: 'files', Volumes: ['cache'], SizeBytes: 1, At: now(), NodeID: home.ID } as const;
    record(backups, ID, { kind: 'succeeded', result: { startedAt: now(), snapshots: [snapshot], errors: [] } });
    expect(backupStatuses(world.view, now()).flatMap(({ Warnings = [] }) => Warnings)).toEqual([
      expect.stringContaining('the backup of app does not include /uploads,'),
    ]);
  });

  test('reports damage through new settings and failed checks, and then the backups that the repair has deleted', () => {
    const { world, home, apply, record, setRepository, save, problems } = begin();
    const job = maintenanceJob({ maintain: noIo, verify: noIo });
    save(1);
    record(job, '', { kind: 'succeeded', result: { damage: { Reason: 'broken', Snapshots: [] } } });
    setRepository('/backups');
    record(job, '', { kind: 'failed', error: new Error('unreachable'), failures: 1 });
    expect(problems()).toContainEqual(expect.stringContaining('ruche backup verify --repair'));
    const repair = () => verificationUpdate(world.view, { ID: 'v', Repair: { Snapshots: ['abc'] } });
    expect(repair).toThrow('a repair needs a check that has read the repository');
    record(job, '', { kind: 'succeeded', result: { damage: { Reason: 'broken', Snapshots: [] } } });
    apply(repair());
    expect(() => verificationUpdate(world.view, { ID: 'w' })).toThrow('already being verified');
    record(job, '', { kind: 'succeeded', result: {} });
    expect(problems()).toEqual([expect.stringContaining('its snapshot was damaged')]);
    expect(lastBackupOf(world.view, home.ID, 'data')).toBeUndefined();
    expect(save(1)).toBe(0);
  });

  test('repeats a damaged backup after a refused repair, and does not claim that it was deleted', () => {
    const { world, apply, record, save, problems } = begin();
    const job = maintenanceJob({ maintain: noIo, verify: noIo });
    save(1);
    record(job, '', { kind: 'succeeded', result: { damage: { Reason: 'broken', Snapshots: [] } } });
    apply(verificationUpdate(world.view, { ID: 'v', Repair: { Snapshots: ['abc'] } }));
    record(job, '', { kind: 'failed', error: new Error('the repository is append-only'), failures: 1 });
    expect(problems()).toContainEqual(expect.stringContaining('its snapshot was damaged'));
    expect(problems().join()).not.toContain('deleted');
  });
});

describe('a repository that has changed', () => {
  const Location = '/backups';

  function begin() {
    const context = start(database({ 'ruche.backup.schedule': '@daily' }));
    const { world, ID, now, record, home, apply } = context;
    const VolumeIDs = Array.from(world.view.list('volumeRecord'), (volume) => volume.ID);
    const common = { ClusterID: '', NodeID: home.ID, Hostname: '', Path: '/file', SizeBytes: 1 };
    const save = (id: string, Kind: 'files' | 'cluster' = 'files'): BackupSnapshot => {
      world.run(120);
      const data = Kind === 'files' ? { Volumes: ['data'], VolumeIDs } : { Volumes: [] };
      const snapshot = { ID: id, Kind, NodeID: home.ID, SizeBytes: 1, At: now(), ...data };
      const result = { startedAt: now(), snapshots: [snapshot], errors: [] };
      record(backups, Kind === 'files' ? ID : CLUSTER_BACKUP, { kind: 'succeeded', result });
      return { ...common, ...data, ID: `${id}0`, Kind, Time: new Date(now()).toISOString() };
    };
    const compare = (...snapshots: BackupSnapshot[]) => {
      const missing = findMissingBackups(world.view, { Location, snapshots });
      apply(missingSnapshotsUpdate(world.view, { Location, snapshots }));
      expect(missingSnapshotsUpdate(world.view, { Location, snapshots }).changes).toEqual([]);
      return missing;
    };
    const states = () => backupStatuses(world.view, now()).map(({ State }) => State);
    return { ...context, save, compare, states, lastBackup: () => lastBackupOf(world.view, home.ID, 'data')?.Time };
  }

  test('fails and repeats the backups that are missing, and falls back to the newest one that remains', () => {
    const { world, ID, now, save, compare, states, lastBackup } = begin();
    const [older, newer, state] = [save('a'), save('b'), save('c', 'cluster')];
    expect([compare(older, newer, state), states()]).toEqual([[], ['complete', 'complete']]);
    expect([compare(older, state), states()]).toEqual([['db'], ['failed', 'complete']]);
    expect(backups.dueAt(world.view, ID, undefined)).toBeLessThanOrEqual(now());
    expect(Date.parse(lastBackup() ?? '')).toBe(Date.parse(older.Time));
    expect([compare(), lastBackup()]).toEqual([['the cluster state'], undefined]);
  });

  test('repeats the backup of the cluster state if one of its images is missing', () => {
    const { save, compare } = begin();
    const state = { ...save('c', 'cluster'), NeededImages: ['0123456789ab'] };
    const image = { ...state, ID: 'i', Kind: 'image', Image: 'sha256:0123456789abcdef' } as const;
    expect([compare(state, image), compare(state)]).toEqual([[], ['the cluster state']]);
  });

  test.each(['a new password', 'a removal'])('saves the cluster state again after %s', (event) => {
    const { world, now, apply, save, states, setRepository } = begin();
    save('a');
    save('c', 'cluster');
    setRepository(Location);
    expect(states()).toEqual(['complete', 'complete']);
    if (event === 'a removal') apply(repositoryUpdate(world.view, undefined, now()));
    const Spec = { Location, Retention: DEFAULT_RETENTION };
    apply(repositoryUpdate(world.view, { Spec, Credentials: { Password: 'new' } }, now()));
    expect(states()).toEqual(['complete', 'none']);
    expect(backups.dueAt(world.view, CLUSTER_BACKUP, undefined)).toBe(now());
  });

  test('has no backups as soon as it is created again at the same location', () => {
    const { world, now, apply, save, states, lastBackup } = begin();
    save('a');
    save('c', 'cluster');
    const Spec = { Location, Retention: DEFAULT_RETENTION };
    apply(repositoryUpdate(world.view, { Spec, Credentials: { Password: 'x' }, isEmpty: true }, now()));
    expect([states(), lastBackup()]).toEqual([['failed', 'failed'], undefined]);
  });
});

describe('the exclusive lock of a former leader', () => {
  const job = maintenanceJob({ maintain: noIo, verify: noIo });

  function startMaintenance() {
    const context = start(database());
    const { world, apply, other } = context;
    const setSession = (SessionID: string | undefined) => {
      const node = world.node(other.ID);
      const { SessionID: _previous, ...Internal } = node.Internal;
      const object = { ...node, Internal: { ...Internal, ...(SessionID && { SessionID }) } };
      apply({ preconditions: [], changes: [{ kind: 'put', table: 'node', object }] });
    };
    setSession('first');
    apply(maintainerUpdate(world.view, other.ID, 'leader'));
    return { ...context, setSession, isAbandoned: (hostname = 'leader') => isLockAbandoned(world.view, hostname) };
  }

  test('stays while its node is down, and is abandoned once the node has a new session', () => {
    const { setSession, isAbandoned } = startMaintenance();
    expect(isAbandoned()).toBe(false);
    setSession(undefined);
    expect(isAbandoned()).toBe(false);
    setSession('second');
    expect([isAbandoned(), isAbandoned('backup-server')]).toEqual([true, false]);
  });

  test('is abandoned once its node is removed, even after new settings and a failed check', () => {
    const { apply, other, record, setRepository, isAbandoned } = startMaintenance();
    setRepository('/backups');
    record(job, '', { kind: 'failed', error: new Error('locked'), failures: 1 });
    apply({ preconditions: [], changes: [{ kind: 'remove', table: 'node', id: other.ID }] });
    expect(isAbandoned()).toBe(true);
  });

  test('is not confused with a later lock of an administrator on the same host', () => {
    const { world, apply, setSession, isAbandoned } = startMaintenance();
    apply(maintainerRelease(world.view));
    setSession('second');
    expect(isAbandoned()).toBe(false);
  });
});

describe('the plan of a backup', () => {
  const DATABASE = { 'ruche.database.directory': '/data' };
  const volumesOf = ({ world, ID }: ReturnType<typeof start>) =>
    planBackup(world.view, world.service(ID), false).targets.flatMap(({ volumes }) => volumes.map(({ Name }) => Name));

  test('has the volume of each slot, and a shared volume once for each node', () => {
    expect(volumesOf(start(database({}, 3, 'data-{{.Task.Slot}}')))).toEqual(['data-1', 'data-2', 'data-3']);
    expect(volumesOf(start(database({}, 4)))).toEqual(['data', 'data']);
  });

  const uploads = { Type: 'volume', Source: 'uploads', Target: '/uploads' } as const;
  const device = { DriverConfig: { Name: 'local', Options: { o: 'bind', type: 'none', device: '/srv' } } };
  test.each<[string, Record<string, string>, Mount[], string[]]>([
    ['one volume', {}, [], ['data']],
    ['the data directory of a database', DATABASE, [], []],
    ['snapshots', { 'ruche.volume.snapshots': '24h' }, [], ['data']],
    ['a second volume', {}, [uploads], ['data', 'uploads']],
    ['an ignored volume', { 'ruche.volume.ignore': '/uploads' }, [uploads], ['data', 'uploads']],
    ['a host path', {}, [{ Type: 'bind', Source: '/srv/db', Target: '/db' }], ['data']],
    ['a volume that cannot be copied', {}, [{ ...uploads, VolumeOptions: device }], ['data']],
    ['a read-only volume', DATABASE, [{ ...uploads, ReadOnly: true }], []],
    ['replicas that rebuild their volumes', { 'ruche.volume.rebuild': 'true' }, [uploads], []],
  ])('beside the dump of a service with %s, has the files that it must', (_case, labels, mounts, expected) => {
    const Mounts: Mount[] = [{ Type: 'volume', Source: 'data', Target: '/data' }, ...mounts];
    const spec = database({ 'ruche.backup.command': 'dump', ...labels });
    const { world, ID } = start({ ...spec, TaskTemplate: { ContainerSpec: { Image: 'web:1', Mounts } } });
    const files = planBackup(world.view, world.service(ID), false).targets.filter(({ dump }) => dump === undefined);
    expect(files.flatMap(({ volumes }) => volumes.map(({ Name }) => Name))).toEqual(expected);
  });

  test('has the files beside a dump if another service with backups writes to the same volume', () => {
    const context = start(database({ 'ruche.backup.command': 'dump', ...DATABASE }));
    expect(volumesOf(context)).toEqual([]);
    context.world.createService(database({ 'ruche.backup.schedule': '@daily' }, 1, 'data', 'app'));
    context.world.run(10);
    expect(volumesOf(context)).toEqual(['data']);
  });

  test('has the volume of a service that is scaled to zero', () => {
    const context = start(database());
    context.world.updateService(context.ID, () => database({}, 0));
    context.world.run(60);
    expect(volumesOf(context)).toEqual(['data']);
  });

  test('reports a replica whose node is down, and keeps the others', () => {
    const { world, ID, home } = start(database({}, 2));
    world.loseNode(home.ID);
    world.run(30);
    expect(planBackup(world.view, world.service(ID), false)).toMatchObject({
      targets: [{ slot: 2 }],
      errors: [`db.1 has its data on ${home.Description?.Hostname}, which is down`],
    });
  });

  test('starts the server of a stopped service only for a requested dump', () => {
    const labels = { 'ruche.backup.command': 'dump', ...DATABASE };
    const { world, ID } = start(database(labels));
    world.updateService(ID, () => database(labels, 0));
    world.run(30);
    expect(planBackup(world.view, world.service(ID), false).errors).toEqual([
      expect.stringContaining('ruche backup now db --dump'),
    ]);
    expect(planBackup(world.view, world.service(ID), false, true)).toMatchObject({
      targets: [{ dump: { command: 'dump', containerId: undefined, opened: [{ Name: 'data' }] } }],
      errors: [],
    });
  });

  test('never starts a server with a network volume, which a task on another node could open too', () => {
    const DriverConfig = { Name: 'local', Options: { type: 'nfs', o: 'addr=192.0.2.1', device: ':/data' } };
    const Mounts = [
      { Type: 'volume', Source: 'data', Target: '/data' },
      { Type: 'volume', Source: 'shared', Target: '/shared', VolumeOptions: { DriverConfig } },
    ] as const;
    const spec = (replicas: number) => ({
      ...database({ 'ruche.backup.command': 'dump' }, replicas),
      TaskTemplate: { ContainerSpec: { Image: 'web:1', Mounts } },
    });
    const { world, ID } = start(spec(1));
    world.updateService(ID, () => spec(0));
    world.run(30);
    const { errors } = planBackup(world.view, world.service(ID), false, true);
    expect(errors).toEqual(['db.1 is not running, so the backup command cannot run']);
  });

  test('runs no new command in a task of an earlier spec, which may have more privileges', () => {
    const { world, ID, apply } = start(database());
    const task = world.assignedTask(ID);
    const object = {
      ...task,
      Status: { ...task.Status, ContainerStatus: { ContainerID: 'c' as ContainerId, PID: 1, ExitCode: 0 } },
    };
    apply({ preconditions: [], changes: [{ kind: 'put', table: 'task', object }] });
    const labels = { 'ruche.backup.command': 'dump', ...DATABASE };
    world.updateService(ID, () => database(labels));
    expect(planBackup(world.view, world.service(ID), false).targets).toMatchObject([{ dump: { command: 'dump' } }]);
    world.updateService(ID, () => database(labels, 1, 'other'));
    expect(planBackup(world.view, world.service(ID), false).targets).toMatchObject([{ dump: { command: 'dump' } }]);
    world.updateService(ID, () => database({ ...labels, 'ruche.backup.command': 'new' }, 1, 'other'));
    expect(planBackup(world.view, world.service(ID), false).errors).toEqual([expect.stringContaining('earlier spec')]);
  });
});

describe('a restore', () => {
  const snapshotFrom = (NodeID: NodeId): BackupSnapshot => ({
    ...{ ID: 'abc', Time: '', Kind: 'files', ClusterID: '', NodeID, Hostname: 'old' },
    ...{ Service: 'db', Slot: 1, Volume: 'data', Path: '/data.tar', SizeBytes: 1 },
  });

  function begin(context: ReturnType<typeof start>, node: Node) {
    const { world, now, apply, record, home } = context;
    const planned = planRestore(world.view, { snapshots: [snapshotFrom(home.ID)], node, name: undefined });
    apply(operationCreation(world.view, 'r', planned, now()));
    const stored = () => findOperation(world.view, 'r') ?? expect.unreachable();
    const succeed = (result = {}) => record(operationJob, 'r', { kind: 'succeeded', result });
    const reachSwap = () => {
      succeed({ Receipts: ['1-1'] });
      world.run(30);
      expect(operationJob.dueAt(world.view, 'r', undefined)).toBe(0);
      succeed();
    };
    const fail = () => record(operationJob, 'r', { kind: 'failed', error: new Error('lost'), failures: 1 });
    const cancel = (isForced: boolean) =>
      apply(operationCancellation(world.view, stored(), isForced, { now: now(), random: world.random }));
    return { stored, succeed, reachSwap, fail, cancel };
  }
  const nodesOf = ({ world, ID }: ReturnType<typeof start>) => world.running(ID).map(({ NodeID }) => NodeID);

  test('stops the task only after staging, and swaps only after the task has stopped', () => {
    const context = start(database());
    const { world, home } = context;
    const { succeed } = begin(context, home);
    world.run(30);
    expect(nodesOf(context)).toEqual([home.ID]);
    succeed({ Receipts: ['1-1'] });
    expect(operationJob.dueAt(world.view, 'r', undefined)).toBeUndefined();
  });

  test('moves the replica, which stays with the restored data when its old node returns', () => {
    const context = start(database());
    const { world, ID, home, other } = context;
    world.loseNode(home.ID);
    world.run(30);
    const { reachSwap, succeed } = begin(context, other);
    reachSwap();
    succeed({ KeptVolumes: [] });
    world.agents.powerOn(home.ID);
    world.setState(home.ID, 'ready');
    world.run(90);
    expect(nodesOf(context)).toEqual([other.ID]);
    world.agents.exit(world.assignedTask(ID), 1);
    world.run(30);
    expect(nodesOf(context)).toEqual([other.ID]);
  });

  test.each(['before', 'during'])('continues the record of a service that is renamed just %s it', (when) => {
    const context = start(database());
    const { world, other } = context;
    const [{ ID: recordId } = expect.unreachable()] = world.view.list('volumeRecord');
    const early = when === 'during' ? begin(context, other) : undefined;
    world.removeService(context.ID);
    world.run(30);
    if (when === 'before') world.agents.setBehavior('web:1', { startMs: 20_000 });
    const { ID } = world.createService(database({}, 1, 'data', 'postgres'));
    world.run(5);
    const { reachSwap, succeed } = early ?? begin(context, other);
    reachSwap();
    succeed({ KeptVolumes: [] });
    world.run(60);
    expect(nodesOf({ ...context, ID })).toEqual([other.ID]);
    expect([...world.view.list('volumeRecord')]).toMatchObject([{ ID: recordId, NodeID: other.ID }]);
  });

  test('returns the replica to its old data if the node refuses the swap', () => {
    const context = start(database());
    const { reachSwap, succeed, stored } = begin(context, context.other);
    reachSwap();
    succeed({ refusal: 'it is busy' });
    context.world.run(30);
    expect(nodesOf(context)).toEqual([context.home.ID]);
    expect(stored().Status).toMatchObject({
      Phase: 'failed',
      Error: 'it is busy; no data was changed',
      NeedsCleanup: true,
    });
  });

  test('holds the task while the outcome of the swap is unknown, until a user abandons it', () => {
    const context = start(database());
    const { reachSwap, fail, cancel, stored } = begin(context, context.home);
    reachSwap();
    expect(() => cancel(true)).toThrow('already replacing');
    fail();
    context.world.changeLeader();
    context.world.run(3600);
    expect([nodesOf(context), stored().Status.Phase]).toEqual([[], 'swapping']);
    expect(() => cancel(false)).toThrow('--yes');
    cancel(true);
    context.world.run(30);
    expect(nodesOf(context)).toEqual([context.home.ID]);
  });

  test('releases the task if the target node is removed', () => {
    const context = start(database());
    const { reachSwap, succeed } = begin(context, context.other);
    reachSwap();
    context.world.removeNode(context.other.ID);
    succeed();
    context.world.run(30);
    expect(nodesOf(context)).toEqual([context.home.ID]);
  });

  test('rejects a second restore of the same replica', () => {
    const context = start(database());
    begin(context, context.home);
    expect(() => begin(context, context.other)).toThrow('restore r is changing the same volume or service');
  });

  test('moves the services that share the volume together', () => {
    const { world, home, other } = start(database());
    world.createService(database({ 'ruche.volume.nodes': home.Description?.Hostname ?? '' }, 1, 'data', 'worker'));
    world.run(10);
    const request = { snapshots: [snapshotFrom(home.ID)], node: other };
    expect(planRestore(world.view, { ...request, name: undefined }).moved.toSorted()).toEqual(['db.1', 'worker.1']);
    expect(planRestore(world.view, { ...request, name: 'copy' })).toMatchObject({ moved: [], restarted: [] });
  });

  test("refuses to move a replica onto another replica's data", () => {
    const context = start(database({}, 2));
    expect(() => begin(context, context.other)).toThrow('db.2 has its own data in that volume');
  });
});

describe('an import', () => {
  function begin() {
    const context = start(database());
    const { world, apply, now, home, record } = context;
    apply(repositoryUpdate(world.view, undefined, now()));
    const planned = planImport(world.view, { name: 'shop_data', stack: 'shop', node: home });
    apply(operationCreation(world.view, 'i', planned, now()));
    const stored = () => findOperation(world.view, 'i') ?? expect.unreachable();
    const succeed = (result = {}) => record(operationJob, 'i', { kind: 'succeeded', result });
    return { ...context, stored, succeed };
  }

  test('keeps a service that is deployed during the upload waiting for the data', () => {
    const { world, apply, now, home, stored, succeed } = begin();
    const { ID } = world.createService(database({}, 1, 'shop_data', 'shop_db'));
    world.run(10);
    expect(world.live(ID)[0]?.Status.Err).toContain('import i is in progress');
    apply(phaseCompletion(world.view, stored(), { Receipts: ['1-1'] }, now()));
    succeed();
    succeed({ KeptVolumes: [] });
    world.run(10);
    expect(world.running(ID)).toMatchObject([{ NodeID: home.ID }]);
  });

  test('fails once its manager no longer extends the deadline', () => {
    const { world, apply, now, stored, succeed } = begin();
    world.run(50);
    apply(uploadRenewal(world.view, stored(), now()));
    expect(operationJob.dueAt(world.view, 'i', undefined)).toBe(now() + UPLOAD_LEASE_MS);
    world.run(50);
    succeed();
    expect(stored().Status.Phase).toBe('staging');
    world.run(11);
    succeed();
    expect(stored().Status).toMatchObject({ Phase: 'failed', NeedsCleanup: true });
  });

  test('goes to another node than the volume only if that node is lost', () => {
    const { world, home, other } = start(database());
    const plan = (node?: Node) => planImport(world.view, { name: 'data', stack: undefined, node });
    expect(plan()).toMatchObject({ node: { ID: home.ID }, restarted: ['db.1'] });
    expect(() => plan(other)).toThrow('is in use on');
    world.loseNode(home.ID);
    world.run(30);
    expect(plan(other).moved).toEqual(['db.1']);
  });
});

test('a backup of everything saves one writer of each volume, and the cluster state after them', () => {
  const { world, apply, record, now } = start(database());
  world.createService(database({}, 1, 'data', 'reader'));
  world.createService(web(1, { Name: 'stateless' }));
  world.run(10);
  const [writer = expect.unreachable(), ...others] = servicesToBackUp(world.view);
  expect([writer.Spec.Name, others]).toEqual(['db', []]);
  apply(backupRequest(world.view, writer, { ID: 'all', CopiesFiles: false }, now()));
  apply(stateBackupRequest(world.view, 'all', now()));
  expect(backups.input(world.view, CLUSTER_BACKUP)).toBeUndefined();
  record(backups, writer.ID, { kind: 'failed', error: new Error('full'), failures: 1 });
  expect(backups.input(world.view, CLUSTER_BACKUP)).toMatchObject({ requestId: 'all' });
});
