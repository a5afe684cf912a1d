import { createWriteStream, existsSync } from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { systemRandom, wallClock } from '../system.ts';
import { backupPort, restoreBackup } from './backup.ts';
import { initAt, joinAs, TestNodes } from './testing/nodes.ts';
import { ownPlace } from './testing/place.ts';

const { signal } = new AbortController();

let nodes: TestNodes;
beforeEach(async () => {
  nodes = await TestNodes.make();
});
afterEach(() => nodes.dispose());

test('a backup takes the place of one manager only by force while another still runs', async () => {
  const place = ownPlace();
  const [first, second] = [await nodes.open('node1'), await nodes.open('node2')];
  await first.init(initAt(place), signal);
  await joinAs('manager', second, first, place.address);
  const file = join(nodes.directory, 'swarm.backup');
  await pipeline(await backupPort(first, wallClock, systemRandom)('sesame', signal), createWriteStream(file));
  await first.stop();
  const restore = (into: string, isForced: boolean) =>
    restoreBackup({
      file,
      passphrase: 'sesame',
      configuration: { stateDirectory: join(nodes.directory, into) },
      place: { advertiseHost: place.host, advertisePort: place.port, listenHost: place.host, listenPort: place.port },
      wall: wallClock,
      random: systemRandom,
      version: '0.1.0',
      isForced,
    });

  await expect(restore('refused', false)).rejects.toMatchObject({ code: 'backup-managers-live' });
  expect(existsSync(join(nodes.directory, 'refused', 'swarm'))).toBe(false);
  expect(await restore('forced', true)).toMatchObject({ nodes: 2 });
  await second.stop();
  expect(await restore('alone', false)).toMatchObject({ nodes: 2 });
});
