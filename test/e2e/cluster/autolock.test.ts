import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { importBusybox } from '../../support/busybox.ts';
import { waitFor } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';

const lockedMessage =
  'Swarm is encrypted and needs to be unlocked before it can be used. Please use "docker swarm unlock" to unlock it.';

let daemon: Daemon;
beforeAll(async () => {
  daemon = await Daemon.start({ engine: 'embedded' });
  await importBusybox(daemon);
});
afterAll(() => daemon.dispose());

async function restart(): Promise<void> {
  await daemon.stop();
  await daemon.launch();
}

async function bytesOnDisk(): Promise<string> {
  const state = join(daemon.directory, 'state', 'swarm');
  const files = (await readdir(state, { recursive: true, withFileTypes: true })).filter((entry) => entry.isFile());
  const texts = await Promise.all(files.map(({ parentPath, name }) => readFile(join(parentPath, name), 'latin1')));
  return texts.join('\n');
}

test('a locked manager requires its key after a restart and then resumes with its previous state', async () => {
  await daemon.initSwarm();
  await daemon.dockerOk(['service', 'create', '-q', '--name', 'web', 'busybox', 'sleep', '86400']);
  const container = await daemon.dockerOk(['ps', '-q']);
  expect(await daemon.dockerOk(['swarm', 'update', '--autolock'])).toContain('docker swarm unlock');
  const oldKey = await daemon.dockerOk(['swarm', 'unlock-key', '-q']);
  await daemon.dockerOk(['swarm', 'unlock-key', '--rotate', '-q']);
  const unlockKey = await daemon.dockerOk(['swarm', 'unlock-key', '-q']);
  await restart();

  const state = ['info', '--format', '{{.Swarm.LocalNodeState}}'];
  expect(await daemon.dockerOk(state)).toBe('locked');
  for (const args of [
    ['node', 'ls'],
    ['service', 'ls'],
    ['swarm', 'unlock-key'],
    ['swarm', 'join-token', 'worker'],
  ]) {
    const { status, stderr } = await daemon.docker(args);
    expect([args, status, stderr.trim()]).toEqual([args, 1, expect.stringContaining(lockedMessage)]);
  }
  expect((await daemon.get('/nodes')).status).toBe(503);
  expect((await daemon.docker(['swarm', 'leave'])).stderr).toContain('Swarm is encrypted and locked');
  const wrong = await daemon.docker(['swarm', 'unlock'], { input: `${oldKey}\n` });
  expect([wrong.status, wrong.stderr]).toEqual([1, expect.stringContaining('invalid key provided')]);
  expect((await daemon.call('POST', '/swarm/unlock', { UnlockKey: oldKey })).status).toBe(401);

  await daemon.dockerOk(['swarm', 'unlock'], { input: `${unlockKey}\n` });
  expect(await daemon.dockerOk(state)).toBe('active');
  await waitFor('the service is running', async () =>
    (await daemon.dockerOk(['service', 'ls', '--format', '{{.Replicas}}'])).startsWith('1/1'),
  );
  expect(await daemon.dockerOk(['ps', '-q'])).toBe(container);
  const written = `${daemon.output}${await bytesOnDisk()}`;
  expect([oldKey, unlockKey, 'PRIVATE KEY'].filter((secret) => written.includes(secret))).toEqual([]);

  await daemon.dockerOk(['swarm', 'update', '--autolock=false']);
  await restart();
  expect(await daemon.dockerOk(state)).toBe('active');
});
