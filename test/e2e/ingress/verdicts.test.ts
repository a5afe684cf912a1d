// The tasks run on a worker, so the manager examines them through a tunnel.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { send } from '../../support/ingress/client.ts';
import { FloatingCluster } from '../../support/ingress/floating-cluster.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';

let swarm: LabSwarm;
let cluster: FloatingCluster;
let directory: string;

/** The script `index.cgi` serves `/`, and `page` serves `/cgi-bin/page`. Each responds with the status in its variable. */
const SITE = [
  'mkdir -p /www/cgi-bin',
  String.raw`script() { printf '#!/bin/sh\nprintf "Status: %s X\\r\\n\\r\\n"\n' $$2 > /www/cgi-bin/$$1; }`,
  'script index.cgi $$ROOT; script page $$PAGE; script bug 500',
  'chmod +x /www/cgi-bin/*',
  'exec httpd -f -h /www',
].join('\n');

function service(script: string, environment: object, labels: object = {}) {
  const placement = { constraints: ['node.hostname==node2'] };
  return {
    image: 'busybox',
    command: ['sh', '-c', script],
    stop_signal: 'SIGKILL',
    environment,
    deploy: { placement, update_config: { monitor: '2s' }, labels: { 'ruche.update.deadline': '10s', ...labels } },
  };
}

async function deploy({ ROOT = 200, PAGE = 200, BIND = '0.0.0.0', VERSION = 1, flags = '', settings = {} }) {
  const route = { 'ruche.http.host': 'shop.test', 'ruche.http.port': '80', 'ruche.http.tls': 'off' };
  const web = { ...service(SITE, { ROOT, PAGE, VERSION }, route), ...settings };
  const db = { ...service('exec httpd -f -p $$BIND:3306', { BIND, VERSION }), expose: [3306] };
  const file = join(directory, 'compose.yaml');
  await writeFile(file, JSON.stringify({ services: { web, db } }));
  const { status, stdout, stderr } = await cluster.ruche(`deploy --name shop -f ${file} --pull never --yes${flags}`);
  return { status, output: stdout + stderr };
}

const visit = async (path: string) =>
  (await send({ name: 'shop.test', host: cluster.addressOf('node1'), path })).status;

/** Requests some paths without a pause until a deployment ends. Also returns the statuses of the first path. */
async function withVisitors(paths: readonly string[], release: Parameters<typeof deploy>[0]) {
  const statuses = new Set([await visit(paths[0] ?? '/')]);
  let isOver = false;
  const deployment = deploy(release).finally(() => {
    isOver = true;
  });
  while (!isOver) statuses.add((await Promise.all(paths.map(visit)))[0] ?? 0);
  return { ...(await deployment), statuses: [...statuses] };
}

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-verdicts-'));
  swarm = await LabSwarm.up(`verdicts-${process.pid}`, { managers: 1, workers: 1, heartbeat: 'long' });
  cluster = new FloatingCluster(swarm);
  await cluster.ruche('ingress enable');
  expect(await deploy({})).toMatchObject({ status: 0 });
  expect(await visit('/cgi-bin/page')).toBe(200);
});
afterAll(async () => {
  await swarm?.down();
  await rm(directory, { recursive: true });
});

test('a good release succeeds, although a visitor keeps requesting a page that always fails', async () => {
  const { status, output } = await withVisitors(['/cgi-bin/bug'], { VERSION: 2 });
  expect(output).toContain('Check: a new task must listen on port 80, and shop.test/ must keep working');
  expect(output).toContain('Check: a new task must listen on a port');
  expect(status, output).toBe(0);
});

test('a task that responds to its route with status 500 gets no traffic, and is rolled back', async () => {
  const { status, output, statuses } = await withVisitors(['/'], { VERSION: 2, ROOT: 500 });
  expect(output).toMatch(/failed: .*GET shop.test\/ worked in the previous release, and now fails: HTTP status 500/);
  expect(output).toContain('The stack is back at revision');
  expect([status, statuses]).toEqual([1, [200]]);
});

test('a database that listens only on the loopback address is rolled back', async () => {
  const { status, output } = await deploy({ VERSION: 2, BIND: '127.0.0.1' });
  expect(output).toMatch(/failed: shop_db: .*listens on no port that others can reach/);
  expect(output).toContain('The stack is back at revision');
  expect(status).toBe(1);
});

test('a release that breaks the page of its visitors fails, and is rolled back', async () => {
  const { status, output } = await withVisitors(['/cgi-bin/page', '/cgi-bin/bug'], { VERSION: 2, PAGE: 500 });
  expect(output).toContain("failed: shop_web: most of the visitors' requests for shop.test/ fail");
  expect([status, await visit('/cgi-bin/page')]).toEqual([1, 200]);
});

test('a health check does not excuse a missing home page, but --accept-status does', async () => {
  const release = { ROOT: 404, settings: { healthcheck: { test: ['CMD', 'true'] } } };
  const { status, output } = await deploy(release);
  expect(output).toMatch(/To roll back now: +ruche rollback shop \d/);
  expect(output).toMatch(/failed: .*HTTP status 404; if that is intended, add --accept-status 404/);
  expect(status).toBe(1);
  expect(await deploy({ ...release, flags: ' --accept-status 404' })).toMatchObject({ status: 0 });
});

test('a rollback that breaks the site exits with 1, and stays', async () => {
  expect(await deploy({ VERSION: 3 })).toMatchObject({ status: 0 });
  const { status, stdout } = await cluster.ruche('rollback shop --yes');
  expect(stdout).toContain('A manual rollback is not undone');
  expect([status, await visit('/')]).toEqual([1, 404]);
});

test('a published port that responds with errors fails the release', async () => {
  const file = join(directory, 'ports.yaml');
  const release = async (ROOT: number) => {
    await writeFile(
      file,
      JSON.stringify({ services: { web: { ...service(SITE, { ROOT, PAGE: 200 }), ports: ['0.0.0.0:9500:80'] } } }),
    );
    return await cluster.ruche(`deploy --name ports -f ${file} --pull never --yes`);
  };
  expect(await release(200)).toMatchObject({ status: 0 });
  const { status, stdout } = await release(500);
  expect(stdout).toMatch(
    /failed: .*GET \/ on port 9500 worked in the previous release, and now fails: HTTP status 500/,
  );
  expect(status).toBe(1);
});
