import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { gateOnly } from '../../test/support/skip.ts';
import { SimulatedDisk, type SimulatedFaults } from '../../test/support/wal/simulated/index.ts';
import type { SyncPoint } from './disk.ts';
import { openLog } from './open.ts';

const SEGMENT_BYTES = 2048;
const testKey = (number: number) => new Uint8Array(32).fill(number);
const body = (index: number) => Buffer.from(`entry ${index} `.repeat(1 + (index % 20)));

/** Models the key file, which `ca/` replaces atomically and durably. */
interface KeyFile {
  keys: readonly Uint8Array[];
}

function open(disk: SimulatedDisk, { keys: [dataKey, ...olderDataKeys] }: KeyFile, random: SeededRandom) {
  return openLog({
    disk,
    dataKey: dataKey ?? testKey(0),
    olderDataKeys,
    segmentBytes: SEGMENT_BYTES,
    randomBytes: (length) => random.bytes(length),
    onFatal: (error) => expect.unreachable(String(error)),
  });
}

async function* snapshotChunks(index: number): AsyncGenerator<Uint8Array> {
  yield body(index);
}

interface RunState {
  readonly disk: SimulatedDisk;
  readonly file: KeyFile;
  acknowledged: number;
  isDone: boolean;
}

/**
 * Appends records and rotates the key partway through. Rotation updates the key file, switches the log to the new key,
 * writes a snapshot, and then discards the old key. Returns early if the disk halts.
 */
async function runWithRotation(runState: RunState, random: SeededRandom, newKey: Uint8Array): Promise<void> {
  const { disk, file } = runState;
  const run = async () => {
    const { log, recovered } = await open(disk, file, random);
    let index = recovered.records.at(-1)?.index ?? recovered.snapshot?.index ?? 0;
    const write = async (count: number) => {
      for (let i = 0; i < count; i++) {
        await log.append([{ index: ++index, term: 1, bytes: body(index) }], { term: 1, vote: 'n', commit: index });
        runState.acknowledged = index;
      }
    };
    await write(12);
    file.keys = [newKey, ...file.keys];
    await log.rotateKey(newKey);
    await write(2);
    for (let tries = 0; tries < 2 && file.keys.length > 1; tries++) {
      await log.writeSnapshot({ index, term: 1 }, snapshotChunks(index), index);
      if (!(await log.needsOlderKeys())) file.keys = [newKey];
    }
    await write(3);
    await log.close();
    runState.isDone = true;
  };
  await Promise.race([run(), waitForHalt(disk)]);
}

/**
 * Resolves once the disk has halted and no more operations are issued. Never resolves if the disk has no `haltAt`
 * fault.
 */
async function waitForHalt(disk: SimulatedDisk): Promise<void> {
  if (disk.faults.haltAt === undefined) return new Promise(() => undefined);
  for (let last = -1; disk.operations !== last;) {
    last = disk.operations;
    await new Promise((resolve) => setImmediate(resolve));
  }
}

/**
 * Runs the workload twice, crashing at the same operation each time, and verifies that all acknowledged records are
 * readable.
 */
async function crashTwice(seed: number, faults: SimulatedFaults): Promise<RunState> {
  const random = new SeededRandom(seed);
  const first = { disk: new SimulatedDisk(faults), file: { keys: [testKey(1)] }, acknowledged: 0, isDone: false };
  await runWithRotation(first, random, testKey(2));
  const second = { ...first, disk: first.disk.crash(random, faults), isDone: false };
  await runWithRotation(second, random, testKey(3));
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

describe('data key rotation', () => {
  test('encrypts later writes with the new key and needs the old key until a snapshot replaces the earlier files', async () => {
    const random = new SeededRandom(1);
    const disk = new SimulatedDisk();
    const old = { keys: [testKey(1)] };
    const { log } = await open(disk, old, random);
    await log.append([{ index: 1, term: 1, bytes: body(1) }]);
    expect(await log.needsOlderKeys()).toBe(false);
    await log.rotateKey(testKey(2));
    await log.append([{ index: 2, term: 1, bytes: body(2) }]);
    expect(await log.needsOlderKeys()).toBe(true);
    await log.close();

    const both = await open(disk, { keys: [testKey(2), testKey(1)] }, random);
    expect(both.recovered.records.map(({ index }) => index)).toEqual([1, 2]);
    await both.log.append([{ index: 3, term: 1, bytes: body(3) }]);
    await both.log.writeSnapshot({ index: 3, term: 1 }, snapshotChunks(3), 3);
    expect(await both.log.needsOlderKeys()).toBe(false);
    await both.log.close();

    await expect(open(disk, old, random)).rejects.toMatchObject({ code: 'log-wrong-key' });
    const { recovered } = await open(disk, { keys: [testKey(2)] }, random);
    expect(recovered.snapshot?.index).toBe(3);
  });

  test('a snapshot started before the rotation still needs the old key', async () => {
    const { log } = await open(new SimulatedDisk(), { keys: [testKey(1)] }, new SeededRandom(1));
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
    await log.rotateKey(testKey(2));
    expect(await log.needsOlderKeys()).toBe(true);
    finish();
    await writing;
    expect(await log.needsOlderKeys()).toBe(true);
  });

  test('after a crash at any point, the key file decrypts all acknowledged records', gateOnly, async () => {
    const faultFreeRun = await crashTwice(1, {});
    expect(faultFreeRun).toMatchObject({ isDone: true, acknowledged: 17 });
    expect(faultFreeRun.file.keys).toEqual([testKey(3)]);
    for (let haltAt = 1; haltAt < faultFreeRun.disk.operations; haltAt++) await crashTwice(haltAt, { haltAt });
  });

  test(
    'without a directory sync after removal, a crash can restore a file whose key was discarded',
    gateOnly,
    async () => {
      const { operations } = (await crashTwice(1, {})).disk;
      const skipSync: SyncPoint = 'removed-names';
      const losses: unknown[] = [];
      for (let seed = 1; seed <= 6 && losses.length === 0; seed++)
        for (let haltAt = 1; haltAt < operations && losses.length === 0; haltAt++)
          await crashTwice(seed, { haltAt, skipSync }).catch((error: unknown) => losses.push(error));
      expect(losses).toMatchObject([{ code: 'log-wrong-key' }]);
    },
  );
});
