// The tests share one cluster and build on each other. node1 has the embedded engine, and node2 has Docker Engine.
import { resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { labHostAddress } from '../../../src/lab/index.ts';
import { importImages } from '../../support/busybox.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { startLoad, statusOf, type Target } from '../../support/ingress/client.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';

const APP = resolve('test/support/probed-app.ts');
/** The mounts bring Node.js and its libraries, but no shell. */
const MOUNTS = ['/usr/lib', '/lib', '/lib64', process.execPath, APP];
const POLL = { interval: 500 };
const PROBES = {
  readiness: 'http://:3000/ready',
  'readiness.interval': '200ms',
  'readiness.timeout': '20s',
  liveness: 'http://:3000/live',
  'liveness.interval': '200ms',
  'liveness.timeout': '20s',
};

let swarm: LabSwarm;
const words = (line: string) => line.split(' ');
const tryDocker = (line: string) => run('docker', ['-H', `unix://${swarm.socketOf('node1')}`, ...words(line)]);
const dockerOn = (node: string, ...args: string[]) =>
  succeed('docker', ['-H', `unix://${swarm.socketOf(node)}`, ...args]);
const docker = (line: string) => dockerOn('node1', ...words(line));
const ruche = (line: string) =>
  run(process.execPath, ['dist/ruche.mjs', ...words(line), '--socket', swarm.socketOf('node1')]);
const tasksOf = (service: string) =>
  docker(`service ps --no-trunc ${service} --format {{.Node}}|{{.CurrentState}}|{{.Error}}`);
const inClient = (script: string) => dockerOn('node1', 'exec', 'client', 'sh', '-c', script);

function create(name: string, flags: string, probes: object, host = '0.0.0.0'): Promise<string> {
  const labels = Object.entries(probes).map(([label, value]) => `--container-label=ruche.probe.${label}=${value}`);
  const mounts = MOUNTS.map((path) => `--mount=type=bind,ro,src=${path},dst=${path}`);
  const command = ['empty', process.execPath, APP, 3000, host];
  return docker(
    [`service create -qd --no-resolve-image --name ${name}`, flags, ...labels, ...mounts, ...command].join(' '),
  );
}

async function addressOn(node: string): Promise<string> {
  const id = await dockerOn(node, 'ps', '-q', '--filter', 'label=com.docker.swarm.service.name=web');
  return dockerOn(node, 'inspect', id, '--format', '{{.NetworkSettings.Networks.front.IPAddress}}');
}

const setStatuses = (address: string, query: string) => inClient(`wget -qO- 'http://${address}:3000/set?${query}'`);

beforeAll(async () => {
  swarm = await LabSwarm.up(`probes-${process.pid}`, { managers: 1, workers: 1, heartbeat: 'long' });
  await swarm.switchToDockerEngine('node2');
  const archive = await succeed('tar', words('-cf - -T /dev/null'));
  for (const node of swarm.hosts)
    await succeed('docker', ['-H', `unix://${swarm.socketOf(node)}`, 'import', '-', 'empty'], { input: archive });
  await importImages({ socket: swarm.socketOf('node2') }, { busybox: [] });
  await docker('network create -d overlay --attachable front');
  await docker('run -d --init --name client --network front busybox sleep 9999');
  expect(await ruche('ingress enable')).toMatchObject({ status: 0, stderr: '' });
  const route = '-l ruche.http.host=shop.test -l ruche.http.port=3000 -l ruche.http.tls=off';
  const flags = `--mode global --network front -p 8080:3000 --hostname {{.Node.Hostname}} --restart-delay 0s ${route}`;
  await create('web', flags, PROBES);
  await waitFor(
    'both tasks are ready',
    async () => (await docker('service ls --format {{.Replicas}}')) === '2/2',
    120_000,
  );
});
afterAll(() => swarm?.down());

describe('probes', () => {
  test.each([
    ['node1', 'node2'],
    ['node2', 'node1'],
  ])('under load, an unready task on %s gets no new connection, and returns', async (node, other) => {
    const entries = (port: number): Target[] =>
      swarm.hosts.map((name) => ({
        name: 'shop.test',
        host: labHostAddress(swarm.lab, { name }),
        port,
      }));
    for (const target of [...entries(80), ...entries(8080)]) await expect.poll(() => statusOf(target), POLL).toBe(200);
    const address = await addressOn(node);
    const load = startLoad([...entries(80), ...entries(8080)], 20);
    /** Returns the tasks that new connections reach by each way. The proxy also balances the requests of old ones. */
    const reached = async () => {
      const loads = [startLoad(entries(80), 20), startLoad(entries(8080), 20)];
      const vip = await inClient('for i in 1 2 3 4 5 6 7 8; do wget -qO- web:3000; done');
      const dns = await inClient('nslookup -type=a tasks.web');
      while (loads.some(({ result }) => result.requests < 24)) await delay(50);
      const [proxy, mesh] = await Promise.all(loads.map(async ({ stop }) => [...(await stop()).servers].sort()));
      return {
        proxy,
        mesh,
        vip: [...new Set(vip.match(/node\d/g))].sort(),
        isInDns: words(dns.replaceAll('\n', ' ')).includes(address),
      };
    };
    const both = { proxy: swarm.hosts, mesh: swarm.hosts, vip: swarm.hosts, isInDns: true };
    const onlyOther = { proxy: [other], mesh: [other], vip: [other], isInDns: false };
    try {
      await expect.poll(reached, POLL).toEqual(both);
      await setStatuses(address, 'ready=503');
      await expect
        .poll(() => tasksOf('web'), POLL)
        .toMatch(new RegExp(`${node}\\|Running.*not ready: HTTP status 503`));
      await expect.poll(reached, POLL).toEqual(onlyOther);
      expect(await ruche('status')).toMatchObject({
        status: 2,
        stdout: expect.stringMatching(/web +1\/2 +not ready: HTTP status 503/),
      });
      expect((await ruche('explain web')).stdout).toMatch(
        /1 not ready.*1 task: readiness probe failing: HTTP status 503/s,
      );
      expect(await reached()).toEqual(onlyOther);
      await setStatuses(address, 'ready=200');
      await expect.poll(reached, POLL).toEqual(both);
    } finally {
      await load.stop();
    }
    expect(load.result.failures).toEqual([]);
    expect((await tasksOf('web')).split('\n')).toHaveLength(2);
    expect((await ruche('status')).status).toBe(0);
  });

  test('changes of readiness are events', async () => {
    const events = await docker(
      `events --since 1 --until ${Date.now() / 1000} --filter type=task --format {{.Action}}`,
    );
    expect(events.match(/readiness_\w+/g)?.join()).toBe(Array(2).fill('readiness_lost,readiness_regained').join());
  });

  test.each(['node1', 'node2'])('a task on %s that fails its liveness probe is replaced', async (node) => {
    await setStatuses(await addressOn(node), 'live=500');
    const failed = new RegExp(`${node}\\|Failed.*the liveness probe failed: HTTP status 500`);
    await expect.poll(() => tasksOf('web'), POLL).toMatch(failed);
    await expect.poll(() => docker('service ls --format {{.Replicas}}'), POLL).toBe('2/2');
  });

  test('an update whose task never becomes ready is rolled back, and the old tasks keep running', async () => {
    const running = () => docker('service ps -q web --filter desired-state=running');
    const before = await running();
    const policy = '--update-order start-first --update-failure-action rollback';
    await docker(
      `service update -qd ${policy} --container-label-add ruche.probe.readiness.start-period=15s --env-add READY=500 web`,
    );
    await expect
      .poll(() => docker('service inspect web --format {{.UpdateStatus.State}}'), POLL)
      .toBe('rollback_completed');
    expect(await running()).toBe(before);
    expect(await tasksOf('web')).toContain('not ready: ');
    await docker('service rm web');
  });

  test('tasks on the default network are probed, and a server on localhost is not ready', async () => {
    await create('plain', '--mode global', { readiness: 'tcp://:3000' });
    await create('local', '--mode global', { readiness: 'tcp://:3000' }, '127.0.0.1');
    await expect.poll(() => tasksOf('plain'), POLL).toMatch(/Running.*\n.*Running/);
    await expect
      .poll(() => tasksOf('local'), POLL)
      .toMatch(/(Starting.*not ready: connection refused on port 3000.*){2}/s);
    await docker('service rm plain local');
  });

  test('ruche exec reaches a task that has never been ready', async () => {
    const probe = '--container-label ruche.probe.readiness=tcp://:80';
    await docker(`service create -qd --no-resolve-image --name stuck --init ${probe} busybox sleep 9999`);
    await expect.poll(() => tasksOf('stuck'), POLL).toMatch(/Starting.*not ready: connection refused/);
    for (const target of ['stuck', await docker('service ps -q stuck')]) {
      const args = ['dist/ruche.mjs', 'exec', '--socket', swarm.socketOf('node1'), target, 'echo', 'inside'];
      expect(await succeed(process.execPath, args)).toBe('inside');
    }
    await docker('service rm stuck');
  });

  test('a probe cannot reach the node through the host network', async () => {
    const flags = '--network host --container-label ruche.probe.readiness=tcp://:2377';
    const { stderr } = await tryDocker(`service create -d --no-resolve-image ${flags} busybox`);
    expect(stderr).toContain('could reach any process of the node');
  });

  test('a probe does not follow a task into another network namespace', async () => {
    const flags =
      '--mode global --cap-add SYS_ADMIN --cap-add NET_ADMIN --container-label ruche.probe.readiness=tcp://:80';
    const command = ['unshare', '-n', 'sh', '-c', 'ip link set lo up && echo moved && exec httpd -f'];
    await dockerOn(
      'node1',
      ...words(`service create -qd --no-resolve-image --name moved ${flags} busybox`),
      ...command,
    );
    await expect.poll(() => docker('service logs --raw moved'), POLL).toBe('moved\nmoved');
    await expect
      .poll(() => tasksOf('moved'), POLL)
      .toMatch(/(Starting.*not ready: connection refused on port 80.*){2}/s);
    await docker('service rm moved');
  });
});
