// Drives the dashboard in Chromium. Each test builds on the state that the previous one left.

import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer, get } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { fetchApi } from '../../../src/client/index.ts';
import type { EndpointInfo } from '../../../src/contract/index.ts';
import { expectAccessible } from '../../support/accessibility.ts';
import { launchBrowser, load, sessionHeaders, startLabDashboard } from '../../support/browser.ts';
import { succeed } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { TEST_TIMEOUT_MS } from '../../support/timing.ts';

const WAIT_MS = 90_000;
const HOSTILE = '<img src=x onerror=alert(1)>';
const PASSWORD = 'correct horse battery staple';
const SCRIPT = `test -z "$BROKEN" || exit 3; echo '${HOSTILE}'; while :; do echo tick $((i+=1)) ${'x'.repeat(400)}; sleep 1; done`;

let swarm: LabSwarm;
let browser: Browser;
let dashboard: Awaited<ReturnType<typeof startLabDashboard>>;
/** The administrator's page, which the lab serves. */
let page: Page;
/** The origin of a manager's HTTPS endpoint. */
let endpoint: string;
const consoleErrors: string[] = [];

const api = <T>(path: string, body?: object) => fetchApi<T>(swarm.socketOf('node1'), path, { body });
const see = (text: string | RegExp, on = page) => on.getByText(text).first().waitFor();
const button = (name: string, on = page) => on.getByRole('button', { name, exact: true });
const link = (name: string) => page.getByRole('link', { name, exact: true }).first();
/** Changes the view without a reload. */
const visit = (path: string) => page.evaluate(`history.pushState(null, '', ${JSON.stringify(`/ui${path}`)})`);

async function newPage(): Promise<Page> {
  const opened = await browser.newPage({ ignoreHTTPSErrors: true, reducedMotion: 'reduce' });
  opened.setDefaultTimeout(WAIT_MS);
  return opened;
}

async function submit(): Promise<void> {
  await page.locator('dialog [type=submit]').click();
  await page.locator('dialog').waitFor({ state: 'detached' });
}

beforeAll(async () => {
  [swarm, browser] = await Promise.all([
    LabSwarm.up(`dashboard-${process.pid}`, { managers: 3, workers: 1 }),
    launchBrowser(),
  ]);
  [dashboard, page] = await Promise.all([
    startLabDashboard(swarm.lab.name),
    newPage(),
    swarm.switchToDockerEngine('node4'),
  ]);
  [endpoint = ''] = (await api<EndpointInfo>('/ruche/v1/endpoint')).URLs;
  page.on('console', (message) => message.type() === 'error' && consoleErrors.push(message.text()));
  page.on('pageerror', (error) => consoleErrors.push(error.message));
}, TEST_TIMEOUT_MS);

afterAll(async () => {
  dashboard?.stop();
  await browser?.close();
  await swarm?.down();
}, TEST_TIMEOUT_MS);

describe('the dashboard', { timeout: TEST_TIMEOUT_MS }, () => {
  test('logs in with the link of a lab only once', async () => {
    await page.goto(dashboard.link);
    await see('No services yet');
    expect(page.url()).toBe(`${dashboard.origin}/ui/map`);
    const headers = { origin: dashboard.origin, 'x-login-code': dashboard.link.split('=')[1] ?? '' };
    expect((await fetch(`${dashboard.origin}/lab/login`, { method: 'POST', headers })).status).toBe(401);
  });

  test('shows a new service on the map, and scales it', async () => {
    await api('/services/create', {
      Name: 'web',
      Labels: { 'com.docker.stack.namespace': HOSTILE },
      TaskTemplate: { ContainerSpec: { Image: 'busybox', Command: ['sh', '-c', SCRIPT], StopSignal: 'SIGKILL' } },
      UpdateConfig: { Parallelism: 1, FailureAction: 'rollback', Monitor: 60e9 },
    });
    await page.getByTitle('web.1: Running').waitFor();
    await expectAccessible(page);
    await visit('/services/web');
    await button('Scale web').click();
    await page.getByLabel('Replicas').fill('4');
    await see('docker service scale web=4');
    await submit();
    await see('4 / 4');
  });

  test('asks before scaling can split the data of a volume', async () => {
    const ContainerSpec = { Image: 'busybox', Mounts: [{ Type: 'volume', Source: 'uploads', Target: '/uploads' }] };
    await api('/services/create', {
      Name: 'files',
      Mode: { Replicated: { Replicas: 0 } },
      TaskTemplate: { ContainerSpec },
    });
    await visit('/services/files');
    await button('Scale files').click();
    await page.getByLabel('Replicas').fill('2');
    await see('Each node has its own copy of uploads');
    expect(await button('Scale').isDisabled()).toBe(true);
    await page.getByLabel('Split the data').check();
    expect(await button('Scale').isDisabled()).toBe(false);
    await button('Cancel').click();
    await visit('/services');
    await fetchApi(swarm.socketOf('node1'), '/services/files', { method: 'DELETE' });
  });

  test.each([
    ['node2', 'the embedded engine'],
    ['node4', 'a Docker Engine'],
  ])('opens a terminal on %s, which has %s', async (node) => {
    await visit(`/nodes/${node}`);
    await page.getByRole('heading', { name: node }).waitFor();
    await link('Terminal').click();
    await see('/ #');
    await page.keyboard.type('echo is$((6*7))\n');
    await see('is42');
    await page.keyboard.type('exit 7\n');
    await see('The process exited with code 7');
  });

  test('follows, searches and downloads logs, and renders hostile lines and names as text', async () => {
    await visit('/services');
    await link(HOSTILE).click();
    await link('Logs').click();
    await see(/tick \d+/);
    const newest = () => page.locator('.log-line').last().textContent();
    await expect.poll(newest, { timeout: WAIT_MS }).not.toBe(await newest());
    // The long lines wrap, and the log still follows its end.
    const overflow = () =>
      page.getByRole('log').evaluate((log) => ({
        right: log.scrollWidth - log.clientWidth,
        isAtEnd: log.scrollTop > 0 && log.scrollHeight - log.scrollTop - log.clientHeight < 2,
      }));
    await expect.poll(overflow, { timeout: WAIT_MS }).toEqual({ right: 0, isAtEnd: true });
    await button('Pause').click();
    const searched = page.waitForResponse(/\/ruche\/v1\/logs\?.*\bgrep=onerror/);
    await page.getByRole('searchbox').fill('onerror');
    expect((await searched).status()).toBe(200);
    await page.getByText('Searching…').first().waitFor({ state: 'detached' });
    expect(await page.getByText(/search has failed|may be missing/).count()).toBe(0);
    await page.getByRole('log').getByText(HOSTILE).first().waitFor();
    expect(await page.locator('img').count()).toBe(0);
    const [download] = await Promise.all([page.waitForEvent('download'), button('Download').click()]);
    expect(await readFile(await download.path(), 'utf8')).toMatch(/^(\S+ web\.\d <img.*\n)+$/);
    await expectAccessible(page);
  });

  test('shows the diff of a bad update, and then its rollback', async () => {
    await visit('/services/web');
    await button('Update web').click();
    await button('Add a variable').click();
    await page.getByPlaceholder('KEY=VALUE').fill('BROKEN=1');
    await page.getByLabel('Show the changed values').check();
    await see('+ TaskTemplate.ContainerSpec.Env: "BROKEN=1"');
    await expectAccessible(page);
    await submit();
    await see('Rolled back');
    await expectAccessible(page);
    await link('Events').click();
    await see('rollout rollback completed');
  });

  test('shows that the cluster survives the loss of a node, and previews one on the map', async () => {
    await visit('/');
    await see('The cluster survives the loss of any one of its 4 nodes');
    await visit('/map');
    await page.getByLabel('Preview a failure').selectOption({ label: 'If node4 fails' });
    await see('Nothing is lost');
    await page.getByRole('article', { name: 'node4' }).getByText('Assumed lost').waitFor();
    await expectAccessible(page);
  });

  test('labels a node, and drains it after a preview', async () => {
    await visit('/nodes/node4');
    await button('Label node4').click();
    await button('Add a label').click();
    await page.getByPlaceholder('KEY=VALUE').fill(`zone=${HOSTILE}`);
    await see(`--label-add 'zone=${HOSTILE}'`);
    await submit();
    await see(`zone=${HOSTILE}`);
    await button('Drain node4').click();
    await see(/Another node can take it|no tasks to move/);
    await submit();
    await see('Drained');
    await see('There are no active tasks');
    for (const path of ['/', '/nodes']) {
      await visit(path);
      await see('Entries behind');
      await expectAccessible(page);
    }
  });

  test('rebalances after the node has returned, and stops the rebalancing on the page of the service', async () => {
    await succeed('docker', [
      '-H',
      `unix://${swarm.socketOf('node1')}`,
      'node',
      'update',
      '--availability=active',
      'node4',
    ]);
    await visit('/nodes');
    await button('Rebalance').click();
    await page
      .getByRole('dialog')
      .getByRole('row', { name: /^web\.\d node\d node4$/ })
      .waitFor();
    await expectAccessible(page);
    await submit();
    await visit('/services/web');
    // The monitor period of the service keeps the rebalancing in progress for a minute.
    await see('A rebalancing is in progress, and has made 0 of 1 move');
    await page.getByRole('row', { name: /^web\.\d Running node4/ }).waitFor();
    await expectAccessible(page);
    await button('Stop rebalancing web').click();
    await submit();
    await see('The rebalancing stopped after 1 of 1 move, because a user canceled it');
    await visit('/nodes');
    await button('Rebalance').click();
    await see('No task needs to move');
    await button('Cancel').click();
  });

  // The later tests remove objects and kill hosts, and Chromium logs each request that fails as a result.
  test('has written no errors to the console', () => {
    expect(consoleErrors).toEqual([]);
  });

  test('restarts, rolls back and removes a service', async () => {
    const ContainerSpec = { Image: 'busybox', Command: ['sleep', '1d'], StopSignal: 'SIGKILL' };
    const config = { Parallelism: 1, Monitor: 1e8 };
    await api('/services/create', {
      Name: 'idle',
      TaskTemplate: { ContainerSpec },
      UpdateConfig: config,
      RollbackConfig: config,
    });
    await visit('/services/idle');
    await see('1 / 1');
    const first = await link('idle.1').getAttribute('href');
    await button('Restart idle').click();
    await page.locator('dialog [type=submit]').click();
    await page.getByText('The restart has succeeded.').waitFor();
    await page.getByRole('button', { name: 'Done' }).click();
    await see(/^Updated$/);
    expect(await link('idle.1').getAttribute('href')).not.toBe(first);
    await button('Roll back idle').click();
    await see('- TaskTemplate.ForceUpdate: 1');
    await submit();
    await see('Rolled back');
    await button('Remove idle').click();
    await submit();
    await see(/^1 service$/);
    await expect(api('/services/idle')).rejects.toThrow('not found');
  });

  test('shows a command that adds a node', async () => {
    await swarm.leave('node4');
    await fetchApi(swarm.socketOf('node1'), '/nodes/node4?force=true', { method: 'DELETE' });
    await visit('/nodes');
    await see(/^3 nodes$/);
    await button('Add a node').click();
    const [, ...args] = (await page.locator('dialog code').first().innerText()).split(' ');
    await succeed(process.execPath, ['dist/ruche.mjs', ...args, '--socket', swarm.socketOf('node4')]);
    await button('Close').click();
    await page.getByRole('row', { name: /node4 Ready Worker/ }).waitFor();
  });

  test('blocks inline scripts and styles', async () => {
    const inject = (tag: string) =>
      page.evaluate(`new Promise((resolve) => {
        document.addEventListener('securitypolicyviolation', (event) => resolve(event.effectiveDirective));
        document.body.append(Object.assign(document.createElement('${tag}'), { textContent: '{}' }));
      })`);
    expect([await inject('script'), await inject('style')]).toEqual(['script-src-elem', 'style-src-elem']);
  });

  test('gives no access to a service on another port, which receives the cookie', async () => {
    const service = createServer(({ headers }, response) => response.end(headers.cookie)).listen(0, '127.0.0.1');
    onTestFinished(() => service.close().closeAllConnections());
    await once(service, 'listening');
    await page.goto(`http://127.0.0.1:${(service.address() as AddressInfo).port}`);
    const headers = { cookie: await page.innerText('body'), origin: dashboard.origin };
    expect(await sessionHeaders(page)).toEqual({ cookie: headers.cookie, 'x-ruche-session-key': null });
    const status = async (path: string) => (await fetch(dashboard.origin + path, { headers })).status;
    expect(await Promise.all(['/nodes', '/ruche/v1/session', '/lab/hosts'].map(status))).toEqual([401, 401, 403]);
    await page.goto(dashboard.origin);
    await see(/^Live$/);
  });

  test('rejects requests and WebSockets from other origins, and host controls without a login', async () => {
    const { cookie: labCookie, ...key } = await sessionHeaders(page);
    const cookie = `${labCookie}; __Host-ruche-session=${labCookie.split('=')[1]}`;
    const origin = 'http://127.0.0.1:8080';
    const heal = async (headers: Record<string, string>) =>
      (await fetch(`${dashboard.origin}/lab/heal`, { method: 'POST', headers: { ...headers, ...key } })).status;
    expect(await heal({ cookie, origin: dashboard.origin })).toBe(200);
    for (const headers of [{ cookie, origin }, { cookie }, { origin: dashboard.origin }])
      expect(await heal(headers)).toBe(403);
    const [rebound] = await once(
      get(`${dashboard.origin}/nodes`, { headers: { cookie, host: 'example.com' } }),
      'response',
    );
    expect(rebound.resume().statusCode).toBe(403);

    const connect = async (from: string, protocols = [`session-key.${key['x-ruche-session-key']}`]) => {
      const socket = new WebSocket(`${endpoint}/exec/unknown/ws`, protocols, {
        origin: from,
        headers: { cookie },
        rejectUnauthorized: false,
      });
      return String(await once(socket, 'error')).slice(-3);
    };
    expect([await connect(origin), await connect(endpoint, []), await connect(endpoint)]).toEqual([
      '403',
      '401',
      '404',
    ]);
    expect(
      (await page.request.delete(`${endpoint}/services/web`, { headers: { cookie, origin, ...key } })).status(),
    ).toBe(403);
    expect((await page.request.get(`${endpoint}/lab/hosts`, { headers: { cookie, ...key } })).status()).toBe(404);
  });

  test("lets a viewer log in on a manager's endpoint, and disables the actions with their reasons", async () => {
    await api('/ruche/v1/users', { Name: 'vera', Password: PASSWORD, Grants: [{ Role: 'viewer' }] });
    await using viewer = await newPage();
    await load(viewer, `${endpoint}/ui/services/web/logs`);
    await viewer.getByLabel('Username').fill('vera');
    await viewer.getByLabel('Password').fill(PASSWORD);
    await button('Log in', viewer).click();
    await see(/tick \d+/, viewer);
    const [session] = await viewer.context().cookies();
    expect(session).toMatchObject({ secure: true, httpOnly: true, sameSite: 'Strict' });
    for (const action of ['Scale', 'Update', 'Restart', 'Roll back', 'Remove'])
      expect(await button(`${action} web`, viewer).isDisabled()).toBe(true);
    await button('Scale web', viewer).focus();
    await see('This requires the operator role', viewer);
    await load(viewer, `${endpoint}/ui/nodes/node2`);
    expect(await button('Drain node2', viewer).isDisabled()).toBe(true);
    await viewer.getByRole('link', { name: 'Terminal' }).first().click();
    await see('The terminal is not available', viewer);
    const cookie = `ruche-session-${new URL(dashboard.origin).port}=${session?.value}`;
    const headers = { ...(await sessionHeaders(viewer)), origin: dashboard.origin, cookie };
    expect((await fetch(`${dashboard.origin}/nodes`, { headers })).status).toBe(200);
    expect((await fetch(`${dashboard.origin}/lab/hosts/node1/kill`, { method: 'POST', headers })).status).toBe(403);
    await button('Log out', viewer).click();
    await see('Log in to Ruche', viewer);
  });

  test('marks its data as stale when the leader is killed, and catches up without a reload', async () => {
    await visit('/map');
    // The lab connects to node1, which normally is the leader too.
    for (const host of new Set(['node1', await swarm.leader()])) {
      const card = page.getByRole('article', { name: host });
      await button(`Kill ${host}`).click();
      await Promise.all([host === 'node1' && see('This data is stale'), submit()]);
      await card.getByText('Down').waitFor();
      await see(/^Live$/);
      await see('4 tasks running');
      await card.getByLabel(`Start ${host}`).click();
      await submit();
      await card.getByText('Ready').waitFor();
    }
  });

  test('isolates a host, heals the network, and demotes and promotes the node', async () => {
    await visit('/nodes/node3');
    for (const [action, result] of [
      ['Isolate node3', /^Down$/],
      ['Heal the network', /^Ready$/],
      ['Demote node3', /^Worker ·/],
      ['Promote node3', /^(Manager|Leader) ·/],
    ] as const) {
      await button(action).click();
      await submit();
      await see(result);
    }
  });

  test('starts the managers after a reload while all of them are down', async () => {
    for (const host of swarm.managers) await swarm.kill(host);
    await page.goto(`${dashboard.origin}/ui/services`);
    for (const host of ['node1', 'node2']) {
      await button(`Start ${host}`).click();
      await submit();
    }
    await see(/^Live$/);
  });
});
