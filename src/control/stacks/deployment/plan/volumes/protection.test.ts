import { beforeEach, expect, test } from 'vitest';
import { stackOf } from '../../../../../../test/support/compose-model.ts';
import { OperationWorld } from '../../../../../../test/support/control/operation-world.ts';
import { stackRequestOf } from '../../../../../compose/index.ts';
import { protectionLabels, type StackRequest } from '../../../../../model/index.ts';
import { findInheritedAccess } from '../../../../cluster/feature-level/inherited-access.ts';
import { findArchivedMounts } from '../../../../data/backups/backup-plan.ts';
import { runToCompletion } from '../../../../runtime/steps.ts';
import { putIfUnchanged } from '../../../../runtime/writes.ts';
import { canHaveSnapshots } from '../../../../services/writes/driver-warnings.ts';
import { serviceWarnings } from '../../../../services/writes/service-warnings.ts';
import { unrestrictedCaller } from '../inputs.ts';
import { planDeployment } from '../plan-deployment.ts';
import { acceptStackRequest } from '../request/accept-request.ts';
import { protectionFindings } from './protection.ts';

const ALL = { standby: '10s', snapshots: '48h', backup: '@daily' };
const service = (volumes: string[], deploy = {}) => ({ image: 'app:1', restart: 'always', volumes, deploy });
const labeled = (volumes: string[], labels: object) => service(volumes, { labels });
const app = service(['files:/files']);
const db = service(['data:/data']);

let world: OperationWorld;
beforeEach(() => {
  world = new OperationWorld();
});

function requestOf(services: object, protection?: object) {
  const file = JSON.stringify({ 'x-ruche': protection, services, volumes: { data: {}, files: {}, cache: {} } });
  return stackRequestOf(stackOf({ files: { 'compose.yaml': file } }));
}

const noFacts = { images: new Map(), anonymous: [], inventory: { volumes: [], unreachable: [] } };

function plan(services: object, protection?: object, fields: StackRequest = {}, sizes?: Map<string, number>) {
  const sent = { ...requestOf(services, protection), ...fields };
  const accepted = runToCompletion(acceptStackRequest('shop', sent));
  const { proposed, findings } = planDeployment(
    world.view,
    { kind: 'deploy', accepted, sent },
    {
      ...world.context,
      caller: unrestrictedCaller('alice'),
      volumes: sizes ? { ...noFacts, sizes } : world.volumeInputs,
    },
  );
  const specs = proposed.content.Services.map(({ Spec }) => Spec);
  const byKey = (describe: (labels: Readonly<Record<string, string>>) => string | undefined) =>
    Object.fromEntries(specs.map(({ Name = '', Labels = {} }) => [Name.replace('shop_', ''), describe(Labels)]));
  const messagesOf = (kind: string) =>
    [...proposed.findings, ...protectionFindings(proposed, sent.Protection)]
      .filter((each) => (each.isWarning ? 'warning' : each.severity) === kind)
      .map(({ message }) => message);
  return {
    labels: byKey((labels) =>
      Object.values(protectionLabels)
        .map((label) => labels[label] ?? '-')
        .join(' '),
    ),
    groups: byKey((labels) => labels['ruche.placement.with']),
    warnings: messagesOf('warning'),
    notes: messagesOf('note').join('\n'),
    questions: findings.filter(({ severity }) => severity === 'question').map(({ message }) => message),
    moves: proposed.dataMoves,
  };
}

test('protects all services with data as one group, and leaves the others free', () => {
  const { labels, groups, warnings, moves } = plan({ app, db, proxy: service([]) }, ALL);
  expect(labels).toEqual({ app: '10s 48h @daily', db: '10s 48h @daily', proxy: '- - -' });
  expect(groups).toEqual({ app: 'app,db', db: 'app,db', proxy: undefined });
  expect([warnings, moves]).toEqual([[], []]);
});

test('a job gets backups only for data that no other service saves', () => {
  const job = (volumes: string[]) => ({ ...service(volumes, { mode: 'replicated-job' }), restart: 'no' });
  const { labels, warnings } = plan({ app, nightly: job(['files:/files']), report: job(['cache:/out']) }, ALL);
  expect(labels).toEqual({ app: '10s 48h @daily', nightly: '10s 48h -', report: '10s 48h @daily' });
  expect(warnings).toEqual([]);
});

test('backups alone form no group', () => {
  expect(plan({ app, db }, { backup: '@daily', snapshots: 'off' })).toMatchObject({
    labels: { app: '- - @daily', db: '- - @daily' },
    groups: { app: undefined, db: undefined },
  });
});

test("a service's own label wins, and off takes it out without a warning", () => {
  const cache = labeled(['cache:/cache'], { 'ruche.volume.standby': 'off', 'ruche.backup.schedule': 'off' });
  const { labels, groups, warnings } = plan(
    { app, cache, db: labeled(['data:/data'], { 'ruche.volume.standby': '2s' }) },
    ALL,
  );
  expect(labels).toEqual({ app: '10s 48h @daily', cache: 'off - off', db: '2s 48h @daily' });
  expect(groups).toEqual({ app: 'app,db', cache: undefined, db: 'app,db' });
  expect(warnings).toEqual([]);
});

test('a service cannot opt out if it must fail over with another', () => {
  const worker = labeled(['files:/files'], { 'ruche.volume.standby': 'off' });
  expect(() => plan({ app, worker }, ALL)).toThrow('must run beside shop_worker, which has it set to off');
});

const OFF = { 'ruche.volume.standby': 'off' };

test.each([
  ['shop_cache (at /cache), because the service is global', ['cache:/cache'], { mode: 'global' }],
  [
    'shop_cache (at /cache), because the service has several replicas with their own data',
    ['cache:/cache'],
    { replicas: 2, placement: { max_replicas_per_node: 1 } },
  ],
  ['/srv/files (at /srv), because only plain named volumes can be copied', ['/srv/files:/srv'], {}],
])('refuses to leave out %s, until the service says off', (reason, volumes, deploy) => {
  const protection = { standby: '10s' };
  const refused = () => plan({ app, db, other: service(volumes, deploy) }, protection);
  expect(refused).toThrow(`"standby" under x-ruche does not protect ${reason}`);
  expect(refused).toThrow('ruche.volume.standby: "off"');
  const { labels, groups } = plan({ app, db, other: service(volumes, { ...deploy, labels: OFF }) }, protection);
  expect([labels.other, groups.app]).toEqual(['off - -', 'app,db']);
});

test('a service with a host path keeps the protection of its volumes if it ignores that path', () => {
  const volumes = ['cache:/cache', '/srv/files:/srv'];
  expect(() => plan({ other: service(volumes) }, ALL)).toThrow('ruche.volume.ignore: "/srv"');
  expect(plan({ other: labeled(volumes, { 'ruche.volume.ignore': '/srv' }) }, ALL).labels.other).toBe('10s 48h @daily');
});

test('refuses a host path under backups alone, unless a dump covers it', () => {
  const dumping = (labels = {}) => labeled(['/srv/db:/data'], { 'ruche.backup.command': 'dump', ...labels });
  expect(() => plan({ db: dumping() }, { backup: '@daily' })).toThrow('does not protect /srv/db (at /data)');
  expect(plan({ db: dumping({ 'ruche.backup.dump-only': 'true' }) }, { backup: '@daily' }).labels.db).toBe(
    '- - @daily',
  );
});

test.each([
  ['ruche.backup.schedule', '@daily'],
  ['ruche.volume.snapshots', '24h'],
])('the label %s is refused beside a host path, until that is ignored', (label, value) => {
  const volumes = ['data:/data', '/srv/db:/db'];
  expect(() => plan({ db: labeled(volumes, { [label]: value }) })).toThrow(
    new RegExp(`the label ${label} does not protect /srv/db.*ruche.volume.ignore: "/db"`),
  );
  expect(plan({ db: labeled(volumes, { [label]: value, 'ruche.volume.ignore': '/db' }) }).labels.db).toContain(value);
});

test('refuses a service that shares a volume with one that cannot be protected', () => {
  const reader = service(['files:/files:ro'], { mode: 'global' });
  expect(() => plan({ app, db, reader }, ALL)).toThrow('shares a volume with shop_reader, which is global');
});

test('replicas that share their volume are protected', () => {
  expect(plan({ app: service(['files:/files'], { replicas: 2 }), db }, ALL).labels.app).toBe('10s 48h @daily');
});

test('a service that replicates itself gets only the backup', () => {
  const members = service(['data:/data'], { replicas: 3, labels: { 'ruche.volume.rebuild': 'true' } });
  const { labels, warnings, notes } = plan({ app, db: members }, ALL);
  expect(labels).toEqual({ app: '10s 48h @daily', db: '- - @daily' });
  expect(warnings).toEqual([]);
  expect(notes).toContain('shop_db: replicates itself, so after a failover its data can be newer');
});

test('a placement that excludes the others keeps a service apart, with its own standby', () => {
  const placed = service(['data:/data'], { placement: { constraints: ['node.labels.ssd==true'] } });
  const { labels, warnings } = plan({ app, db: placed }, ALL);
  expect(labels.db).toBe('10s 48h @daily');
  expect(warnings).toEqual([
    expect.stringMatching(/one instant, but shop_app is not kept with shop_db .*its own placement/),
  ]);
});

test('refuses to end a protection, unless the label is off', () => {
  const { Services = [], ...rest } = requestOf({ db }, { backup: '@daily' });
  expect(world.deploy(Services, rest).State).toBe('succeeded');
  expect(plan({ db }, { backup: '@daily' }).questions).toEqual([]);
  expect(() => plan({ db })).toThrow('shop_db: its data would lose its scheduled backups');
  expect(plan({ db: labeled(['data:/data'], { 'ruche.backup.schedule': 'off' }) }).questions).toEqual([]);
});

test('a renamed service cannot lose the protection of its data', () => {
  const { Services = [], ...rest } = requestOf({ db }, { backup: '@daily' });
  expect(world.deploy(Services, rest).State).toBe('succeeded');
  expect(plan({ database: db }, { backup: '@daily' }).questions).toEqual([]);
  expect(() => plan({ database: db })).toThrow('shop_database: its data would lose its scheduled backups');
});

test('asks before a group is split, unless the label accepts that', () => {
  const protection = { snapshots: '24h' };
  const { Services = [], ...rest } = requestOf({ app, db }, protection);
  world.deploy(Services, rest);
  const placement = { constraints: ['node.platform.os==linux'] };
  expect(plan({ app, db }, protection).questions).toEqual([]);
  expect(plan({ app, db: service(['data:/data'], { placement }) }, protection).questions).toEqual([
    expect.stringContaining('the data of shop_app, shop_db will no longer be protected as of one instant'),
  ]);
  const labels = { 'ruche.placement.node': 'any' };
  expect(plan({ app, db: service(['data:/data'], { placement, labels }) }, protection).questions).toEqual([]);
});

test('refuses backups that show different instants, unless snapshots are off', () => {
  const warningsOf = (services: object, protection = {}) =>
    plan(services, { backup: '@daily', ...protection }).warnings;
  expect(() => warningsOf({ app, db })).toThrow(
    /the backups of shop_app, shop_db would show different.*"snapshots: 24h"/,
  );
  expect(warningsOf({ app, db }, { snapshots: '24h' })).toEqual([]);
  expect(warningsOf({ app, db }, { snapshots: 'off' })).toEqual([]);
  expect(warningsOf({ app, worker: app })).toEqual([]);
});

test('neither suggests nor accepts snapshots if no node supports them', () => {
  const changes = [...world.view.list('node')].map((node) => {
    const Internal = { ...node.Description?.Internal, PoolUnsupported: true } as const;
    return { kind: 'put', table: 'node', object: { ...node, Description: { ...node.Description, Internal } } } as const;
  });
  world.apply([{ preconditions: [], changes }]);
  expect(() => plan({ app, db }, { backup: '@daily' })).toThrow('needs snapshots, which no node supports');
  for (const protection of [{ snapshots: '24h' }, { standby: '10s' }])
    expect(() => plan({ app, db }, protection)).toThrow('shop_app, shop_db cannot have snapshots or a standby');
  expect(plan({ app, db }, { backup: '@daily', snapshots: 'off' }).labels.db).toBe('- - @daily');
});

test('the dump of a database and the files of another service are two instants too', () => {
  const dumped = { 'ruche.backup.command': 'pg_dumpall', 'ruche.database.directory': '/data' };
  const withLabels = (labels: object) => () => plan({ app, db: labeled(['data:/data'], labels) }, { backup: '@daily' });
  expect(withLabels(dumped)).toThrow('different instants');
  expect(withLabels({ ...dumped, 'ruche.backup.dump-only': 'true' })).not.toThrow();
});

test('without x-ruche, the plan names services whose labels protect them separately', () => {
  const labels = { 'ruche.volume.snapshots': '24h' };
  const [files, data] = [labeled(['files:/files'], labels), labeled(['data:/data'], labels)];
  expect(plan({ app: files, db: data }).warnings).toEqual([
    expect.stringContaining('the data of shop_app is protected separately from that of shop_db'),
  ]);
  expect(plan({ app: files, worker: files }).warnings).toEqual([]);
});

test('a partial deployment considers the services that it leaves out', () => {
  const { Services = [], ...rest } = requestOf({ app, worker: service(['files:/files', '/srv/a:/a']) });
  expect(world.deploy(Services, rest).State).toBe('succeeded');
  expect(() => plan({ app }, ALL, { Partial: true, Unselected: ['shop_worker'] })).toThrow(
    'shares a volume with shop_worker',
  );
});

test('services with the same constraints form a group', () => {
  const constrained = (volume: string, constraint: string) =>
    service([volume], { placement: { constraints: [constraint] } });
  const services = {
    app: constrained('files:/files', 'node.role == worker'),
    db: constrained('data:/data', 'node.role==worker'),
  };
  expect(plan(services, ALL)).toMatchObject({ groups: { app: 'app,db', db: 'app,db' }, warnings: [] });
});

test.each(Object.entries(protectionLabels))(
  'without x-ruche, the plan names a service that lacks the %s of another',
  (key, label) => {
    const protectedApp = labeled(['files:/files'], { [label]: ALL[key as keyof typeof ALL] });
    const { warnings } = plan({ app: protectedApp, db, worker: app });
    expect(warnings).toEqual([
      expect.stringMatching(`^shop_db has no .*nothing protects its data; .* "${key}" under x-ruche; .*${label}=off$`),
    ]);
    expect(plan({ app: protectedApp, db: labeled(['data:/data'], { [label]: 'off' }) }).warnings).toEqual([]);
  },
);

test('data on two nodes moves first, and the plan protects it as one group', () => {
  const on = (spec: object, host: string) => ({
    ...spec,
    deploy: { placement: { constraints: [`node.hostname==${host}`] } },
  });
  const cache = service(['cache:/cache']);
  const { Services = [], ...rest } = requestOf({
    app: on(app, 'host2'),
    cache: on(cache, 'host2'),
    db: on(db, 'host1'),
  });
  expect(world.deploy(Services, rest).State).toBe('succeeded');

  expect(plan({ app, cache, db }, ALL).moves).toEqual([]);
  const { Services: unconstrained = [] } = requestOf({ app, cache, db });
  expect(world.deploy(unconstrained, rest).State).toBe('succeeded');

  const { labels, groups, moves, warnings, questions } = plan({ app, cache, db }, ALL);
  expect(moves).toEqual([{ Service: 'shop_db', From: 'host1', To: 'host2' }]);
  expect(labels.db).toBe('10s 48h @daily');
  expect([groups.db, warnings]).toEqual(['app,cache,db', []]);
  expect(questions).toContainEqual(expect.stringContaining('shop_db first moves from host1 to host2'));

  const [largest = expect.unreachable()] = world.view.find('volumeRecord', 'service', world.named('db').ID);
  const toLargest = plan({ app, cache, db }, ALL, {}, new Map([[largest.ID, 2 ** 30]])).moves;
  expect(toLargest).toMatchObject([{ To: 'host1' }, { To: 'host1' }]);
});

test('recorded data does not follow the volumes that a worker has reported, in this release or in a later one', () => {
  const deploy = (services: object) => {
    const { Services = [], ...rest } = requestOf(services);
    expect(world.deploy(Services, rest).State).toBe('succeeded');
  };
  deploy({ db });
  const [{ Hostname: To } = expect.unreachable()] = world.view.list('volumeRecord');
  const { ID: NodeID } = world.addNode();
  const volumes = ['shop_files', 'shop_cache'].map((Name) => ({ NodeID, Name, Stack: 'shop' }));
  world.volumeInputs = { images: new Map(), anonymous: [], inventory: { volumes, unreachable: [] } };

  const services = { app, cache: service(['cache:/cache']), db };
  expect(plan(services, { snapshots: '24h' })).toMatchObject({ moves: [], questions: { length: 2 } });
  deploy(services);
  const { moves = [] } = plan(services, { snapshots: '24h' });
  expect(new Set(moves.map((move) => move.To))).toEqual(new Set([To]));
});

test.each([
  [{ stanby: '10s' }, /x-ruche.stanby: unknown key.*standby/],
  [{ 'x-more': '1' }, /x-ruche.x-more: unknown key/],
  [{ standby: true }, /x-ruche.standby: .*a duration from 1s to 1h/],
  [{ backup: 'daily' }, /x-ruche.backup: /],
])('rejects x-ruche: %j', (protection, message) => {
  expect(() => requestOf({ app }, protection)).toThrow(message);
});

test('rejects x-ruche in a service, and invalid values from other clients', () => {
  expect(() => requestOf({ app: { ...app, 'x-ruche': ALL } })).toThrow('belongs at the top of the file');
  const sent = { ...requestOf({ app }), Protection: { Standby: '1ms' } };
  expect(() => runToCompletion(acceptStackRequest('shop', sent))).toThrow('a duration from 1s to 1h');
});

test.each([
  [{ 'x-Ruche': ALL }, 'did you mean "x-ruche"?'],
  [{ 'x-rouche': ALL }, 'did you mean "x-ruche"?'],
  [{ volumes: { files: { 'x-ruche': ALL } } }, 'belongs at the top of the file'],
  [{ volumes: { files: { labels: { 'ruche.backup.schedule': '@daily' } } } }, 'has no effect here'],
  [{ services: { app: { ...app, deploy: { 'x-ruche': ALL } } } }, 'belongs at the top of the file'],
  [
    { services: { app: { ...app, labels: { 'Ruche.volume.standby': '10s' } } } },
    'did you mean "ruche.volume.standby"?',
  ],
  [{ services: { app: { ...app, labels: { ruche_volume_standby: '10s' } } } }, 'did you mean "ruche.volume.standby"?'],
])('rejects protection that would be ignored: %j', (keys, message) => {
  const file = JSON.stringify({ services: { app }, volumes: { files: {} }, ...keys });
  expect(() => stackOf({ files: { 'compose.yaml': file } })).toThrow(message);
});

test('a service whose backups lack its files since version 0.6 must choose', () => {
  const dumping = (labels = {}) => ({ db: labeled(['data:/data'], { 'ruche.backup.command': 'dump', ...labels }) });
  const { Services = [], ...rest } = requestOf(dumping());
  world.deploy(Services, rest);
  expect(() => plan(dumping())).not.toThrow();

  const cluster = world.view.cluster() ?? expect.unreachable();
  const InheritedAccess = findInheritedAccess(world.view);
  world.commit(putIfUnchanged('cluster', { ...cluster, Internal: { ...cluster.Internal, InheritedAccess } }));
  expect(findArchivedMounts(world.view, world.named('db'))).toEqual([]);
  expect(() => plan({ ...dumping(), app })).toThrow('its backups have only its dump');
  for (const value of ['true', 'false']) expect(() => plan(dumping({ 'ruche.backup.dump-only': value }))).not.toThrow();
});

test('the warning about the pause of a backup suggests snapshots only if a node supports them', () => {
  const Mounts = [{ Type: 'volume', Source: 'files', Target: '/files' } as const];
  const pauseWarning = (Name: string) => {
    const spec = {
      Name,
      Labels: { 'ruche.backup.schedule': '@daily' },
      TaskTemplate: { ContainerSpec: { Image: 'app:1', Mounts } },
    };
    return serviceWarnings(spec, canHaveSnapshots(world.view, spec)).find((text) => text.includes('pauses the tasks'));
  };
  expect(pauseWarning('app')).toContain('ruche.volume.snapshots');
  const changes = [...world.view.list('node')].map((node) => {
    const Internal = { ...node.Description?.Internal, PoolUnsupported: true } as const;
    return { kind: 'put', table: 'node', object: { ...node, Description: { ...node.Description, Internal } } } as const;
  });
  world.apply([{ preconditions: [], changes }]);
  expect(pauseWarning('app')).toMatch(/to avoid that, add ruche.backup.command/);
});
