import { expect, test } from 'vitest';
import { routeLabels } from '../../../test/support/ingress/records.ts';
import {
  acceptServiceSpec,
  acceptSwarmSpec,
  httpRoutes,
  isValidRoute,
  labelPrivileges,
  Permissions,
} from '../index.ts';

function accept(options: Parameters<typeof routeLabels>[0], TaskTemplate: object = {}) {
  const task = { ContainerSpec: { Image: 'web' }, ...TaskTemplate };
  return httpRoutes(acceptServiceSpec({ Name: 'web', Labels: routeLabels(options), TaskTemplate: task }).Labels);
}

test('parses each group into a route, with defaults and in normal form', () => {
  const admin = { 'admin.host': 'a.test', 'admin.port': 81, 'admin.path': '/admin/', 'admin.allow': '10.1.2.3/8, ::1' };
  const routes = accept({ host: 'a.test, *.a.test,a.test', port: 80, sticky: 'true', ...admin });
  const defaults = { Protocol: 'http', Tls: 'default', TimeoutMs: 60_000 };
  expect(routes).toEqual([
    { ...defaults, Name: '', Hosts: ['a.test', '*.a.test'], Path: '/', Port: 80, Sticky: true, Allow: [] },
    {
      ...defaults,
      Name: 'admin',
      Hosts: ['a.test'],
      Path: '/admin',
      Port: 81,
      Sticky: false,
      Allow: ['10.0.0.0/8', '::1/128'],
    },
  ]);
  expect(routes.every(isValidRoute)).toBe(true);
});

const invalidValues = {
  host: [
    '',
    'a.test,',
    'A.test:80',
    'a.test.',
    'a b',
    'a\nb',
    'a.test:80',
    'a.test/x',
    '*',
    '*a.test',
    'a.*.test',
    '-a.test',
    '192.0.2.1',
    'é .test',
    'a'.repeat(64),
    'a,'.repeat(20).concat('a'),
  ],
  port: ['0', '65536', '080', '80 ', '8e1'],
  path: ['', 'api', '//', '/a//b', '/a/../b', '/a b', '/a#', '/%41', '/a\n', '/$HOME', '/*'],
  tls: ['default', 'secret:', 'secret:a b', 'true'],
  timeout: ['0s', '2h', '10'],
  allow: ['', 'example.com', '10.0.0.0/33', '10.0.0.0/8 }'],
};

test.each(Object.entries(invalidValues))('rejects invalid values of ruche.http.%s', (name, values) => {
  for (const value of values)
    expect(() => accept({ host: 'a.test', port: 80, [name]: value }), value).toThrow(
      `label ruche.http.${name} must be`,
    );
});

test('rejects routes that are incomplete, repeated or on the host network', () => {
  expect(() => accept({ host: 'a.test' })).toThrow('add the label ruche.http.port');
  expect(() => accept({ host: 'a.test', port: 80, 'b.port': 80 })).toThrow('add the label ruche.http.b.host');
  expect(() => accept({ host: 'a.test', port: 80, 'b.host': 'a.test', 'b.port': 81 })).toThrow('match a.test/');
  expect(() => accept({ host: 'a.test', port: 80 }, { Networks: [{ Target: 'host' }] })).toThrow('host network');
});

test('rejects proxy settings that contradict each other', () => {
  const enable = (name: string, value: string) => () =>
    acceptSwarmSpec({ Labels: { 'ruche.ingress.enabled': 'true', [`ruche.ingress.${name}`]: value } });
  expect(enable('http-port', '443')).toThrow('different ports');
  expect(enable('proxy-protocol', 'true')).toThrow('--trusted-proxies');
});

test.each([
  ['a.shop.test', true],
  ['a.b.shop.test,*.shop.test, exact.test', true],
  ['shop.test', false],
  ['myshop.test', false],
  ['*.test', false],
  ['a.shop.test,bank.test', false],
  ['*.exact.test', false],
])('whether the grants host:*.shop.test and host:exact.test cover %s', (hosts, isAllowed) => {
  const permissions = new Permissions([
    { Role: 'operator', Stack: 'shop', Allow: ['host:*.shop.test', 'host:exact.test'] },
  ]);
  for (const label of ['ruche.http.host', 'ruche.http.admin.host'])
    expect(labelPrivileges(label, hosts).every((privilege) => permissions.allowsIn('shop', privilege))).toBe(isAllowed);
});

test('a grant can spell a host name as the Compose file does', () => {
  const Allow = ['host:Shop.Test', 'host:*.Bücher.test'];
  const permissions = new Permissions([{ Role: 'operator', Stack: 'shop', Allow }]);
  const allows = (host: string) =>
    labelPrivileges('ruche.http.host', host).every((privilege) => permissions.allowsIn('shop', privilege));
  expect(['Shop.Test', 'shop.test', 'a.Bücher.test'].map(allows)).toEqual([true, true, true]);
  expect(['a.shop.test', 'bücher.test', 'a.bucher.test'].map(allows)).toEqual([false, false, false]);
});
