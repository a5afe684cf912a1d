import { expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { SimulatedDisk } from '../../test/support/wal/simulated/index.ts';
import type { RucheError } from '../base/index.ts';
import { walError } from './errors.ts';
import type { SnapshotMark } from './log.ts';
import { openLog } from './open.ts';

const random = new SeededRandom(1);

const open = (disk: SimulatedDisk) =>
  openLog({
    disk,
    dataKey: new Uint8Array(32).fill(7),
    segmentBytes: 2048,
    randomBytes: (length) => random.bytes(length),
    onFatal: (error) => expect.unreachable(String(error)),
  });

const entry = (index: number, term: number) => ({ index, term, bytes: Buffer.from(`${term}:${index} `.repeat(20)) });
const entries = (from: number, to: number, term: number) =>
  Array.from({ length: to - from + 1 }, (_, at) => entry(from + at, term));
const snapshotMark: SnapshotMark = { index: 8, term: 2, context: Buffer.from('members') };

async function* chunksOf(...texts: string[]): AsyncGenerator<Uint8Array> {
  for (const text of texts) yield Buffer.from(text);
}

const recordLabels = (records: ReadonlyArray<{ index: number; term: number }>) =>
  records.map(({ index, term }) => `${term}:${index}`);

/**
 * Simulates a member whose log diverges at entry 7. It installs the leader's snapshot and then appends the leader's
 * entries.
 */
async function divergeAndInstall(
  disk: SimulatedDisk,
  progress: { installed: boolean; acknowledged: number },
): Promise<void> {
  const { log } = await open(disk);
  await log.append(entries(1, 6, 1), { term: 1, vote: 'n1', commit: 6 });
  await log.append(entries(7, 12, 1));
  await log.installSnapshot(snapshotMark, chunksOf('a', 'b'));
  progress.installed = true;
  await log.append(entries(9, 10, 2), { term: 2, vote: '', commit: 8 });
  progress.acknowledged = 10;
  await log.close();
}

test('an installed snapshot replaces all records, including those after its index', async () => {
  const disk = new SimulatedDisk();
  await divergeAndInstall(disk, { installed: false, acknowledged: 0 });
  const { log, recovered } = await open(disk);
  expect(recovered.snapshot).toMatchObject({ index: 8, term: 2 });
  expect(Buffer.from(recovered.snapshot?.context ?? []).toString()).toBe('members');
  expect(recordLabels(recovered.records)).toEqual(['2:9', '2:10']);
  expect(log.lastIndex).toBe(10);
});

test('a crash during installation recovers either a prefix of the old history or the new history, never a mix', async () => {
  const faultFreeDisk = new SimulatedDisk();
  await divergeAndInstall(faultFreeDisk, { installed: false, acknowledged: 0 });
  const found = new Set<string>();
  for (let haltAt = 1; haltAt < faultFreeDisk.operations; haltAt++) {
    const disk = new SimulatedDisk({ haltAt });
    const progress = { installed: false, acknowledged: 0 };
    void divergeAndInstall(disk, progress);
    for (let last = -1; last !== disk.operations;) {
      last = disk.operations;
      await new Promise((resolve) => setImmediate(resolve));
    }
    const { recovered } = await open(disk.crash(random));
    const names = recordLabels(recovered.records).join(' ');
    if (recovered.snapshot === undefined) {
      expect(progress.installed).toBe(false);
      expect(names).not.toContain('2:');
    } else {
      expect(names).not.toContain('1:');
      expect(recovered.records.at(-1)?.index ?? 8).toBeGreaterThanOrEqual(progress.acknowledged);
    }
    found.add(`${recovered.snapshot?.index} ${names}`);
  }
  // The intermediate state must occur too: the conflicting records are truncated, but the snapshot is not yet
  // installed.
  expect(found).toContain('undefined 1:1 1:2 1:3 1:4 1:5 1:6 1:7');
  expect(found).toContain('8 ');
});

test('a member that is far behind continues from the installed snapshot', async () => {
  const disk = new SimulatedDisk();
  const first = await open(disk);
  await first.log.append(entries(1, 3, 1));
  await first.log.installSnapshot(snapshotMark, chunksOf('a'));
  await first.log.append(entries(9, 11, 2));
  await first.log.writeSnapshot({ index: 10, term: 2 }, chunksOf('b'), 10);
  await first.log.close();
  expect(recordLabels((await open(disk)).recovered.records)).toEqual(['2:11']);
});

test('an interrupted snapshot transfer leaves the log unchanged', async () => {
  const disk = new SimulatedDisk();
  const { log } = await open(disk);
  await log.append(entries(1, 12, 1));
  const broken = async function* () {
    yield Buffer.from('a');
    throw walError('log-closed');
  };
  await expect(log.installSnapshot(snapshotMark, broken())).rejects.toMatchObject({ code: 'log-closed' });
  expect(await disk.list()).not.toContain('incoming.tmp');
  await log.append(entries(13, 13, 1));
  await log.close();
  const { recovered } = await open(disk);
  expect([recovered.snapshot, recovered.records.length]).toEqual([undefined, 13]);
});

test('an open reader finishes a snapshot that is replaced, and later reads fail', async () => {
  const { log } = await open(new SimulatedDisk());
  await log.append([...entries(1, 2, 1), { ...entry(3, 1), kind: 2 }]);
  await log.writeSnapshot({ index: 2, term: 1 }, chunksOf('a', 'b', 'c'), 2);
  const reader = log.readSnapshot(2);
  expect(String((await reader.next()).value)).toBe('a');
  await log.writeSnapshot({ index: 3, term: 1 }, chunksOf('d'), 3);
  expect((await Array.fromAsync(reader)).map(String)).toEqual(['b', 'c']);
  await expect(log.readSnapshot(2).next()).rejects.toMatchObject({ code: 'snapshot-replaced' });
});

test('when a snapshot is replaced concurrently, a read returns all of it or snapshot-replaced, and the key scan skips it', async () => {
  const results = new Set<unknown>();
  for (let ticks = 0; ticks < 80; ticks++) {
    const { log } = await open(new SimulatedDisk());
    await log.append(entries(1, 3, 1));
    await log.writeSnapshot({ index: 2, term: 1 }, chunksOf('a', 'b'), 2);
    const replaced = log.writeSnapshot({ index: 3, term: 1 }, chunksOf('c'), 3);
    for (let tick = 0; tick < ticks; tick++) await Promise.resolve();
    const read = Array.fromAsync(log.readSnapshot(2)).then(String, (error: RucheError) => error.code);
    expect(await log.needsOlderKeys()).toBe(false);
    results.add(await read);
    await replaced;
  }
  expect(results).toEqual(new Set(['a,b', 'snapshot-replaced']));
});

test('preserves the record kind across a restart', async () => {
  const disk = new SimulatedDisk();
  const { log } = await open(disk);
  await log.append([entry(1, 1), { ...entry(2, 1), kind: 2 }]);
  await log.close();
  expect((await open(disk)).recovered.records.map(({ kind }) => kind)).toEqual([undefined, 2]);
});
