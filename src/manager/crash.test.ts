import { expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { bootstrapInput } from '../../test/support/manager/fixtures.ts';
import { lineToLog, MemoryLog, settle, testNodeId } from '../../test/support/replication/fixtures.ts';
import { put, serviceObject } from '../../test/support/store/fixtures.ts';
import { SimulatedDisk } from '../../test/support/wal/simulated/index.ts';
import { openLog } from '../wal/index.ts';
import { bootstrap } from './bootstrap.ts';
import { type Manager, startManager } from './manager.ts';

const dataKey = new Uint8Array(32).fill(9);

/** Few entries between snapshots, so that machines stop in the middle of them too. */
const firstEntry = bootstrap(bootstrapInput({ Spec: { Raft: { SnapshotInterval: 7 } } }));

async function startOn(disk: SimulatedDisk, clock: ManualClock, random: SeededRandom): Promise<Manager> {
  const onFatal = (error: Error) => expect.unreachable(error.message);
  const { log, recovered } = await openLog({
    disk,
    dataKey,
    segmentBytes: 8_192,
    randomBytes: (length) => random.bytes(length),
    onFatal,
  });
  return startManager({
    nodeId: testNodeId,
    line: lineToLog({ wal: log, recovered, clock, random }),
    bootstrap: firstEntry,
    clock,
    random,
    log: new MemoryLog(),
    onFatal,
  });
}

/** Creates and removes services until the disk stands still; notes what was acknowledged. */
async function work(
  disk: SimulatedDisk,
  clock: ManualClock,
  random: SeededRandom,
  known: Map<string, boolean>,
): Promise<void> {
  const manager = await startOn(disk, clock, random);
  for (let round = 0; round < 30; round++) {
    const writes = Array.from({ length: 1 + random.below(4) }, async (_, at) => {
      const id = `service${random.below(20)}.${at}`;
      const exists = manager.view().get('service', id) !== undefined;
      // From here until it is acknowledged nobody knows.
      known.delete(id);
      const object = serviceObject({ id, replicas: 2 });
      const change = exists ? ({ kind: 'remove', table: 'service', id } as const) : put('service', object);
      await manager.update(() => ({ preconditions: [], changes: [change] }));
      known.set(id, !exists);
    });
    await Promise.all(writes);
    // The log hears of the cluster's settings once a second.
    clock.advance(1_000);
  }
  await manager.stop();
}

/** Resolves once the disk has halted and nothing moves any more. */
async function halted(disk: SimulatedDisk): Promise<void> {
  await disk.halted;
  for (let last = -1; disk.operations !== last; await settle()) last = disk.operations;
}

test('whenever the machine stops, a restart finds every acknowledged write, and the manager goes on', async () => {
  let snapshots = 0;
  for (let seed = 1; seed <= 40; seed++) {
    const random = new SeededRandom(seed);
    const known = new Map<string, boolean>();
    let clock = new ManualClock(1_000);
    let disk = new SimulatedDisk({ haltAt: 5 + random.below(300) });
    for (let life = 0; life < 3; life++) {
      await Promise.race([work(disk, clock, random, known), halted(disk)]);
      snapshots += disk.syncs.get('snapshot') ?? 0;
      disk = disk.crash(random);
      // Time stands still for a machine that has stopped: whoever waits there would go on with its work.
      clock = new ManualClock(clock.now());
      const found = await startOn(disk, clock, random);
      for (const [id, exists] of known) {
        expect(found.view().get('service', id) !== undefined, `seed ${seed}, life ${life}: ${id}`).toBe(exists);
      }
      const view = found.view();
      for (const task of view.list('task'))
        expect(view.template(task.ServiceID, task.Internal.SpecVersion), `seed ${seed}: ${task.ID}`).toBeDefined();
      await found.stop();
      disk.faults = { haltAt: disk.operations + 5 + random.below(300) };
    }
  }
  expect(snapshots).toBeGreaterThan(0);
});
