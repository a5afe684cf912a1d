// @slow

import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { SimulatedDisk, type SimulatedFaults } from '../../test/support/wal/simulated/index.ts';
import type { SyncPoint } from './disk.ts';
import { openLog } from './open.ts';

const dataKey = new Uint8Array(32).fill(7);
const SEGMENT_BYTES = 4096;
const ROUNDS = 24;

interface Outcome {
  readonly acknowledged: number;
  readonly snapshot: number;
  readonly disk: SimulatedDisk;
}

const body = (index: number) => Buffer.from(`entry ${index} `.repeat(1 + (index % 40)));

/** Appends records singly and in groups, with periodic snapshots, until the workload finishes or the disk halts. */
async function runWorkload(disk: SimulatedDisk, random: SeededRandom, start: { index: number }): Promise<Outcome> {
  const progress = { acknowledged: start.index, snapshot: 0 };
  const workload = (async () => {
    const { log, recovered } = await openLog({
      disk,
      dataKey,
      segmentBytes: SEGMENT_BYTES,
      randomBytes: (length) => random.bytes(length),
      onFatal: (error) => expect.unreachable(String(error)),
    });
    let index = recovered.records.at(-1)?.index ?? recovered.snapshot?.index ?? 0;
    for (let round = 0; round < ROUNDS; round++) {
      const group = 1 + random.below(3);
      await Promise.all(
        Array.from({ length: group }, () => {
          const record = { index: ++index, term: 1, bytes: body(index) };
          return log.append([record]).then(() => {
            progress.acknowledged = Math.max(progress.acknowledged, record.index);
          });
        }),
      );
      if (round % 9 === 8) {
        const mark = { index, term: 1 };
        await log.writeSnapshot(mark, chunks(index), index);
        progress.snapshot = index;
      }
    }
    await log.close();
  })();
  await Promise.race([workload, waitForHalt(disk)]);
  return { ...progress, disk };
}

async function* chunks(index: number): AsyncGenerator<Uint8Array> {
  for (let i = 0; i < 3; i++) yield body(index + i);
}

/** Resolves once the disk has halted and no more operations are issued. */
async function waitForHalt(disk: SimulatedDisk): Promise<void> {
  for (let last = -1; disk.operations !== last || disk.faults.haltAt === undefined;) {
    last = disk.operations;
    await new Promise((resolve) => setImmediate(resolve));
    if (disk.faults.haltAt === undefined) return new Promise(() => undefined);
  }
}

/**
 * Simulates a crash and reopens the log. Throws if an acknowledged record is missing or any recovered data is wrong.
 */
async function crashAndVerify(before: Outcome, random: SeededRandom): Promise<SimulatedDisk> {
  const { skipSync } = before.disk.faults;
  const disk = before.disk.crash(random, skipSync === undefined ? {} : { skipSync });
  const { log, recovered } = await openLog({
    disk,
    dataKey,
    segmentBytes: SEGMENT_BYTES,
    randomBytes: (length) => random.bytes(length),
    onFatal: (error) => expect.unreachable(String(error)),
  });
  let next = (recovered.snapshot?.index ?? 0) + 1;
  if (recovered.snapshot !== undefined) {
    let i = recovered.snapshot.index;
    for await (const chunk of recovered.snapshot.chunks()) expect(Buffer.from(chunk)).toEqual(body(i++));
    expect(i).toBe(recovered.snapshot.index + 3);
  }
  for (const record of recovered.records) {
    expect(record.index).toBe(next);
    expect(Buffer.from(record.bytes)).toEqual(body(next));
    next++;
  }
  expect(next - 1).toBeGreaterThanOrEqual(before.acknowledged);
  await log.close();
  return disk;
}

/**
 * Runs the workload twice with `faults`, crashing and verifying after each run. Returns the number of disk operations
 * in the first run.
 */
async function crashTwice(seed: number, faults: SimulatedFaults): Promise<number> {
  const random = new SeededRandom(seed);
  const first = await runWorkload(new SimulatedDisk(faults), random, { index: 0 });
  const recoveredDisk = await crashAndVerify(first, random);
  recoveredDisk.faults = faults;
  recoveredDisk.operations = 0;
  const second = await runWorkload(recoveredDisk, random, { index: first.acknowledged });
  await crashAndVerify(second, random);
  return first.disk.operations;
}

/** Kills the process at operation `killAt`, restarts it on the same host, and cuts the power at operation `haltAt`. */
async function killThenLosePower(seed: number, killAt: number, haltAt: number): Promise<void> {
  const random = new SeededRandom(seed);
  const first = await runWorkload(new SimulatedDisk({ haltAt: killAt }), random, { index: 0 });
  const second = await runWorkload(first.disk.afterKill({ haltAt }), random, { index: first.acknowledged });
  await crashAndVerify(second, random);
}

async function findFirstLoss(skipSync: SyncPoint, operations: number): Promise<string | undefined> {
  for (let seed = 1; seed <= 6; seed++) {
    for (let haltAt = 1; haltAt < operations; haltAt += 1) {
      try {
        await crashTwice(seed, { skipSync, haltAt });
      } catch (error) {
        return `seed ${seed}, halt at ${haltAt}: ${String(error)}`;
      }
    }
  }
  return undefined;
}

describe('power loss at any disk operation', () => {
  test('never loses acknowledged records', async () => {
    const operations = await crashTwice(1, {});
    expect(operations).toBeGreaterThan(60);
    for (let haltAt = 1; haltAt < operations; haltAt++) await crashTwice(haltAt, { haltAt });
  });

  test('loses no acknowledged records after a killed process left unsynced writes', async () => {
    const operations = await crashTwice(1, {});
    for (let killAt = 1; killAt < operations; killAt++)
      await killThenLosePower(killAt, killAt, 8 + ((killAt * 7) % 40));
  });

  test.each<SyncPoint>(['batch', 'segment', 'segment-name', 'truncate', 'snapshot', 'snapshot-name'])(
    'loses data if the %s sync is skipped',
    async (point) => {
      const operations = await crashTwice(1, {});
      expect(
        await findFirstLoss(point, operations),
        `expected data loss when the ${point} sync is skipped`,
      ).toBeDefined();
    },
  );
});
