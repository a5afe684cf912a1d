import { expect, test } from 'vitest';
import { logSettings } from './settings.ts';

const container = {
  id: 'a'.repeat(64),
  name: 'web.1',
  imageId: `sha256:${'b'.repeat(64)}`,
  imageName: 'nginx',
  labels: { team: 'a,b', other: 'x' },
  env: ['STAGE=c=d', 'UNSET', 'PATH=/bin'],
};
const settings = (Config: Record<string, string>, Type = '') => logSettings({ Type, Config }, container);

test('bounds logs by default and parses sizes', () => {
  expect(logSettings(undefined, container)).toEqual({ driver: 'json-file', maxFiles: 3, maxSizeBytes: 10_485_760 });
  expect(settings({}, 'local')).toEqual({ driver: 'local', maxFiles: 5, maxSizeBytes: 20_971_520, compress: true });
  expect(settings({ 'max-size': '1.5MB', 'max-file': '5' })).toMatchObject({ maxFiles: 5, maxSizeBytes: 1_572_864 });
});

test('encodes the tag and the selected labels and variables as attributes', () => {
  const options = { tag: '{{.Name}}/{{.ID}}/{{.ImageID}}', labels: 'team,missing', 'env-regex': '^(STAGE|UNSET)$' };
  expect(settings(options).attributes).toBe('STAGE=c%3Dd,tag=web.1%2Faaaaaaaaaaaa%2Fbbbbbbbbbbbb,team=a%2Cb');
});

test.each([
  ['max-size', 'big'],
  ['max-file', '0'],
  ['max-file', '1001'],
  ['tag', '{{.Unknown}}'],
  ['env-regex', '('],
  ['syslog-address', 'udp://host'],
])('rejects the option %s=%s by name', (name, value) => {
  expect(() => settings({ [name]: value })).toThrow(name);
});

test("applies the node's default options only to containers with its default driver", () => {
  const node = { driver: 'syslog', options: { 'syslog-address': 'tcp://[::1]', tag: 'node' } } as const;
  for (const Type of ['', 'syslog'])
    expect(logSettings({ Type, Config: { tag: 'own' } }, container, node).shipping).toMatchObject({
      address: { protocol: 'tcp', host: '::1', port: 514 },
      tag: 'own',
    });
  expect(logSettings({ Type: 'local' }, container, node)).toEqual(settings({}, 'local'));
});

test.for<[string, Record<string, string>, string]>([
  ['gelf', {}, 'requires the log option gelf-address'],
  ['gelf', { 'gelf-address': 'udp://host' }, 'udp://HOST:PORT'],
  ['gelf', { 'gelf-address': 'tcp://host:1', 'gelf-compression-type': 'gzip' }, 'require a udp:// address'],
  ['syslog', { 'syslog-address': 'unixgram:///a!!EXEC:id' }, 'invalid value'],
  ['syslog', { 'syslog-address': 'tcp://host', 'syslog-tls-ca-cert': '/ca' }, 'require a tcp+tls:// address'],
  ['syslog', { 'syslog-facility': '24' }, 'a number from 0 to 23'],
  ['syslog', { tag: 'a\n<0>forged' }, 'no control characters'],
  ['fluentd', { 'fluentd-address': 'host:65536' }, 'invalid value'],
  ['journald', { 'journald-address': 'unixgram:///run/other' }, 'unknown log option'],
  ['journald', { 'cache-disabled': 'true' }, 'shipped from the cache'],
])('rejects the driver %s with %j', ([driver, options, reason]) => {
  expect(() => settings(options, driver)).toThrow(reason);
});
