// One site with certificates from Pebble, Knot and lego, and with each option of a route. The tests build on each other.

import { randomBytes } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { IngressStatus } from '../../../src/contract/index.ts';
import { labHostAddress } from '../../../src/lab/index.ts';
import { run, succeed } from '../../support/command.ts';
import { send, statusOf, type Target } from '../../support/ingress/client.ts';
import { startKnot } from '../../support/ingress/knot.ts';
import { type Pebble, startPebble } from '../../support/ingress/pebble.ts';
import { routeLabels } from '../../support/ingress/records.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { TEST_TIMEOUT_MS } from '../../support/timing.ts';

const APP = resolve('test/support/ingress/app.ts');
const MOUNTS = ['/usr', '/lib', '/lib64', process.execPath, dirname(APP)];
const HMAC_KEY = randomBytes(32).toString('base64url');
const WAIT = { interval: 1_000 };

let swarm: LabSwarm;
let pebble: Pebble;
let knot: Awaited<ReturnType<typeof startKnot>>;
let directory: string;

const addressOf = (name: string) => labHostAddress(swarm.lab, { name });
const docker = (line: string) => succeed('docker', ['-H', `unix://${swarm.socketOf('node1')}`, ...line.split(' ')]);
const ruche = (line: string) =>
  run(process.execPath, ['dist/ruche.mjs', ...line.split(' '), '--socket', swarm.socketOf('node1')], {
    timeoutMs: TEST_TIMEOUT_MS,
  });
/** Requests go to the worker, which gets everything from the manager. */
const secure = (name: string, options: Partial<Target> = {}): Target => ({
  name,
  host: addressOf('node2'),
  port: 443,
  ca: pebble.root,
  ...options,
});

async function expectSuccess(line: string): Promise<string> {
  const { status, stdout, stderr } = await ruche(line);
  expect(status, stdout + stderr).toBe(0);
  return stdout;
}

async function expectFailure(line: string, message: string): Promise<void> {
  expect(await ruche(line)).toMatchObject({ status: 1, stderr: expect.stringContaining(message) });
}

async function file(name: string, content: string): Promise<string> {
  await writeFile(join(directory, name), content);
  return join(directory, name);
}

async function waitForCertificate(host: string, expected: RegExp): Promise<void> {
  const describe = async () => {
    const { Routes } = JSON.parse((await ruche('ingress status --json')).stdout) as IngressStatus;
    const { Source, State, Problem } = Routes.find(({ Host }) => Host === host)?.Certificate ?? {};
    return `${Source} ${State} ${Problem}`;
  };
  await expect.poll(describe, WAIT).toMatch(/^\w+ (valid|failing) /);
  expect(await describe()).toMatch(expected);
}

async function setProvider(secret: string): Promise<void> {
  const variables = ['NAMESERVER=127.0.0.1', 'TSIG_KEY=acme', 'TSIG_ALGORITHM=hmac-sha256.', `TSIG_SECRET=${secret}`];
  const credentials = await file('dns.env', variables.map((line) => `RFC2136_${line}\n`).join(''));
  await expectSuccess(
    `ingress enable --dns-provider rfc2136 --dns-credentials ${credentials} --dns-resolvers 127.0.0.1`,
  );
}

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-site-'));
  swarm = await LabSwarm.up(`site-${process.pid}`, { managers: 1, workers: 1, heartbeat: 'long' });
  const prefix = swarm.nsenterPrefix('node1');
  knot = await startKnot(
    prefix,
    directory,
    'shop.test',
    ['@', 'www', 'public'].map((name) => `${name} A ${addressOf('node2')}`),
  );
  pebble = await startPebble(prefix, addressOf('node1'), 86_400, {
    dnsServer: '127.0.0.1:53',
    externalAccounts: { customer: HMAC_KEY },
  });
}, TEST_TIMEOUT_MS);
afterAll(async () => {
  await pebble?.stop();
  await knot?.stop();
  await swarm?.down();
  await rm(directory, { recursive: true });
});

test('refuses a provider that lego cannot use, and changes nothing', async () => {
  await expectFailure('ingress enable --dns-provider cloudflare', '/usr/local/bin/lego');
  await expectFailure('ingress enable --dns-provider=--http', 'DNSProvider');
  await expectFailure(
    `ingress enable --dns-provider rfc2136 --dns-credentials ${await file('bad.env', 'a b=c')}`,
    'DNSProvider',
  );
  await expectFailure('ingress enable --dns-credentials dns.env', 'needs --dns-provider');
  expect(await expectSuccess('ingress status')).toContain('disabled');
});

test('registers with an external account binding, and sends the email address to the CA', async () => {
  const binding = async (key: string) => `--acme-eab-id customer --acme-eab-key-file ${await file('hmac', `${key}\n`)}`;
  const ca = `--default-tls acme --acme-directory ${pebble.directoryUrl} --acme-ca ${pebble.serverRootFile}`;
  await expectSuccess(`ingress enable ${ca} --acme-email admin@shop.test ${await binding('A'.repeat(43))}`);
  await docker(
    'service create -qd --no-resolve-image --name idle --replicas 0 -l ruche.http.host=public.shop.test -l ruche.http.port=80 busybox',
  );
  await waitForCertificate('public.shop.test', /failing .*external account/i);
  await expectSuccess(`ingress enable ${await binding(HMAC_KEY)}`);
  await waitForCertificate('public.shop.test', /^acme valid/);
  await expectSuccess('ingress renew public.shop.test');
  // Pebble shows an account only to its owner, but it quotes an address that it rejects.
  await expectSuccess('ingress enable --acme-email a..b@shop.test');
  await expectFailure('ingress renew public.shop.test', 'a..b@shop.test');
  await expectSuccess('ingress enable --no-acme-email');
});

test('gets certificates for a wildcard and a private host, and shows a failure but no credentials', async () => {
  await setProvider(randomBytes(32).toString('base64'));
  await docker('service update -qd --label-add ruche.http.host=public.shop.test,*.shop.test,private.shop.test idle');
  await waitForCertificate('private.shop.test', /DNS challenge failed: .*rfc2136.*HTTP challenge failed too/);
  await waitForCertificate('public.shop.test', /^acme valid/);
  await setProvider(knot.secret);
  for (const host of ['*.shop.test', 'private.shop.test']) {
    await waitForCertificate(host, /^acme valid/);
    await expect.poll(() => statusOf(secure(host.replace('*', 'any')))).toBe(503);
  }
  await expectSuccess('ingress renew *.shop.test');
  await expectFailure('ingress enable --no-dns-provider', 'wildcard *.shop.test');
  await docker('service rm idle');
  const visible = [
    await expectSuccess('ingress status --json'),
    await expectSuccess('audit --json'),
    await docker('info -f {{.Swarm.Cluster}}'),
  ].join();
  expect(visible).toContain('rfc2136');
  for (const credential of [knot.secret, HMAC_KEY]) expect(visible).not.toContain(credential);
});

test('deploys a redirect, a stripped path and passwords, and changes the passwords without replacing the task', async () => {
  const api = { 'api.host': 'shop.test', 'api.port': 3000, 'api.path': '/api', 'api.strip-path': 'true' };
  const labels = routeLabels({
    host: 'shop.test',
    port: 3000,
    'redirect-from': 'www.shop.test',
    ...api,
    'api.basic-auth': 'secret:shop_users',
  });
  const volumes = MOUNTS.map((path) => `${path}:${path}:ro`);
  const web = { image: 'busybox', command: [process.execPath, APP, '3000'], volumes, deploy: { labels } };
  const project = { name: 'shop', services: { web }, secrets: { users: { file: 'users' } } };
  const deploy = `deploy --yes -f ${await file('compose.yaml', JSON.stringify(project))}`;
  const asUser = (auth: string) => secure('shop.test', { path: '/api/orders', auth });
  await file('users', 'ann:$apr1$salt$hash\n');
  await expectFailure(deploy, 'htpasswd -nB');
  await file('users', 'ann:first\n');
  await expectSuccess(deploy);
  await expect.poll(() => statusOf(secure('www.shop.test'))).toBe(308);
  await expect.poll(() => statusOf(asUser('ann:wrong'))).toBe(401);
  const { echo } = await send(asUser('ann:first'));
  expect(echo?.url).toBe('/orders');
  await expect.poll(() => expectSuccess('logs --access shop_web')).toMatch(/path="\/api\/orders" status=401 /);

  await file('users', 'ann:second\n');
  await expectSuccess(deploy);
  expect(await statusOf(asUser('ann:first'))).toBe(401);
  expect((await send(asUser('ann:second'))).echo?.name).toBe(echo?.name);

  await expectFailure(`secret rotate shop_users ${await file('users', 'junk')}`, 'USER:PASSWORD');
  await expectSuccess(`secret rotate shop_users ${await file('users', 'ann:third')}`);
  await expect.poll(() => statusOf(asUser('ann:third'))).toBe(200);
});

test('serves a custom maintenance page, with a chosen default certificate', async () => {
  const page = await file('page.html', `<h1>Shop: {{title}}</h1>${' '.repeat(24_000)}`);
  await expectSuccess(`ingress enable --error-page ${page} --default-certificate shop.test`);
  await docker('service update -qd --label-add ruche.http.maintenance=true shop_web');
  const withoutName = secure('shop.test', { servername: '', checkServerIdentity: () => undefined });
  await expect.poll(async () => (await send(withoutName)).body.trim()).toBe('<h1>Shop: Down for maintenance</h1>');
  expect(await expectSuccess('ingress status')).toMatch(/in maintenance.*\(password\).*redirects to shop.test/s);
  await expectSuccess('ingress enable --default-certificate typo.test');
  expect((await ruche('status')).stdout).toContain('typo.test should provide the default certificate');
});
