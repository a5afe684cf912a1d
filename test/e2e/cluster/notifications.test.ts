// Notifications and the usage history, on three managers and a worker that fail in turn. The tests continue one session.
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { NodeUsage, WorkloadUsage } from '../../../src/contract/index.ts';
import { labGateway } from '../../../src/lab/plan/names.ts';
import type { Notification } from '../../../src/model/index.ts';
import { expectAccessible } from '../../support/accessibility.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { launchBrowser, startLabDashboard } from '../../support/browser.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';

const SERVICES = 50;
const TIMEOUT_MS = 480_000;
const patiently = { timeout: 200_000, interval: 1_000 };

let swarm: LabSwarm;
let manager = 'node1';
let origin: string;
const bodies: Record<string, string[]> = { ops: [], monitor: [], dead: [] };
/** The path is `/NAME/confidential`. The destination `dead` never gets a response. */
const server = createServer(async (request, response) => {
  const name = request.url?.split('/')[1] ?? '';
  bodies[name]?.push(await text(request));
  if (name !== 'dead') response.end();
});

const ruche = (line: string) =>
  run(process.execPath, ['dist/ruche.mjs', ...line.split(' '), '--socket', swarm.socketOf(manager)]);
const docker = (line: string) => succeed('docker', ['-H', `unix://${swarm.socketOf(manager)}`, ...line.split(' ')]);
const read = async <T>(path: string) => (await apiCallOk(swarm.socketOf(manager), 'GET', `/ruche/v1/${path}`)) as T;
const eventsOf = (body: string) => (JSON.parse(body) as Notification).Events;
/** Returns, for each message with such events, how many it has. */
const counts = (type: string, pattern: RegExp) =>
  (bodies.ops ?? [])
    .map((body) => eventsOf(body).filter(({ Type, Message }) => Type === type && pattern.test(Message)).length)
    .filter((count) => count > 0);

beforeAll(async () => {
  swarm = await LabSwarm.up(`notify-${process.pid}`, { managers: 3, workers: 1 });
  await once(server.listen(0, labGateway(swarm.lab)), 'listening');
  origin = `http://${labGateway(swarm.lab)}:${(server.address() as AddressInfo).port}`;
  const create = (Name: string, host: string) =>
    apiCallOk(swarm.socketOf(manager), 'POST', '/services/create', {
      Name,
      TaskTemplate: {
        ContainerSpec: { Image: 'busybox', Args: ['sleep', '9999'], StopGracePeriod: 1e9 },
        Placement: { Constraints: [`node.hostname==${host}`] },
      },
    });
  for (let index = 0; index < SERVICES; index++) await create(`web${index}`, 'node4');
  await waitFor('all services run', async () => (await ruche('status')).status === 0, patiently.timeout);
}, TIMEOUT_MS);
afterAll(async () => {
  server.close().closeAllConnections();
  await swarm?.down();
});

test('the test command reports whether a destination responds', { timeout: TIMEOUT_MS }, async () => {
  for (const line of [`ops ${origin}/ops/confidential`, `dead ${origin}/dead/confidential --format slack`])
    expect(await ruche(`notify create ${line}`)).toMatchObject({ status: 0 });
  await ruche(`notify create monitor ${origin}/monitor/confidential --format heartbeat --interval 10s`);
  expect(await ruche('notify test ops')).toMatchObject({ status: 0, stdout: 'ops accepted a test from node1.\n' });
  expect(counts('test', /works/)).toEqual([1]);
  expect(await ruche('notify test dead')).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('did not respond within 10 s'),
  });
});

test('a node failure sends one message despite a dead webhook, and a new leader sends only its end', {
  timeout: TIMEOUT_MS,
}, async () => {
  const affected = /node4|service web/;
  await swarm.kill('node4');
  await expect.poll(() => counts('problem-started', affected), patiently).toEqual([SERVICES + 1]);
  await expect
    .poll(async () => (await ruche('status')).stdout, patiently)
    .toContain('notifications to dead are failing');

  const leader = await swarm.leader();
  manager = swarm.managers.find((host) => host !== leader) ?? '';
  await swarm.kill(leader);
  const heartbeats = bodies.monitor?.length ?? 0;
  await expect.poll(() => counts('problem-started', new RegExp(`manager ${leader}`)), patiently).toEqual([1]);
  expect(bodies.monitor?.length).toBeGreaterThan(heartbeats);
  await swarm.start(leader, 'node4');
  const total = (numbers: readonly number[]) => numbers.reduce((sum, number) => sum + number, 0);
  await expect.poll(() => total(counts('problem-ended', affected)), patiently).toBe(SERVICES + 1);
  expect(counts('problem-started', affected)).toEqual([SERVICES + 1]);
});

test('no output and no log has a URL', async () => {
  const outputs = await Promise.all(['notify ls', 'notify ls --json', 'status', 'audit --json'].map(ruche));
  expect(outputs[0]?.stdout).toMatch(/dead +slack .* failing/);
  const logs = await Promise.all(swarm.managers.map((host) => readFile(swarm.logOf(host), 'utf8')));
  for (const output of [...outputs.map(({ stdout }) => stdout), ...logs]) expect(output).not.toContain('confidential');
});

test('the usage of a service and a node survives a restart of all daemons', { timeout: TIMEOUT_MS }, async () => {
  await docker('service update -d --no-resolve-image --env-add A=1 web0');
  const restartedAt = Date.now();
  await swarm.restart();
  for (const path of ['services/web1', 'nodes/node4'])
    for (const [window, StepSeconds] of [
      [3_600, 10],
      [86_400, 300],
      [604_800, 1_800],
    ]) {
      const readUsage = () => read<NodeUsage | WorkloadUsage>(`${path}/usage?window=${window}`);
      await expect.poll(readUsage, patiently).toMatchObject({ StepSeconds, Missing: [] });
      const [oldest] = (await readUsage()).Samples;
      expect(Date.parse(oldest?.Time ?? '')).toBeLessThan(restartedAt);
      expect(oldest?.MemoryBytes).toBeGreaterThan(0);
    }
});

test('the dashboard marks deployments in each range, and manages destinations', { timeout: TIMEOUT_MS }, async () => {
  const [browser, dashboard] = await Promise.all([launchBrowser(), startLabDashboard(swarm.lab.name)]);
  onTestFinished(async () => {
    dashboard.stop();
    await browser.close();
  });
  const page = await browser.newPage({ reducedMotion: 'reduce' });
  page.setDefaultTimeout(patiently.timeout);
  await page.goto(dashboard.link);
  await page.getByRole('link', { name: 'Notifications' }).click();
  await page.getByText('dead has been failing').waitFor();
  await expectAccessible(page);
  await page.getByRole('button', { name: 'Add a destination' }).click();
  await page.getByLabel('Name', { exact: true }).fill('team');
  await page.getByLabel('URL').fill(`${origin}/team/confidential`);
  await page.getByLabel('Limit to stacks').fill('shop, blog');
  await page.getByRole('button', { name: 'Add', exact: true }).click();
  await page
    .getByRole('row', { name: /team.*shop, blog/ })
    .getByRole('button', { name: /Test/ })
    .click();
  await page.getByRole('button', { name: 'Send' }).click();
  await page.getByText('team accepted a test').waitFor();
  await page.locator('tr', { hasText: 'shop, blog' }).locator('time').waitFor();

  await page.goto(`${dashboard.origin}/ui/services/web0`);
  for (const range of ['Week', 'Day', 'Hour']) {
    await page.getByRole('button', { name: range, exact: true }).click();
    const chart = page.getByRole('img', { name: `Usage in the last ${range.toLowerCase()}` }).first();
    await chart.locator('.mark[title*="web0"]').last().waitFor();
  }
  await expectAccessible(page);
});
