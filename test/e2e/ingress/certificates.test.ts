// Certificates from Pebble and from secrets. The tests share one cluster and build on each other.

import { once } from 'node:events';
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import tls from 'node:tls';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { IngressStatus } from '../../../src/contract/index.ts';
import { certificateIssuer } from '../../../src/ingress/acme/issuer.ts';
import { labHostAddress } from '../../../src/lab/index.ts';
import { launchBrowser, startLabDashboard } from '../../support/browser.ts';
import { run, succeed } from '../../support/command.ts';
import { startLoad, statusOf, type Target } from '../../support/ingress/client.ts';
import { type Pebble, startPebble } from '../../support/ingress/pebble.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { TEST_TIMEOUT_MS } from '../../support/timing.ts';

const APP = resolve('test/support/ingress/app.ts');
const MOUNTS = ['/usr', '/lib', '/lib64', process.execPath, dirname(APP)];

/** The leader renews a certificate after 100 seconds, and it then has 50 seconds to do so. */
const VALIDITY_SECONDS = 150;
const WAIT = { timeout: 180_000, interval: 1_000 };

let swarm: LabSwarm;
let pebble: Pebble;
/** A manager that is running. */
let manager = 'node1';

const words = (line: string) => line.split(' ');
const addressOf = (name: string) => labHostAddress(swarm.lab, { name });
const dockerArguments = (line: string) => ['-H', `unix://${swarm.socketOf(manager)}`, ...words(line)];
const docker = (line: string) => succeed('docker', dockerArguments(line));
const ruche = (line: string) =>
  run(process.execPath, ['dist/ruche.mjs', ...words(line), '--socket', swarm.socketOf(manager)], {
    timeoutMs: WAIT.timeout,
  });
const secure = (node: string, name: string, ca = pebble.root): Target => ({
  name,
  host: addressOf(node),
  port: 443,
  ca,
});
const route = (host: string) => `-l ruche.http.host=${host} -l ruche.http.port=3000`;
const createIdle = (name: string, flags: string) =>
  docker(`service create -qd --no-resolve-image --name ${name} --replicas 0 ${flags} busybox`);

async function certificateOf(host: string) {
  const { Routes } = JSON.parse((await ruche('ingress status --json')).stdout) as IngressStatus;
  return Routes.find(({ Host }) => Host === host)?.Certificate;
}

/** Returns the distinct serial numbers that the nodes serve. It rejects unless all certificates are valid. */
async function servedSerials(servername: string): Promise<string[]> {
  const serials = swarm.hosts.map(async (node) => {
    const socket = tls.connect({ host: addressOf(node), port: 443, servername, ca: pebble.root });
    await once(socket, 'secureConnect');
    const { serialNumber } = socket.getPeerCertificate();
    socket.destroy();
    return serialNumber;
  });
  return [...new Set(await Promise.all(serials))];
}

beforeAll(async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'ruche-acme-'));
  const configuration = join(directory.path, 'daemon.json');
  await writeFile(configuration, JSON.stringify({ metricsAddress: '0.0.0.0:9323' }));
  swarm = await LabSwarm.up(
    `acme-${process.pid}`,
    { managers: 3, workers: 0, heartbeat: 'longest' },
    '--daemon-config',
    configuration,
  );
  pebble = await startPebble(swarm.nsenterPrefix('node3'), addressOf('node3'), VALIDITY_SECONDS);
  const acme = `--default-tls acme --acme-directory ${pebble.directoryUrl} --acme-ca ${pebble.serverRootFile}`;
  expect(await ruche(`ingress enable ${acme}`)).toMatchObject({
    status: 0,
    stdout: expect.stringContaining(`certificates come from ${pebble.directoryUrl}`),
  });
}, TEST_TIMEOUT_MS);
afterAll(async () => {
  await pebble?.stop();
  await swarm?.down();
});

let load: ReturnType<typeof startLoad> | undefined;
let firstSerials: string[];
afterAll(() => load?.stop());

test(
  'two labels get a certificate that all nodes serve, although the leader is killed during the order',
  async () => {
    const leader = await swarm.leader();
    await pebble.setAddresses('shop.test', [addressOf(leader)]);
    const paused = pebble.pauseAtNextOrder();
    const mounts = MOUNTS.map((path) => `--mount=type=bind,ro,src=${path},dst=${path}`).join(' ');
    await docker(
      `service create -qd --no-resolve-image --name web ${route('shop.test')} ${mounts} busybox ${process.execPath} ${APP} 3000`,
    );
    const resume = await paused;
    expect(await certificateOf('shop.test')).toMatchObject({ Source: 'acme', State: 'issuing' });
    await swarm.kill(leader);
    manager = swarm.managers.find((name) => name !== leader) ?? '';
    await expect.poll(() => swarm.leader(), WAIT).not.toBe(leader);
    // The name points to the node whose daemon is down, so its proxy passes the challenge on its own.
    resume();
    await expect.poll(() => certificateOf('shop.test'), WAIT).toMatchObject({ State: 'valid' });
    await swarm.start(leader);
    await swarm.waitUntilRejoined(leader);
    for (const node of swarm.hosts) await expect.poll(() => statusOf(secure(node, 'shop.test')), WAIT).toBe(200);
    firstSerials = await servedSerials('shop.test');
    expect(firstSerials).toHaveLength(1);
    load = startLoad(
      swarm.hosts.map((node) => secure(node, 'shop.test')),
      500,
    );
  },
  TEST_TIMEOUT_MS,
);

test(
  'serves the certificate of a secret, and reports an unusable one without affecting other host names',
  async () => {
    const issuer = certificateIssuer(Date);
    const root = await issuer.createCa();
    const { certificate, privateKey } = await issuer.issue(root, '*.blog.test', 90 * 24 * 3_600_000);
    await succeed('docker', dockerArguments('secret create wildcard -'), { input: `${certificate}\n${privateKey}` });
    await createIdle('blog', `${route('*.blog.test,bank.test')} -l ruche.http.tls=secret:wildcard`);
    for (const node of swarm.hosts)
      await expect.poll(() => statusOf(secure(node, 'www.blog.test', root.certificate)), WAIT).toBe(503);
    await expect
      .poll(() => certificateOf('bank.test'), WAIT)
      .toMatchObject({
        State: 'failing',
        Problem: expect.stringContaining(
          'secret wildcard: the certificate is unusable: its subject alternative names do not include bank.test',
        ),
      });
    expect(await statusOf(secure('node1', 'bank.test', root.certificate))).toBe(0);
  },
  TEST_TIMEOUT_MS,
);

test(
  'shows why an order fails in the status, the metrics and the dashboard, and retries on request',
  async () => {
    await createIdle('wiki', route('wiki.test'));
    await expect
      .poll(() => certificateOf('wiki.test'), WAIT)
      .toMatchObject({ State: 'failing', RetryAt: expect.any(String) });
    const status = await ruche('ingress status');
    expect(status).toMatchObject({
      status: 2,
      stdout: expect.stringMatching(/wiki\.test: the CA cannot .*\n.*ruche ingress renew wiki\.test/),
    });
    expect((await ruche('status')).stdout).toContain('wiki.test: the CA cannot');
    const metrics = await (await fetch(`http://${addressOf(manager)}:9323/metrics`)).text();
    expect(metrics).toMatch(/^ruche_ingress_certificate_failures\{host="wiki.test",source="acme"\} [1-9]/m);
    expect(metrics).toMatch(
      /^ruche_ingress_certificate_expiry_timestamp_seconds\{host="shop.test",source="acme"\} \d+/m,
    );
    expect(metrics).toMatch(/^ruche_ingress_requests_total\{service="web",stack="",code="2xx"\} [1-9]/m);
    expect(await ruche('ingress renew wiki.test')).toMatchObject({
      status: 1,
      stderr: expect.stringContaining('the CA cannot'),
    });

    await using browser = await launchBrowser();
    const page = await browser.newPage({ reducedMotion: 'reduce' });
    page.setDefaultTimeout(WAIT.timeout);
    const dashboard = await startLabDashboard(swarm.lab.name);
    onTestFinished(dashboard.stop);
    await page.goto(dashboard.link);
    await page.getByRole('link', { name: 'Ingress' }).click();
    await page.getByRole('alert').filter({ hasText: 'wiki.test: the CA cannot' }).waitFor();
    await page.getByRole('button', { name: 'Retry wiki.test' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Retry', exact: true }).click();
    await page.getByRole('dialog').waitFor({ state: 'hidden' });
    await expect.poll(() => certificateOf('wiki.test'), WAIT).toMatchObject({ State: 'failing' });

    await pebble.setAddresses('wiki.test', swarm.hosts.map(addressOf));
    expect(await ruche('ingress renew wiki.test')).toMatchObject({
      status: 0,
      stdout: expect.stringContaining('has a new acme certificate'),
    });
    await page.getByRole('row', { name: /wiki\.test.*Valid/ }).waitFor();

    // Rotating a secret in the dashboard also moves the routes that use it, unless they could not serve it.
    await docker('service update --detach --label-add ruche.http.host=*.blog.test blog');
    await page.getByRole('link', { name: 'Secrets' }).click();
    await page.getByRole('link', { name: 'wildcard', exact: true }).click();
    await page.getByRole('button', { name: 'Rotate wildcard' }).click();
    const dialog = page.getByRole('dialog');
    const rotateTo = async (content: string) => {
      await dialog.locator('textarea').fill(content);
      await dialog.getByRole('button', { name: 'Rotate', exact: true }).click();
    };
    await rotateTo('junk');
    await dialog.getByText('cannot use the new content for *.blog.test').waitFor();
    const issuer = certificateIssuer(Date);
    const { certificate, privateKey } = await issuer.issue(await issuer.createCa(), '*.blog.test', 90 * 24 * 3_600_000);
    await rotateTo(`${certificate}\n${privateKey}`);
    await dialog.getByText('The rotation has succeeded').waitFor();
    await dialog.getByRole('button', { name: 'Done' }).click();
    await expect
      .poll(() => certificateOf('*.blog.test'), WAIT)
      .toMatchObject({ Source: 'secret:wildcard.v2', State: 'valid' });
  },
  TEST_TIMEOUT_MS,
);

test(
  'renews the certificate on all nodes without a failed request',
  async () => {
    const isRenewed = async () => !(await servedSerials('shop.test')).some((serial) => firstSerials.includes(serial));
    await expect.poll(isRenewed, WAIT).toBe(true);
    const result = await load?.stop();
    expect(result?.failures).toEqual([]);
    expect(result?.requests).toBeGreaterThan(20);
  },
  TEST_TIMEOUT_MS,
);
