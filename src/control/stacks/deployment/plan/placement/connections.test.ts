import { expect, test } from 'vitest';
import { stackOf } from '../../../../../../test/support/compose-model.ts';
import { RouteWorld } from '../../../../../../test/support/control/route-world.ts';
import { stackRequestOf } from '../../../../../compose/index.ts';

const SOCKET = '/var/run/docker.sock:/var/run/docker.sock';
const app = { image: 'app:1', restart: 'always' };
const on = (...networks: string[]) => ({ ...app, networks });
const web = { ...on('front'), depends_on: ['db'] };
const db = on('back');
const traefik = { ...app, image: 'traefik:3', volumes: [SOCKET] };
const hostProxy = { ...traefik, network_mode: 'host' };
const backend = { ...on('back'), labels: { 'traefik.enable': 'true' } };
const hostPort = (port: number) => ({ ...app, ports: [{ target: port, published: `${port}`, mode: 'host' }] });
const logsTo = (driver: string, address?: string) => ({
  ...app,
  logging: { driver, options: address === undefined ? {} : { [`${driver}-address`]: address } },
});

/** Returns the messages about settings and placement, and the groups that the plan forms. */
function plan(services: object) {
  const file = JSON.stringify({
    services,
    networks: { front: {}, back: {}, inner: { internal: true } },
    volumes: { sockets: {} },
  });
  const request = stackRequestOf(stackOf({ files: { 'compose.yaml': file } }));
  const { warnings, notes } = new RouteWorld().start(request.Services ?? [], request);
  const messagesOf = (findings: typeof warnings) =>
    findings
      .filter(({ code }) => code === 'setting' || code === 'placement')
      .map(({ message }) => message.replaceAll('shop_', ''));
  return {
    warnings: messagesOf(warnings),
    groups: messagesOf(notes).flatMap((note) => /^(.*): kept on/.exec(note)?.[1] ?? []),
  };
}

test.each([
  ['a dependency', { web, db }, 'web depends on db, but they share no network'],
  ['a dependency that an unrelated service reaches', { web, db, cache: on('front', 'back') }, 'web depends on db'],
  ['a proxy on another network', { traefik, backend }, 'backend announces itself to a proxy'],
  [
    'a backend whose image is named after the proxy',
    { traefik, backend: { ...backend, image: 'traefik/whoami' } },
    'shares no network with traefik;',
  ],
  [
    'a proxy that reads the labels through a socket proxy',
    {
      traefik: { ...app, image: 'traefik:3', command: '--providers.docker.endpoint=tcp://socket:2375' },
      socket: { ...app, volumes: [SOCKET] },
      backend,
    },
    'backend announces itself to a proxy',
  ],
  [
    'a proxy on the host network whose backend is on an internal network',
    { traefik: hostProxy, backend: { ...backend, networks: ['inner'] } },
    'does not reach an internal one',
  ],
  ['a log driver that names a service', { app: logsTo('fluentd', 'log:24224'), log: app }, 'app sends its logs to log'],
  [
    'a global service that logs to one collector',
    { app: { ...logsTo('fluentd'), deploy: { mode: 'global' } }, log: hostPort(24_224) },
    'log is not kept with app (app is global)',
  ],
])('warns about %s', (_case, services, message) => {
  expect(plan(services).warnings).toEqual([expect.stringContaining(message)]);
});

test.each([
  ['shares a network', { web, db: on('front', 'back') }],
  [
    'is a job',
    {
      web: { ...web, depends_on: { db: { condition: 'service_completed_successfully' } } },
      db: { image: 'job:1', networks: ['back'] },
    },
  ],
  ['is used by a service in between', { web, db, api: { ...on('front', 'back'), environment: ['DATABASE=db'] } }],
  ['shares a volume', { web: { ...web, volumes: ['sockets:/run/db'] }, db: { ...db, volumes: ['sockets:/run/db'] } }],
  ['publishes a port', { web, db: { ...db, ports: ['0.0.0.0:5432:5432'] } }],
  ['uses the host network', { web, db: { ...app, network_mode: 'host' } }],
])('accepts a dependency that %s', (_case, services) => {
  expect(plan(services).warnings).toEqual([]);
});

test('keeps a proxy on the host network with its backends, which it reaches on its own node', () => {
  expect(plan({ traefik: hostProxy, backend })).toEqual({ warnings: [], groups: ['backend, traefik'] });
});

test.each(['false', 'False'])('a service with traefik.enable=%s is no backend', (value) => {
  const disabled = { ...backend, labels: { 'traefik.enable': value } };
  expect(plan({ traefik, disabled }).warnings).toEqual([]);
});

test.each([
  [
    'a port on the loopback address',
    logsTo('syslog', 'tcp://localhost:1514'),
    { ...app, ports: ['127.0.0.1:1514:514'] },
  ],
  ["the log driver's default port", logsTo('fluentd'), hostPort(24_224)],
  ['a collector on the host network', logsTo('fluentd'), { ...app, image: 'fluentd:1', network_mode: 'host' }],
  [
    'a socket in a host path',
    logsTo('fluentd', 'unix:///run/fluent/in.sock'),
    { ...app, image: 'fluentd:1', volumes: ['/run/fluent:/run/fluent'] },
  ],
  [
    'host-gateway',
    { ...app, extra_hosts: ['node:host-gateway'], environment: ['URL=redis://user:pw@node:7000/0'] },
    hostPort(7000),
  ],
  ['the host network', { ...app, network_mode: 'host', command: 'serve --cache=127.0.0.1:7000' }, hostPort(7000)],
])('keeps a client with a server that it reaches through %s', (_case, client, server) => {
  expect(plan({ client, server, other: app })).toEqual({ warnings: [], groups: ['client, server'] });
});

test.each([
  ['a port in the routing mesh', logsTo('fluentd'), { ...app, ports: ['24224:24224'] }],
  ['a global collector', logsTo('fluentd'), { ...hostPort(24_224), deploy: { mode: 'global' } }],
  ['a collector outside the stack', logsTo('fluentd', 'logs.example.com:24224'), hostPort(24_224)],
  ["the container's own loopback address", { ...app, environment: ['URL=http://localhost:7000'] }, hostPort(7000)],
])('forms no group for %s', (_case, client, server) => {
  expect(plan({ client, server })).toEqual({ warnings: [], groups: [] });
});
