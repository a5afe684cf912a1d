import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Cluster } from '../../support/cluster.ts';
import { run, waitFor } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';

let cluster: Cluster;
/** The daemon that replaces the manager. */
let restored: Daemon | undefined;
let directory: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-'));
  cluster = await Cluster.start({ workers: 1 });
});
afterAll(async () => {
  await cluster?.dispose();
  await restored?.dispose();
  await rm(directory, { recursive: true, force: true });
});

const ruche = (...args: string[]) => run(process.execPath, ['dist/ruche.mjs', ...args], { input: 'open sesame\n' });

test('restores a swarm from a backup on a new host, and its workers reconnect', async () => {
  const { manager, workers } = cluster;
  const constraint = ['--constraint', 'node.hostname==node2'];
  await cluster.docker('service', 'create', '-q', '--name', 'web', ...constraint, 'busybox', 'sleep', '86400');
  const file = join(directory, 'swarm.backup');
  const socket = ['--socket', manager.socket];
  expect((await ruche('backup', 'now', '--output', file, ...socket)).stderr).toContain('--passphrase-file');
  const key = ['--passphrase-file', '-'];
  expect(await ruche('backup', 'now', '--output', file, ...socket, ...key)).toMatchObject({ status: 0, stderr: '' });
  expect((await ruche('backup', 'now', '--output', file, ...socket, ...key)).stderr).toContain('already exists');
  expect((await ruche('backup', 'verify', file, ...key)).stdout).toContain('2 nodes, 1 services');
  await cluster.docker('service', 'create', '-q', '--detach', '--name', 'later', '--replicas', '0', 'busybox');

  const running = () => workers[0]?.dockerOk(['ps', '-q', '--filter', 'label=com.docker.swarm.service.name=web']);
  const container = await running();
  await manager.stop();
  const address = ['--advertise-addr', manager.address, '--listen-addr', manager.address];
  const restore = ['cluster', 'restore', '--offline', file, '--state', join(directory, 'state'), ...address, ...key];
  expect(await ruche(...restore)).toMatchObject({ status: 0, stderr: expect.stringContaining('did not encrypt') });
  expect((await ruche(...restore)).stderr).toContain('already part of a swarm');
  restored = await Daemon.start({ engine: 'embedded', directory, configuration: { hostname: 'node9' } });

  const nodes = ['node', 'ls', '--format', '{{.Hostname}} {{.Status}} {{.ManagerStatus}}'];
  await waitFor('the worker has reconnected', async () => {
    const lines = (await restored?.dockerOk(nodes))?.split('\n').map((line) => line.trim());
    return lines?.sort().join() === 'node2 Ready,node9 Ready Leader';
  });
  expect(await restored.dockerOk(['service', 'ls', '--format', '{{.Name}} {{.Replicas}}'])).toBe('web 1/1');
  expect(await running()).toBe(container);
});
