// @slow

import { createWriteStream, existsSync } from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { uniqueListenAddress } from '../../../test/support/node/listen-address.ts';
import { initAt, joinAs, TestNodes } from '../../../test/support/node/nodes.ts';
import { systemRandom, wallClock } from '../../daemon/system.ts';
import { backupPort, readBackup, restoreBackup } from './backup.ts';

const { signal } = new AbortController();

let nodes: TestNodes;
beforeEach(async () => {
  nodes = await TestNodes.create();
});
afterEach(() => nodes.dispose());

function restore(
  file: string,
  passphrase: string,
  listen: ReturnType<typeof uniqueListenAddress>,
  hostname: string,
  isForced: boolean,
) {
  return restoreBackup({
    file,
    passphrase,
    configuration: { stateDirectory: join(nodes.directory, hostname) },
    addresses: {
      advertiseHost: listen.host,
      advertisePort: listen.port,
      listenHost: listen.host,
      listenPort: listen.port,
    },
    wall: wallClock,
    random: systemRandom,
    version: '0.1.0',
    isForced,
  });
}

test('requires force to replace a manager from a backup while another manager is running', async () => {
  const listen = uniqueListenAddress();
  const [first, second] = [await nodes.open('node1'), await nodes.open('node2')];
  await first.init(initAt(listen), signal);
  await joinAs('manager', second, first, listen.address);
  const file = join(nodes.directory, 'swarm.backup');
  await pipeline(await backupPort(first, wallClock, systemRandom)('sesame', signal), createWriteStream(file));
  await first.stop();
  const into = (hostname: string, isForced: boolean) => restore(file, 'sesame', listen, hostname, isForced);

  await expect(into('refused', false)).rejects.toMatchObject({ code: 'backup-managers-live' });
  expect(existsSync(join(nodes.directory, 'refused', 'swarm'))).toBe(false);
  expect(await into('forced', true)).toMatchObject({ nodes: 2 });
  await second.stop();
  expect(await into('alone', false)).toMatchObject({ nodes: 2 });
});

test('restores a backup encrypted with the unlock key at a new address, and a worker rejoins with its node ID', async () => {
  const [before, after] = [initAt(uniqueListenAddress()), uniqueListenAddress()];
  const [first, worker] = [await nodes.open('node1'), await nodes.open('node2')];
  await first.init({ ...before, request: { ...before.request, AutoLockManagers: true } }, signal);
  await joinAs('worker', worker, first, before.request.ListenAddr ?? '');
  const { nodeId } = worker.membership() as { nodeId: string };
  const unlockKey = first.manager()?.view().cluster()?.Internal.UnlockKey ?? expect.unreachable('no key');
  const file = join(nodes.directory, 'swarm.backup');
  await pipeline(await backupPort(first, wallClock, systemRandom)(undefined, signal), createWriteStream(file));
  await first.stop();

  await expect(readBackup(file, 'sesame')).rejects.toThrow();
  await restore(file, unlockKey, after, 'node3', false);
  const restored = await nodes.open('node3');
  await restored.unlock(unlockKey, signal);
  await joinAs('worker', worker, restored, after.address);
  expect(worker.membership()).toMatchObject({ nodeId, remoteManagers: [{ Addr: after.address }] });
  await expect.poll(() => restored.manager()?.view().get('node', nodeId)?.Status.State).toBe('ready');
});
