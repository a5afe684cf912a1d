import { expect, test } from 'vitest';
import { findExcludedOptions } from '../../model/index.ts';
import { memoryFiles } from '../files.ts';
import { loadProject } from '../load/project.ts';
import { asPreview } from './preview.ts';
import { translateProject } from './translate.ts';

const PREVIEW = 'shop--preview-pr-1';

function previewOf(file: object, domain?: string) {
  const files = memoryFiles([
    ['/shop/compose.yaml', { content: JSON.stringify(file) }],
    ['/shop/users', { content: 'ada:secret' }],
  ]);
  const project = loadProject({ files, variables: new Map(), workingDirectory: '/shop' });
  return translateProject(asPreview(project, 'pr-1', domain), files);
}

const specOf = (service: object, rest: object = {}) =>
  previewOf({ services: { web: { image: 'web', ...service } }, ...rest }).services[0]?.spec;

test('gives fixed, external and remote volumes and networks names of the preview', () => {
  const { services, networks, volumes, notes } = previewOf({
    services: {
      web: { build: '.', volumes: ['fixed:/a', 'old:/b', 'nfs:/c', 'data:/d'], networks: ['proxy', 'back'] },
    },
    volumes: {
      fixed: { name: 'data' },
      old: { external: true },
      nfs: { driver_opts: { type: 'nfs', device: ':/c' } },
      data: {},
    },
    networks: { proxy: { external: true }, back: { name: 'back', ipam: { config: [{ subnet: '10.9.0.0/24' }] } } },
  });
  const suffixes = (objects: ReadonlyArray<{ kind: string; name: string }>) =>
    objects.map(({ kind, name }) => `${kind} ${name.replace(PREVIEW, '')}`).sort();
  expect(suffixes(volumes)).toEqual(['managed __data', 'managed __old', 'managed _data', 'managed _nfs']);
  expect(suffixes(networks)).toEqual(['managed __back', 'managed __proxy']);
  expect(JSON.stringify([services, networks])).not.toMatch(/DriverConfig|10\.9\./);
  expect(notes.filter(({ message }) => message.includes('of its own'))).toHaveLength(4);
  expect(services[0]?.build?.image).toBe('shop-web:latest');
});

test('prefixes every host name, renames the references in labels, and drops ports and the labels of proxies', () => {
  const labels = {
    'ruche.http.host': 'shop.test, *.shop.test',
    'ruche.http.redirect-from': 'www.shop.test',
    'ruche.http.port': '80',
    'ruche.http.basic-auth': 'secret:shop_users',
    'ruche.placement.apart': 'shop_db,cache',
    'traefik.enable': 'true',
  };
  const service = { ports: ['127.0.0.1:80:80'], labels: { caddy: 'shop.test' }, deploy: { labels } };
  const spec = specOf(service, { secrets: { users: { file: 'users' } } });
  expect(spec?.Labels).toMatchObject({
    'ruche.http.host': 'pr-1.shop.test,*.pr-1.shop.test',
    'ruche.http.redirect-from': 'pr-1.www.shop.test',
    'ruche.http.basic-auth': `secret:${PREVIEW}_users`,
    'ruche.placement.apart': `${PREVIEW}_db,cache`,
  });
  expect(JSON.stringify(spec)).not.toMatch(/traefik|caddy|Ports|publish-addresses/);
});

test.each([
  ['shop.test', 'pr-1.example.net'],
  ['shop.test,*.shop.test', 'pr-1.example.net,*.pr-1.example.net'],
  ['*.shop.test', '*.pr-1.example.net'],
  ['app.shop.test,api.shop.test', 'app.pr-1.example.net,api.pr-1.example.net'],
  ['shop.test,myshop.test', 'shop.pr-1.example.net,myshop.pr-1.example.net'],
  ['shop.test,shop.example', 'shop.test.pr-1.example.net,shop.example.pr-1.example.net'],
])('moves the host names %s into the domain of previews', (hosts, expected) => {
  const labels = { 'ruche.http.host': hosts, 'ruche.http.port': '80' };
  const { services } = previewOf({ services: { web: { image: 'web', deploy: { labels } } } }, 'example.net');
  expect(services[0]?.spec.Labels?.['ruche.http.host']).toBe(expected);
});

test('keeps the short name in the domain of previews if another domain only redirects', () => {
  const labels = {
    'ruche.http.host': 'shop.test',
    'ruche.http.redirect-from': 'www.shop.test,old.example',
    'ruche.http.port': '80',
  };
  const { services } = previewOf({ services: { web: { image: 'web', deploy: { labels } } } }, 'example.net');
  expect(services[0]?.spec.Labels).toMatchObject({
    'ruche.http.host': 'pr-1.example.net',
    'ruche.http.redirect-from': 'www.pr-1.example.net,old.example.pr-1.example.net',
  });
});

test('keeps a container_name in DNS, but not on the API socket', () => {
  const { ContainerSpec, Networks } = specOf({ container_name: 'database' })?.TaskTemplate ?? {};
  expect(Networks?.[0]?.Aliases).toContain('database');
  expect(Object.values(ContainerSpec?.Labels ?? {})).not.toContain('database');
});

test('runs one replica, unless the replicas depend on each other', () => {
  const replicas = (service: object) => specOf(service)?.Mode?.Replicated?.Replicas ?? 1;
  const labels = { 'ruche.autoscale.min': '2', 'ruche.autoscale.max': '6', 'ruche.autoscale.cpu': '70' };
  expect(replicas({ deploy: { replicas: 3, labels } })).toBe(1);
  expect(replicas({ scale: 0 })).toBe(0);
  expect(specOf({ deploy: { mode: 'global' } })?.Mode?.Global).toBeUndefined();
  expect(specOf({ deploy: { mode: 'global-job' } })?.Mode).toEqual({ ReplicatedJob: {} });
  expect(replicas({ hostname: 'db{{.Task.Slot}}', deploy: { replicas: 3 } })).toBe(3);
});

test('suspends schedules, and drops backups, snapshots and the standby', () => {
  const job = specOf({ deploy: { mode: 'replicated-job', labels: { 'ruche.cron.schedule': '@daily' } } });
  expect(job?.Labels).toMatchObject({ 'ruche.cron.schedule': '@daily', 'ruche.cron.suspend': 'true' });
  const labels = { 'ruche.backup.schedule': '@daily', 'ruche.volume.snapshots': '1h', 'ruche.volume.standby': '10s' };
  const db = specOf({ volumes: ['data:/data'], deploy: { labels } }, { volumes: { data: {} } });
  expect(Object.keys(db?.Labels ?? {}).filter((label) => label in labels)).toEqual([]);
});

test('leaves out all that the allowlist refuses, and keeps the limits', () => {
  const web = {
    image: 'web',
    container_name: 'web',
    expose: ['80'],
    volumes: ['/var/run/docker.sock:/var/run/docker.sock:ro'],
    gpus: 'all',
    mem_limit: '1g',
    mem_reservation: '400m',
    memswap_limit: -1,
    pre_stop: [{ command: 'sleep 60' }],
    stop_grace_period: '5m',
    labels: { 'ofelia.enabled': 'true' },
    deploy: {
      labels: { 'ruche.max-unavailable': '1' },
      resources: { limits: { cpus: 1 }, reservations: { cpus: 1 } },
    },
  };
  const { services, notes } = previewOf({ services: { web } });
  const spec = services[0]?.spec ?? expect.unreachable('no service');
  expect(findExcludedOptions(spec)).toEqual([]);
  expect(spec.TaskTemplate?.Resources).toEqual({ Limits: { NanoCPUs: 1e9, MemoryBytes: 2 ** 30 } });
  expect(spec.TaskTemplate?.ContainerSpec?.StopGracePeriod).toBe(10e9);
  expect(JSON.stringify(notes)).toContain('without the labels ofelia.enabled, ruche.max-unavailable');
});

test('names the services that get the default memory limit', () => {
  const { notes } = previewOf({ services: { web: { image: 'web' }, db: { image: 'db', mem_limit: '1g' } } });
  expect(JSON.stringify(notes)).toContain('each task of web to 512 MiB');
});

test('says that COMPOSE_PROJECT_NAME does not tell a preview from its stack', () => {
  const notesFor = (BUCKET: string) =>
    JSON.stringify(previewOf({ services: { web: { image: 'web', environment: { BUCKET } } } }).notes);
  expect(notesFor('$COMPOSE_PROJECT_NAME')).toContain('COMPOSE_PROJECT_NAME is shop');
  expect(notesFor('shop')).not.toContain('COMPOSE_PROJECT_NAME');
});

test('leaves out the labels of networks, volumes, secrets and configs', () => {
  const labels = { 'backup.enable': 'true' };
  const volumes = [{ type: 'volume', source: 'data', target: '/data', volume: { labels } }];
  const { notes, ...stack } = previewOf({
    services: { web: { image: 'web', volumes, secrets: ['users'], configs: ['users'] } },
    networks: { default: { labels } },
    volumes: { data: { labels } },
    secrets: { users: { file: 'users', labels } },
    configs: { users: { file: 'users', labels } },
  });
  expect(JSON.stringify(stack)).not.toContain('backup.enable');
  expect(notes.filter(({ message }) => message.includes('without the labels backup.enable'))).toHaveLength(5);
});
