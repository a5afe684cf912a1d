import { expect, test } from 'vitest';
import { checkPayloadFiles, payloadFiles } from './payload-files.ts';

const secret = (Name: string, overrides = {}) => ({ SecretID: 's', SecretName: 'key', File: { Name, ...overrides } });
const config = (Name: string) => ({ ConfigID: 'c', ConfigName: 'site', File: { Name } });

test('places secrets in /run/secrets and configs in /, unless the target is absolute', () => {
  const Secrets = ['a', 'b/./c', '/etc//d', '../e', '../../../f'].map((target) => secret(target));
  const files = payloadFiles({ Secrets, Configs: [config('g'), config('/etc/h'), { ConfigID: 'x', Runtime: {} }] });
  expect(files.map(({ path }) => path).join(' ')).toBe('/run/secrets/a /run/secrets/b/c /etc/d /run/e /f /g /etc/h');
});

test('keeps only the permission bits of a mode', () => {
  expect(payloadFiles({ Secrets: [secret('a', { Mode: 0o6755 })] })).toMatchObject([{ mode: 0o755, uid: 0, gid: 0 }]);
});

test.each([
  [{ Secrets: [secret('a', { UID: 'www' })] }, 'the uid of secret key is "www": use a number'],
  [{ Secrets: [secret('a', { GID: '4294967295' })] }, 'the gid of secret key'],
  [
    { Secrets: [secret('a')], Configs: [config('run'), config('run.d')] },
    'config site at /run conflicts with secret key',
  ],
  [{ Configs: [config('..')] }, 'the target ".." of config site is not a valid file path'],
  [{ Configs: [config('/proc/')] }, 'the target "/proc/" of config site is not a valid file path'],
  [{ Secrets: [secret('x'.repeat(256))] }, 'of secret key is not a valid file path'],
  [
    { Secrets: [secret('a')], Configs: [config('/run/secrets/a')] },
    'secret key at /run/secrets/a conflicts with config site at /run/secrets/a',
  ],
])('rejects files that cannot be created (%#)', (container, reason) => {
  expect(() => checkPayloadFiles(container)).toThrow(reason);
});
