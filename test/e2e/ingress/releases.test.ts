// Releases of routed services under traffic. The tests share one cluster and build on each other.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { labHostAddress } from '../../../src/lab/index.ts';
import { importBusybox } from '../../support/busybox.ts';
import { run, succeed } from '../../support/command.ts';
import { setHeartbeat } from '../../support/heartbeat.ts';
import { send } from '../../support/ingress/client.ts';
import { routeLabels } from '../../support/ingress/records.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { buildPreviousRelease, withRelease } from '../../support/previous-release.ts';

const BUNDLE = 'dist/ruche.mjs';
const LONG = { timeout: 300_000 };

let swarm: LabSwarm;
let directory: string;

const options = () => ({ env: { DOCKER_HOST: `unix://${swarm.socketOf('node1')}` }, timeoutMs: 200_000 });
const ruche = (line: string, program = BUNDLE) => run(process.execPath, [program, ...line.split(' ')], options());
const docker = (line: string) => succeed('docker', line.split(' '), options());
const taskIds = async () => (await docker('stack ps -q --filter desired-state=running shop')).split('\n').sort();

/** Returns a Compose service that responds with its version at `/` and `/api/`. */
function app(version: string, { listen = '3000', startSeconds = 0, ...route }: Record<string, string | number> = {}) {
  const content = `mkdir -p /www/api; echo '{"name":"${version}"}' | tee /www/index.html /www/api/index.html`;
  return {
    image: 'busybox',
    init: true,
    command: ['sh', '-c', `${content}; sleep ${startSeconds}; exec httpd -f -p ${listen} -h /www`],
    deploy: { labels: routeLabels({ host: 'shop.test', port: 3000, tls: 'off', ...route }) },
  };
}

async function deploy(services: object, timeout = '2m', program = BUNDLE) {
  const file = join(directory, 'compose.yaml');
  await writeFile(file, JSON.stringify({ services }));
  return ruche(`deploy --name shop --yes --pull never --timeout ${timeout} -f ${file}`, program);
}

/** Returns the version that responds through the last node, or else the status or the error. */
function visit(path = '/'): Promise<string> {
  const host = labHostAddress(swarm.lab, { name: swarm.hosts.at(-1) ?? '' });
  return send({ name: 'shop.test', host, port: 80, path }).then(
    ({ status, echo }) => echo?.name ?? String(status),
    String,
  );
}

/** Requests a path during an action. `seen` has the distinct responses, and `last` the one right after the action. */
async function underTraffic<Result extends object>(action: () => Promise<Result>, path = '/') {
  const seen = new Set<string>();
  let isDone = false;
  const visitor = async () => {
    while (!isDone) {
      seen.add(await visit(path));
      await delay(30);
    }
  };
  const finish = () => {
    isDone = true;
  };
  const [result] = await Promise.all([action().finally(finish), visitor()]);
  const last = await visit(path);
  return { ...result, seen: [...seen.add(last)], last };
}

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-routes-'));
});
afterAll(() => rm(directory, { recursive: true, force: true }));

describe('a release', LONG, () => {
  beforeAll(async () => {
    swarm = await LabSwarm.up(`routes-${process.pid}`, { managers: 1, workers: 1, heartbeat: 'long' });
    expect(await ruche('ingress enable')).toMatchObject({ status: 0 });
  }, LONG.timeout);
  afterAll(() => swarm?.down());

  test('with a wrong port fails and shows in the status, and a new port repairs the same task', async () => {
    const cause = expect.stringContaining('connection refused on port 80; the task listens on 0.0.0.0:3000');
    const listen = '0.0.0.0:3000';
    expect(await deploy({ web: app('v1', { listen, port: 80 }) }, '20s')).toMatchObject({ status: 1, stdout: cause });
    expect(await ruche('ingress status')).toMatchObject({ status: 2, stdout: cause });
    expect((await ruche('status')).stdout).toContain('no task of shop_web serves shop.test/');
    const tasks = await taskIds();
    expect(await deploy({ web: app('v1', { listen }) })).toMatchObject({ status: 0 });
    expect([await visit(), await taskIds()]).toEqual(['v1', tasks]);
    expect(await deploy({ web: app('v1', { listen, port: 80 }) })).toMatchObject({ status: 1, stdout: cause });
    expect([await visit(), await taskIds()]).toEqual(['v1', tasks]);
    expect(await ruche('status')).toMatchObject({ status: 0 });
  });

  test('that listens only on localhost fails although it is healthy, and the old one keeps serving', async () => {
    const healthcheck = { test: 'wget -qO- http://127.0.0.1:3000/', interval: '1s', start_period: '1m' };
    const web = { ...app('v2', { listen: '127.0.0.1:3000' }), healthcheck };
    const stdout = expect.stringContaining('listens on 127.0.0.1:3000, but the proxy needs 0.0.0.0:3000');
    expect(await underTraffic(() => deploy({ web }, '20s'))).toMatchObject({ status: 1, stdout, seen: ['v1'] });
  });

  test('that starts slowly on a new port loses no request', async () => {
    const web = app('v2', { startSeconds: 8, listen: 4000, port: 4000 });
    expect(await underTraffic(() => deploy({ web }))).toMatchObject({ status: 0, seen: ['v1', 'v2'], last: 'v2' });
  });

  test('renames a service and is rolled back without a failed request', async () => {
    const site = app('v3', { startSeconds: 4 });
    expect(await underTraffic(() => deploy({ site }))).toMatchObject({ status: 0, seen: ['v2', 'v3'], last: 'v3' });
    expect(await underTraffic(() => ruche('stack rollback shop --yes'))).toMatchObject({
      status: 0,
      seen: ['v3', 'v2'],
      last: 'v2',
    });
  });

  test('gives a path to a new service and takes it back without a failed request', async () => {
    const [web, api] = [app('v4'), app('api', { path: '/api', startSeconds: 4 })];
    expect(await underTraffic(() => deploy({ web, api }), '/api/')).toMatchObject({ status: 0, seen: ['v2', 'api'] });
    expect(await underTraffic(() => deploy({ web }), '/api/')).toMatchObject({ status: 0, seen: ['api', 'v4'] });
  });

  test('says beside the URL why it has no certificate', async () => {
    await ruche('ingress enable --acme-directory https://127.0.0.1:9/directory');
    const { stdout } = await deploy({ web: app('v4', { tls: 'acme' }) });
    expect(stdout).toContain('fail until the certificate is issued');
    expect(stdout).toMatch(/https:\/\/shop\.test {2}certificate (problem|pending): /);
    expect((await deploy({ web: app('v4', { tls: 'internal' }) })).stdout).toMatch(/^ {2}https:\/\/shop\.test$/m);
  });
});

describe('an upgrade from 0.3.0', {
  ...LONG,
  ...withRelease('0.3.0'),
}, () => {
  const name = `routes-old-${process.pid}`;
  const lab = (program: string, line: string) =>
    succeed(process.execPath, [program, 'lab', ...line.split(' '), '--lab', name], { timeoutMs: 180_000 });
  let previous: string;

  beforeAll(async () => {
    previous = await buildPreviousRelease('0.3.0');
    await lab(previous, 'up --managers 1 --workers 1');
    swarm = await LabSwarm.attach(name);
    await importBusybox({ socket: swarm.socketOf('node1') });
    await setHeartbeat(swarm.socketOf('node1'), 'long');
  }, 700_000);
  afterAll(() => lab(BUNDLE, 'down'));

  test('restarts no task and loses no request, even if the service also has a dead route', async () => {
    await ruche('ingress enable', previous);
    const web = app('v1', { 'dead.host': 'dead.test', 'dead.port': 81, 'dead.tls': 'off' });
    expect(await deploy({ web }, '2m', previous)).toMatchObject({ status: 0 });
    await expect.poll(() => visit()).toBe('v1');
    const tasks = await taskIds();
    const upgrade = async () => {
      for (const host of swarm.hosts) await lab(BUNDLE, `restart ${host}`);
      const status = async () => (await ruche('status')).stdout;
      await expect.poll(status, { timeout: 90_000 }).toContain('serves dead.test/: the proxy cannot connect');
      return { tasks: await taskIds() };
    };
    expect(await underTraffic(upgrade)).toMatchObject({ tasks, seen: ['v1'] });
    const moved = app('v2', { listen: 4000, port: 4000, startSeconds: 4 });
    expect(await underTraffic(() => deploy({ web: moved }))).toMatchObject({ status: 0, seen: ['v1', 'v2'] });
  });
});
