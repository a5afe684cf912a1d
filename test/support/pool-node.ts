/** A primary or a standby without a daemon, for tests of the streams between pools. */
import { mkdir, mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { expect } from 'vitest';
import { systemEnvironment } from '../../src/daemon/system.ts';
import type { StandbyInventory } from '../../src/model/index.ts';
import { resultOf, StandbyHost, VolumePool } from '../../src/volumes/index.ts';
import { runTool } from '../../src/volumes/pool/btrfs.ts';
import { keepWithoutEngine } from './pool-copies.ts';

const MIB = 1024 ** 2;
const never = new AbortController().signal;
export const volume = { recordId: 'record', name: 'data', generation: 1 };

export type PoolNode = Awaited<ReturnType<typeof createPoolNode>>;

/** Creates a node with a real pool. Its disk is a small ext4 file system, so that a stream can exhaust it. */
export async function createPoolNode(cleanup: AsyncDisposableStack) {
  const root = await mkdtemp(join(tmpdir(), 'ruche-standby-'));
  cleanup.defer(() => rm(root, { recursive: true }));
  const [disk, stateDirectory] = [join(root, 'disk'), join(root, 'state')];
  await mkdir(stateDirectory);
  await runTool('mkfs.ext4', ['-q', '-m0', '-Elazy_journal_init', disk, '600M']);
  await runTool('mount', ['-o', 'loop,noinit_itable', disk, stateDirectory]);
  cleanup.defer(async () => void (await runTool('umount', ['--lazy', stateDirectory])));
  const { clock, random } = systemEnvironment();
  const configuration = { stateDirectory, volumePool: '', diskPressurePercent: 2, diskPressureBytes: 1024 * MIB };
  const log = { info: () => undefined, warn: () => undefined };
  const pool = await VolumePool.open({ configuration, clock, random, log, headroomBytes: 128 * MIB });
  cleanup.defer(() => pool.close());
  const unused = () => expect.unreachable();
  const marks = keepWithoutEngine(pool);
  const host = new StandbyHost({
    pool,
    snapshots: { take: unused },
    host: { marks, findSwapObstacle: async () => undefined, requireStopped: unused },
    clock,
    random,
    stateDirectory,
  });
  const pathOf = (id: string) =>
    pool.snapshots.pathOf(pool.snapshots.list().find((each) => each.id === id) ?? unused());
  const describe = async () => {
    const request = { operation: 'standby-describe', recordIds: [volume.recordId] } as const;
    return (await resultOf(host.run(request, Readable.from([]), never))) as StandbyInventory;
  };
  let received = 0;
  let comparisons = 0;
  return {
    root,
    stateDirectory,
    describe,
    pool,
    host,
    pathOf,
    incoming: () => readdir(join(stateDirectory, 'pool/ruche/incoming')),
    async take(id: string, subvolume: string, { name, recordId } = volume) {
      const planned = { id, volume: name, recordId, subvolume, reason: 'manual', holds: [] } as const;
      const times = { takenAt: 1, unchangedUntil: 1, expiresAt: Number.MAX_SAFE_INTEGER };
      await pool.flush();
      await pool.snapshots.take([planned], (work) => work(never).then(() => times), never);
    },
    send: (id: string, parentId?: string) =>
      buffer(host.run({ operation: 'standby-send', id, ...(parentId && { parentId }) }, Readable.from([]), never)),
    receive(id: string, stream: Buffer | AsyncIterable<Buffer>, parentId?: string, sizeBytes = 0) {
      const request = { volume, id, takenAt: ++received, sizeBytes, ...(parentId && { parentId }) };
      return resultOf(host.run({ operation: 'standby-receive', ...request }, Readable.from(stream), never));
    },
    listChecksums: (id: string) => buffer(host.run({ operation: 'standby-checksums', id }, Readable.from([]), never)),
    /** Compares a snapshot with the primary's listing, and returns the difference that this node then reports. */
    async compare(id: string, listing: Buffer) {
      const request = { recordId: volume.recordId, id, comparedAt: ++comparisons };
      await resultOf(host.run({ operation: 'standby-compare', ...request }, Readable.from(listing), never));
      return (await describe()).differences?.[0];
    },
    commit(snapshotId: string, afterSequence: number) {
      const request = { volumes: [{ ...volume, snapshotId }], afterSequence, confirmedAt: 1 };
      return resultOf(host.run({ operation: 'standby-commit', ...request }, Readable.from([]), never));
    },
  };
}
