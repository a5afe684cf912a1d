// Nodes with data fail, and users bring their sites back in Chromium. Each test builds on the state that the previous one left.

import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { fetchApi } from '../../../src/client/index.ts';
import { v1 } from '../../../src/contract/index.ts';
import { findHost, killHosts } from '../../../src/lab/index.ts';
import { checkView, DESKTOP } from '../../support/accessibility.ts';
import { commandsOn, requiresBtrfs, requiresRestic } from '../../support/backups.ts';
import { launchBrowser, load, sessionHeaders } from '../../support/browser.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { FloatingCluster } from '../../support/ingress/floating-cluster.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { SHORT_WAITS } from '../../support/short-waits.ts';
import { OPERATION_TIMEOUT_MS, TEST_TIMEOUT_MS } from '../../support/timing.ts';

const WAIT_MS = 150_000;
const PASSWORD = 'correct horse battery staple';
const MAX_TAB_STOPS = 200;

let swarm: LabSwarm;
let cluster: FloatingCluster;
let browser: Browser;
let root: string;
/** The origin of node1, which has no data and never fails. */
let endpoint: string;
const pageErrors: string[] = [];

const powerOff = (host: string) => killHosts(swarm.lab, [findHost(swarm.lab, host)]);
const socket = () => swarm.socketOf('node1');
const { ruche, docker, runningTask } = commandsOn(socket);
const see = (on: Page | Locator, text: string | RegExp) => on.getByText(text).first().waitFor();
const button = (on: Page | Locator, name: string) => on.getByRole('button', { name, exact: true }).first();
const card = (page: Page, name: string) => page.getByRole('article', { name, exact: true });
const inside = (stack: string, script: string) => ruche(`exec ${stack}_web sh -c`, [script]);

async function fetchFile(stack: string, name: string): Promise<string> {
  const url = `http://${cluster.addressOf('node1')}/${name}`;
  return (
    await run('curl', ['-sf', '--noproxy', '*', '--max-time', '5', '-H', `Host: ${stack}.test`, url])
  ).stdout.trim();
}

const expectFile = (stack: string, name: string, text: string) =>
  expect.poll(() => fetchFile(stack, name), { timeout: WAIT_MS, interval: 500 }).toBe(text);

/** Deploys a web server from a Git repository. With labels for its data, it serves a volume. */
async function deploy(name: string, dataLabels?: object): Promise<void> {
  const web = {
    image: 'busybox',
    command: ['httpd', '-f', '-h', dataLabels ? '/data' : '/etc'],
    stop_signal: 'SIGKILL',
    ...(dataLabels && { volumes: ['files:/data'] }),
    deploy: {
      labels: { 'ruche.http.host': `${name}.test`, 'ruche.http.port': '80', 'ruche.http.tls': 'off', ...dataLabels },
      placement: { constraints: [`node.hostname${dataLabels ? '!=' : '=='}node1`] },
      update_config: { monitor: SHORT_WAITS.monitor },
    },
  };
  const directory = join(root, name);
  await mkdir(directory);
  await writeFile(join(directory, 'compose.yaml'), JSON.stringify({ name, services: { web }, volumes: { files: {} } }));
  const git = (...args: string[]) =>
    succeed('git', ['-C', directory, '-c', 'user.name=Test', '-c', 'user.email=test@example.com', ...args]);
  await git('init', '--initial-branch=main');
  await git('add', '.');
  await git('commit', '-m', `Open the ${name}`);
  await ruche(`deploy --yes -f ${directory}/compose.yaml`);
}

async function logInAs(name: string, origin = endpoint): Promise<Page> {
  const page = await browser.newPage({ ignoreHTTPSErrors: true, reducedMotion: 'reduce', viewport: DESKTOP });
  page.setDefaultTimeout(WAIT_MS);
  page.on('pageerror', (error) => pageErrors.push(error.message));
  await load(page, `${origin}/ui/`);
  await page.getByLabel('Username').fill(name);
  await page.getByLabel('Password').fill(PASSWORD);
  await page.keyboard.press('Enter');
  await page.getByRole('heading', { name: 'Applications' }).waitFor();
  return page;
}

/** Waits until the standby of a stack has everything that was written so far, and returns the volume. */
function waitForStandby(stack = 'shop') {
  const since = Date.now();
  const findCopied = async () => {
    const { Volumes } = await fetchApi(socket(), v1('GET /data-protection'));
    return Volumes.find(
      ({ Stack, Standby }) =>
        Stack === stack && Standby?.State === 'current' && Date.parse(Standby.CopiedAt ?? '') > since,
    );
  };
  return waitFor('the standby is current', findCopied, OPERATION_TIMEOUT_MS);
}

async function tabTo(target: Locator): Promise<void> {
  for (let stop = 0; stop < MAX_TAB_STOPS; stop++) {
    if (await target.evaluate((element) => element.matches(':focus'))) return;
    await target.page().keyboard.press('Tab');
  }
  throw new Error(`the Tab key does not reach ${target}`);
}

const mouse = {
  device: 'mouse',
  press: (target: Locator) => target.click(),
  type: (target: Locator, text: string) => target.fill(text),
};

const keyboard: typeof mouse = {
  device: 'keyboard',
  async press(target) {
    await tabTo(target);
    await target.page().keyboard.press('Enter');
  },
  async type(target, text) {
    await tabTo(target);
    await target.page().keyboard.type(text);
  },
};

describe('an outage', { ...requiresBtrfs, ...requiresRestic, timeout: TEST_TIMEOUT_MS }, () => {
  beforeAll(async () => {
    root = await mkdtemp(join(tmpdir(), 'ruche-e2e-outage-'));
    [swarm, browser] = await Promise.all([
      LabSwarm.up(`outage-${process.pid}`, { managers: 3, workers: 0 }),
      launchBrowser(),
    ]);
    cluster = new FloatingCluster(swarm);
    await ruche('endpoint enable');
    await ruche('ingress enable');
    [endpoint = ''] = (await fetchApi(socket(), v1('GET /endpoint'))).URLs;
    await writeFile(join(root, 'password'), PASSWORD);
    await createFastRepository(join(root, 'backups'), join(root, 'password'));
    await ruche(`backup repository set ${root}/backups --password-file ${root}/password`);
    const grants = {
      ada: [{ Role: 'admin' }],
      olga: [{ Role: 'operator', Stack: 'shop', Allow: ['host:shop.test'] }, { Role: 'viewer' }],
      otto: [{ Role: 'operator', Stack: 'blog' }, { Role: 'viewer' }],
      vera: [{ Role: 'viewer', Stack: 'shop' }],
    };
    for (const [Name, Grants] of Object.entries(grants))
      await fetchApi(socket(), '/ruche/v1/users', { body: { Name, Grants, Password: PASSWORD } });
    // The shop leaves the decision to fail over to its operators.
    await Promise.all([
      deploy('blog'),
      deploy('shop', { 'ruche.volume.standby': '5s', 'ruche.unreachable.action': 'keep' }),
    ]);
    await ruche('stack previews enable --yes blog');
    await ruche(`deploy --yes --preview pr-7 -f ${root}/blog/compose.yaml`);
  }, TEST_TIMEOUT_MS);

  afterAll(async () => {
    await browser?.close();
    await swarm?.down();
    await rm(root, { recursive: true, force: true });
  }, TEST_TIMEOUT_MS);

  test('a drain offers no move for data that its standby takes over', async () => {
    const { Hostname: primary } = await waitForStandby();
    await using page = await logInAs('ada');
    await page.getByRole('link', { name: 'Nodes' }).first().click();
    await page.getByRole('link', { name: primary }).first().click();
    const replicas = page.waitForResponse(/data-replicas/);
    await button(page, `Drain ${primary}`).click();
    await replicas;
    await see(page, 'Its standby takes over, with all data');
    expect(await page.getByText('A drain leaves the data').count()).toBe(0);
  });

  test('the first page shows each application, and what it would lose before and after a backup', async () => {
    await using page = await logInAs('olga');
    const shop = card(page, 'shop');
    for (const text of ['http://shop.test/', 'Responds', 'Revision 1', '"Open the shop"']) await see(shop, text);
    await see(card(page, 'blog'), 'pr-7');
    await see(shop, /If a node fails, it loses the last \d+ s \(standby\). If all fail, it loses all of shop_files/);
    await checkView(page, 'overview');
    await shop.getByRole('link', { name: 'shop_files' }).click();
    await button(page, 'Back up shop_files').click();
    await button(page, 'Back up').click();
    await see(page, 'Saved volume shop_files');
    await button(page, 'Done').click();
    await see(page, /Files from node\d/);
    await page.goBack();
    await see(shop, /If all fail, it loses the last .* \(backup\)/);
  });

  describe.each([mouse, keyboard])('with the $device', ({ device, press, type }) => {
    async function confirm(page: Page, verb: string, name: string): Promise<void> {
      const field = page.getByLabel(`Type ${name} to confirm`);
      await field.waitFor();
      expect(await button(page, verb).isDisabled()).toBe(true);
      await type(field, name);
      await press(button(page, verb));
    }
    const checkOnce = (page: Page, name: string) => (device === 'mouse' ? checkView(page, name) : undefined);

    test('an operator sees the cause, and switches to the standby, which other users cannot do', async () => {
      await inside('shop', `echo order > /data/${device}`);
      const { Hostname: primary, Standby } = await waitForStandby();
      await using page = await logInAs('olga');
      await powerOff(primary);
      await see(page, 'A site is down');
      await see(page, `Node ${primary} does not respond`);
      const remedy = button(card(page, 'shop'), 'Switch to the standby of shop_web.1');
      await remedy.waitFor();
      expect(await page.getByRole('article').first().locator('header').innerText()).toMatch(/^shop\s+Down$/);
      expect(await fetchFile('shop', device)).toBe('');
      await checkOnce(page, 'outage');
      await expectPowerless(device === 'mouse' ? 'vera' : 'otto', primary, Standby?.Hostname ?? '');

      await press(remedy);
      await see(page, 'You lose what was written after');
      const command = await page.locator('dialog code').innerText();
      const printed = await ruche(command.replace('ruche ', ''), '--dry-run');
      const withoutTime = (step: string) => step.replace(/ after .*/, '');
      const steps = await page.getByRole('list', { name: 'Plan' }).getByRole('listitem').allInnerTexts();
      expect(steps.map(withoutTime)).toEqual(
        printed
          .split('\n')
          .filter((line) => !line.startsWith('Warning'))
          .map(withoutTime),
      );
      await checkOnce(page, 'switch');
      await confirm(page, 'Switch', 'shop_web');
      await see(page, `Moved shop_web.1 to ${Standby?.Hostname}`);
      await checkOnce(page, 'switched');
      await press(button(page, 'Done'));
      await see(card(page, 'shop'), /^Responds$/);
      await expectFile('shop', device, 'order');
      await swarm.start(primary);
    });

    test('the operator undoes a deletion from the timeline', async () => {
      await using page = await logInAs('olga');
      await press(card(page, 'shop').getByRole('link', { name: 'shop_files' }));
      await see(page.getByRole('listitem').filter({ hasText: 'Failover' }), /The writes after .* are missing/);
      await see(page, 'Release of revision 1');
      await press(button(page, 'Take a snapshot of shop_files'));
      await press(button(page, 'Take the snapshot'));
      const [time] = /[\d-]{10} [\d:]{8}/.exec(await page.getByText('Created snapshot').innerText()) ?? [];
      await press(button(page, 'Done'));
      await inside('shop', `rm /data/${device}`);
      expect(await fetchFile('shop', device)).toBe('');

      await press(
        button(page.getByRole('listitem').filter({ hasText: 'Taken on request' }), `Restore shop_files to ${time}`),
      );
      await see(page, `This undoes all writes to shop_files after ${time}`);
      await checkOnce(page, 'restore');
      await confirm(page, 'Restore', 'shop_files');
      await see(page, 'Restored volume shop_files');
      await press(button(page, 'Done'));
      await expectFile('shop', device, 'order');
      await see(page, 'The data that a restore replaced');
      await checkOnce(page, 'timeline');
    });
  });

  /** Checks that neither the pages nor the API let a user act on the shop. */
  async function expectPowerless(user: string, primary: string, standby: string): Promise<void> {
    await using page = await logInAs(user);
    for (const name of ['Switch to the standby of shop_web.1', `Replace ${primary}`])
      expect(await button(page, name).isDisabled()).toBe(true);
    await card(page, 'shop').getByRole('link', { name: 'shop_files' }).click();
    await see(page, 'Only operators of the stack see its snapshots');
    for (const name of ['Switch to the standby of shop_web.1', 'Back up shop_files', 'Take a snapshot of shop_files'])
      expect(await button(page, name).isDisabled()).toBe(true);
    expect(await page.getByRole('button', { name: /^Restore/ }).count()).toBe(0);

    const { Snapshots } = await fetchApi(socket(), v1('GET /services/{id}/backup', { id: 'shop_web' }));
    const requests = [
      v1('POST /volume-operations/move', {
        body: { Service: 'shop_web', Node: standby, AcceptsDataLoss: true, Confirmed: true },
      }),
      v1('POST /volume-operations/restore', {
        body: { Snapshots: Snapshots.map(({ ID }) => ID), Node: standby, Confirmed: true },
      }),
      v1('POST /nodes/{id}/recovery', { id: primary, body: {} }),
      v1('POST /services/{id}/backup', { id: 'shop_web', body: {} }),
      v1('POST /stacks/{name}/variables', { name: 'shop', body: { Variables: [{ Name: 'A', Value: '1' }] } }),
      v1('GET /stacks/{name}/checkout', { name: 'shop' }),
    ];
    const headers = { ...(await sessionHeaders(page)), origin: endpoint };
    for (const { method, path, body } of requests) {
      const response = await page.request.fetch(endpoint + path, { method, headers, data: body });
      expect(`${response.status()} ${await response.text()}`).toMatch(/^403 .*(role|operat)|^404 .*snapshot/);
    }
  }

  test('the timeline lists each failover once, also after its operation has expired', async () => {
    await using page = await logInAs('vera');
    await card(page, 'shop').getByRole('link', { name: 'shop_files' }).click();
    const failovers = page.getByRole('listitem').filter({ hasText: 'are missing' });
    await see(failovers, 'The writes after');
    expect(await failovers.count()).toBe(2);
    await page.route('**/volume-operations', (route) => route.fulfill({ json: [] }));
    await see(failovers, /the writes to volume shop_files after .* are missing/);
    expect(await failovers.count()).toBe(2);
    expect(await ruche('history shop_web --kind failover')).toMatch(/failed-over +from node\d to node\d/);
  });

  test('a switch to the standby of a healthy node loses nothing, and needs no name', async () => {
    const { ID, Standby } = await waitForStandby();
    await using page = await logInAs('olga');
    await load(page, `${endpoint}/ui/volumes/${ID}`);
    await button(page, 'Switch to the standby of shop_web.1').click();
    await inside('shop', 'echo order > /data/last');
    await button(page, 'Switch').click();
    await see(page, `Moved shop_web.1 to ${Standby?.Hostname}. The stop lasted`);
    await expectFile('shop', 'last', 'order');
  });

  test('during an automatic failover, the page says when the site will be back, and offers no replacement', async () => {
    await deploy('forum', { 'ruche.volume.standby': '5s' });
    await inside('forum', 'echo post > /data/post');
    const { Hostname: primary } = await waitForStandby('forum');
    await using page = await logInAs('ada');
    await powerOff(primary);
    const forum = card(page, 'forum');
    await see(forum, /^Back in about \d+ s$/);
    await see(page, /Wait for the automatic failover: forum_web should be back in about \d+ s/);
    expect(await forum.getByText('Responds', { exact: true }).count()).toBe(0);
    expect(await page.getByText(/^Replace /).count()).toBe(0);
    await checkView(page, 'failover');
    await see(forum, /^Responds$/);
    await expectFile('forum', 'post', 'post');
    await swarm.start(primary);
    await swarm.waitUntilRejoined(primary);
    await ruche('stack rm --yes forum');
  });

  test('an administrator replaces the manager that served the link, and a site continues from its backup', async () => {
    await deploy('wiki', {});
    const { node } = await runningTask('wiki_web');
    // The first ingress node keeps the floating address.
    await ruche(`node update --label-add edge=true ${node}`);
    await ruche(`ingress enable --node-label edge=true --floating-address ${cluster.address}`);
    const enabled = await ruche('ingress enable --no-node-label');
    const origin = `https://${cluster.address}:${new URL(endpoint).port}`;
    expect(enabled).toContain(`${node} holds`);
    for (const output of [enabled, await ruche('endpoint status')]) expect(output).toContain(`${origin}/ui/`);
    const { CACertificate: ca } = await fetchApi(socket(), v1('GET /endpoint'));
    await fetchApi({ url: new URL(origin.replace('https', 'tcp')), tls: { ca } }, v1('GET /login'));
    await inside('wiki', 'echo article > /data/page');
    await ruche('backup now wiki_web');
    const readTraffic = async () =>
      (await fetchApi(socket(), v1('GET /stacks/{name}/traffic', { name: 'wiki' }))).Samples;
    const idle = await waitFor('the wiki has a sample', async () => (await readTraffic())[0], WAIT_MS);

    await using page = await logInAs('ada', origin);
    await powerOff(node);
    await button(card(page, 'wiki'), `Replace ${node}`).waitFor();
    // The lost node may have had requests at that time.
    await expect.poll(readTraffic, { timeout: WAIT_MS }).not.toContainEqual(idle);
    await checkView(page, 'lost-node');
    await page.getByRole('link', { name: node, exact: true }).first().click();
    await page.getByRole('heading', { name: 'Data' }).waitFor();
    await button(page, `Replace ${node}`).waitFor();
    await checkView(page, 'node');
    await button(page, `Replace ${node}`).click();
    await see(page, 'wiki_files is restored from its backup of');
    await checkView(page, 'replace');
    await page.getByLabel(`Type ${node} to confirm`).fill(node);
    await button(page, 'Replace').click();
    await see(page, 'Its services are running on other nodes');
    await see(page, 'ruche node add --role manager --label edge=true USER@HOST');
    await expectFile('wiki', 'page', 'article');
    await expectFile('shop', 'last', 'order');
    await button(page, 'Back up the cluster state').click();
    await button(page, 'Back up').click();
    await see(page, 'Saved the cluster state');
    await load(page, `${origin}/ui/stacks/wiki`);
    await see(page, `This omits any requests to removed nodes: ${node}`);
  });

  test('a plan that has changed is not applied, and a backup can be restored from the timeline', async () => {
    await inside('wiki', 'rm /data/page');
    await using page = await logInAs('ada');
    await card(page, 'wiki').getByRole('link', { name: 'wiki_files' }).click();
    await page.getByRole('button', { name: /^Restore wiki_files/ }).click();
    await page.getByLabel('Type wiki_files to confirm').fill('wiki_files');
    await see(page, 'Restart wiki_web.1');
    await docker(
      'service create -q --no-resolve-image --name reader --stop-signal KILL --constraint node.hostname!=node1',
      '--mount src=wiki_files,dst=/data,ro busybox sleep 1d',
    );
    await button(page, 'Restore').click();
    await see(page, 'the plan is now different');
    await see(page, /Restart .*reader/);
    await button(page, 'Restore').click();
    await see(page, 'Restored volume wiki_files');
    await expectFile('wiki', 'page', 'article');
  });

  test('the map marks a primary, and its standby shows no error', async () => {
    await docker(
      'service create -qd --no-resolve-image --name pair --replicas 2 --stop-signal KILL --env SLOT={{.Task.Slot}}',
      '--container-label ruche.probe.primary=http://:80/1 busybox sh -c',
      ['touch /$SLOT; exec httpd -f -h /'],
    );
    await using page = await logInAs('ada');
    await load(page, `${endpoint}/ui/map`);
    await page.getByTitle('pair.1: Primary').locator('.icon-primary').waitFor();
    await checkView(page, 'map');
    await page.getByTitle('pair.2: Standby').click();
    await see(page, 'It gets no traffic until it becomes the primary');
    expect(await page.getByText('HTTP status').count()).toBe(0);
  });

  test('a paused update is rolled back from the first page', async () => {
    await docker('service update -d --no-resolve-image --args false reader');
    await using page = await logInAs('ada');
    await button(card(page, 'Services without a stack'), 'Roll back reader').click();
    await button(page, 'Roll back').click();
    await see(page, 'Rolled back');
    expect(pageErrors).toEqual([]);
  });
});
