import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { SimulatedDisk, type SimulatedFaults } from '../../test/support/wal/simulated/index.ts';
import type { SyncPoint } from './disk.ts';
import { openLog } from './open.ts';

const SEGMENT = 2048;
const keyNumber = (number: number) => new Uint8Array(32).fill(number);
const body = (index: number) => Buffer.from(`entry ${index} `.repeat(1 + (index % 20)));

/** What the key file holds: replaced whole and durably, as `ca/` does it. */
interface KeyFile {
  keys: readonly Uint8Array[];
}

function open(disk: SimulatedDisk, { keys: [dataKey, ...olderDataKeys] }: KeyFile, random: SeededRandom) {
  return openLog({
    disk,
    dataKey: dataKey ?? keyNumber(0),
    olderDataKeys,
    segmentBytes: SEGMENT,
    randomBytes: (length) => random.bytes(length),
    onFatal: (error) => expect.unreachable(String(error)),
  });
}

async function* state(index: number): AsyncGenerator<Uint8Array> {
  yield body(index);
}

interface Life {
  readonly disk: SimulatedDisk;
  readonly file: KeyFile;
  acknowledged: number;
  isDone: boolean;
}

/** Writes, and changes the key on the way: file first, log, snapshot, then the old key is forgotten. Ends where the disk halts. */
async function live(life: Life, random: SeededRandom, newKey: Uint8Array): Promise<void> {
  const { disk, file } = life;
  const run = async () => {
    const { log, recovered } = await open(disk, file, random);
    let index = recovered.records.at(-1)?.index ?? recovered.snapshot?.index ?? 0;
    const write = async (count: number) => {
      for (let i = 0; i < count; i++) {
        await log.append([{ index: ++index, term: 1, bytes: body(index) }], { term: 1, vote: 'n', commit: index });
        life.acknowledged = index;
      }
    };
    await write(12);
    file.keys = [newKey, ...file.keys];
    await log.changeKey(newKey);
    await write(2);
    for (let tries = 0; tries < 2 && file.keys.length > 1; tries++) {
      await log.writeSnapshot({ index, term: 1 }, state(index), index);
      if (!(await log.needsOlderKeys())) file.keys = [newKey];
    }
    await write(3);
    await log.close();
    life.isDone = true;
  };
  await Promise.race([run(), halted(disk)]);
}

/** Resolves when nothing moves any more on a disk that halts; never on another. */
async function halted(disk: SimulatedDisk): Promise<void> {
  if (disk.faults.haltAt === undefined) return new Promise(() => undefined);
  for (let last = -1; disk.operations !== last; ) {
    last = disk.operations;
    await new Promise((resolve) => setImmediate(resolve));
  }
}

/** Two lives with a crash in each, at the same operation; then all that was acknowledged must be readable. */
async function crashTwice(seed: number, faults: SimulatedFaults): Promise<Life> {
  const random = new SeededRandom(seed);
  const first = { disk: new SimulatedDisk(faults), file: { keys: [keyNumber(1)] }, acknowledged: 0, isDone: false };
  await live(first, random, keyNumber(2));
  const second = { ...first, disk: first.disk.crash(random, faults), isDone: false };
  await live(second, random, keyNumber(3));
  const { skipSync } = faults;
  const disk = second.disk.crash(random, skipSync === undefined ? {} : { skipSync });
  const { log, recovered } = await open(disk, second.file, random);
  const last = recovered.records.at(-1)?.index ?? recovered.snapshot?.index ?? 0;
  expect(last).toBeGreaterThanOrEqual(second.acknowledged);
  for (const record of recovered.records) expect(Buffer.from(record.bytes)).toEqual(body(record.index));
  for await (const chunk of recovered.snapshot?.chunks() ?? [])
    expect(Buffer.from(chunk)).toEqual(body(recovered.snapshot?.index ?? 0));
  await log.close();
  return first;
}

describe('a new data key', () => {
  test('seals what comes after it; the old one is needed until a snapshot has taken the place of the rest', async () => {
    const random = new SeededRandom(1);
    const disk = new SimulatedDisk();
    const old = { keys: [keyNumber(1)] };
    const { log } = await open(disk, old, random);
    await log.append([{ index: 1, term: 1, bytes: body(1) }]);
    expect(await log.needsOlderKeys()).toBe(false);
    await log.changeKey(keyNumber(2));
    await log.append([{ index: 2, term: 1, bytes: body(2) }]);
    expect(await log.needsOlderKeys()).toBe(true);
    await log.close();

    const both = await open(disk, { keys: [keyNumber(2), keyNumber(1)] }, random);
    expect(both.recovered.records.map(({ index }) => index)).toEqual([1, 2]);
    await both.log.append([{ index: 3, term: 1, bytes: body(3) }]);
    await both.log.writeSnapshot({ index: 3, term: 1 }, state(3), 3);
    expect(await both.log.needsOlderKeys()).toBe(false);
    await both.log.close();

    await expect(open(disk, old, random)).rejects.toMatchObject({ code: 'log-wrong-key' });
    const { recovered } = await open(disk, { keys: [keyNumber(2)] }, random);
    expect(recovered.snapshot?.index).toBe(3);
  });

  test('a snapshot that was begun before the change still needs the old one', async () => {
    const { log } = await open(new SimulatedDisk(), { keys: [keyNumber(1)] }, new SeededRandom(1));
    await log.append([{ index: 1, term: 1, bytes: body(1) }]);
    let finish = (): void => undefined;
    const slow = async function* () {
      yield body(1);
      await new Promise<void>((resolve) => {
        finish = resolve;
      });
    };
    const writing = log.writeSnapshot({ index: 1, term: 1 }, slow(), 1);
    await new Promise((resolve) => setImmediate(resolve));
    await log.changeKey(keyNumber(2));
    expect(await log.needsOlderKeys()).toBe(true);
    finish();
    await writing;
    expect(await log.needsOlderKeys()).toBe(true);
  });

  test('whenever the machine stops, the keys in the key file open all that was acknowledged', async () => {
    const whole = await crashTwice(1, {});
    expect(whole).toMatchObject({ isDone: true, acknowledged: 17 });
    expect(whole.file.keys).toEqual([keyNumber(3)]);
    for (let haltAt = 1; haltAt < whole.disk.operations; haltAt++) await crashTwice(haltAt, { haltAt });
  });

  test('without the sync of removed names a file would come back whose key is forgotten', async () => {
    const { operations } = (await crashTwice(1, {})).disk;
    const skipSync: SyncPoint = 'removed-names';
    const losses: unknown[] = [];
    for (let seed = 1; seed <= 6 && losses.length === 0; seed++)
      for (let haltAt = 1; haltAt < operations && losses.length === 0; haltAt++)
        await crashTwice(seed, { haltAt, skipSync }).catch((error: unknown) => losses.push(error));
    expect(losses).toMatchObject([{ code: 'log-wrong-key' }]);
  });
});
