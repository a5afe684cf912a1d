// A site and its database each have one task. The tests share one cluster and build on each other.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { findHost, killHosts } from '../../../src/lab/index.ts';
import { launchBrowser, load, startLabDashboard } from '../../support/browser.ts';
import { send } from '../../support/ingress/client.ts';
import { FloatingCluster } from '../../support/ingress/floating-cluster.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';

let swarm: LabSwarm;
let cluster: FloatingCluster;
let directory: string;

function service(name: string, node: string, release: number, labels: object = {}) {
  return {
    image: 'busybox',
    command: ['sh', '-c', `echo release ${release} > /index.html; exec httpd -f -h /`],
    stop_signal: 'SIGKILL',
    deploy: {
      placement: { constraints: [`node.hostname==${node}`] },
      update_config: { monitor: '1s' },
      labels: { 'ruche.http.host': `${name}.test`, 'ruche.http.port': '80', ...labels },
    },
  };
}

async function deploy(release: number, timeout = '120s') {
  const db = { ...service('db', 'node2', 1), volumes: ['data:/data'] };
  const shop = service('shop', 'node1', release, { 'ruche.http.tls': 'off' });
  const file = join(directory, 'compose.yaml');
  await writeFile(file, JSON.stringify({ services: { db, shop }, volumes: { data: {} } }));
  return cluster.ruche(`deploy --name shop -f ${file} --pull never --yes --timeout ${timeout}`);
}

const stateOfNode2 = () => cluster.docker('node inspect -f {{.Status.State}} node2');

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-outages-'));
  swarm = await LabSwarm.up(`outages-${process.pid}`, { managers: 1, workers: 1 });
  cluster = new FloatingCluster(swarm);
  await cluster.docker('node update --label-add edge=true node2');
  await cluster.ruche(
    `ingress enable --default-tls internal --node-label edge=true --floating-address ${cluster.address}`,
  );
  expect((await cluster.ruche('ingress enable --no-node-label')).stdout).toContain('node2 holds');
  expect(await deploy(1)).toMatchObject({ status: 0 });
});
afterAll(async () => {
  await swarm?.down();
  await rm(directory, { recursive: true });
});

test("a release fails and keeps the old task while the database's node has no daemon", async () => {
  await swarm.kill('node2');
  await expect.poll(stateOfNode2).toBe('down');
  expect(await cluster.ruche('status')).toMatchObject({
    status: 2,
    stdout: expect.stringMatching(/Cause: +the daemon on node node2/),
  });
  const { status, stdout, stderr } = await deploy(2, '5s');
  expect([status, stdout + stderr]).toEqual([1, expect.stringContaining('new tasks cannot reach shop_db')]);
  expect((await send({ name: 'shop.test', host: cluster.address })).body).toContain('release 1');
  expect(await cluster.docker(`exec ${await cluster.docker('ps -q')} wget -qO- db`)).toBe('release 1');
});

test('a proxy without a daemon gives up the floating address when it loses the tasks of a route', async () => {
  await cluster.docker('service update -qd --force shop_shop');
  await expect
    .poll(() => cluster.docker('service inspect -f {{.UpdateStatus}} shop_shop'))
    .toContain('new tasks cannot reach shop_db');
  expect(await cluster.ruche('rollout force shop_shop')).toMatchObject({ status: 0 });
  await expect.poll(() => cluster.health('node2')).toBe(503);
  await cluster.waitForService(['node1']);
  await swarm.start('node2');
  await expect.poll(() => cluster.health('node2')).toBe(200);
});

test('a browser shows the error page while the node of the only task is dead, and releases proceed', async () => {
  const resolver = `--host-resolver-rules=MAP db.test ${cluster.addressOf('node1')}`;
  const browser = await launchBrowser([resolver, '--ignore-certificate-errors', '--no-proxy-server']);
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  let visits = 0;
  const visit = async () => {
    await load(page, `https://db.test/?${visits++}`);
    return page.innerText('body');
  };
  await expect.poll(stateOfNode2).toBe('ready');
  await expect.poll(visit).toContain('release 1');
  await killHosts(swarm.lab, [findHost(swarm.lab, 'node2')]);
  await expect.poll(stateOfNode2, { interval: 100 }).toBe('down');
  expect(await visit()).toContain('Service unavailable');
  expect(await cluster.ruche('status')).toMatchObject({
    status: 4,
    stdout: expect.stringMatching(/^Cluster: outage\s+Cause: +node node2/),
  });
  const dashboard = await startLabDashboard(swarm.lab.name);
  onTestFinished(dashboard.stop);
  await load(page, dashboard.link);
  await page.getByRole('link', { name: 'Overview' }).first().click();
  await page.getByRole('heading', { name: 'A site is down' }).waitFor();
  expect(await deploy(2)).toMatchObject({ status: 0 });
  await swarm.start('node2');
  await expect.poll(visit).toContain('release 1');
});
