// @slow

import { existsSync } from 'node:fs';
import { mkdtempDisposable, readdir } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { skipUnless } from '../../../test/support/skip.ts';
import { checkDnsProvider, failureReason } from './lego.ts';

const { signal } = new AbortController();
const withLego = skipUnless(existsSync('/usr/bin/lego') && process.getuid?.() === 0, 'requires lego and root');

test('accepts a provider only if lego can set it up, and leaves no files', withLego, async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'ruche-lego-'));
  const check = (Name: string, Credentials = {}) =>
    checkDnsProvider({ Name, Credentials, Resolvers: [] }, directory.path, signal);
  await check('rfc2136', { RFC2136_NAMESERVER: '127.0.0.1' });
  await expect(check('rfc2136')).rejects.toThrow('missing: RFC2136_NAMESERVER');
  await expect(check('unknown')).rejects.toThrow(/unrecognized DNS provider.*\/usr\/local\/bin\/lego/);
  expect(await readdir(directory.path)).toEqual([]);
});

test.each([
  ['exec', 'EXEC_PATH'],
  ['rfc2136', 'LD_PRELOAD'],
  ['rfc2136', 'PATH'],
  ['httpreq', 'HTTPREQ_PASSWORD_FILE'],
])('refuses the provider %s with %s', async (Name, variable) => {
  const provider = { Name, Credentials: { [variable]: '/marker' }, Resolvers: [] };
  await expect(checkDnsProvider(provider, tmpdir(), signal)).rejects.toMatchObject({ code: 'dns-provider-refused' });
});

test('reports the last entry of the log without credentials', () => {
  const log =
    '2030/01/01 00:00:00 [INFO] start\n2030/01/01 00:00:01 failed:\n\ta/b+c at "https://dns.test/a%2Fb%2Bc?key=x" after 1 s\n';
  expect(failureReason(log, { TOKEN: 'a/b+c', TTL: '1' })).toBe(
    'failed: [TOKEN] at "https://dns.test/[TOKEN]" after 1 s',
  );
});
