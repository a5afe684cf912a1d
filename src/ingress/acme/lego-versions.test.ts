// Version 5 is not in Debian, so a script stands in for it. It follows the options, files and log of lego 5.9.
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { skipUnless } from '../../../test/support/skip.ts';
import { localProgramHost } from '../../os/index.ts';
import { createAccountKey } from './acme.ts';
import { runLego } from './lego.ts';

afterEach(() => void vi.unstubAllEnvs());

const asRoot = skipUnless(process.getuid?.() === 0, 'requires root');
const { privateKey: accountKey } = await createAccountKey();

const VERSION_5 = `#!/bin/sh
fail() { echo '2030-01-01T00:00:00.000000000Z INFO  Starting'; echo "2030-01-01T00:00:01.000000000Z ERROR $1"; exit 1; }
case "$*" in
  'run --help') echo '--cert.name string'; exit ;;
  'dnshelp -c hetzner') echo '"HETZNER_API_TOKEN": API token'; exit ;;
  *--filename*) fail 'flag provided but not defined: -filename' ;;
  run\\ *--cert.name=issued*) ;;
  *) fail 'flag provided but not defined' ;;
esac
account=accounts/ca.test/account@ruche.invalid
[ -e $account/account@ruche.invalid.key ] || fail 'no key'
grep -q '"registration":{"accountURL":"https://ca.test/1","status":"valid"}' $account/account.json || fail 'no registration'
[ "$HETZNER_API_TOKEN" = good ] || fail "wrong token $HETZNER_API_TOKEN"
mkdir certificates; echo "chain through $HTTPS_PROXY" > certificates/issued.crt
`;
const VERSION_4_9 = `#!/bin/sh\necho '"HETZNER_API_KEY": API key'\n`;

async function orderWith(script: string, Credentials: Record<string, string>) {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'ruche-lego-'));
  await writeFile(join(directory.path, 'lego'), script, { mode: 0o755 });
  const host = { ...localProgramHost(), find: () => join(directory.path, 'lego') };
  const account = { directoryUrl: 'https://ca.test/dir', accountUrl: 'https://ca.test/1', accountKey };
  const order = { ...account, host: '*.shop.test', dnsProvider: { Name: 'hetzner', Credentials, Resolvers: [] } };
  return await runLego(order, directory.path, new AbortController().signal, host);
}

test("orders with version 5, through the daemon's proxy", asRoot, async () => {
  vi.stubEnv('HTTPS_PROXY', 'http://127.0.0.1:1');
  expect(await orderWith(VERSION_5, { HETZNER_API_TOKEN: 'good' })).toMatchObject({
    pem: expect.stringMatching(/^chain through http:\/\/127.0.0.1:1\n/),
  });
});

test('reports the last entry of the log of version 5, without credentials', asRoot, async () => {
  const reason = 'ERROR wrong token [HETZNER_API_TOKEN]';
  expect(await orderWith(VERSION_5, { HETZNER_API_TOKEN: 'expired' })).toEqual({ kind: 'failed', reason });
});

test.each([
  ['an old lego', VERSION_4_9, { HETZNER_API_TOKEN: 'good' }, 'install version 4.27'],
  ['an old key', VERSION_5, { HETZNER_API_KEY: 'good' }, 'set HETZNER_API_TOKEN'],
  ['a hook', VERSION_5, { HETZNER_API_TOKEN: 'good', LEGO_DEPLOY_HOOK: 'true' }, 'must not set LEGO_DEPLOY_HOOK'],
])('refuses %s', async (_title, script, credentials, message) => {
  await expect(orderWith(script, credentials)).rejects.toThrow(message);
});
