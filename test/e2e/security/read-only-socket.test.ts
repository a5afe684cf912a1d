// The read-only socket and the audit log on a real cluster. The worker node4 has the embedded engine at first.

import { globSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { labHostAddress } from '../../../src/lab/index.ts';
import { apiCall } from '../../support/api-call.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { installFromConda, requiresMicromamba } from '../../support/conda.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';

const CREATE = 'service create -qd --no-resolve-image --stop-signal KILL';
const VIEWER = '-l ruche.api.role=viewer --constraint node.role==worker';

let swarm: LabSwarm;
const dockerAt = (socket: string, line: string) => succeed('docker', ['-H', `unix://${socket}`, ...line.split(' ')]);
const docker = (line: string, host = 'node1') => dockerAt(swarm.socketOf(host), line);
const audit = (line: string, host = 'node1') =>
  run(process.execPath, ['dist/ruche.mjs', 'audit', '--socket', swarm.socketOf(host), ...line.split(' ')]);
const bind = (source: string, target = source) => `--mount type=bind,ro,src=${source},dst=${target}`;

/** Waits until a task runs and has a socket that responds to `GET /secrets` with `status`. Returns the socket's path. */
function socketOf(task: string, status: number, path = '/var/run/docker.sock'): Promise<string> {
  return waitFor(`${path} of ${task} responds with ${status}`, async () => {
    const { body } = await apiCall(swarm.socketOf('node1'), 'GET', `/containers/${task}/json`);
    const socket = `/proc/${(body as { State?: { Pid: number } }).State?.Pid}/root${path}`;
    return (await apiCall(socket, 'GET', '/secrets').catch(() => undefined))?.status === status && socket;
  });
}

beforeAll(async () => {
  swarm = await LabSwarm.up('read-only', { managers: 3, workers: 1, heartbeat: 'long' });
});
afterAll(() => swarm?.down());

test('the label replaces a mounted socket, and a rollback restores it', async () => {
  await docker(
    `${CREATE} --name tool --constraint node.hostname==node2 ${bind('/var/run/docker.sock', '/s')} busybox sleep 999`,
  );
  await dockerAt(await socketOf('tool.1', 200, '/s'), 'volume create by-tool');
  await docker('service update -qd --label-add ruche.api.role=viewer tool');
  expect(await dockerAt(await socketOf('tool.1', 403, '/s'), 'service ls --format {{.Name}}')).toBe('tool');
  await docker('service rollback -qd tool');
  await socketOf('tool.1', 200, '/s');
});

test('ruche audit merges the managers, and attributes a mounted socket', async () => {
  await docker('exec tool.1 echo confidential', 'node3');
  const { stdout, status } = await audit('--since 1d');
  expect(status).toBe(0);
  expect(stdout).toMatch(
    /node1 +\(socket\) +- +service.create +tool +success.*node2 +\(mounted-socket\) +- +volume.create +by-tool.*node3 .*program=echo/s,
  );
  expect(stdout).not.toContain('confidential');
  expect(await readFile(swarm.logOf('node2'), 'utf8')).toContain('"Via":"mounted-socket"');
});

test('a worker without such a task cannot read the cluster', async () => {
  const [listener = ''] = globSync(join(swarm.socketOf('node4'), '../run/*-viewer.sock'));
  await expect(dockerAt(listener, 'service ls')).rejects.toThrow(
    'the node has no task of a service with ruche.api.role',
  );
});

test('Traefik discovers services from a worker, as an unprivileged user', requiresMicromamba, async () => {
  const traefik = join(await installFromConda('traefik=3'), 'bin/traefik');
  await docker('network create -d overlay web');
  const mounts = [bind(traefik, '/traefik'), bind('/lib'), bind('/lib64')].join(' ');
  const flags =
    '--entrypoints.web.address=:8000 --providers.swarm.exposedByDefault=false --providers.swarm.refreshSeconds=1 --global.checkNewVersion=false';
  await docker(
    `${CREATE} ${VIEWER} --name traefik --network web -u 65534 -p 8000:8000 ${mounts} busybox /traefik ${flags}`,
  );
  const labels =
    '-l traefik.enable=true -l traefik.http.routers.site.rule=Path(`/hostname`) -l traefik.http.services.site.loadbalancer.server.port=80';
  await docker(`${CREATE} --name site --network web --hostname first ${labels} busybox httpd -f -h /etc`);
  const url = `http://${labHostAddress(swarm.lab, { name: 'node4' })}:8000/hostname`;
  const page = async () => (await fetch(url, { signal: AbortSignal.timeout(3_000) })).text();
  await expect.poll(page, { interval: 500 }).toBe('first\n');
  await docker('service update -qd --hostname second site');
  await expect.poll(page, { interval: 500 }).toBe('second\n');
  expect((await audit('--node node4 --result denied --json')).stdout).toBe('');
  await docker('service rm traefik site');
});

test("a worker's socket survives the loss of each daemon", async () => {
  await docker(`${CREATE} ${VIEWER} --name reader busybox sleep 999`);
  const socket = await socketOf('reader.1', 403);
  const types = await dockerAt(socket, 'events --since 1h --until 0s --format {{.Type}}');
  expect(types).toContain('service');
  expect(types).not.toMatch(/container|volume|image/);
  const expectServed = () => expect.poll(() => dockerAt(socket, 'service ls'), { interval: 500 }).toContain('reader');
  for (const host of swarm.hosts) {
    await swarm.kill(host);
    if (host !== 'node4') await expectServed();
    if (host === 'node2')
      expect(await audit('--object reader')).toEqual({
        status: 2,
        stdout: expect.stringContaining('service.create'),
        stderr: expect.stringContaining('the records of node2 are missing'),
      });
    await swarm.start(host);
    await swarm.waitUntilRejoined(host);
  }
  await expectServed();
  expect((await audit('--node node4')).stdout).toMatch(/\(read-only-socket\) +- +secret.list +- +denied/);
  await docker('service rm reader');
});

test('works on a worker with a Docker Engine', requiresDockerd, async () => {
  await swarm.switchToDockerEngine('node4');
  await docker(`${CREATE} ${VIEWER} --name other ${bind('/var/run/docker.sock')} busybox sleep 999`);
  expect(await dockerAt(await socketOf('other.1', 403), 'node ls')).toContain('node3');
});
