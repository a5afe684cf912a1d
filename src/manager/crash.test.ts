// @slow

import { expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { bootstrapInput } from '../../test/support/manager/fixtures.ts';
import { MemoryLog, settle, startLocalRaft, testNodeId } from '../../test/support/replication/fixtures.ts';
import { put, serviceObject } from '../../test/support/store/fixtures.ts';
import { randomCases } from '../../test/support/tier.ts';
import { SimulatedDisk } from '../../test/support/wal/simulated/index.ts';
import { openLog } from '../wal/index.ts';
import { bootstrap } from './bootstrap.ts';
import { type Manager, startManager } from './manager.ts';

const dataKey = new Uint8Array(32).fill(9);

/** Uses a short snapshot interval, so that some crashes happen during a snapshot. */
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
    channel: startLocalRaft({ wal: log, recovered, clock, random }),
    bootstrap: firstEntry,
    clock,
    random,
    log: new MemoryLog(),
    onFatal,
  });
}

/** Creates and removes services until the disk halts. Records in `acknowledged` whether each service must exist. */
async function runWorkload(
  disk: SimulatedDisk,
  clock: ManualClock,
  random: SeededRandom,
  acknowledged: Map<string, boolean>,
): Promise<void> {
  const manager = await startOn(disk, clock, random);
  for (let round = 0; round < 30; round++) {
    const writes = Array.from({ length: 1 + random.below(4) }, async (_, at) => {
      const id = `service${random.below(20)}.${at}`;
      const exists = manager.view().get('service', id) !== undefined;
      // The outcome is unknown until the write is acknowledged.
      acknowledged.delete(id);
      const object = serviceObject({ id, replicas: 2 });
      const change = exists ? ({ kind: 'remove', table: 'service', id } as const) : put('service', object);
      await manager.update(() => ({ preconditions: [], changes: [change] }));
      acknowledged.set(id, !exists);
    });
    await Promise.all(writes);
    // The cluster's settings are sent to the Raft driver once per second.
    clock.advance(1_000);
  }
  await manager.stop();
}

/** Resolves once the disk has halted and no more operations are issued. */
async function waitForHalt(disk: SimulatedDisk): Promise<void> {
  await disk.halted;
  for (let last = -1; disk.operations !== last; await settle()) last = disk.operations;
}

test('recovers every acknowledged write after a crash at any point', async () => {
  let snapshots = 0;
  for (let seed = 1; seed <= randomCases(40); seed++) {
    const random = new SeededRandom(seed);
    const acknowledged = new Map<string, boolean>();
    let clock = new ManualClock(1_000);
    let disk = new SimulatedDisk({ haltAt: 5 + random.below(300) });
    for (let run = 0; run < 3; run++) {
      await Promise.race([runWorkload(disk, clock, random, acknowledged), waitForHalt(disk)]);
      snapshots += disk.syncs.get('snapshot') ?? 0;
      disk = disk.crash(random);
      // Use a new clock so that the timers of the crashed manager never fire.
      clock = new ManualClock(clock.now());
      const restarted = await startOn(disk, clock, random);
      for (const [id, exists] of acknowledged) {
        expect(restarted.view().get('service', id) !== undefined, `seed ${seed}, run ${run}: ${id}`).toBe(exists);
      }
      const view = restarted.view();
      for (const task of view.list('task'))
        expect(view.template(task.ServiceID, task.Internal.SpecVersion), `seed ${seed}: ${task.ID}`).toBeDefined();
      await restarted.stop();
      disk.faults = { haltAt: disk.operations + 5 + random.below(300) };
    }
  }
  expect(snapshots).toBeGreaterThan(0);
});
