// Releases of routed services under traffic. The tests share one cluster and build on each other.
// The services keep the default monitor period, restart delay and grace period, which other files shorten.

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { labHostAddress } from '../../../src/lab/index.ts';
import { SeededRandom } from '../../support/base/seeded-random.ts';
import { run, succeed } from '../../support/command.ts';
import { send, type Target } from '../../support/ingress/client.ts';
import {
  appAt,
  type Containers,
  composeServices,
  editProject,
  initialProject,
  isBroken,
  URLS,
  warnsAbout,
} from '../../support/ingress/random-releases.ts';
import { routeLabels } from '../../support/ingress/records.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { soakOnly } from '../../support/skip.ts';
import { TEST_TIMEOUT_MS } from '../../support/timing.ts';

const BUNDLE = 'dist/ruche.mjs';
const LONG = { timeout: TEST_TIMEOUT_MS };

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

const containers: Containers = {
  app({ key, version, port, startsLate, defect }) {
    const listen = defect === 'closed-port' ? 9 : port;
    const { command, ...rest } = app(`${key}-${version}`, { listen, startSeconds: startsLate ? 4 : 0 });
    const prelude = defect === 'never-ready' ? '' : 'mkdir -p /www; touch /www/ready;';
    return { ...rest, command: ['sh', '-c', defect === 'crash' ? 'exit 1' : `${prelude} ${command.at(-1)}`] };
  },
  job: (fails) => ({ image: 'busybox', init: true, command: ['sh', '-c', fails ? 'sleep 8; exit 1' : 'true'] }),
};

async function deploy(services: object, timeout = '2m', program = BUNDLE) {
  const file = join(directory, 'compose.yaml');
  await writeFile(file, JSON.stringify({ services, networks: { other: {} } }));
  return ruche(`deploy --name shop --yes --pull never --timeout ${timeout} -f ${file}`, program);
}

/** Returns the version that responds through the last node, or else the status or the error. */
function visit(path = '/', options: Partial<Target> = {}): Promise<string> {
  const host = labHostAddress(swarm.lab, { name: swarm.hosts.at(-1) ?? '' });
  return send({ name: 'shop.test', host, port: 80, path, ...options }).then(
    ({ status, echo }) => echo?.name ?? String(status),
    String,
  );
}

/** Requests a path during an action. `seen` has the distinct responses, and `last` the one right after the action. */
async function underTraffic<Result extends object>(
  action: () => Promise<Result>,
  path = '/',
  get: (path: string) => Promise<string> = visit,
) {
  const seen = new Set<string>();
  let isDone = false;
  const visitor = async () => {
    while (!isDone) {
      seen.add(await get(path));
      await delay(30);
    }
  };
  const finish = () => {
    isDone = true;
  };
  const [result] = await Promise.all([action().finally(finish), visitor()]);
  const last = await get(path);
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

  test('with the protocol h2c for an HTTP/1.1 server is rolled back', async () => {
    const web = app('v1', { listen: '0.0.0.0:3000', protocol: 'h2c' });
    const stdout = expect.stringContaining('port 3000 does not respond with HTTP/2');
    expect(await deploy({ web })).toMatchObject({ status: 1, stdout });
    expect(await visit()).toBe('v1');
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

  test('that changes the mode lets requests wait, and so does its rollback', async () => {
    expect(await deploy({ web: app('replicated') })).toMatchObject({ status: 0 });
    const { deploy: settings, ...rest } = app('global', { startSeconds: 2 });
    const web = { ...rest, deploy: { ...settings, mode: 'global' } };
    expect(await underTraffic(() => deploy({ web }))).toMatchObject({ status: 0, seen: ['replicated', 'global'] });
    const rollback = await underTraffic(() => ruche('stack rollback shop --yes'));
    expect(rollback).toMatchObject({ status: 0, seen: ['global', 'replicated'] });
  });

  test('lets a request of 45 seconds finish, although the server exits on the stop signal', async () => {
    const web = (version: string) => ({ ...app(version, { timeout: '3m' }), stop_grace_period: '3m' });
    expect(await deploy({ web: web('v5') })).toMatchObject({ status: 0 });
    const [old] = await taskIds();
    const script = String.raw`#!/bin/sh\ntouch /www/started; while [ ! -e /done ]; do sleep 1; done; echo; cat /www/index.html`;
    const container = (await docker(`inspect --format {{.Status.ContainerStatus.ContainerID}} ${old}`)).trim();
    const exec = (command: string) => succeed('docker', ['exec', container, 'sh', '-c', command], options());
    await exec(`mkdir /www/cgi-bin; cd /www/cgi-bin; printf '${script}' > report; chmod +x report`);
    const report = visit('/cgi-bin/report', { method: 'POST', signal: AbortSignal.timeout(LONG.timeout) });
    await expect.poll(() => visit('/started')).toBe('200');
    const release = deploy({ web: web('v6') });
    await expect.poll(() => visit()).toBe('v6');
    // This outlasts the timeouts of an ordinary drain.
    await delay(45_000);
    await exec('touch /done');
    expect([await report, (await release).status]).toEqual(['v5', 0]);
    await expect.poll(() => docker(`inspect --format {{.Status.State}} ${old}`)).toContain('shutdown');
  });

  test('shows the last result of a health check that it waits for', soakOnly, async () => {
    const healthcheck = { test: 'echo no database; exit 1', interval: '1s', start_interval: '1s', start_period: '5m' };
    const { stdout } = await deploy({ web: { ...app('v7'), healthcheck } }, '55s');
    expect(stdout).toMatch(
      /shop_web +updating .*the health check failed while the container was starting.*no database/,
    );
  });

  test('warns about a change of networks, and renames a service with a published port', async () => {
    const db = { ...app('db'), deploy: {} };
    const ports = ['0.0.0.0:8081:3000'];
    expect(await deploy({ db, web: { ...app('v8'), ports } })).toMatchObject({ status: 0 });
    const networks = ['other'];
    const result = await underTraffic(() =>
      deploy({ db: { ...db, networks }, site: { ...app('v9'), ports, networks } }),
    );
    expect(result).toMatchObject({ status: 0, seen: ['v8', 'v9'] });
    expect(result.stdout).toContain('shop_db: it leaves the network shop_default, so the running tasks of shop_web');
    expect(await visit('/', { port: 8081 })).toBe('v9');
  });

  test('of one service builds only the image of that service', async () => {
    const built = (host: string, version: string) => ({
      ...app('unused', { host }),
      image: undefined,
      build: { dockerfile_inline: `FROM busybox\nENV PAGE='{"name":"${version}"}'` },
      command: ['sh', '-c', 'echo $$PAGE > index.html; exec httpd -f -p 3000'],
    });
    const release = async (version: number, selection: string) => {
      const services = { web: built('shop.test', `web${version}`), api: built('api.test', `api${version}`) };
      const file = join(directory, 'compose.yaml');
      await writeFile(file, JSON.stringify({ services }));
      return ruche(`deploy --name shop --yes --builder cluster -f ${file} ${selection}`.trim());
    };
    expect(await release(1, '')).toMatchObject({ status: 0 });
    const { status, stderr } = await release(2, 'web');
    expect([status, stderr.match(/(?<=[Tt]he image of )\w+/g)]).toEqual([0, ['web']]);
    expect([await visit(), await visit('/', { name: 'api.test' })]).toEqual(['web2', 'api1']);
    expect(await deploy({ web: app('v4') })).toMatchObject({ status: 0 });
  });

  test('says beside the URL why it has no certificate', async () => {
    await ruche('ingress enable --acme-directory https://127.0.0.1:9/directory');
    const { stdout } = await deploy({ web: app('v4', { tls: 'acme' }) });
    expect(stdout).toContain('fail until the certificate is issued');
    expect(stdout).toMatch(/https:\/\/shop\.test {2}certificate (problem|pending): /);
    expect((await deploy({ web: app('v4', { tls: 'internal' }) })).stdout).toMatch(/^ {2}https:\/\/shop\.test$/m);
  });

  test('with random edits fails no request without a warning, and ends with the routes of its file', {
    ...soakOnly,
    timeout: 900_000,
  }, async () => {
    const random = new SeededRandom(Number(process.env.SEED ?? 1));
    const get = (url: string) => visit(url.endsWith('api') ? '/api/' : '/', { name: url.split('/')[0] ?? '' });
    let current = initialProject();
    expect(await deploy(composeServices(current, containers))).toMatchObject({ status: 0 });
    for (let version = 1; version <= 4; version++) {
      const next = editProject(current, version, random);
      const release = deploy(composeServices(next, containers), isBroken(next) ? '30s' : '2m');
      const served = URLS.filter((url) => appAt(current, url) !== undefined);
      const visitors = served.map(async (url) => ({ url, ...(await underTraffic(() => release, url, get)) }));
      for (const { url, seen, status, stdout, stderr } of await Promise.all(visitors)) {
        const context = `${url} ${JSON.stringify({ current, next })}\n${stdout}${stderr}`;
        expect(status, context).toBe(isBroken(next) ? 1 : 0);
        const failures = seen.filter((response) => !/^\w-\d$/.test(response));
        if (!warnsAbout(stdout, url, current, next)) expect(failures, context).toEqual([]);
      }
      if (!isBroken(next)) current = next;
      const expected = URLS.map((url) => appAt(current, url)).map((each) =>
        each ? `${each.key}-${each.version}` : '404',
      );
      expect(await Promise.all(URLS.map(get))).toEqual(expected);
    }
  });
});
