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
const state: SnapshotMark = { index: 8, term: 2, context: Buffer.from('members') };

async function* chunksOf(...texts: string[]): AsyncGenerator<Uint8Array> {
  for (const text of texts) yield Buffer.from(text);
}

const namesOf = (records: ReadonlyArray<{ index: number; term: number }>) =>
  records.map(({ index, term }) => `${term}:${index}`);

/** A member that went its own way from entry 7 on gets the others' state and goes on with them. */
async function diverged(disk: SimulatedDisk, done: { installed: boolean; acknowledged: number }): Promise<void> {
  const { log } = await open(disk);
  await log.append(entries(1, 6, 1), { term: 1, vote: 'n1', commit: 6 });
  await log.append(entries(7, 12, 1));
  await log.installSnapshot(state, chunksOf('a', 'b'));
  done.installed = true;
  await log.append(entries(9, 10, 2), { term: 2, vote: '', commit: 8 });
  done.acknowledged = 10;
  await log.close();
}

test('a snapshot of others takes the place of all records, whatever followed them', async () => {
  const disk = new SimulatedDisk();
  await diverged(disk, { installed: false, acknowledged: 0 });
  const { log, recovered } = await open(disk);
  expect(recovered.snapshot).toMatchObject({ index: 8, term: 2 });
  expect(Buffer.from(recovered.snapshot?.context ?? []).toString()).toBe('members');
  expect(namesOf(recovered.records)).toEqual(['2:9', '2:10']);
  expect(log.lastIndex).toBe(10);
});

test('a machine that stops at any moment of it finds the old history without what contradicts the new one, or the new one', async () => {
  const calm = new SimulatedDisk();
  await diverged(calm, { installed: false, acknowledged: 0 });
  const found = new Set<string>();
  for (let haltAt = 1; haltAt < calm.operations; haltAt++) {
    const disk = new SimulatedDisk({ haltAt });
    const done = { installed: false, acknowledged: 0 };
    void diverged(disk, done);
    for (let last = -1; last !== disk.operations; ) {
      last = disk.operations;
      await new Promise((resolve) => setImmediate(resolve));
    }
    const { recovered } = await open(disk.crash(random));
    const names = namesOf(recovered.records).join(' ');
    if (recovered.snapshot === undefined) {
      expect(done.installed).toBe(false);
      expect(names).not.toContain('2:');
    } else {
      expect(names).not.toContain('1:');
      expect(recovered.records.at(-1)?.index ?? 8).toBeGreaterThanOrEqual(done.acknowledged);
    }
    found.add(`${recovered.snapshot?.index} ${names}`);
  }
  // Also what lies between the two: the contradiction gone, the new state not there yet.
  expect(found).toContain('undefined 1:1 1:2 1:3 1:4 1:5 1:6 1:7');
  expect(found).toContain('8 ');
});

test('a member that is far behind goes on behind the gap', async () => {
  const disk = new SimulatedDisk();
  const first = await open(disk);
  await first.log.append(entries(1, 3, 1));
  await first.log.installSnapshot(state, chunksOf('a'));
  await first.log.append(entries(9, 11, 2));
  await first.log.writeSnapshot({ index: 10, term: 2 }, chunksOf('b'), 10);
  await first.log.close();
  expect(namesOf((await open(disk)).recovered.records)).toEqual(['2:11']);
});

test('a transfer that breaks off leaves the log as it was', async () => {
  const disk = new SimulatedDisk();
  const { log } = await open(disk);
  await log.append(entries(1, 12, 1));
  const broken = async function* () {
    yield Buffer.from('a');
    throw walError('log-closed');
  };
  await expect(log.installSnapshot(state, broken())).rejects.toMatchObject({ code: 'log-closed' });
  expect(await disk.list()).not.toContain('arriving.tmp');
  await log.append(entries(13, 13, 1));
  await log.close();
  const { recovered } = await open(disk);
  expect([recovered.snapshot, recovered.records.length]).toEqual([undefined, 13]);
});

test('a snapshot is read to its end while newer ones replace it, and is gone afterwards', async () => {
  const { log } = await open(new SimulatedDisk());
  await log.append([...entries(1, 2, 1), { ...entry(3, 1), kind: 2 }]);
  await log.writeSnapshot({ index: 2, term: 1 }, chunksOf('a', 'b', 'c'), 2);
  const reader = log.readSnapshot(2);
  expect(String((await reader.next()).value)).toBe('a');
  await log.writeSnapshot({ index: 3, term: 1 }, chunksOf('d'), 3);
  expect((await Array.fromAsync(reader)).map(String)).toEqual(['b', 'c']);
  await expect(log.readSnapshot(2).next()).rejects.toMatchObject({ code: 'snapshot-gone' });
});

test('who reads a snapshot while a newer one replaces it gets it whole, or hears that it is gone; who looks at all files passes it over', async () => {
  const answers = new Set<unknown>();
  for (let turns = 0; turns < 80; turns++) {
    const { log } = await open(new SimulatedDisk());
    await log.append(entries(1, 3, 1));
    await log.writeSnapshot({ index: 2, term: 1 }, chunksOf('a', 'b'), 2);
    const replaced = log.writeSnapshot({ index: 3, term: 1 }, chunksOf('c'), 3);
    for (let turn = 0; turn < turns; turn++) await Promise.resolve();
    const read = Array.fromAsync(log.readSnapshot(2)).then(String, (error: RucheError) => error.code);
    expect(await log.needsOlderKeys()).toBe(false);
    answers.add(await read);
    await replaced;
  }
  expect(answers).toEqual(new Set(['a,b', 'snapshot-gone']));
});

test('a record keeps its kind', async () => {
  const disk = new SimulatedDisk();
  const { log } = await open(disk);
  await log.append([entry(1, 1), { ...entry(2, 1), kind: 2 }]);
  await log.close();
  expect((await open(disk)).recovered.records.map(({ kind }) => kind)).toEqual([undefined, 2]);
});
