import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { gateOnly } from '../../test/support/skip.ts';
import { SimulatedDisk, type SimulatedFaults } from '../../test/support/wal/simulated/index.ts';
import type { OpenOptions } from './log.ts';
import { openLog } from './open.ts';
import { segmentName } from './segment.ts';
import { snapshotName } from './snapshot.ts';

const random = new SeededRandom(1);

function open(disk: SimulatedDisk, options: Partial<OpenOptions> = {}) {
  return openLog({
    disk,
    dataKey: new Uint8Array(32).fill(7),
    segmentBytes: 4096,
    randomBytes: (length) => random.bytes(length),
    onFatal: (error) => expect.unreachable(String(error)),
    ...options,
  });
}

const record = (index: number, text = `entry ${index}`) => ({ index, term: 1, bytes: Buffer.from(text) });

async function diskWithRecords(count: number, text?: string): Promise<SimulatedDisk> {
  const disk = new SimulatedDisk();
  const { log } = await open(disk);
  for (let index = 1; index <= count; index++) await log.append([record(index, text)]);
  await log.close();
  return disk;
}

async function readRecordTexts(disk: SimulatedDisk): Promise<string[]> {
  const { log, recovered } = await open(disk);
  await log.close();
  return recovered.records.map((item) => Buffer.from(item.bytes).toString());
}

describe('appending', () => {
  test('recovers appended records in order across segments', async () => {
    const disk = await diskWithRecords(40, 'x'.repeat(500));
    expect((await disk.list()).filter((name) => name.startsWith('log-')).length).toBeGreaterThan(3);
    expect(await readRecordTexts(disk)).toHaveLength(40);
  });

  test('appends in the same tick share one timed sync', async () => {
    const disk = new SimulatedDisk();
    const syncs: string[] = [];
    const timeSync = () => {
      syncs.push('started');
      return () => syncs.push('ended');
    };
    const { log } = await open(disk, { timeSync });
    await Promise.all(Array.from({ length: 50 }, (_, i) => log.append([record(i + 1)])));
    expect(disk.syncs.get('batch')).toBe(1);
    expect(syncs).toEqual(['started', 'ended']);
    expect(log.lastIndex).toBe(50);
  });

  test('a record replaces the record at its index and all later records', async () => {
    const disk = await diskWithRecords(5);
    const { log } = await open(disk);
    await log.append([record(3, 'other three')]);
    await log.close();
    expect(await readRecordTexts(disk)).toEqual(['entry 1', 'entry 2', 'other three']);
  });

  test('the hard state survives the removal of its segment', async () => {
    const disk = new SimulatedDisk();
    const { log } = await open(disk);
    await log.append([], { term: 3, vote: 'n1', commit: 0 });
    for (let index = 1; index <= 20; index++) await log.append([record(index, 'x'.repeat(900))]);
    await log.writeSnapshot({ index: 20, term: 3 }, chunksOf('state'), 20);
    await log.close();
    expect(await disk.list()).not.toContain(segmentName(1));
    const { recovered } = await open(disk);
    expect(recovered.hardState).toEqual({ term: 3, vote: 'n1', commit: 0 });
  });

  test('the hard state survives a snapshot written before the first append after a restart', async () => {
    const disk = await diskWithRecords(1);
    const first = await open(disk);
    await first.log.append([], { term: 4, vote: 'n2', commit: 1 });
    await first.log.close();
    const second = await open(disk);
    await second.log.writeSnapshot({ index: 1, term: 4 }, chunksOf('state'), 1);
    await second.log.close();
    expect((await open(disk)).recovered.hardState).toEqual({ term: 4, vote: 'n2', commit: 1 });
  });

  test('the hard state survives when a new segment starts while older segments are being removed', async () => {
    const disk = new SimulatedDisk();
    const { log } = await open(disk);
    await log.append([], { term: 5, vote: 'n3', commit: 0 });
    for (let index = 1; index <= 10; index++) await log.append([record(index, 'x'.repeat(900))]);
    const newest = (await disk.list())
      .filter((name) => name.startsWith('log-'))
      .sort()
      .at(-1);
    const hasNewer = async () => (await disk.list()).some((name) => name.startsWith('log-') && name > (newest ?? ''));
    const remove = disk.remove.bind(disk);
    let isAppending = false;
    disk.remove = async (name) => {
      if (name === segmentName(1)) {
        disk.faults = { hangSync: 'batch' };
        isAppending = true;
        void log.append([record(11, 'x'.repeat(3900))]);
        while (!(await hasNewer())) await new Promise((resolve) => setImmediate(resolve));
      }
      await remove(name);
    };
    await log.writeSnapshot({ index: 10, term: 5 }, chunksOf('state'), 10);
    expect(isAppending).toBe(true);
    await disk.syncDirectory('snapshot-name');
    for (let seed = 1; seed <= 20; seed++) {
      const { recovered } = await open(disk.crash(new SeededRandom(seed)));
      expect(recovered.hardState, `seed ${seed}`).toMatchObject({ term: 5, vote: 'n3' });
    }
  });

  test('rejects an entry larger than a frame and remains usable', async () => {
    const { log } = await open(new SimulatedDisk());
    const huge = { index: 1, term: 1, bytes: new Uint8Array(17 * 1024 * 1024) };
    await expect(log.append([huge])).rejects.toMatchObject({ code: 'log-entry-too-large' });
    await log.append([record(1)]);
  });

  test('rejects an append whose records together exceed the size limit', gateOnly, async () => {
    const disk = new SimulatedDisk();
    const { log } = await open(disk);
    const large = (index: number) => ({ index, term: 1, bytes: new Uint8Array(9 * 1024 * 1024) });
    await expect(log.append([large(1), large(2)])).rejects.toMatchObject({ code: 'log-entry-too-large' });
    await log.append([large(1)]);
    await log.append([large(2)]);
    await log.close();
    expect(await readRecordTexts(disk)).toHaveLength(2);
  });

  test('releases unused preallocated space on each reopen', async () => {
    const disk = new SimulatedDisk();
    for (let start = 1; start <= 5; start++) {
      const { log } = await open(disk);
      await log.append([record(start)]);
      await log.close();
    }
    await readRecordTexts(disk);
    const segments = (await disk.list()).filter((name) => name.startsWith('log-'));
    expect(segments).toHaveLength(5);
    for (const name of segments) expect(await (await disk.open(name, { create: false })).size()).toBeLessThan(512);
    expect(await readRecordTexts(disk)).toHaveLength(5);
  });
});

describe('corruption', () => {
  test('rejects corruption before the last batch, reports the file and offset, and changes nothing', async () => {
    const disk = await diskWithRecords(10);
    disk.corruptByte(segmentName(1), 300);
    await expect(open(disk)).rejects.toThrow(/log-000000000001 at byte \d+: .*Nothing was changed/);
    disk.corruptByte(segmentName(1), 300); // Flipping the byte again repairs it.
    expect(await readRecordTexts(disk)).toHaveLength(10);
  });

  test('distinguishes a corrupt frame header in the middle of the log from a torn final write', async () => {
    const disk = await diskWithRecords(10);
    const { log } = await open(disk);
    await log.close();
    disk.corruptByte(segmentName(1), 82); // Corrupts the magic number of the first frame.
    await expect(open(disk)).rejects.toMatchObject({ code: 'log-corrupt' });
  });

  test('rejects a corrupt header in an earlier segment', async () => {
    for (const offset of [3, 20, 60]) {
      const disk = await diskWithRecords(30, 'x'.repeat(500));
      disk.corruptByte(segmentName(2), offset);
      await expect(open(disk)).rejects.toMatchObject({ code: expect.stringMatching(/log-corrupt|log-wrong-key/) });
    }
  });

  test('rejects a log whose first entry is missing', async () => {
    const disk = await diskWithRecords(1);
    const { log } = await open(disk); // Each opening starts a new segment.
    await log.append([record(2)]);
    await log.close();
    await disk.remove(segmentName(1));
    await expect(open(disk)).rejects.toThrow('entries 1 to 1 are missing');
  });

  test('detects a corrupt snapshot while reading it', async () => {
    const disk = await diskWithRecords(3);
    const { log } = await open(disk);
    await log.writeSnapshot({ index: 3, term: 1 }, chunksOf('a', 'b'), 3);
    await log.close();
    disk.corruptByte(snapshotName(3), 190);
    const { recovered } = await open(disk);
    await expect(Array.fromAsync(recovered.snapshot?.chunks() ?? [])).rejects.toMatchObject({ code: 'log-corrupt' });
  });

  test('reports a wrong key as log-wrong-key', async () => {
    const disk = await diskWithRecords(3);
    await expect(open(disk, { dataKey: new Uint8Array(32).fill(8) })).rejects.toMatchObject({ code: 'log-wrong-key' });
  });

  test('does not store entries in plaintext', async () => {
    const disk = await diskWithRecords(3, 'very secret');
    const file = await disk.open(segmentName(1), { create: false });
    const bytes = Buffer.from(await file.read(0, await file.size()));
    expect(bytes.includes('very secret')).toBe(false);
  });
});

test('an oversized snapshot chunk is fatal, and the log remains intact', async () => {
  const disk = await diskWithRecords(3);
  const fatal: Error[] = [];
  const { log } = await open(disk, { onFatal: (error) => fatal.push(error) });
  const chunks = chunksOf('a', 'x'.repeat(16 * 1024 * 1024));
  await expect(log.writeSnapshot({ index: 3, term: 1 }, chunks, 3)).rejects.toMatchObject({ code: 'log-failed' });
  expect(fatal).toMatchObject([{ cause: { message: expect.stringContaining('must not exceed the maximum size') } }]);
  expect(await readRecordTexts(disk)).toHaveLength(3);
});

describe('disk failures', () => {
  const faulty = (faults: SimulatedFaults) => new SimulatedDisk(faults);

  test('a failed sync is fatal: it is reported once, is not retried, and rejects all pending appends', async () => {
    const disk = faulty({ failSync: 'batch' });
    const fatal: Error[] = [];
    const { log } = await open(disk, { onFatal: (error) => fatal.push(error) });
    const appends = await Promise.allSettled([log.append([record(1)]), log.append([record(2)])]);
    expect(appends.map((item) => item.status)).toEqual(['rejected', 'rejected']);
    await expect(log.append([record(3)])).rejects.toMatchObject({ code: 'log-failed' });
    expect(fatal).toHaveLength(1);
    expect(disk.syncs.get('batch')).toBe(1);
  });

  test('rejects writes while the disk is full and resumes when space is available', async () => {
    const disk = faulty({ capacityBytes: 9000 });
    const { log } = await open(disk);
    let written = 0;
    for (let index = 1; index <= 20; index++) {
      const result = await log.append([record(written + 1, 'x'.repeat(800))]).catch((error: unknown) => error);
      if (result === undefined) written++;
      else expect(result).toMatchObject({ code: 'log-disk-full', kind: 'unavailable' });
    }
    expect(written).toBeGreaterThan(3);
    expect(written).toBeLessThan(20);
    disk.faults = {};
    await log.append([record(written + 1, 'after')]);
    await log.close();
    const texts = await readRecordTexts(disk);
    expect(texts).toHaveLength(written + 1);
    expect(texts.at(-1)).toBe('after');
  });

  test('removes the partial snapshot file when the disk is full', async () => {
    const disk = faulty({ capacityBytes: 20_000 });
    const { log } = await open(disk);
    await log.append([record(1)]);
    const state = Array.from({ length: 40 }, () => 'x'.repeat(1000));
    const writing = log.writeSnapshot({ index: 1, term: 1 }, chunksOf(...state), 1);
    await expect(writing).rejects.toMatchObject({ code: 'log-disk-full' });
    expect(await disk.list()).not.toContain('snapshot.tmp');
    await log.append([record(2)]);
  });

  test('an I/O error while preparing the spare segment is fatal', async () => {
    const disk = faulty({});
    const fatal: Error[] = [];
    const { log } = await open(disk, { onFatal: (error) => fatal.push(error) });
    const originalOpen = disk.open.bind(disk);
    disk.open = async (name, options) => {
      const file = await originalOpen(name, options);
      // Fail only the second preallocation, which is for the spare. The first one creates the active segment.
      if (fatal.length === 0 && disk.syncs.has('segment')) {
        file.preallocate = () => Promise.reject(new Error('input/output error'));
      }
      return file;
    };
    await log.append([record(1)]);
    await log.close();
    expect(fatal).toMatchObject([{ code: 'log-failed' }]);
    await expect(log.append([record(2)])).rejects.toMatchObject({ code: 'log-failed' });
  });
});

describe('the spare segment', () => {
  /** Returns the number of files that are preallocated by opening the log and appending once. */
  async function countPreallocations(disk: SimulatedDisk): Promise<number> {
    let count = 0;
    const originalOpen = disk.open.bind(disk);
    disk.open = async (name, options) => {
      const file = await originalOpen(name, options);
      const preallocate = file.preallocate.bind(file);
      file.preallocate = (sizeBytes) => {
        count++;
        return preallocate(sizeBytes);
      };
      return file;
    };
    const { log, recovered } = await open(disk);
    await log.append([record(recovered.records.length + 1)]);
    await log.close();
    disk.open = originalOpen;
    return count;
  }

  test('is reused after a restart, so only one new file is preallocated', async () => {
    const disk = await diskWithRecords(3);
    expect(await disk.list()).toContain('spare.tmp');
    expect(await countPreallocations(disk)).toBe(1);
    expect(await readRecordTexts(disk)).toEqual(['entry 1', 'entry 2', 'entry 3', 'entry 4']);
  });

  test.each([
    ['it contains data', async (disk: SimulatedDisk) => (await openSpare(disk)).write(4095, Uint8Array.of(1))],
    ['it is too short', async (disk: SimulatedDisk) => (await openSpare(disk)).truncate(4000)],
    ['it is too large', async (disk: SimulatedDisk) => (await openSpare(disk)).preallocate(5000)],
  ])('is recreated if %s', async (_, corrupt) => {
    const disk = await diskWithRecords(3);
    await corrupt(disk);
    expect(await countPreallocations(disk)).toBe(2);
    expect(await readRecordTexts(disk)).toEqual(['entry 1', 'entry 2', 'entry 3', 'entry 4']);
  });

  const openSpare = (disk: SimulatedDisk) => disk.open('spare.tmp', { create: false });
});

async function* chunksOf(...texts: string[]): AsyncGenerator<Uint8Array> {
  for (const text of texts) yield Buffer.from(text);
}
