import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { foreignRoot } from '../../support/ca/fixtures.ts';
import { Daemon } from '../../support/daemon.ts';

let manager: Daemon;
let worker: Daemon;
beforeAll(async () => {
  [manager, worker] = await Promise.all([Daemon.start({ engine: 'embedded' }), Daemon.start({ engine: 'embedded' })]);
  await manager.initSwarm();
  const token = await manager.dockerOk(['swarm', 'join-token', '-q', 'worker']);
  await worker.dockerOk(['swarm', 'join', '--listen-addr', worker.address, '--token', token, manager.address]);
});
afterAll(async () => {
  await worker?.dispose();
  await manager?.dispose();
});

const rotate = (...flags: string[]) => manager.docker(['swarm', 'ca', '--rotate', '--quiet', ...flags]);
const currentRoot = () => manager.dockerOk(['swarm', 'ca']);
const joinToken = () => manager.dockerOk(['swarm', 'join-token', '-q', 'worker']);
const trust = () => manager.dockerOk(['node', 'ls', '--format', '{{.Status}} {{.TLSStatus}}']);

test('the CLI replaces the root, by a new one and by one’s own, and all nodes follow', async () => {
  const [root, token] = [await currentRoot(), await joinToken()];
  const rotated = await rotate();
  expect([rotated.status, rotated.stderr]).toEqual([0, '']);
  expect(await currentRoot()).not.toBe(root);
  expect(await joinToken()).not.toBe(token);
  expect(await trust()).toBe('Ready Ready\nReady Ready');

  const own = await foreignRoot(Date.now());
  const [certificate, key] = [join(manager.directory, 'ca.pem'), join(manager.directory, 'ca.key')];
  await writeFile(certificate, own.certificate);
  await writeFile(key, own.privateKey);
  expect(await rotate('--ca-cert', certificate, '--ca-key', key)).toMatchObject({ status: 0, stderr: '' });
  expect(await currentRoot()).toBe(own.certificate.trim());
  expect(await trust()).toBe('Ready Ready\nReady Ready');
});

test('an authority that keeps its key elsewhere is refused, with what to do instead', async () => {
  const root = await currentRoot();
  const certificate = join(manager.directory, 'ca.pem');
  const external = ['--external-ca', 'protocol=cfssl,url=https://192.0.2.1/sign'];
  const refused = { status: 1, stderr: expect.stringContaining('with --ca-cert and --ca-key') };
  expect(await rotate('--ca-cert', certificate, ...external)).toMatchObject(refused);
  expect(await manager.docker(['swarm', 'update', ...external])).toMatchObject(refused);
  expect(await currentRoot()).toBe(root);
});
