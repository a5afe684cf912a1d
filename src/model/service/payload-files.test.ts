import { expect, test } from 'vitest';
import { checkPayloadFiles, payloadFiles } from './payload-files.ts';

const secret = (Name: string, more = {}) => ({ SecretID: 's', SecretName: 'key', File: { Name, ...more } });
const config = (Name: string) => ({ ConfigID: 'c', ConfigName: 'site', File: { Name } });

test('secrets stand in /run/secrets and configs in /, unless their target is absolute', () => {
  const Secrets = ['a', 'b/./c', '/etc//d', '../e', '../../../f'].map((target) => secret(target));
  const files = payloadFiles({ Secrets, Configs: [config('g'), config('/etc/h'), { ConfigID: 'x', Runtime: {} }] });
  expect(files.map(({ path }) => path).join(' ')).toBe('/run/secrets/a /run/secrets/b/c /etc/d /run/e /f /g /etc/h');
});

test('a mode gives permissions and nothing else', () => {
  expect(payloadFiles({ Secrets: [secret('a', { Mode: 0o6755 })] })).toMatchObject([{ mode: 0o755, uid: 0, gid: 0 }]);
});

test.each([
  [{ Secrets: [secret('a', { UID: 'www' })] }, 'the uid of secret key is "www": give a number'],
  [{ Secrets: [secret('a', { GID: '4294967295' })] }, 'the gid of secret key'],
  [
    { Secrets: [secret('a')], Configs: [config('run'), config('run.d')] },
    'config site at /run is in the way of secret key',
  ],
  [{ Configs: [config('..')] }, 'the target ".." of config site names no file'],
  [{ Configs: [config('/proc/')] }, 'the target "/proc/" of config site names no file'],
  [{ Secrets: [secret('x'.repeat(256))] }, 'of secret key names no file'],
  [
    { Secrets: [secret('a')], Configs: [config('/run/secrets/a')] },
    'secret key at /run/secrets/a is in the way of config site at /run/secrets/a',
  ],
])('what no task could have is refused (%#)', (container, reason) => {
  expect(() => checkPayloadFiles(container)).toThrow(reason);
});
