// Scheduled jobs and autoscaling with real containers, the docker CLI and a browser. The tests share one cluster.
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { ScheduledJobInfo } from '../../../src/contract/index.ts';
import { labHostAddress } from '../../../src/lab/index.ts';
import { expectAccessible } from '../../support/accessibility.ts';
import { launchBrowser, startLabDashboard } from '../../support/browser.ts';
import { run, succeed } from '../../support/command.ts';
import { startLoad } from '../../support/ingress/client.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { waitForConvergence } from '../../support/traffic/traffic.ts';

const patiently = { timeout: 180_000, interval: 1_000 };

/** Each request keeps a shell busy for a moment. */
const SERVER = `mkdir -p /www/cgi-bin && cd /www && cat > cgi-bin/index.cgi <<'END' && chmod +x cgi-bin/index.cgi && exec busybox httpd -f -p 80
#!/bin/sh
i=0; while [ $i -lt 3000 ]; do i=$((i+1)); done
printf 'Content-Type: application/json\\r\\n\\r\\n{"name": "%s"}' "$HOSTNAME"
END`;

let swarm: LabSwarm;
let browser: Browser;
let page: Page;
let dashboard: Awaited<ReturnType<typeof startLabDashboard>>;

const words = (line: string) => line.split(' ');
const host = () => ['-H', `unix://${swarm.socketOf('node1')}`];
const tryDocker = (line: string, ...rest: string[]) => run('docker', [...host(), ...words(line), ...rest]);
const docker = (line: string, ...rest: string[]) => succeed('docker', [...host(), ...words(line), ...rest]);
const ruche = (line: string) => run(process.execPath, ['dist/ruche.mjs', ...words(line), ...host()]);
const runsOf = async (job: string) =>
  (JSON.parse((await ruche(`cron ls ${job} --json`)).stdout) as ScheduledJobInfo).Runs;
const eventsOf = (service: string) =>
  docker(`events --since 1h --until 0s --filter service=${service} --filter type=service`);

beforeAll(async () => {
  [swarm, browser] = await Promise.all([
    LabSwarm.up(`cron-${process.pid}`, { managers: 1, workers: 1 }),
    launchBrowser(),
  ]);
  [dashboard, page] = await Promise.all([
    startLabDashboard(swarm.lab.name),
    browser.newPage({ reducedMotion: 'reduce' }),
  ]);
  page.setDefaultTimeout(patiently.timeout);
  await page.goto(dashboard.link);
  await page.getByText('No services yet').waitFor();
});
afterAll(async () => {
  dashboard?.stop();
  await browser?.close();
  await swarm?.down();
});

describe('scheduled jobs', () => {
  const create = 'service create --no-resolve-image --mode replicated-job --restart-condition none';

  test('the docker CLI returns without a run, and a manual run has the output and the status of its task', async () => {
    const labels = ['-l', 'ruche.cron.schedule=0 3 29 2 *', '-l', 'ruche.cron.timezone=Europe/Paris'];
    await docker(
      `${create} --name report -e CODE=0`,
      ...labels,
      'busybox',
      'sh',
      '-c',
      'echo out; echo err >&2; exit $CODE',
    );
    expect((await ruche('cron ls')).stdout).toMatch(
      /report +0 3 29 2 \* +Europe\/Paris +\d{4}-02-29T03:00:00\+01:00 +-/,
    );
    expect(await ruche('cron run report')).toMatchObject({
      status: 0,
      stdout: 'out\n',
      stderr: expect.stringMatching(/err\nRun 1 succeeded/),
    });
    await docker('service update --no-resolve-image --env-add CODE=7 report');
    expect(await runsOf('report')).toHaveLength(1);
    expect(await ruche('cron run report')).toMatchObject({
      status: 7,
      stderr: expect.stringContaining('Run 2 failed'),
    });
    expect(await ruche('status')).toMatchObject({
      status: 2,
      stdout: expect.stringContaining('run 2 of report failed'),
    });
    expect(await ruche('cron logs report 1')).toMatchObject({ status: 0, stdout: 'out\n' });
    await expect.poll(() => eventsOf('report')).toMatch(/run\.number=2, run\.state=failed/);
  });

  test('the dashboard starts a run and links to its log', async () => {
    await docker('service update --no-resolve-image --env-add CODE=0 report');
    await page.goto(`${dashboard.origin}/ui/services/report`);
    expect(await page.getByRole('button', { name: 'Restart report' }).getAttribute('aria-disabled')).toBe('true');
    await page.getByRole('button', { name: 'Run report' }).click();
    await page.locator('dialog [type=submit]').click();
    await page.getByText('Last run succeeded').waitFor();
    await page.getByRole('link', { name: 'Logs of run 3' }).waitFor();
    await expectAccessible(page);
    await page.getByRole('link', { name: 'Logs of run 3' }).click();
    await page.getByText('err', { exact: true }).waitFor();
    expect((await ruche('status')).status).toBe(0);
  });

  test('a job runs on time, and once more after its manager was down', async () => {
    await docker(`${create} --name tick`, '-l', 'ruche.cron.schedule=*/10 * * * * *', 'busybox', 'true');
    onTestFinished(async () => void (await docker('service rm tick')));
    const states = async () => (await runsOf('tick')).map(({ State }) => State).join(' ');
    await expect.poll(states, patiently).toMatch(/succeeded.* succeeded/);
    await swarm.kill('node1');
    const killedAt = Date.now();
    await expect.poll(() => Date.now() - killedAt, patiently).toBeGreaterThan(21_000);
    await swarm.start('node1');
    await expect.poll(states, patiently).toMatch(/missed.* succeeded/);
    const times = (await runsOf('tick')).map(({ ScheduledAt }) => ScheduledAt);
    expect(times).toEqual([...new Set(times)].sort());
  });
});

describe('autoscaling', { timeout: 900_000 }, () => {
  const replicas = async () => Number(await docker('service inspect web --format {{.Spec.Mode.Replicated.Replicas}}'));

  test('load adds replicas and its end removes them, without a failed request', async () => {
    const labels = words('max=3 cpu=50 window=30s').map((option) => `--label=ruche.autoscale.${option}`);
    const create =
      'service create -q --no-resolve-image --name web -p 8080:80 --stop-grace-period 2s --update-order start-first';
    expect((await tryDocker(create, ...labels, 'busybox')).stderr).toContain('set --reserve-cpu');
    const health = [
      '--health-cmd',
      'test -x /www/cgi-bin/index.cgi',
      // Each check counts as the task's CPU usage, so frequent ones would keep an idle service above its target.
      ...words('--health-interval 10s --health-timeout 30s'),
    ];
    await docker(`${create} --reserve-cpu 0.04`, ...labels, ...health, 'busybox', 'sh', '-c', SERVER);
    const targets = swarm.hosts.map((name) => ({ name, host: labHostAddress(swarm.lab, { name }), port: 8080 }));
    const background = startLoad(targets.slice(0, 1), 3_000);
    const load = startLoad(targets, 20);
    onTestFinished(async () => void (await Promise.all([background.stop(), load.stop()])));
    await expect.poll(replicas, patiently).toBe(3);
    await waitForConvergence(swarm, 'web', 3);
    await expect.poll(async () => (await ruche('status')).stdout, patiently).toContain('more than its maximum of 3');
    await docker('service update -q --no-resolve-image --env-add VERSION=2 web');
    expect(await docker('service ls --filter name=web --format {{.Replicas}}')).toMatch(/\/3$/);
    expect(await load.stop()).toMatchObject({ failures: [] });
    await expect.poll(replicas, patiently).toBe(1);
    await waitForConvergence(swarm, 'web', 1);
    expect(await background.stop()).toMatchObject({ failures: [] });
    await expect
      .poll(() => eventsOf('web'))
      .toMatch(/scaled from 1 to \d replicas, because the average CPU usage is \d+%/);
    await page.goto(`${dashboard.origin}/ui/services/web`);
    await page.getByText('The dashed line shows the replicas').first().waitFor();
    await expectAccessible(page);
  });

  test('the form of the dashboard says what scaling will do', async () => {
    await page.getByRole('button', { name: 'Scale web' }).click();
    await page.getByRole('spinbutton', { name: 'Replicas' }).fill('3');
    await page.locator('dialog [type=submit]').click();
    await page.getByText('It gets 3 now').waitFor();
    expect(await replicas()).toBe(3);
  });

  test('docker service scale says what will happen', async () => {
    const { status, stdout, stderr } = await tryDocker('service scale web=2');
    expect([status, stdout + stderr]).toEqual([0, expect.stringContaining('It gets 2 now')]);
    expect(await tryDocker('service scale web=9')).toMatchObject({
      status: 1,
      stderr: expect.stringContaining('between 1 and 3'),
    });
  });
});
