// An operator changes, restarts and restores a stack in Chromium, through the HTTPS endpoint. The tests build on each other.

import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { fetchApi } from '../../../src/client/index.ts';
import { v1 } from '../../../src/contract/index.ts';
import { checkView, DESKTOP } from '../../support/accessibility.ts';
import { commandsOn, requiresBtrfs } from '../../support/backups.ts';
import { launchBrowser, load } from '../../support/browser.ts';
import { succeed } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { TEST_TIMEOUT_MS } from '../../support/timing.ts';

const WAIT_MS = 90_000;
const PASSWORD = 'correct horse battery staple';

const SHOP = `name: shop
x-ruche: {standby: 10s, snapshots: 24h}
services:
  web:
    build: ./web
    command: [sh, -c, 'grep -qv crash /run/secrets/key && exec httpd -f -h /site']
    stop_signal: SIGKILL
    environment: {MODE: "\${MODE:-dev}", RELEASE: "\${RELEASE:-none}"}
    secrets: [key]
    configs: [motd]
    volumes: [./site:/site:ro]
    ports: ["0.0.0.0:8099:80"]
    deploy:
      labels: {ruche.http.host: shop.test, ruche.http.port: "80", ruche.http.tls: "off"}
      update_config: {monitor: 2s}
  db:
    image: busybox
    pull_policy: never
    command: [sleep, 1d]
    stop_signal: SIGKILL
    volumes: [rows:/data]
    deploy: {update_config: {monitor: 1s}}
  files:
    image: busybox
    pull_policy: never
    command: [sleep, 1d]
    stop_signal: SIGKILL
    volumes: [uploads:/data]
    deploy: {update_config: {monitor: 1s}}
volumes: {rows: {}, uploads: {}}
secrets: {key: {file: ./key.txt}}
configs: {motd: {file: ./motd.txt}}
`;
const FILES = {
  'compose.yaml': SHOP,
  'key.txt': 'first key',
  'motd.txt': 'one\r\ntwo\r\n',
  'web/Dockerfile': 'FROM busybox\nRUN echo built > /built\n',
  'site/index.html': 'welcome',
  'site/cgi-bin/slow': '#!/bin/sh\nsleep 0.3\nprintf "Content-Type: text/plain\\r\\n\\r\\nslow"\n',
};
const BLOG = `name: blog
services:
  web:
    image: busybox
    pull_policy: never
    command: [sleep, 1d]
    stop_signal: SIGKILL
    environment: {MODE: "\${MODE:-dev}"}
    volumes: [posts:/data]
    deploy: {update_config: {monitor: 1s}}
volumes: {posts: {}}
`;

let swarm: LabSwarm;
let browser: Browser;
let root: string;
let origin: string;
let page: Page;
let admin: Page;
const pageErrors: string[] = [];

const socket = () => swarm.socketOf('node1');
const { ruche, docker } = commandsOn(socket);
const see = (on: Page | Locator, text: string | RegExp) => on.getByText(text).first().waitFor();
const button = (on: Page | Locator, name: string | RegExp) => on.getByRole('button', { name, exact: true }).first();
const dialog = (on = page) => on.locator('dialog').last();
const open = (path: string, on = page) => load(on, `${origin}/ui${path}`);
const inside = (service: string, script: string) => ruche(`exec shop_${service} sh -c`, [script]);
const stateOfWeb = () => inside('web', 'echo $MODE $RELEASE $(cat /built /site/index.html /run/secrets/key)');
const rows = () => Promise.all(['db', 'files'].map((service) => inside(service, 'cat /data/row')));
const writeRows = (text: string) =>
  Promise.all(['db', 'files'].map((each) => inside(each, `echo ${text} > /data/row`)));
const shopRecords = async () =>
  (await fetchApi(socket(), v1('GET /volume-records'))).filter(({ Stack }) => Stack === 'shop');

async function logInAs(name: string): Promise<Page> {
  const opened = await browser.newPage({ ignoreHTTPSErrors: true, reducedMotion: 'reduce', viewport: DESKTOP });
  opened.setDefaultTimeout(WAIT_MS);
  opened.on('pageerror', (error) => pageErrors.push(error.message));
  await open('/', opened);
  await opened.getByLabel('Username').fill(name);
  await opened.getByLabel('Password').fill(PASSWORD);
  await opened.keyboard.press('Enter');
  await opened.getByRole('heading', { name: 'Applications' }).waitFor();
  return opened;
}

async function confirmRestore(name: string): Promise<void> {
  await dialog().getByLabel(`Type ${name} to confirm`).fill(name);
  await button(dialog(), 'Restore').dblclick();
  await see(dialog(), /^Restored volumes/);
}

async function deployDraft(revision: number, on = page): Promise<void> {
  await button(on, 'Show the plan').click();
  await button(on, `Deploy revision ${revision}`).click();
  await see(on, `Revision ${revision} was deployed.`);
}

describe('the ordinary day', { ...requiresBtrfs, timeout: TEST_TIMEOUT_MS }, () => {
  beforeAll(async () => {
    root = await mkdtemp(join(tmpdir(), 'ruche-e2e-ordinary-'));
    [swarm, browser] = await Promise.all([
      LabSwarm.up(`ordinary-${process.pid}`, { managers: 3, workers: 0, heartbeat: 'long' }),
      launchBrowser(),
    ]);
    await ruche('endpoint enable');
    await ruche('ingress enable');
    [origin = ''] = (await fetchApi(socket(), v1('GET /endpoint'))).URLs;
    const operator = (Stack: string) => ({ Role: 'operator', Stack, Allow: ['host:shop.test', 'port:8099'] });
    const grants = {
      ada: [{ Role: 'admin' }],
      olga: ['shop', 'blog'].map(operator),
      vera: [{ Role: 'viewer', Stack: 'shop' }],
    };
    for (const [Name, Grants] of Object.entries(grants))
      await fetchApi(socket(), '/ruche/v1/users', { body: { Name, Grants, Password: PASSWORD } });
    [page, admin] = await Promise.all([logInAs('olga'), logInAs('ada')]);
  }, TEST_TIMEOUT_MS);

  afterAll(async () => {
    await browser?.close();
    await swarm?.down();
    await rm(root, { recursive: true, force: true });
  }, TEST_TIMEOUT_MS);

  test('an empty page links to the editor, which keeps a pasted .env', async () => {
    await page.getByRole('link', { name: 'Deploy a Compose file' }).click();
    await page.getByLabel('Compose file').fill(BLOG);
    await button(page, 'Add a file').click();
    await page.getByLabel('Path').fill('.env');
    await page.getByLabel('Content').fill('MODE=prod');
    await deployDraft(1);
    expect(await button(page, 'Roll back blog').count()).toBe(0);

    await open('/deploy');
    await page.getByLabel('Compose file').fill(BLOG.replace('1d', '2d'));
    await deployDraft(2);
    expect(await docker('service inspect blog_web')).toContain('MODE=prod');
    await button(page, 'Roll back blog').click();
    await see(dialog(), 'The stack returns to revision 1.');
  });

  test('a variable is applied without a checkout, and nothing else changes', async () => {
    const directory = join(root, 'shop');
    for (const [path, content] of Object.entries(FILES)) {
      await mkdir(join(directory, path, '..'), { recursive: true });
      await writeFile(join(directory, path), content, { mode: path.includes('cgi-bin') ? 0o755 : 0o644 });
    }
    const deploy = ['deploy', '--socket', socket(), '--yes', '--builder', 'cluster', '-f', `${directory}/compose.yaml`];
    await succeed('env', ['-u', 'MODE', 'RELEASE=v7', process.execPath, 'dist/ruche.mjs', ...deploy]);
    await rm(directory, { recursive: true });
    expect(await stateOfWeb()).toBe('dev v7 built welcomefirst key');

    const set = ['env', 'set', '--socket', socket(), '-p', 'shop', '--deploy', 'MODE=staging'];
    await succeed('env', ['RELEASE=other', 'MODE=other', process.execPath, 'dist/ruche.mjs', ...set]);
    expect(await stateOfWeb()).toBe('staging v7 built welcomefirst key');

    await open('/stacks/shop/variables');
    await button(page, 'Edit MODE').click();
    await page.getByLabel('New value').fill('prod');
    await button(page, 'Save').click();
    await button(page, 'Done').click();
    await button(page, 'Apply the changes to shop').click();
    await see(dialog(), 'The plan leaves 2 services unchanged.');
    await checkView(page, 'apply-variables');
    await button(page, 'Deploy revision 3').click();
    await see(page, 'Revision 3 was deployed.');
    expect(await stateOfWeb()).toBe('prod v7 built welcomefirst key');
  });

  test('the editor opens with the running files, and refuses what needs a build', async () => {
    await page.getByRole('link', { name: 'Deploy a new revision' }).click();
    const editor = page.getByLabel('Compose file');
    await expect.poll(() => editor.inputValue()).toBe(SHOP);
    await editor.fill(SHOP.replace('build: ./web', 'build: ./other'));
    await button(page, 'Show the plan').click();
    await see(page, 'the image of web must be built');
    await checkView(page, 'editor');
    await editor.fill(SHOP.replace(':-none}', ':-none}-edited'));
    await deployDraft(4);
    expect(await stateOfWeb()).toBe('prod v7-edited built welcomefirst key');
  });

  test('a variable that was changed manually is shown, and the audit log finds a deployment by its service', async () => {
    await docker('service update -q --env-add MODE=debug shop_web');
    await open('/stacks/shop/variables');
    await see(page, 'Changed manually in shop_web');
    for (const object of ['shop_web', 'shop_']) {
      await open(`/audit?user=olga&object=${object}`, admin);
      await see(admin, /revision=4.*services=shop_web/);
    }
  });

  test('applying and restoring variables keeps the other manual changes', async () => {
    await docker('service update -q --env-add EXTRA=1 shop_files');
    await ruche('env set -p shop RELEASE=v8');
    await button(page, 'Apply the changes to shop').click();
    await button(dialog(), /^Deploy revision/).click();
    await see(page, /^Revision \d+ was deployed/);
    expect(await stateOfWeb()).toBe('debug v8-edited built welcomefirst key');

    await open('/stacks/shop/variables');
    await button(page, 'Restore the values in shop').click();
    await button(dialog(), /^Deploy revision/).click();
    await see(page, /^Revision \d+ was deployed/);
    expect(await stateOfWeb()).toBe('prod v8-edited built welcomefirst key');
    expect(await inside('files', 'echo $EXTRA')).toBe('1');
  });

  test('the page of a stack has its response times, its slowest paths and a link to its port', async () => {
    const { hostname } = new URL(origin);
    const get = (path: string) =>
      succeed('curl', ['-fsS', '--noproxy', '*', '-H', 'Host: shop.test', `http://${hostname}${path}`]);
    for (const path of ['/', '/', '/cgi-bin/slow/17', '/cgi-bin/slow/18']) await get(path);
    await expect
      .poll(() => ruche('stack usage shop'), { timeout: WAIT_MS })
      .toMatch(/99TH\nGET shop.test\/cgi-bin\/slow\/\* +2 /);
    await expect.poll(() => ruche('stack usage shop --range week'), { timeout: WAIT_MS }).toMatch(/^[3-5] requests/);
    await expect(ruche('stack usage nosuch')).rejects.toThrow('there is no stack nosuch');
    await open('/stacks/shop');
    await see(page.getByRole('row').filter({ hasText: 'GET shop.test/cgi-bin/slow/*' }), /^\d{3,} ms$/);
    await page.getByRole('heading', { name: 'Median response time' }).waitFor();
    expect(await page.getByRole('link', { name: '8099:80/tcp' }).getAttribute('href')).toBe(`http://${hostname}:8099/`);
    await page.getByRole('heading', { name: 'Slowest paths' }).scrollIntoViewIfNeeded();
    await checkView(page, 'slow-paths');
  });

  test('a volume and a disk have a chart of their size', async () => {
    await expect.poll(() => ruche('stack usage shop'), { timeout: WAIT_MS }).toMatch(/shop_rows +node\d +\d/);
    const [record] = await shopRecords();
    await open(`/volumes/${record?.ID}`);
    await page.getByRole('img', { name: 'Usage in the last hour' }).waitFor();
    await checkView(page, 'volume-size');
    await open('/nodes/node1');
    await page
      .locator('section', { hasText: 'Fullest disk' })
      .getByRole('img', { name: /^Usage/ })
      .waitFor();
    await checkView(page, 'disk-size');
  });

  test('a config has one page for its versions, and a rotation keeps its line ends', async () => {
    const rotate = async (line: string) => {
      await open('/configs/shop_motd');
      await button(page, 'Rotate shop_motd').click();
      const field = dialog().getByRole('textbox');
      await field.fill(`${await field.inputValue()}${line}\n`);
      await button(dialog(), 'Rotate').click();
      await see(dialog(), 'The rotation has succeeded.');
    };
    await rotate('three');
    await rotate('four');
    expect(await inside('web', 'tr "\\r\\n" "RN" < /motd')).toBe('oneRNtwoRNthreeRNfourRN');
    await open('/configs');
    await see(page, '1 config');
    await page.getByRole('link', { name: 'shop_motd', exact: true }).click();
    await see(page, 'four');
    await checkView(page, 'versions');
  });

  test('a rotation that crashes its service is a failure', async () => {
    await open('/secrets/shop_key');
    await button(page, 'Rotate shop_key').click();
    await dialog().getByRole('textbox').fill('crash');
    await button(dialog(), 'Rotate').click();
    await see(dialog(), 'The rotation failed');
    await button(dialog(), 'Done').click();
    expect(await inside('web', 'cat /run/secrets/key')).toBe('first key');
  });

  test('a stack is restarted, and its page has the result', async () => {
    await inside('db', 'touch /tmp/old');
    await open('/stacks/shop');
    await button(page, 'Restart the stack shop').click();
    await see(dialog(), 'Restart shop_db.');
    await button(dialog(), 'Restart').click();
    await button(dialog(), 'Hide').click();
    await see(page, 'The restart has succeeded.');
    await checkView(page, 'operation');
    expect(await inside('db', 'ls /tmp')).toBe('');
  });

  test('a restore is sent once, and can be undone from its result, its dialog and the trash', async () => {
    await writeRows('old');
    await ruche('volume snapshot create shop_rows');
    await writeRows('new');
    await button(page, 'Restore the data of shop').click();
    const option = dialog().getByRole('option', { name: /\(snapshot\)$/ });
    const [snapshot] = (await fetchApi(socket(), v1('GET /local-snapshots'))).Snapshots.filter(
      ({ Local }) => Local?.Reason === 'manual',
    );
    await option.first().waitFor({ state: 'attached' });
    await dialog().getByLabel('Return to').selectOption(`${snapshot?.Time} ${snapshot?.NodeID} local`);
    await confirmRestore('shop');
    expect(await rows()).toEqual(['old', 'old']);
    expect(await fetchApi(socket(), v1('GET /volume-operations'))).toHaveLength(1);

    await button(dialog(), 'Undo the restore').click();
    await button(dialog(), 'Cancel').click();
    await button(dialog(), 'Undo the restore').click();
    await confirmRestore('shop');
    expect(await rows()).toEqual(['new', 'new']);

    await open('/stacks/shop');
    await button(page, 'Restore the data of shop').click();
    expect(await dialog().locator('option:checked').textContent()).toMatch(/before the restore\)$/);
    await open('/volumes');
    const undo = page.getByRole('button', { name: /^Undo the restore of shop/ });
    await undo.first().scrollIntoViewIfNeeded();
    expect(await undo.count()).toBe(2);
    await checkView(page, 'trash');
  });

  test('the restore of one volume on another node moves its group', async () => {
    await ruche('volume snapshot create shop_rows');
    const record = (await shopRecords()).find(({ Name }) => Name === 'shop_rows');
    const target = record?.Hostname === 'node1' ? 'node2' : 'node1';
    await open(`/volumes/${record?.ID}`);
    await page.getByRole('listitem').filter({ hasText: 'Taken on request' }).getByRole('button').first().click();
    await dialog().getByLabel('Restore on').selectOption({ label: target });
    await confirmRestore('shop_rows');
    expect((await shopRecords()).map(({ Hostname }) => Hostname)).toEqual([target, target]);
    expect(await rows()).toEqual(['new', 'new']);
  });

  test('a release whose file requires it is rehearsed first, and a drill tests the backup', async () => {
    const withJob = (command: string) =>
      SHOP.replace('snapshots: 24h', 'snapshots: 24h, rehearse: true').replace(
        'services:',
        `services:\n  migrate: {image: busybox, pull_policy: never, command: [sh, -c, '${command}'], deploy: {mode: replicated-job, restart_policy: {condition: none}}}`,
      );
    await open('/deploy?name=shop');
    const editor = page.getByLabel('Compose file');
    await expect.poll(() => editor.inputValue()).toContain('name: shop');
    await editor.fill(withJob('echo no such column; exit 1'));
    await button(page, 'Show the plan').click();
    await button(page, /^Deploy revision/).click();
    await see(page, 'The rehearsal failed');
    await see(page.locator('pre'), /^The job shop_migrate failed.*\s+no such column/m);
    await see(page, 'has not passed its rehearsal');
    await checkView(page, 'rehearsal');
    await button(page, /^Deploy revision/).click();
    await see(page, 'The rehearsal is in progress');
    await see(page, 'The rehearsal failed');
    expect(await docker('service ls')).not.toContain('shop_migrate');

    await editor.fill(withJob('true'));
    await button(page, 'Show the plan').click();
    await button(page, 'Rehearse').click();
    await see(page, 'The rehearsal passed');
    await button(page, /^Deploy revision/).click();
    await see(page, /^Revision \d+ was deployed/);

    await writeFile(join(root, 'password'), PASSWORD);
    await createFastRepository(join(root, 'backups'), join(root, 'password'));
    await ruche(`backup repository set ${root}/backups --password-file ${root}/password`);
    for (const service of ['shop_db', 'shop_files']) await ruche(`backup now ${service}`);
    await open('/stacks/shop');
    await button(page, 'Drill the backup of shop').click();
    await button(dialog(), 'Start the drill').click();
    await see(dialog(), 'The drill of shop passed');
    await button(dialog(), 'Done').click();
    await page.getByRole('heading', { name: 'Latest drill' }).scrollIntoViewIfNeeded();
    await checkView(page, 'drill');
  });

  test('the terminal follows quotes', async () => {
    const id = await docker('service ps -q --no-trunc -f desired-state=running shop_db');
    await open(`/tasks/${id}/terminal`);
    await page.getByLabel('Program').fill(`sh -c 'echo "a  b" > /tmp/quoted'`);
    await button(page, 'New session').click();
    await see(page, 'exited with code 0');
    expect(await inside('db', 'cat /tmp/quoted')).toBe('a  b');
  });

  test('a token gets the privileges that its stack needs, and a doubtful grant is not stored', async () => {
    await open('/tokens', admin);
    await button(admin, 'Create a token').click();
    await dialog(admin).getByLabel('Name').fill('ci');
    await dialog(admin).getByLabel('Owner').selectOption('ada');
    await dialog(admin).getByLabel('Limit to a stack').fill('shop');
    await expect.poll(() => dialog(admin).getByLabel('Privileges').inputValue()).toBe('host:shop.test, port:8099');
    await button(dialog(admin), 'Create').click();
    await see(admin, 'Copy the token now.');
    expect(await ruche('token ls --json')).toContain('host:shop.test');

    await open('/users/vera', admin);
    await button(admin, 'Change roles of vera').click();
    await dialog(admin).getByLabel('Role').selectOption('operator');
    await dialog(admin).getByLabel('Privileges').fill('port:80 port:443');
    await button(dialog(admin), 'Apply').click();
    await see(dialog(admin), 'separate privileges with commas');
    await dialog(admin).getByLabel('Stack', { exact: true }).fill('');
    await see(dialog(admin), 'Let this user operate all stacks.');
    expect(await button(dialog(admin), 'Apply').isDisabled()).toBe(true);
  });

  test('the lists of an open tab follow a change of its roles', async () => {
    const viewer = await logInAs('vera');
    await open('/services', viewer);
    await see(viewer, 'shop_web');
    await ruche('user grant vera --role viewer --stack blog');
    await see(viewer, 'blog_web');
    await ruche('user revoke vera --stack shop');
    await viewer.getByText('shop_web').waitFor({ state: 'detached' });
    await viewer.close();
  });

  test('a removal shows its result, and the Logs tab then reads nothing', async () => {
    await open('/stacks/blog');
    await button(page, 'Remove the stack blog').click();
    await dialog().getByRole('textbox').fill('blog');
    await button(dialog(), 'Remove').click();
    await see(page, 'The stack is removed');
    await open('/stacks/blog/logs');
    await see(page, 'The stack has no services, so it has no logs to follow.');
  });

  test('the trash brings back a stack whose volumes have stayed', async () => {
    await open('/volumes');
    await button(page, 'Bring back the stack blog').click();
    await see(dialog(), 'Start revision 2');
    await checkView(page, 'bring-back');
    await button(dialog(), 'Restore').click();
    await expect.poll(() => docker('service ls'), { timeout: WAIT_MS }).toMatch(/blog_web +replicated +1\/1/);
  });

  test('a rolled-back variable is marked, and a stack without data shows the result of its removal', async () => {
    await open('/deploy', admin);
    const app = `{image: busybox, pull_policy: never, command: [sleep, "\${NAP:-1d}"], stop_signal: SIGKILL}`;
    await admin.getByLabel('Compose file').fill(`name: tool\nservices: {app: ${app}}`);
    await deployDraft(1, admin);
    await expect(ruche('env set -p tool --deploy NAP=never')).rejects.toThrow('back at revision 1');
    await open('/stacks/tool/variables', admin);
    await button(admin, 'Apply despite the rollback to tool').waitFor();
    await checkView(admin, 'rolled-back-variable');

    await button(admin, 'Remove the stack tool').click();
    await see(dialog(admin), 'it cannot be brought back');
    await dialog(admin).getByRole('textbox').fill('tool');
    await button(dialog(admin), 'Remove').click();
    await expect.poll(() => ruche('stack ls'), { timeout: WAIT_MS }).not.toContain('tool');
    await admin.getByRole('link', { name: 'Variables' }).waitFor({ state: 'detached' });
    await see(admin, 'The stack is removed.');
    await checkView(admin, 'removed');
  });

  test('protected services are shown as stopped without a quorum', async () => {
    await open('/services');
    const db = page.getByRole('row').filter({ hasText: 'shop_db' });
    await see(db, '1/1');
    for (const host of ['node2', 'node3']) await swarm.kill(host);
    await see(db, '0/1');
    await see(page.getByRole('row').filter({ hasText: 'shop_web' }), '1/1');
    expect(pageErrors).toEqual([]);
  });
});
