/** The comparison of a standby's copy with the original, on two real pools without daemons. */
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { runTool } from '../../../src/volumes/pool/btrfs.ts';
import { requiresBtrfs } from '../../support/backups.ts';
import { corruptOnDisk } from '../../support/corruption.ts';
import { createPoolNode } from '../../support/pool-node.ts';

const [FIRST, SECOND, THIRD] = ['s1', 's2', 's3'];

/** Creates a volume with the files that a script writes, and its first copy. */
async function createCopy(script: string) {
  const cleanup = new AsyncDisposableStack();
  onTestFinished(() => cleanup.disposeAsync());
  const [primary, standby] = [await createPoolNode(cleanup), await createPoolNode(cleanup)];
  const live = await primary.pool.createSubvolume();
  await mkdir(join(live, 'data'));
  await runTool('bash', ['-ec', `cd ${live}/data; ${script}`]);
  await primary.take(FIRST, live);
  await standby.receive(FIRST, await primary.send(FIRST));
  await standby.commit(FIRST, 0);
  return { primary, standby, live };
}

describe("the comparison of a standby's copy", requiresBtrfs, () => {
  test.each(['primary', 'standby'] as const)('finds data that the disk of the %s has changed', async (side) => {
    const nodes = await createCopy('echo 1 > small; mkdir db; yes | head -c 3M > db/tablé');
    const { primary, standby } = nodes;
    expect(await standby.compare(FIRST, await primary.listChecksums(FIRST))).toBeUndefined();
    const file = join(nodes[side].pathOf(FIRST), 'data/db/tablé');
    // The page cache then has the intact data.
    await runTool('cksum', [file]);
    await corruptOnDisk(nodes[side].stateDirectory, file, 'n');
    expect(await standby.compare(FIRST, await primary.listChecksums(FIRST))).toMatchObject({ file: '"db/tabl?"' });
  });

  test('skips a hole of a terabyte, and compares the data behind it', async () => {
    const { primary, standby } = await createCopy(
      'truncate -s 1T image; yes | head -c 8K >> image; truncate -s 2T image',
    );
    const listing = await primary.listChecksums(FIRST);
    expect(listing.toString().trim().split('\n').length).toBeLessThan(5);
    expect(await standby.compare(FIRST, listing)).toBeUndefined();
    await corruptOnDisk(standby.stateDirectory, join(standby.pathOf(FIRST), 'data/image'), 'n');
    expect(await standby.compare(FIRST, listing)).toMatchObject({ file: '"image"' });
  });

  test('reads the longest path that a sync accepts', async () => {
    const descend = `for i in $(seq 19); do mkdir ${'d'.repeat(205)}; cd d*; done`;
    const { primary, standby } = await createCopy(`${descend}; echo 1 > ${'f'.repeat(70)}`);
    const listing = await primary.listChecksums(FIRST);
    expect(listing.length).toBeGreaterThan(3_980);
    expect(await standby.compare(FIRST, listing)).toBeUndefined();
  });

  test('replaces a copy that has inherited the damage with a full stream, and keeps it in the trash', async () => {
    const { primary, standby, live } = await createCopy('yes | head -c 1M > table');
    await corruptOnDisk(standby.stateDirectory, join(standby.pathOf(FIRST), 'data/table'), 'n');
    await writeFile(join(live, 'data/note'), 'newer');
    await primary.take(SECOND, live);
    await standby.receive(SECOND, await primary.send(SECOND, FIRST), FIRST);
    await standby.commit(SECOND, 1);

    const { snapshotId = '' } = (await standby.compare(FIRST, await primary.listChecksums(FIRST))) ?? {};
    // A failover can still use the copy.
    expect(await standby.describe()).toMatchObject({ entries: [{ snapshotId: SECOND }], snapshotIds: [] });
    await primary.take(THIRD, live);
    await expect(standby.receive(THIRD, await primary.send(THIRD, SECOND), SECOND)).rejects.toThrow('differs');
    await standby.receive(THIRD, await primary.send(THIRD));
    await standby.commit(THIRD, 2);
    await standby.pool.maintain();

    const kept = standby.pool.snapshots.list().map(({ id, trashedAt }) => [id, trashedAt !== undefined]);
    expect(Object.fromEntries(kept)).toEqual({ [snapshotId]: true, [THIRD]: false });
    expect(await readFile(join(standby.pathOf(snapshotId), 'data/note'), 'utf8')).toBe('newer');
    expect(await standby.compare(THIRD, await primary.listChecksums(THIRD))).toMatchObject({ snapshotId });
    expect(await standby.describe()).toMatchObject({ snapshotIds: [THIRD] });
  });

  test("a crafted listing learns nothing about the standby's other files", async () => {
    const { primary, standby } = await createCopy('echo marker > file; ln -s ../../../../../../.. state; mkfifo pipe');
    await writeFile(join(standby.stateDirectory, 'secret'), 'marker\n');
    const chunk = JSON.parse((await primary.listChecksums(FIRST)).toString());
    const compare = (path: string) => standby.compare(FIRST, Buffer.from(`${JSON.stringify({ ...chunk, path })}\n`));
    for (const path of ['../data/file', '/file', 'ĮĮ/data/file'])
      await expect(compare(path)).rejects.toThrow('invalid listing');
    for (const path of ['state/state/secret', 'state', 'pipe'])
      expect(await compare(path)).toMatchObject({ file: `"${path}"` });
  });
});
