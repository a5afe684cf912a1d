import { expect, test } from 'vitest';
import {
  acceptContainerLabels,
  type ImageSettings,
  type Mount,
  type ServiceSpec,
  STACK_LABEL,
} from '../model/index.ts';
import { describeChangedServices, describeRefusedStacks } from './refused-stacks.ts';

function service(Name: string, TargetPort: number, { labels = {}, address = '' } = {}) {
  const PublishMode = address === '' ? 'ingress' : 'host';
  return acceptContainerLabels({
    Name,
    Labels: { [STACK_LABEL]: Name.split('_')[0] ?? '', ...labels },
    TaskTemplate: { ContainerSpec: { Labels: address === '' ? {} : { 'ruche.container.publish-addresses': address } } },
    EndpointSpec: { Ports: [{ Protocol: 'tcp', PublishMode, TargetPort, PublishedPort: 20_000 + TargetPort }] },
  });
}

test('lists the services that will be refused by stack, each with its line', () => {
  const route = { 'ruche.http.host': 'admin.test', 'ruche.http.port': '3000', 'ruche.http.allow': '192.0.2.0/24' };
  const specs = [
    service('shop_db', 5432),
    service('shop_cache', 6379, { address: '127.0.0.1' }),
    service('blog_web', 80),
    service('tools_admin', 3000, { labels: route }),
    service('swarm_db', 5432),
  ];
  expect(
    describeRefusedStacks(['blog', 'shop', 'tools'], specs)
      .filter((line) => !/ipv6/i.test(line))
      .slice(1),
  ).toEqual([
    'Stack blog:',
    'Stack shop:',
    expect.stringMatching(/^ {2}shop_db: port 25432 opens the port of PostgreSQL/),
    '    To keep that, write: "0.0.0.0:25432:5432"',
    'Stack tools:',
    '  tools_admin: port 23000 serves the route admin.test to everyone, without its allowlist.',
    '    To keep that, write: "0.0.0.0:23000:3000"',
  ]);
  expect(describeRefusedStacks(['blog'], specs).join('\n')).toMatch(
    /blog_web: if a node has an IPv6 .*\n.*ruche.ports.ipv6: "true"/,
  );
  expect(describeRefusedStacks(['shop'], specs.slice(1))).toEqual([]);
});

test.each([
  ['start-first', {}, 'ruche.database: "off"'],
  ['stop-first', { 'ruche.unreachable.action': 'stop' }, 'order: stop-first'],
  ['stop-first', {}, undefined],
] as const)('a service with data, the order %s and the labels %j needs the line %s', (Order, labels, line) => {
  const spec = {
    ...service('shop_app', 80, { labels }),
    EndpointSpec: {},
    UpdateConfig: { Order },
    TaskTemplate: { ContainerSpec: { Mounts: [{ Type: 'volume', Source: 'data', Target: '/data' }] } },
  } as const;
  expect(describeRefusedStacks(['shop'], [spec]).at(-1)?.split('write: ')[1]).toBe(line);
});

const data = { Type: 'volume', Source: 'data', Target: '/data' } as const;
const mounting = (Name: string, mount: Mount, labels = {}) => ({
  Name,
  Labels: { [STACK_LABEL]: 'shop', ...labels },
  TaskTemplate: { ContainerSpec: { Mounts: [mount] } },
});

test('lists the data that x-ruche or a dump leaves out', () => {
  const specs = [
    mounting('shop_app', data, { 'ruche.backup.schedule': '@daily', 'ruche.backup.command': 'dump' }),
    mounting('shop_files', { Type: 'bind', Source: '/srv/files', Target: '/files' }),
  ];
  expect(describeRefusedStacks(['shop'], specs).join('\n')).toMatch(
    /shop_app: .*only its dump.*\n.*dump-only.*\n {2}shop_files: .*\/srv\/files.*\n.*ruche.backup.schedule: "off"/,
  );
});

test('names the services that will wait for their node, or will be fenced', () => {
  const specs = [
    mounting('local', data),
    mounting('labeled', data, { 'ruche.volume.affinity': 'require' }),
    mounting('remote', { ...data, VolumeOptions: { DriverConfig: { Name: 'rbd' } } }),
  ];
  expect(describeChangedServices(specs)).toEqual([
    expect.stringContaining('ruche.volume.affinity=prefer'),
    '  local',
    expect.stringContaining('will be fenced'),
    '  remote',
  ]);
});

test('lists the anonymous volumes that replicas lose, including those of the image', () => {
  const replicas = (Name: string, mount: Mount) => ({
    ...mounting(Name, mount),
    Mode: { Replicated: { Replicas: 2 } },
  });
  const specs = [
    { ...mounting('shop_agent', { Type: 'volume', Target: '/state' }), Mode: { Global: {} } },
    mounting('shop_single', { Type: 'volume', Target: '/state' }),
    ...['shop_web', 'shop_plain', 'shop_stopped'].map((name) => replicas(name, data)),
  ];
  const volumes = new Map([
    ['shop_web', { volumes: ['/data', '/uploads', '/var/cache/web'] }],
    ['shop_plain', { volumes: ['/data'] }],
  ]);
  expect(describeRefusedStacks(['shop'], specs, volumes).slice(2)).toEqual([
    expect.stringMatching(/shop_agent: .* is global/),
    expect.stringContaining('ruche.volume.ignore: "/state"'),
    expect.stringMatching(/shop_web: .* several replicas/),
    expect.stringContaining('ruche.volume.ignore: "/uploads"'),
    expect.stringContaining('shop_stopped: if its image has a line "VOLUME /PATH"'),
    expect.stringContaining('ruche.volume.ignore: "/PATH"'),
  ]);
});

const postgres = { Env: ['PG_MAJOR=17'], Entrypoint: ['docker-entrypoint.sh'], Cmd: ['postgres'], volumes: [] };
const pgData = { ...data, Target: '/var/lib/postgresql/data' };

function databaseLines(specs: readonly ServiceSpec[], container: ImageSettings = postgres): string[] {
  const containers = new Map(specs.map(({ Name }) => [Name, container]));
  return describeRefusedStacks(['shop'], specs, containers).filter((line) => /^ /.test(line) && !/ipv6/i.test(line));
}

test('lists a database whose directory is in no volume, unless the file accepts that', () => {
  const elsewhere = { ...postgres, Env: [...postgres.Env, 'PGDATA=/pgdata'] };
  expect(databaseLines([mounting('shop_db', pgData)], elsewhere)).toEqual([
    '  shop_db: PostgreSQL starts empty in each new task, because /pgdata is in no volume.',
    '    To keep that, write: deploy: {labels: {ruche.volume.ignore: /pgdata}}',
  ]);
  expect(databaseLines([mounting('shop_db', pgData)])).toEqual([]);
  expect(databaseLines([mounting('shop_db', pgData, { 'ruche.volume.ignore': '/pgdata' })], elsewhere)).toEqual([]);
});

test('lists the second server of a directory, but no client with the same image', () => {
  const specs = [mounting('shop_db', pgData), mounting('shop_copy', pgData)];
  expect(databaseLines(specs)[0]).toBe('  shop_copy: its database server opens the same directory as that of shop_db.');
  expect(databaseLines(specs, { ...postgres, Cmd: ['psql'] })).toEqual([]);
});

test('lists any port of a database', () => {
  const spec = { ...service('shop_db', 5433), TaskTemplate: { ContainerSpec: { Mounts: [pgData] } } };
  expect(databaseLines([spec])).toEqual([
    expect.stringContaining('port 25433 opens the port of PostgreSQL'),
    '    To keep that, write: "0.0.0.0:25433:5433"',
  ]);
});
