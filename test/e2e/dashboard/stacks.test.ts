// Deploys a stack in Chromium as its operator. Each test builds on the state that the previous one left.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { fetchApi } from '../../../src/client/index.ts';
import type { EndpointInfo } from '../../../src/contract/index.ts';
import type { Service } from '../../../src/model/index.ts';
import { expectAccessible } from '../../support/accessibility.ts';
import { launchBrowser, load } from '../../support/browser.ts';
import { succeed } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { TEST_TIMEOUT_MS } from '../../support/timing.ts';

const WAIT_MS = 120_000;
const PASSWORD = 'correct horse battery staple';
const HOSTILE = '<img src=x onerror=alert(1)>';

const composeFile = ({ version = 1, migration = 'true', labels = '' }) => `name: shop
services:
  migrate:
    image: busybox
    command: [sh, -c, '${migration}']
    restart: "no"
  web:
    image: busybox
    command: [sleep, "1000"]
    stop_signal: SIGKILL
    environment: {VERSION: "${version}", GREETING: "\${GREETING:?}"}
    secrets: [key]
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy:
      replicas: 2
      update_config: {monitor: 1s}
      labels: {${labels}}
secrets: {key: {file: ./key.bin}}
`;

let swarm: LabSwarm;
let browser: Browser;
let page: Page;
let endpoint: string;
const pageErrors: string[] = [];

const ruche = (...args: string[]) => succeed(process.execPath, ['dist/ruche.mjs', ...args]);
const inside = (script: string) => ruche('exec', '--socket', swarm.socketOf('node1'), 'shop_web', 'sh', '-c', script);
const see = (text: string | RegExp, on = page) => on.getByText(text).first().waitFor();
const button = (name: string, on = page) => on.getByRole('button', { name, exact: true });
const link = (name: string, on = page) => on.getByRole('link', { name, exact: true }).first();

async function logInAs(name: string, role: string, Allow?: readonly string[], Stack = 'shop'): Promise<Page> {
  const user = {
    Name: name,
    Password: PASSWORD,
    Grants: [{ Role: role, ...(role !== 'admin' && { Stack }), ...(Allow && { Allow }) }],
  };
  await fetchApi(swarm.socketOf('node1'), '/ruche/v1/users', { body: user });
  const opened = await browser.newPage({ ignoreHTTPSErrors: true, reducedMotion: 'reduce' });
  opened.setDefaultTimeout(WAIT_MS);
  opened.on('pageerror', (error) => pageErrors.push(error.message));
  await load(opened, `${endpoint}/ui/stacks`);
  await opened.getByLabel('User').fill(name);
  await opened.getByLabel('Password').fill(PASSWORD);
  await opened.keyboard.press('Enter');
  await opened.getByRole('heading', { name: 'Stacks', exact: true }).waitFor();
  return opened;
}

async function plan(options: Parameters<typeof composeFile>[0]): Promise<void> {
  await page.getByLabel('Compose file').fill(composeFile(options));
  await button('Show the plan').click();
}

async function submitDialog(): Promise<void> {
  await page.locator('dialog [type=submit]').click();
  await page.locator('dialog').waitFor({ state: 'detached' });
}

beforeAll(async () => {
  [swarm, browser] = await Promise.all([
    LabSwarm.up(`stack-pages-${process.pid}`, { managers: 1, workers: 0, heartbeat: 'long' }),
    launchBrowser(),
  ]);
  await ruche('endpoint', 'enable', '--socket', swarm.socketOf('node1'));
  [endpoint = ''] = (await fetchApi<EndpointInfo>(swarm.socketOf('node1'), '/ruche/v1/endpoint')).URLs;
  page = await logInAs('olga', 'operator', ['host:shop.test']);
}, TEST_TIMEOUT_MS);

afterAll(async () => {
  await browser?.close();
  await swarm?.down();
}, TEST_TIMEOUT_MS);

describe('the stack pages', { timeout: TEST_TIMEOUT_MS }, () => {
  test('report the problems of a pasted file, and deploy it with its variables and secrets', async () => {
    await link('Deploy a Compose file').click();
    await page.getByLabel('Compose file').fill('name: shop\nservices: {web: {build: .}}');
    await button('Show the plan').click();
    await see('the image of web must be built');
    await plan({});
    await see(/compose\.yaml:11: .*GREETING/);
    await button('Add a file').click();
    await page.getByLabel('Path').fill('.env');
    await page.getByLabel('Content').fill('GREETING=bonjour');
    const key = { name: 'key.bin', mimeType: 'application/octet-stream', buffer: Buffer.from([0xff, 0x0d, 0x0a]) };
    await page.getByLabel('Add files from this computer').setInputFiles(key);
    await see('3 B from this computer');
    await plan({});
    await see('+ environment.GREETING: (hidden)');
    await expectAccessible(page);
    await button('Deploy revision 1').click();
    await see('Revision 1 was deployed.');
    expect(await inside('echo $VERSION $GREETING $(od -An -tx1 /run/secrets/key)')).toBe('1 bonjour ff 0d 0a');
  });

  test('keep the draft, discard a plan after an edit, and refuse an outdated plan', async () => {
    await link('Deploy a new revision').click();
    await button('Show the plan').click();
    await see('The stack is unchanged. Revision 1 is running.');
    await ruche('env', 'set', '--socket', swarm.socketOf('node1'), '-p', 'shop', 'GREETING=stored');
    await plan({ version: 9 });
    await button('Deploy revision 2').waitFor();
    await page.getByLabel('Compose file').fill(composeFile({ version: 2 }));
    expect(await button('Deploy revision 2').count()).toBe(0);
    await button('Show the plan').click();
    await button('Deploy revision 2').waitFor();
    await succeed('docker', ['-H', `unix://${swarm.socketOf('node1')}`, 'service', 'scale', '-d', 'shop_web=1']);
    await button('Deploy revision 2').click();
    await page.getByRole('alert').waitFor();
    await button('Show the plan').click();
    await see('+ deploy.replicas: 2 (overwrites a manual change)');
    await button('Deploy revision 3').click();
    await see('Revision 3 was deployed.');
    expect(await inside('echo $VERSION $GREETING')).toBe('2 stored');
  });

  test('show why a deployment failed, with its log as text', async () => {
    await link('Deploy a new revision').click();
    await plan({ version: 3, migration: `echo "${HOSTILE}"; exit 3` });
    await button('Deploy revision 4').click();
    await see('The stack is back at revision 3.');
    expect(await page.locator('pre').textContent()).toBe(HOSTILE);
    await expectAccessible(page);
  });

  test('show the changes of a revision, and roll back', async () => {
    await button('Changes of revision 3').click();
    await see('~ environment.VERSION: (hidden)');
    await page.getByLabel('Show the values of variables').check();
    await see('+ environment.VERSION: 2');
    await page.keyboard.press('Escape');
    await button('Roll back to revision 1').click();
    await see('ruche rollback shop 1');
    await submitDialog();
    await see('Revision 5 was deployed.');
    expect(await inside('echo $VERSION')).toBe('1');
  });

  test('lead to a waiting canary, and cancel a deployment', async () => {
    await link('Deploy a new revision').click();
    await plan({ version: 6, labels: 'ruche.update.canary: "1"' });
    await button('Deploy revision 6').click();
    await link('Compare the versions').click();
    await button('Promote shop_web').waitFor();
    await page.goBack();
    await button('Cancel the deployment').click();
    await submitDialog();
    await see('The stack is back at revision 5.');
  });

  test('bring the plan into view on a phone', async () => {
    await link('Deploy a new revision').click();
    await page.setViewportSize({ width: 390, height: 800 });
    await plan({ version: 7 });
    const change = page.getByText('~ environment.VERSION: (hidden)');
    await expect.poll(async () => (await change.boundingBox())?.y, { timeout: WAIT_MS }).toBeLessThan(750);
    await page.setViewportSize({ width: 1280, height: 720 });
  });

  test('show the warnings of a rotation', async () => {
    const labels = ['com.docker.stack.namespace=shop', 'ruche.http.host=shop.test', 'ruche.http.port=80'];
    const create = 'service create -d --name shop_site --replicas 0 --secret shop_key'.split(' ');
    const options = labels.flatMap((label) => ['--label', label]);
    await succeed('docker', ['-H', `unix://${swarm.socketOf('node1')}`, ...create, ...options, 'busybox']);
    await load(page, `${endpoint}/ui/secrets/shop_key`);
    await button('Rotate shop_key').click();
    await page.locator('dialog textarea').fill('new');
    await page.locator('dialog [type=submit]').click();
    await see(/shop_site: the HTTP routes of this service are not served/i);
  });

  test('edit variables, and hide their values until they are requested', async () => {
    const values = () => ruche('env', 'ls', '--show-values', '-p', 'shop', '--socket', swarm.socketOf('node1'));
    const submitAndDismiss = async (verb: string, result: string) => {
      await button(verb).click();
      await see(result);
      await button('Done').click();
    };
    await load(page, `${endpoint}/ui/stacks/shop/variables`);
    await see('Changes apply at a deployment');
    await button('Edit GREETING').click();
    expect(await button('Save').isDisabled()).toBe(true);
    await page.getByLabel('New value').fill('swordfish');
    await expectAccessible(page);
    await submitAndDismiss('Save', 'Set GREETING in stack shop');
    for (const [name, result] of Object.entries({ GREETING: 'Already set', TOKEN: 'Set TOKEN' })) {
      await button('Add a variable').click();
      await page.getByLabel('Name').fill(name);
      await page.getByLabel('Generate a random password').check();
      await submitAndDismiss('Add', result);
    }
    await see(/The changes of GREETING.* are not deployed/);
    expect(await values()).toMatch(/GREETING .* swordfish\nTOKEN .* [0-9a-f]{64}/);
    expect(await page.content()).not.toContain('swordfish');
    await button('Show GREETING').click();
    await see('swordfish');
    await expectAccessible(page);
    await button('Remove TOKEN').click();
    await submitAndDismiss('Remove', 'Removed TOKEN');
    expect(await values()).not.toMatch(/[0-9a-f]{64}/);
  });

  test('show the source of each variable, and deploy with the deployed .env', async () => {
    const socket = swarm.socketOf('node1');
    const directory = mkdtempSync(join(tmpdir(), 'ruche-dashboard-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const compose = `name: blog\nservices: {web: {image: busybox, command: "sleep \${SECONDS_LEFT:?} $UNIT", scale: 0}}`;
    writeFileSync(join(directory, 'compose.yaml'), compose);
    writeFileSync(join(directory, '.env'), 'SECONDS_LEFT=4321\nUNIT=s');
    await ruche('deploy', '--socket', socket, '--pull', 'never', '--yes', '-f', join(directory, 'compose.yaml'));
    await ruche('env', 'set', '--socket', socket, '-p', 'blog', 'UNIT=m');

    const blog = await logInAs('bea', 'operator', undefined, 'blog');
    await load(blog, `${endpoint}/ui/stacks/blog/variables`);
    await see('ruche env, overrides deployed .env', blog);
    await button('Show SECONDS_LEFT', blog).click();
    await see('4321', blog);
    await expectAccessible(blog);
    await link('Deploy a new revision', blog).click();
    await expect.poll(() => blog.getByLabel('Compose file').inputValue()).toBe(compose);
    await button('Show the plan', blog).click();
    await see('(hidden)', blog);
    await button('Deploy revision 2', blog).click();
    await see('Revision 2 was deployed.', blog);
    const { Spec } = await fetchApi<Service>(socket, '/services/blog_web');
    expect(Spec.TaskTemplate?.ContainerSpec?.Args).toEqual(['sleep', '4321', 'm']);
  });

  test('hide the values in the spec and the dialogs of a service, and keep them in an update', async () => {
    const greeting = await inside('echo $GREETING');
    await load(page, `${endpoint}/ui/services/shop_web/spec`);
    await see('GREETING=••••••••');
    await button('Update shop_web').click();
    await button('Edit variable 2').waitFor();
    expect(await page.content()).not.toMatch(/(GREETING|VERSION)=[^•]/);
    await button('Edit variable 2').click();
    const field = page.getByRole('textbox', { name: 'variable 2' });
    expect(await field.inputValue()).toBe('VERSION=1');
    await field.fill('VERSION=8');
    await expectAccessible(page);
    await submitDialog();
    const { Spec } = await fetchApi<Service>(swarm.socketOf('node1'), '/services/shop_web');
    expect(Spec.TaskTemplate?.ContainerSpec?.Env).toEqual([`GREETING=${greeting}`, 'VERSION=8']);
  });

  test('let a viewer read the history, but neither see values nor deploy', async () => {
    const viewer = await logInAs('vera', 'viewer');
    await link('shop', viewer).click();
    await link('Deployments', viewer).click();
    expect(await button('Roll back to revision 3', viewer).getAttribute('aria-disabled')).toBe('true');
    await button('Changes of revision 3', viewer).click();
    await see('~ environment.VERSION: (hidden)', viewer);
    expect(await viewer.getByText(/Show the values|Deploy a new revision/).count()).toBe(0);
    await load(viewer, `${endpoint}/ui/stacks/shop/variables`);
    for (const name of ['Add a variable', 'Edit GREETING', 'Remove GREETING'])
      expect(await button(name, viewer).isDisabled()).toBe(true);
    expect(await button('Show GREETING', viewer).count()).toBe(0);
  });

  test('show the failed migration and its log in the timeline', async () => {
    await load(page, `${endpoint}/ui/stacks/shop/history?kind=failure`);
    const entry = page.getByRole('listitem').filter({ hasText: 'task: non-zero exit (3)' }).first();
    await entry.getByText('Last log lines').click();
    expect(await entry.locator('pre').textContent()).toBe(HOSTILE);
    await expectAccessible(page);
    expect(pageErrors).toEqual([]);
  });

  test('remove a stack with its volumes, and bring it back', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'ruche-notes-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const volumes = ['data:/data', 'purged:/purged', 'lost:/lost'];
    const app = { image: 'busybox', command: ['sleep', '1000'], stop_signal: 'SIGKILL', volumes };
    const file = join(directory, 'compose.yaml');
    writeFileSync(
      file,
      JSON.stringify({ name: 'notes', services: { app }, volumes: { data: {}, purged: {}, lost: {} } }),
    );
    const socket = ['--socket', swarm.socketOf('node1')];
    await ruche('deploy', ...socket, '--yes', '--pull', 'never', '-f', file);
    await ruche('exec', ...socket, 'notes_app', 'sh', '-c', 'echo kept > /data/note');
    await ruche('scale', ...socket, 'notes_app=0');
    const containers = ['-H', `unix://${swarm.socketOf('node1')}`, 'ps', '-aq', '--filter', 'volume=notes_lost'];
    await expect.poll(() => succeed('docker', containers), { timeout: WAIT_MS }).toBe('');
    await swarm.loseVolume('node1', 'notes_lost');

    const admin = await logInAs('ada', 'admin');
    await link('notes', admin).click();
    await button('Remove the stack notes', admin).click();
    await admin.getByLabel('Also remove the volumes').check();
    await admin.locator('dialog').getByRole('textbox').fill('notes');
    await admin.locator('dialog [type=submit]').click();
    const trashed = () => fetchApi<unknown[]>(swarm.socketOf('node1'), '/ruche/v1/trashed-stacks');
    await expect.poll(trashed, { timeout: WAIT_MS }).toHaveLength(1);
    await see('It stays in the trash until', admin);
    await ruche('volume', 'rm', ...socket, '--purge', '--yes', 'notes_purged');

    await load(admin, `${endpoint}/ui/volumes`);
    await button('Bring back the stack notes', admin).click();
    await see('does not have volume notes_lost', admin);
    await admin.getByLabel('Start it even if a volume is not in the trash').click();
    await see('volume notes_purged is not in the trash, so it starts empty', admin);
    await see('Restore volume notes_data on node1.', admin);
    await admin.locator('dialog [type=submit]').click();
    await link('Follow the restore', admin).click();
    await ruche('stack', 'wait', ...socket, 'notes');
    expect(await ruche('exec', ...socket, 'notes_app', 'cat', '/data/note')).toContain('kept');
    expect(pageErrors).toEqual([]);
  });
});
