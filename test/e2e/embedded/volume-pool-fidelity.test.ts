/** Whatever an application creates in its volume arrives on the standby, or the error names it. It uses two real pools. */
import { mkdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { describe, expect, onTestFinished, test } from 'vitest';
import { systemEnvironment } from '../../../src/daemon/system.ts';
import { execOutput, TOOL_ENVIRONMENT } from '../../../src/os/index.ts';
import { pack, unpack } from '../../../src/volumes/host/archive.ts';
import * as rsync from '../../../src/volumes/host/rsync.ts';
import { SnapshotComparer } from '../../../src/volumes/standby/comparison.ts';
import { requiresBtrfs } from '../../support/backups.ts';
import { SeededRandom } from '../../support/base/seeded-random.ts';
import { createPoolNode } from '../../support/pool-node.ts';
import { DELETE_SOCKETS, DESCRIBE_TREE, randomChanges } from '../../support/random-tree.ts';

const MIB = 1024 ** 2;
const { clock } = systemEnvironment();
const never = new AbortController().signal;
/** To search for more failures, set RUCHE_TREE_SEEDS to a larger number. */
const SEEDS = Array.from({ length: Number(process.env.RUCHE_TREE_SEEDS ?? 3) }, (_, seed) => seed);
const FAILOVERS = 2;
const SYNCS_PER_FAILOVER = 3;
const CHANGES_PER_SYNC = 50;
/**
 * A former primary can reject a stream that clones a range of one of its original files. btrfs-progs 6.2 does not find
 * a parent that it has not received itself, and the kernel refuses if `chattr -C` has given only that file checksums.
 */
const CLONE_ERROR = /did not find source subvol|failed to clone extents/;

/** Creates a volume with a standby. */
async function createVolume() {
  const cleanup = new AsyncDisposableStack();
  onTestFinished(() => cleanup.disposeAsync());
  let [primary, standby] = [await createPoolNode(cleanup), await createPoolNode(cleanup)];
  let live = await primary.pool.createSubvolume();
  await mkdir(join(live, 'data'));
  let count = 0;
  let copyId: string | undefined;
  const runIn = (subvolume: string, script: string) =>
    execOutput('bash', ['-e'], { cwd: join(subvolume, 'data'), env: TOOL_ENVIRONMENT, input: script });
  const copy = () => standby.pathOf(copyId ?? expect.unreachable());
  return {
    run: (script: string) => runIn(live, script),
    describeCopy: () => runIn(copy(), DESCRIBE_TREE),
    /** Runs the comparison that looks for damaged data, and returns the path that it reports. */
    findDifference(): Promise<string | undefined> {
      const original = join(primary.pathOf(copyId ?? expect.unreachable()), 'data');
      const listing = new SnapshotComparer(clock).list(original, never);
      return new SnapshotComparer(clock).findDifference(join(copy(), 'data'), listing, never);
    },
    /** Unpacks an archive of the copy, as the restore of a backup does, and runs a script in the result. */
    async runInRestored(script: string): Promise<string> {
      const restored = await standby.pool.createSubvolume();
      await mkdir(join(restored, 'data'));
      await unpack(join(restored, 'data'), pack(join(copy(), 'data'), never), never);
      return await runIn(restored, script);
    },
    /** Copies the volume with rsync, as a move does, and runs a script in the result. */
    async runInMoved(script: string): Promise<string> {
      const moved = await standby.pool.createSubvolume();
      await mkdir(join(moved, 'data'));
      const toSender = new PassThrough();
      const sent = rsync.send(join(live, 'data'), 'final', toSender, never);
      await pipeline(rsync.receive(join(moved, 'data'), 'final', sent, never), toSender);
      return await runIn(moved, script);
    },
    usedBytesOfCopy: async (name: string) => (await stat(join(copy(), 'data', name))).blocks * 512,
    /** Returns the size of the stream. As in a real sync, a full one follows an error, but only an expected one. */
    async sync(expectedError?: RegExp): Promise<number> {
      const id = `s${++count}`;
      await primary.take(id, live);
      const transfer = async (parentId?: string) => {
        const stream = await primary.send(id, parentId);
        await standby.receive(id, stream, parentId);
        return stream.length;
      };
      const sizeBytes = await transfer(copyId).catch((error: unknown) => {
        if (expectedError === undefined || !expectedError.test(String(error))) throw error;
        return transfer();
      });
      copyId = id;
      return sizeBytes;
    },
    /** Continues on a clone of the copy, and exchanges the roles. */
    async failOver() {
      live = await standby.pool.createSubvolume(copy());
      [primary, standby] = [standby, primary];
    },
  };
}

describe("a standby's copy", requiresBtrfs, () => {
  test.each(SEEDS)('equals a random tree after each sync and each failover, with seed %i', async (seed) => {
    const random = new SeededRandom(seed);
    const volume = await createVolume();
    for (let failover = 0; failover < FAILOVERS; failover++) {
      let original = '';
      for (let sync = 0; sync < SYNCS_PER_FAILOVER; sync++) {
        await volume.run(randomChanges(random, CHANGES_PER_SYNC));
        original = await volume.run(DESCRIBE_TREE);
        await volume.sync(failover > 0 ? CLONE_ERROR : undefined);
        expect(await volume.describeCopy()).toBe(original);
      }
      expect(await volume.findDifference()).toBeUndefined();
      await volume.failOver();
      expect(await volume.run(DESCRIBE_TREE)).toBe(original);
    }
    // A backup has everything but the sockets.
    const withoutSockets = await volume.run(`${DELETE_SOCKETS}\n${DESCRIBE_TREE}`);
    expect(await volume.runInRestored(DESCRIBE_TREE)).toBe(withoutSockets);
  });

  test('a file that has inherited "chattr +c" can be synced, restored and moved', async () => {
    const volume = await createVolume();
    await volume.run('mkdir logs; chattr +c logs; echo line > logs/today');
    await volume.sync();
    expect(await volume.runInRestored('cat logs/today')).toBe('line\n');
    expect(await volume.runInMoved('cat logs/today')).toBe('line\n');
  });

  test('keeps the holes of a sparse file, and their zeros are not sent', async () => {
    const volume = await createVolume();
    await volume.run('echo header > store; truncate -s 300M store; yes | head -c 8M > punched; echo 1 > reserved');
    await volume.sync();
    await volume.run('truncate -s 0 store; truncate -s 400M store; fallocate -p -o 4K -l 7M punched');
    await volume.run('fallocate -l 20M reserved');
    expect(await volume.sync()).toBeLessThan(20_000);
    expect(await volume.describeCopy()).toBe(await volume.run(DESCRIBE_TREE));
    for (const name of ['store', 'punched', 'reserved'])
      expect(await volume.usedBytesOfCopy(name), name).toBeLessThanOrEqual(MIB);
  });

  test('gets a full stream instead of waiting for the zeros of a hole of a terabyte', async () => {
    const volume = await createVolume();
    await volume.run('echo header > image');
    await volume.sync();
    await volume.run('truncate -s 1T image; echo footer >> image');
    expect(await volume.sync(/large holes/)).toBeLessThan(20_000);
    await volume.failOver();
    expect(await volume.run('head -n 1 image; tail -c 7 image; stat -c %s image')).toBe(
      `header\nfooter\n${1024 ** 4 + 7}\n`,
    );
  });

  test.each([
    { limit: 'the receiver', levels: 19, lastName: 160 },
    { limit: 'the kernel', levels: 19, lastName: 255 },
    { limit: 'both', levels: 40, lastName: 1 },
  ])('names a path that is too long for $limit, and continues without it', async ({ levels, lastName }) => {
    const volume = await createVolume();
    await volume.sync();
    const descend = `for i in $(seq ${levels}); do mkdir ${'d'.repeat(205)}; cd d*; done`;
    await volume.run(`mkdir cache; cd cache; ${descend}; touch ${'f'.repeat(lastName)}`);
    await expect(volume.sync()).rejects.toThrow(/^shorten or delete the path "cache\/d+\.\.\."/);
    await volume.run('rm -r cache; echo 1 > file');
    await volume.sync();
    expect(await volume.describeCopy()).toBe(await volume.run(DESCRIBE_TREE));
  });
});
