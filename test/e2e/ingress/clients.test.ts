// Chromium and gRPC's own client use a site over HTTPS during a release, and the dashboard then shows their requests.

import { spawn } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Client, credentials } from '@grpc/grpc-js';
import { build } from 'esbuild';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { fetchApi } from '../../../src/client/index.ts';
import type { Traffic } from '../../../src/contract/index.ts';
import { labHostAddress } from '../../../src/lab/index.ts';
import { expectAccessible } from '../../support/accessibility.ts';
import { launchBrowser, load, startLabDashboard } from '../../support/browser.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { TEST_TIMEOUT_MS } from '../../support/timing.ts';

const LONG = { timeout: TEST_TIMEOUT_MS };

let swarm: LabSwarm;
let directory: string;
let browser: Browser;
let site: Page;

const address = () => labHostAddress(swarm.lab, { name: 'node1' });
const ruche = (line: string) =>
  succeed(process.execPath, ['dist/ruche.mjs', ...line.split(' ')], {
    env: { DOCKER_HOST: `unix://${swarm.socketOf('node1')}` },
    timeoutMs: TEST_TIMEOUT_MS,
  });

async function deploy(VERSION: string): Promise<void> {
  const labels = {
    'ruche.http.host': 'shop.test',
    'ruche.http.port': '3000',
    'ruche.http.tls': 'internal',
    'ruche.http.headers': 'X-Frame-Options: DENY',
    'ruche.http.max-body': '1k',
    'ruche.http.rate-limit': '1000/s',
    'ruche.http.compress': 'true',
    // The service admits its own requests, so the release also replaces the authentication service.
    'ruche.http.forward-auth': 'http://web:3000/',
    'ruche.http.rpc.host': 'rpc.test',
    'ruche.http.rpc.port': '4000',
    'ruche.http.rpc.tls': 'internal',
    'ruche.http.rpc.protocol': 'h2c',
  };
  const command = ['node', '/app/server.cjs'];
  const web = { image: 'site', init: true, command, environment: { VERSION }, deploy: { replicas: 2, labels } };
  await writeFile(join(directory, 'compose.yaml'), JSON.stringify({ services: { web } }));
  await ruche(`deploy --name shop --yes --pull never -f ${directory}/compose.yaml`);
}

const browse = (path: string, method = 'GET') =>
  site.evaluate<string>(`fetch('${path}', { method: '${method}' }).then((response) => response.text())`);

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-clients-'));
  swarm = await LabSwarm.up(`clients-${process.pid}`, { managers: 1, workers: 0, heartbeat: 'long' });
  const outfile = join(directory, 'app/server.cjs');
  await build({ entryPoints: ['test/support/ingress/site-server.ts'], bundle: true, platform: 'node', outfile });
  await ruche(`image pack ${directory}/app --at /app --tag site --program node`);
  await ruche('ingress enable');
  await deploy('v1');
  browser = await launchBrowser(['--no-proxy-server', `--host-resolver-rules=MAP shop.test ${address()}`]);
  site = await browser.newPage({ ignoreHTTPSErrors: true });
  await load(site, 'https://shop.test/');
}, TEST_TIMEOUT_MS);

afterAll(async () => {
  await browser?.close();
  await swarm?.down();
  await rm(directory, { recursive: true, force: true });
}, TEST_TIMEOUT_MS);

test('no request of a browser and no gRPC call fails during a release', LONG, async () => {
  const client = new Client(`${address()}:443`, credentials.createSsl(Buffer.from(await ruche('ingress ca'))), {
    'grpc.ssl_target_name_override': 'rpc.test',
    'grpc.default_authority': 'rpc.test',
    'grpc.enable_retries': 0,
    'grpc.enable_http_proxy': 0,
  });
  onTestFinished(() => client.close());
  const encode = (text: string) => Buffer.from(text);
  const unary = () =>
    new Promise((resolve) =>
      client.makeUnaryRequest('/Site/Get', encode, String, 'request', (error, text) => resolve(error ?? text)),
    );
  const stream = () => client.makeServerStreamRequest('/Site/Watch', encode, String, 'request').toArray();

  let isReleased = false;
  const repeat = async (call: () => Promise<unknown>) => {
    const seen = new Set<string>();
    while (!isReleased) {
      seen.add(await call().then(String, String));
      await delay(50);
    }
    return [...seen];
  };
  const calls = [() => browse('/'), () => browse('/', 'POST'), unary, stream];
  const results = Promise.all(calls.map(repeat));
  await deploy('v2').finally(() => {
    isReleased = true;
  });
  expect(await results).toEqual(calls.map(() => ['v1', 'v2']));
  const protocol = await site.evaluate(`performance.getEntriesByType('navigation')[0].nextHopProtocol`);
  expect(protocol).toBe(/version 2\./.test(await succeed('haproxy', ['-v'])) ? 'http/1.1' : 'h2');
});

test('the labels of the route apply, and ruche logs searches and follows its requests', LONG, async () => {
  const headers = await site.evaluate(`fetch('/first').then(({ headers }) => Object.fromEntries(headers))`);
  expect(headers).toMatchObject({ 'x-frame-options': 'DENY', 'content-encoding': 'gzip' });
  const line =
    /^\S+ shop_web@node1 \| client=\S+ scheme=https method="GET" host="shop.test" path="\/first" status=200 /;
  await expect.poll(() => ruche('logs --access shop_web --grep /first')).toMatch(line);
  const follower = spawn(process.execPath, 'dist/ruche.mjs logs --access shop_web -f -g /first|/second'.split(' '), {
    env: { ...process.env, DOCKER_HOST: `unix://${swarm.socketOf('node1')}` },
  });
  onTestFinished(() => void follower.kill());
  let output = '';
  follower.stdout.on('data', (chunk) => {
    output += chunk;
  });
  const statuses = () => output.match(/status=\d+/g);
  await expect.poll(statuses).toEqual(['status=200']);
  await site.evaluate(`fetch('/second', { method: 'POST', body: 'x'.repeat(2000) }).then(({ status }) => status)`);
  await expect.poll(statuses).toEqual(['status=200', 'status=413']);
});

test('the pages of the stack and the service show the URLs, the traffic and the deployments', LONG, async () => {
  for (const subject of ['stacks/shop', 'services/shop_web'])
    await waitFor(`${subject} has errors`, async () => {
      await browse('/broken');
      const { Samples } = await fetchApi<Traffic>(swarm.socketOf('node1'), `/ruche/v1/${subject}/traffic`);
      return Samples.find(({ ErrorRate, P99ResponseMs }) => ErrorRate > 0 && P99ResponseMs !== undefined);
    });
  const week = await fetchApi<Traffic>(swarm.socketOf('node1'), '/ruche/v1/stacks/shop/traffic?window=604800');
  expect(
    week.Samples.some(({ RequestRate, MedianResponseMs }) => RequestRate > 0 && MedianResponseMs !== undefined),
  ).toBe(true);

  const dashboard = await startLabDashboard(swarm.lab.name);
  onTestFinished(dashboard.stop);
  const page = await browser.newPage({ reducedMotion: 'reduce' });
  page.setDefaultTimeout(TEST_TIMEOUT_MS);
  await load(page, dashboard.link);
  await page.getByRole('link', { name: 'Stacks' }).first().waitFor();
  for (const subject of ['stacks/shop', 'services/shop_web']) {
    await load(page, `${dashboard.origin}/ui/${subject}`);
    await page.getByRole('link', { name: 'https://shop.test/' }).waitFor();
    const charts = page.getByRole('img', { name: 'Traffic in the last hour' });
    await charts.last().locator('.mark').first().waitFor();
    expect(await charts.count()).toBe(4);
    await expectAccessible(page);
  }
});
