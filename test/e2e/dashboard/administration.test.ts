// Drives the administration pages in Chromium. Each test builds on the state that the previous one left.

import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { fetchApi } from '../../../src/client/index.ts';
import { expectAccessible } from '../../support/accessibility.ts';
import { launchBrowser, startLabDashboard } from '../../support/browser.ts';
import { succeed } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { TEST_TIMEOUT_MS } from '../../support/timing.ts';

const WAIT_MS = 90_000;
const PASSWORD = 'correct horse battery staple';
const HOSTILE = '<img src=x onerror=alert(1)>';
const IN_SHOP = '--label com.docker.stack.namespace=shop';

let swarm: LabSwarm;
let browser: Browser;
let dashboard: Awaited<ReturnType<typeof startLabDashboard>>;
let admin: Page;
let operator: Page;
const pageErrors: string[] = [];

const docker = (host: string, command: string, ...args: string[]) =>
  succeed('docker', ['-H', `unix://${swarm.socketOf(host)}`, ...command.split(' '), ...args]);
const see = (text: string | RegExp, on = admin) => on.getByText(text).first().waitFor();
const row = (name: RegExp, on = admin) => on.getByRole('row', { name }).first();
const button = (name: string, on = admin) => on.getByRole('button', { name, exact: true });
const field = (label: string, on = admin) => on.getByLabel(label, { exact: true });
const visit = (path: string, on = admin) => on.evaluate(`history.pushState(null, '', '/ui${path}')`);

async function submit(on = admin): Promise<void> {
  await on.locator('dialog [type=submit]').click();
  await on.locator('dialog').waitFor({ state: 'detached' });
}

async function rotate(): Promise<void> {
  await admin.locator('dialog [type=submit]').click();
  await see('The rotation has succeeded.');
  await button('Done').click();
}

async function logIn(password: string): Promise<void> {
  await field('Username', operator).fill('olga@example.com');
  await field('Password', operator).fill(password);
  await button('Log in', operator).click();
  await button('Menu', operator).waitFor();
}

beforeAll(async () => {
  [swarm, browser] = await Promise.all([
    LabSwarm.up(`admin-${process.pid}`, { managers: 1, workers: 1 }),
    launchBrowser(),
  ]);
  dashboard = await startLabDashboard(swarm.lab.name);
  admin = await browser.newPage({ reducedMotion: 'reduce' });
  operator = await browser.newPage({ reducedMotion: 'reduce', viewport: { width: 375, height: 740 } });
  for (const page of [admin, operator])
    page.on('pageerror', ({ message }) => pageErrors.push(message)).setDefaultTimeout(WAIT_MS);
  const create = 'service create -d --no-resolve-image --replicas 0';
  await docker('node1', `${create} --name blog busybox`);
  await docker(
    'node1',
    `${create} --name shop_web ${IN_SHOP} --stop-signal KILL --constraint node.role==worker busybox sh -c`,
    'echo "$(cat /run/secrets/password) $(cat /motd)"; exec sleep 1d',
  );
  await admin.goto(dashboard.link);
  await see(/^Live$/);
}, TEST_TIMEOUT_MS);

afterAll(async () => {
  dashboard?.stop();
  await browser?.close();
  await swarm?.down();
}, TEST_TIMEOUT_MS);

describe('the administration pages', { timeout: TEST_TIMEOUT_MS }, () => {
  test('create a network, a secret and a config, and show the service that uses them', async () => {
    for (const [kind, content] of Object.entries({ network: '', secret: 'first', config: HOSTILE })) {
      await visit(`/${kind}s`);
      await button(`Create a ${kind}`).click();
      await field('Name').fill(kind);
      await field('Stack').selectOption('shop');
      if (content) await admin.locator('textarea').fill(content);
      await submit();
      await row(new RegExp(`shop_${kind} .*(Unused|No services)`)).waitFor();
    }
    const files =
      '--secret-add source=shop_secret,target=password,mode=0400 --config-add source=shop_config,target=/motd';
    const volume = '--mount-add src=shop_data{{.Task.Slot}},dst=/data';
    await docker(
      'node1',
      `service update -d --replicas 1 --network-add shop_network --publish-add 18471:80 ${files} ${volume} shop_web`,
    );
    await row(/shop_config 1 shop shop_web/).waitFor();
    await visit('/services/shop_web/logs');
    await see(`first ${HOSTILE}`);
    await visit('/networks');
    await row(/shop_network .* \d+ of \d+ shop_web/)
      .getByText('shop_network')
      .click();
    await admin.getByRole('figure').getByText('18471:80/tcp').waitFor();
    await expectAccessible(admin);
  });

  test('rotate the secret of a running service from the command palette', async () => {
    await admin.keyboard.press('Control+k');
    await admin.getByRole('combobox').fill('rot secret');
    await expectAccessible(admin);
    await admin.keyboard.press('Enter');
    await admin.locator('textarea').fill('sécond');
    await see('ruche secret rotate shop_secret FILE');
    await expectAccessible(admin);
    await rotate();
    await visit('/services/shop_web/logs');
    await see('sécond');
    await visit('/secrets/shop_secret.v2');
    await row(/shop_web .*\/run\/secrets\/password 0:0 0400/).waitFor();
    expect(await admin.content()).not.toContain('sécond');
    await row(/shop_secret Earlier/)
      .getByRole('link')
      .click();
    await button('Remove shop_secret').click();
    await see('cannot roll back without it: shop_web');
    await submit();
    await see(/^1 secret$/);
  });

  test('rotate a config with an uploaded file', async () => {
    await visit('/configs/shop_config');
    await see(HOSTILE);
    await button('Rotate shop_config').click();
    await field('Upload a file instead').setInputFiles({
      name: 'motd',
      mimeType: 'text/plain',
      buffer: Buffer.from('uploaded'),
    });
    await rotate();
    await visit('/services/shop_web/logs');
    await see('sécond uploaded');
  });

  test("list the volumes of all nodes, and remove only the chosen node's volume", async () => {
    for (const host of swarm.hosts) await docker(host, 'volume create spare');
    await admin.keyboard.type('gv');
    await row(/shop_data1 node2 shop_web/).waitFor();
    await expectAccessible(admin);
    await button('Remove spare on node2').click();
    await field('Type spare to confirm').fill('spare');
    await submit();
    expect([await docker('node1', 'volume ls -q'), await docker('node2', 'volume ls -q')]).toEqual([
      'spare',
      'shop_data1',
    ]);
  });

  test('show host paths and lost data, and remove a volume with its record only if no service has it', async () => {
    await docker(
      'node1',
      'service create --no-resolve-image --name db --stop-signal KILL --constraint node.role==manager --label ruche.volume.affinity=require',
      ...'--mount src=orders,dst=/a --mount src=lost,dst=/b --mount type=bind,src=/srv,dst=/c busybox sleep 1d'.split(
        ' ',
      ),
    );
    await docker('node1', `exec ${await docker('node1', 'ps -q -f volume=orders')} sh -c`, 'echo paid > /a/note');
    await docker('node1', 'service scale -d db=0');
    await expect.poll(() => docker('node1', 'ps -aq -f volume=lost'), { timeout: WAIT_MS }).toBe('');
    await swarm.loseVolume('node1', 'lost');
    await row(/\/srv node1 db Required host path/).waitFor();
    // The leader checks a node's volumes once a minute.
    await admin.getByText(/Volume lost is missing on node1/).waitFor({ timeout: 2 * WAIT_MS });
    expect(await button('Remove orders on node1').isDisabled()).toBe(true);
    await expectAccessible(admin);

    await admin.keyboard.type('go');
    await button('Continue without the data of lost').click();
    await field('Type lost to confirm').fill('lost');
    await button('Reset').click();
    await button('Done').click();
    await admin.getByText(/Volume lost is missing/).waitFor({ state: 'detached' });
    await admin.keyboard.type('gv');

    await docker('node1', 'service rm db');
    for (const name of ['orders', 'lost', '/srv']) {
      await button(`Remove ${name} on node1`).click();
      await see(name === 'orders' ? /to the trash/ : /No files are deleted/);
      await field(`Type ${name} to confirm`).fill(name);
      await submit();
    }
    await expect.poll(() => docker('node1', 'volume ls -q')).toMatch(/^ruche-trash-\w+\nspare$/);
    expect(await fetchApi(swarm.socketOf('node1'), '/ruche/v1/volume-records')).toMatchObject([{ Name: 'shop_data1' }]);
  });

  test('show the trash, and restore a volume from it', async () => {
    await row(/orders node1 A removed volume/).waitFor();
    await expectAccessible(admin);
    await button('Restore orders from the trash of node1').click();
    await button('Restore').click();
    await see('Restored volume orders on node1.');
    await button('Done').click();
    const directory = await docker('node1', 'volume inspect -f {{.Mountpoint}} orders');
    expect(await succeed('cat', [`${directory}/note`])).toBe('paid');
  });

  test('create an operator of one stack, who logs in on a phone and sees only that stack', async () => {
    await visit('/users');
    await button('Create a user').click();
    await field('Name').fill('olga@example.com');
    await field('Password').fill(PASSWORD);
    await field('Role').selectOption('operator');
    await field('Stack').fill('shop');
    await expectAccessible(admin);
    await submit();
    await see('operator of shop');

    await operator.goto(dashboard.origin);
    await logIn(PASSWORD);
    await button('Menu', operator).click();
    expect(await operator.getByRole('navigation').innerText()).not.toContain('Users');
    await operator.getByRole('link', { name: /^Services/ }).click();
    await see(/^1 service$/, operator);
    await see('shop_web', operator);
    expect(await operator.evaluate('document.documentElement.scrollWidth')).toBe(375);
    await expectAccessible(operator);
    await visit('/audit', operator);
    await see('This requires the admin role', operator);
  });

  test('let users manage their own tokens and password', async () => {
    await visit('/account', operator);
    await button('Create a token', operator).click();
    await field('Name', operator).fill('deploy');
    await field('Limit to a stack', operator).fill('shop');
    await button('Create', operator).click();
    const headers = {
      authorization: `Bearer ${await operator.getByText(/^ruche_/).innerText()}`,
      origin: dashboard.origin,
    };
    const call = (path: string, method = 'GET') => fetch(dashboard.origin + path, { method, headers });
    // The volume has no stack label, so the roles hide it on other nodes too.
    expect(await (await call('/volumes?node=node2')).json()).toMatchObject({ Volumes: [] });
    expect((await call('/volumes/shop_data1?node=node2', 'DELETE')).status).toBe(403);
    await button('Close', operator).click();
    await row(/deploy stack shop/, operator).waitFor();
    await button('Revoke deploy', operator).click();
    await submit(operator);
    expect((await call('/services')).status).toBe(401);

    await button('Change password', operator).click();
    for (const label of ['Current password', 'New password', 'Repeat the new password'])
      await field(label, operator).fill(`new ${PASSWORD}`);
    await button('Save', operator).click();
    await operator.getByRole('alert').waitFor();
    await field('Current password', operator).fill(PASSWORD);
    await submit(operator);
    await button('Menu', operator).click();
    await button('Log out', operator).click();
    await logIn(`new ${PASSWORD}`);
  });

  test('show the rotation, the new user and her login in the audit log', async () => {
    await visit('/audit');
    for (const record of [
      /lab secret.update shop_secret.v2 .*shop_web.*Success/,
      /lab user.create olga\S+ .*operator of shop.*Success/,
      /olga\S+ login .*Success/,
    ])
      await row(record).waitFor();
    await field('Action').fill('volume');
    await field('Result').selectOption('denied');
    await see(/^1 record$/);
    await expectAccessible(admin);
  });

  test('find a user with the keyboard, change her roles, and disable and remove her', async () => {
    await visit('/users');
    await see(/^2 users$/);
    await admin.keyboard.type('jj\n');
    await button('Change roles of olga@example.com').click();
    await button('Add a role').click();
    await submit();
    await row(/Viewer .*All stacks/).waitFor();
    await expectAccessible(admin);
    expect(await fetchApi(swarm.socketOf('node1'), '/ruche/v1/users/olga@example.com')).toMatchObject({
      Grants: [{ Role: 'operator', Stack: 'shop' }, { Role: 'viewer' }],
    });
    await button('Disable olga@example.com').click();
    await submit();
    await see('Log in to Ruche', operator);
    await button('Remove olga@example.com').click();
    await submit();
    await see(/^1 user$/);
    expect(pageErrors).toEqual([]);
  });
});
