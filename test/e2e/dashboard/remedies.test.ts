// An operator restores data and applies remedies in Chromium. Each test builds on the state that the previous one left.

import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { fetchApi } from '../../../src/client/index.ts';
import { v1 } from '../../../src/contract/index.ts';
import { checkView, DESKTOP } from '../../support/accessibility.ts';
import { commandsOn, requiresBtrfs, requiresRestic } from '../../support/backups.ts';
import { launchBrowser, load, sessionHeaders } from '../../support/browser.ts';
import { importImages } from '../../support/busybox.ts';
import { run, succeed } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { SHORT_WAITS } from '../../support/short-waits.ts';
import { TEST_TIMEOUT_MS } from '../../support/timing.ts';

const WAIT_MS = 60_000;
const PASSWORD = 'correct horse battery staple';
const MARKUP = '<img src=x onerror=alert(1)>';
const FILL = 'for dir in /db /uploads; do head -c 300000 /dev/urandom > $dir/data; done';

type Release = { readonly image: string; readonly script: string; readonly monitor: string };
const WORKING: Release = { image: 'busybox', script: 'sleep 1d', monitor: SHORT_WAITS.monitor };
const CRASHING: Release = { image: 'wiki:2', script: 'echo migrated > /db/data; sleep 5; exit 1', monitor: '1m' };

let swarm: LabSwarm;
let browser: Browser;
let root: string;
/** The origin of each manager, in the order of the hosts. */
let origins: string[];
const pageErrors: string[] = [];

const socket = () => swarm.socketOf('node1');
const { ruche, docker, runningTask } = commandsOn(socket);
const see = (on: Page | Locator, text: string | RegExp) => on.getByText(text).first().waitFor();
const button = (on: Page | Locator, name: string) => on.getByRole('button', { name, exact: true }).first();
const card = (page: Page, name: string) => page.getByRole('article', { name, exact: true });
const inside = (stack: string, script: string) => ruche(`exec ${stack}_app sh -c`, [script]);
const checksums = async (stack: string) => (await inside(stack, 'sha256sum /db/data /uploads/data')).split('\n');

/** Deploys a service with two volumes from a Git repository. It stays away from node3, which fails later. */
async function deploy(name: string, labels: object, release = WORKING): Promise<void> {
  const app = {
    image: release.image,
    command: ['sh', '-c', release.script],
    stop_signal: 'SIGKILL',
    volumes: ['db:/db', 'uploads:/uploads'],
    deploy: {
      labels,
      placement: { constraints: ['node.hostname!=node3'] },
      update_config: { monitor: release.monitor },
    },
  };
  const directory = join(root, name);
  await mkdir(directory, { recursive: true });
  await writeFile(
    join(directory, 'compose.yaml'),
    JSON.stringify({ name, services: { app }, volumes: { db: {}, uploads: {} } }),
  );
  const git = (...args: string[]) =>
    succeed('git', ['-C', directory, '-c', 'user.name=Test', '-c', 'user.email=test@example.com', ...args]);
  await git('init', '--initial-branch=main');
  await git('add', '.');
  await git('commit', '-m', `${MARKUP} ${'long'.repeat(40)}`);
  await ruche(`deploy --yes -f ${directory}/compose.yaml`);
}

const deployWiki = (release?: Release) => deploy('wiki', { 'ruche.volume.snapshots': '24h' }, release);

function createService(stack: string, name: string, ...args: Array<string | string[]>) {
  const label = ['--label', `com.docker.stack.namespace=${stack}`];
  return docker(`service create -qd --no-resolve-image --stop-signal KILL --name ${name}`, label, ...args);
}

async function logInAs(name: string, origin = origins[0]): Promise<Page> {
  const page = await browser.newPage({
    ignoreHTTPSErrors: true,
    reducedMotion: 'reduce',
    viewport: DESKTOP,
    timezoneId: 'Asia/Kolkata',
  });
  page.setDefaultTimeout(WAIT_MS);
  page.on('pageerror', (error) => pageErrors.push(error.message));
  await load(page, `${origin}/ui/`);
  await page.getByLabel('Username').fill(name);
  await page.getByLabel('Password').fill(PASSWORD);
  await page.keyboard.press('Enter');
  await page.getByRole('heading', { name: 'Applications' }).waitFor();
  return page;
}

const openVolume = (page: Page, name: string) => page.getByRole('link', { name, exact: true }).click();

async function openRestore(page: Page, volume: string, entry: string): Promise<void> {
  await openVolume(page, volume);
  await page.getByRole('listitem').filter({ hasText: entry }).getByRole('button').first().click();
}

async function confirm(page: Page, verb: string, name: string): Promise<void> {
  await page.getByLabel(`Type ${name} to confirm`).fill(name);
  await button(page, verb).click();
}

describe('remedies', { ...requiresBtrfs, ...requiresRestic, timeout: TEST_TIMEOUT_MS }, () => {
  beforeAll(async () => {
    root = await mkdtemp(join(tmpdir(), 'ruche-e2e-remedies-'));
    [swarm, browser] = await Promise.all([
      LabSwarm.up(`remedies-${process.pid}`, { managers: 3, workers: 0, heartbeat: 'long' }),
      launchBrowser(),
    ]);
    await ruche('endpoint enable');
    await ruche('ingress enable');
    origins = (await fetchApi(socket(), v1('GET /endpoint'))).URLs;
    await writeFile(join(root, 'password'), PASSWORD);
    await createFastRepository(join(root, 'backups'), join(root, 'password'));
    await ruche(`backup repository set ${root}/backups --password-file ${root}/password`);
    const grants = {
      ada: [{ Role: 'admin' }],
      olga: ['wiki', 'bank', 'site'].map((Stack) => ({ Role: 'operator', Stack, Allow: [`host:${Stack}.test`] })),
      otto: [{ Role: 'operator', Stack: 'blog' }, { Role: 'viewer' }],
      vera: [{ Role: 'viewer' }],
    };
    for (const [Name, Grants] of Object.entries(grants))
      await fetchApi(socket(), '/ruche/v1/users', { body: { Name, Grants, Password: PASSWORD } });
    const dumpLabels = {
      'ruche.backup.command': 'cat /db/data',
      'ruche.backup.restore-command': 'cat > /db/data; until test -e /uploads/proceed; do sleep 1; done',
    };
    await Promise.all([deployWiki(), deploy('bank', dumpLabels)]);
    for (const stack of ['wiki', 'bank']) await inside(stack, FILL);
  }, TEST_TIMEOUT_MS);

  afterAll(async () => {
    await browser?.close();
    await swarm?.down();
    await rm(root, { recursive: true, force: true });
    expect(pageErrors).toEqual([]);
  }, TEST_TIMEOUT_MS);

  test('an application names all volumes that have no copy, and shows markup as text', async () => {
    await using page = await logInAs('olga');
    await see(card(page, 'wiki'), /If a node fails, it loses all of wiki_db.* wiki_uploads\. If all/);
    await see(card(page, 'wiki'), MARKUP);
    await checkView(page, 'unprotected');
  });

  test.each([
    ['backup', 'backup now', 'Files from'],
    ['snapshot', 'volume snapshot create', 'Taken on request'],
  ])('restoring a %s on another node includes the other volumes', async (kind, command, entry) => {
    const saved = await checksums('wiki');
    await ruche(command, 'wiki_app');
    await inside('wiki', FILL);
    const target = (await runningTask('wiki_app')).node === 'node1' ? 'node2' : 'node1';
    await using page = await logInAs('olga');
    await openRestore(page, 'wiki_db', entry);
    await see(page, 'keeps the current data in volume wiki_uploads');
    await page.getByLabel('Restore on').selectOption({ label: target });
    await see(page, `Move wiki_app.1 to ${target}`);
    await checkView(page, `restore-${kind}`);
    await confirm(page, 'Restore', 'wiki_db');
    await see(page, `Restored volumes wiki_db, wiki_uploads on ${target}`);
    expect((await runningTask('wiki_app')).node).toBe(target);
    expect(await checksums('wiki')).toEqual(saved);
  });

  test('the field Before uses the local time of the entries', async () => {
    await using page = await logInAs('olga');
    await openVolume(page, 'wiki_db');
    const backup = page.getByRole('listitem').filter({ hasText: 'Files from' });
    const [minute = ''] =
      /[\d-]{10} \d\d:\d\d/.exec((await backup.getByRole('button').getAttribute('aria-label')) ?? '') ?? [];
    const later = (minutes: number) => new Date(Date.parse(`${minute}Z`) + minutes * 60_000).toISOString().slice(0, 16);
    await page.getByLabel('Before').fill(later(-1));
    await backup.waitFor({ state: 'hidden' });
    await page.getByLabel('Before').fill(later(1));
    await backup.waitFor();
  });

  test('a replaced warning needs a new confirmation, and a lost response is not called a failure', async () => {
    await using page = await logInAs('olga');
    let warning = 'the first risk';
    await page.route('**/volume-operations/restore', async (route) => {
      if (!route.request().postDataJSON().DryRun) return await route.abort('connectionreset');
      const plan = await (await route.fetch()).json();
      await route.fulfill({ json: { ...plan, Warnings: [warning] } });
    });
    await openRestore(page, 'wiki_db', 'Files from');
    await see(page, warning);
    warning = 'another risk';
    await confirm(page, 'Restore', 'wiki_db');
    await see(page, 'the plan is now different');
    await button(page, 'Restore').click();
    await see(page, 'the cluster may have accepted the request');
  });

  test('a failed release is rolled back with its data', async () => {
    const saved = await checksums('wiki');
    await importImages({ socket: socket() }, { 'wiki:2': ['ENV VERSION=2'] });
    await expect(deployWiki(CRASHING)).rejects.toThrow();
    await using page = await logInAs('olga');
    await see(card(page, 'wiki'), 'was not rolled back');
    await checkView(page, 'failed-release');
    expect(await button(page, 'Roll back wiki_app').count()).toBe(0);
    await page.getByRole('link', { name: 'Open the deployments' }).click();
    await button(page, 'Roll back to revision 1').click();
    await page.getByLabel('Also restore the data').check();
    await page.getByLabel('Type wiki to confirm').waitFor();
    await checkView(page, 'data-rollback');
    await confirm(page, 'Roll back', 'wiki');
    await see(page, 'Revision 3 was deployed');
    expect(await checksums('wiki')).toEqual(saved);
  });

  test('an application shows its missing protection, and is restored and rolled back as a whole', async () => {
    const file = join(root, 'diary.yaml');
    const service = (volume: string, labels = {}) => ({
      image: 'busybox',
      command: ['sleep', '1d'],
      stop_signal: 'SIGKILL',
      volumes: [`${volume}:/data`],
      deploy: {
        labels,
        placement: { constraints: ['node.hostname==node1'] },
        update_config: { monitor: SHORT_WAITS.monitor },
      },
    });
    const deployDiary = async (labels: object, extension: object) => {
      const services = { app: service('uploads', labels), db: service('rows') };
      await writeFile(
        file,
        JSON.stringify({ name: 'diary', services, volumes: { uploads: {}, rows: {} }, ...extension }),
      );
      await ruche(`deploy --yes -f ${file}`);
    };
    const inBoth = (script: string) =>
      Promise.all(['app', 'db'].map((name) => ruche(`exec diary_${name} sh -c`, [script])));

    await deployDiary({ 'ruche.volume.snapshots': '24h' }, {});
    await using page = await logInAs('ada');
    await see(card(page, 'diary'), 'has no snapshots, unlike diary_app');

    await deployDiary({}, { 'x-ruche': { snapshots: '24h' } });
    await inBoth('echo saved > /data/note');
    await ruche('volume snapshot create diary_app');
    await inBoth('echo damaged > /data/note');
    await button(page, 'Restore the data of diary').click();
    await see(page, /This undoes all writes to diary_\w+, diary_\w+ after/);
    await checkView(page, 'application-restore');
    await confirm(page, 'Restore', 'diary');
    await see(page, 'Restored volumes');
    expect(await inBoth('cat /data/note')).toEqual(['saved', 'saved']);
    await button(page, 'Done').click();

    await button(page, 'Roll back diary').click();
    await see(page, 'diary_db: the service keeps its label ruche.volume.snapshots');
    // A box that has this message as its label would do the opposite of what it says.
    expect(await page.getByRole('checkbox', { name: 'keeps' }).count()).toBe(0);
    await page.getByRole('checkbox', { name: 'Give that up (protection:snapshots)' }).check();
    await button(page, 'Roll back').click();
    await see(card(page, 'diary'), 'Revision 3');
    await ruche('stack wait diary');
    await ruche('stack rm --yes diary');
  });

  test('the errors of a canary are counted, and the canary is canceled', async () => {
    const script = `mkdir /cgi-bin; printf '#!/bin/sh\\necho "Status: %s X"; echo' $STATUS > /cgi-bin/page; chmod +x /cgi-bin/page; exec httpd -f -h /`;
    await createService(
      'site',
      'site_web',
      '--detach=false --replicas 2 --env STATUS=200 --label ruche.update.canary=1',
      '--label ruche.http.host=site.test --label ruche.http.port=80 --label ruche.http.tls=off busybox sh -c',
      [script],
    );
    await docker('service update -d --no-resolve-image --env-add STATUS=500 site_web');
    await using page = await logInAs('olga');
    const remedy = button(card(page, 'site'), 'Cancel canary site_web');
    const url = `http://${new URL(origins[0] ?? '').hostname}/cgi-bin/page?[1-20]`;
    const visit = async () => {
      await run('curl', ['-s', '--noproxy', '*', '--max-time', '5', '-H', 'Host: site.test', url]);
      return (await remedy.isVisible()) && (await page.getByText(/^[1-9][\d,]* of [\d,]+ requests failed/).isVisible());
    };
    await expect.poll(visit, { timeout: 2 * WAIT_MS, interval: 1_000 }).toBe(true);
    await checkView(page, 'canary');
    await remedy.click();
    await button(page, 'Cancel canary').click();
    const environment = () => docker('service inspect site_web --format {{.Spec.TaskTemplate.ContainerSpec.Env}}');
    await expect.poll(environment, { timeout: WAIT_MS }).toBe('[STATUS=200]');
  });

  test('a failed job is run again, split data is scaled down, and a paused node is activated', async () => {
    await createService(
      'site',
      'site_report',
      '--mode replicated-job --restart-condition none --label ruche.cron.schedule=@yearly busybox false',
    );
    await fetchApi(socket(), v1('POST /services/{id}/runs', { id: 'site_report' }));
    await docker('node update --availability pause node3');
    await createService(
      'site',
      'site_files',
      '--replicas 2 --label ruche.volume.affinity=require --mount src=site_files,dst=/data busybox sleep 1d',
    );
    await using page = await logInAs('ada');
    await see(page, 'is split between');
    await checkView(page, 'remedies');
    await button(page, 'Run site_report').click();
    await button(page, 'Run now').click();
    await page.goBack();
    await see(page, 'Run 2 of site_report failed');
    await button(page, 'Scale site_files').click();
    await page.getByLabel('Replicas', { exact: true }).fill('1');
    await button(page, 'Scale').click();
    await page.goBack();
    await see(page, 'does not see what its former replicas wrote');
    await button(page, 'Activate node3').click();
    await button(page, 'Activate').click();
    await expect
      .poll(() => docker('node inspect node3 --format {{.Spec.Availability}}'), { timeout: WAIT_MS })
      .toBe('active');
  });

  test.each(['vera', 'otto'])('the API denies these actions to %s', async (user) => {
    await using page = await logInAs(user);
    const { Snapshots } = await fetchApi(socket(), v1('GET /local-snapshots'));
    const [operation] = await fetchApi(socket(), v1('GET /volume-operations'));
    const snapshotId = Snapshots[0]?.ID ?? expect.unreachable();
    const requests = [
      v1('POST /local-snapshots', { body: { Name: 'wiki_db' } }),
      v1('POST /snapshots/{id}/export', { id: snapshotId }),
      v1('POST /volume-operations/restore', { body: { Snapshots: [snapshotId], Confirmed: true } }),
      v1('POST /volume-operations/restore', { body: { Snapshots: [snapshotId], Stack: 'blog', Confirmed: true } }),
      v1('POST /volume-operations/{id}/cancel', { id: operation?.ID ?? expect.unreachable() }),
      v1('POST /volume-records/reset', { body: { Name: 'wiki_db' } }),
      v1('POST /backups/state'),
      v1('POST /stacks/{name}/rollback', { name: 'wiki', body: { Revision: 1, Data: true } }),
      v1('POST /services/{id}/runs', { id: 'site_report' }),
    ];
    const headers = { ...(await sessionHeaders(page)), origin: origins[0] ?? '' };
    for (const { method, path, body = {} } of requests) {
      const response = await page.request.fetch(origins[0] + path, { method, headers, data: body });
      expect
        .soft(`${response.status()} ${await response.text()}`, path)
        .toMatch(/^403 .*(role|operat)|^404 .*(snapshot|volume)/);
    }
  });

  test('a dump replaces only the selected volume, although the page and its manager are lost', async () => {
    const [savedDatabase] = await checksums('bank');
    await ruche('backup now bank_app');
    await inside('bank', FILL);
    const [, newerUploads] = await checksums('bank');
    await using page = await logInAs('olga', origins[2]);
    await openRestore(page, 'bank_db', 'A dump from');
    await see(page, 'name each volume that the dump replaces');
    await page.getByLabel('Empty bank_db').check();
    await see(page, 'with nothing in volume bank_db');
    await checkView(page, 'restore-dump');
    await confirm(page, 'Restore', 'bank_db');
    await see(page.getByRole('dialog'), 'Loading the dump');
    await swarm.kill('node3');
    await see(page, 'this progress is stale');
    await checkView(page, 'lost-manager');
    await page.close();

    await using other = await logInAs('olga');
    await see(other, 'Run on node3');
    await openVolume(other, 'bank_db');
    await see(other, 'Loading the dump');
    // The backup has the files of both volumes beside the dump.
    expect(await other.getByText('may not cover all of the volumes').count()).toBe(0);
    await inside('bank', 'touch /uploads/proceed');
    const phase = async () => (await fetchApi(socket(), v1('GET /volume-operations'))).at(-1)?.Phase;
    await expect.poll(phase, { timeout: WAIT_MS }).toBe('complete');
    expect(await checksums('bank')).toEqual([savedDatabase, newerUploads]);
  });

  test('among many stacks, one that is down comes first, and any name links to its page', async () => {
    const name = `z/../${MARKUP}?#%`;
    for (let index = 0; index < 10; index++)
      await createService(`idle${index}`, `idle${index}_app`, '--replicas 0 busybox');
    await createService(name, 'unplaced', '--constraint node.hostname==none busybox');
    await using page = await logInAs('vera');
    await see(page.getByRole('article').first(), name);
    await checkView(page, 'many');
    await page
      .getByRole('button', { name: /^Show more/ })
      .first()
      .click();
    await card(page, 'idle9').waitFor();
    await page.getByRole('link', { name }).click();
    await page.getByRole('heading', { name, level: 1 }).waitFor();
  });
});
