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
