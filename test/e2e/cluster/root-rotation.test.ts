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
const tlsStatuses = () => manager.dockerOk(['node', 'ls', '--format', '{{.Status}} {{.TLSStatus}}']);

test('rotates to a generated root CA and then to a custom one, and all nodes follow', async () => {
  const [root, token] = [await currentRoot(), await joinToken()];
  const rotated = await rotate();
  expect([rotated.status, rotated.stderr]).toEqual([0, '']);
  expect(await currentRoot()).not.toBe(root);
  expect(await joinToken()).not.toBe(token);
  expect(await tlsStatuses()).toBe('Ready Ready\nReady Ready');

  const customRoot = await foreignRoot(Date.now());
  const [certificate, key] = [join(manager.directory, 'ca.pem'), join(manager.directory, 'ca.key')];
  await writeFile(certificate, customRoot.certificate);
  await writeFile(key, customRoot.privateKey);
  expect(await rotate('--ca-cert', certificate, '--ca-key', key)).toMatchObject({ status: 0, stderr: '' });
  expect(await currentRoot()).toBe(customRoot.certificate.trim());
  expect(await tlsStatuses()).toBe('Ready Ready\nReady Ready');
});
