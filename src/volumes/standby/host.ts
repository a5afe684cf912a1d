/**
 * Sends and receives syncs. A sync copies new snapshots of some volumes from the node that uses them, their primary, to
 * their standby. A hold on a snapshot keeps it from being deleted.
 *
 * A volume record is the entry in the cluster's store that tracks which node has the current data of a volume.
 */

import { addAbortListener } from 'node:events';
import { lstat } from 'node:fs/promises';
import { join } from 'node:path';
import { type Clock, type Random, Semaphore, unreachable, wallTime } from '../../base/index.ts';
import { STACK_LABEL, type StandbyDifference, type StandbyInventory, standbyHolder } from '../../model/index.ts';
import { batched } from '../../os/index.ts';
import { refused } from '../errors.ts';
import { ledgerFormat } from '../formats/formats.ts';
import type { VolumeHost } from '../host/volume-host.ts';
import { quoteFileName } from '../pool/btrfs.ts';
import { dataOf } from '../pool/pooled-data.ts';
import { intoTrash, type LocalSnapshot, outOfTrash } from '../pool/retention.ts';
import { newSnapshotId } from '../pool/snapshot-store.ts';
import { sendSnapshot } from '../pool/streams.ts';
import type { VolumePool } from '../pool/volume-pool.ts';
import { requireSafeLayout, type SnapshotHost } from '../snapshot-host.ts';
import { watchWhile } from '../streams.ts';
import type { ComparisonRequest, OperationStream, StandbyRequest, StreamRequest } from '../transport/operations.ts';
import { SnapshotComparer } from './comparison.ts';
import { type LedgerState, StandbyLedger } from './ledger.ts';

/** How often a comparison checks that the pool can still afford to keep its snapshot. */
const COMPARISON_SPACE_CHECK_MS = 1_000;

export interface StandbyHostOptions {
  readonly pool: VolumePool;
  readonly snapshots: Pick<SnapshotHost, 'take'>;
  readonly host: Pick<VolumeHost, 'marks' | 'requireStopped' | 'findSwapObstacle'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly stateDirectory: string;
}

/** Serves this node's part of each sync, as the primary or as the standby. See docs/design/standby.md. */
export class StandbyHost {
  readonly #options: StandbyHostOptions;
  readonly #ledger: StandbyLedger;
  readonly #comparer: SnapshotComparer;
  /**
   * A lock for each volume that receives a stream. A canceled stream can still be finishing when the next one arrives.
   */
  readonly #receiving = new Map<string, Semaphore>();

  constructor(options: StandbyHostOptions) {
    const { pool, host, stateDirectory } = options;
    // This file is written after every sync. It is outside the pool, where it would make each flush of an idle pool
    // commit a transaction.
    const file = join(stateDirectory, 'standby.json');
    let state: LedgerState | undefined;
    const storage = {
      async read() {
        const stored = state ?? (await ledgerFormat.read(file));
        state ??= stored;
        return state;
      },
      async write(next: LedgerState) {
        try {
          await ledgerFormat.write(file, next);
          state = next;
        } catch (error) {
          // After a failed write, the file can have the old or the new content, so read it again.
          state = undefined;
          throw error;
        }
      },
      listSnapshots: () => pool.listSnapshots(),
      setHold: (id: string, holder: string, isHeld: boolean) => pool.snapshots.setHold(id, holder, isHeld),
      setTrashed: (id: string, isTrashed: boolean) =>
        pool.snapshots.change(id, (snapshot) =>
          isTrashed ? intoTrash(snapshot, wallTime(options.clock)) : outOfTrash(snapshot),
        ),
      markSuspect: (id: string) => pool.snapshots.change(id, (snapshot) => ({ ...snapshot, isSuspect: true })),
      areRelated: async (a: LocalSnapshot, b: LocalSnapshot) =>
        (await lineageOf(pool, a)) === (await lineageOf(pool, b)),
    };
    this.#options = options;
    this.#ledger = new StandbyLedger(storage, host.marks);
    this.#comparer = new SnapshotComparer(options.clock);
  }

  /** Runs a manager's request. They are documented in `transport/transport.ts`. */
  async *run(request: StandbyRequest, input: AsyncIterable<Uint8Array>, signal: AbortSignal): OperationStream {
    switch (request.operation) {
      case 'standby-describe':
        return await this.#describe(request.recordIds, signal);
      case 'standby-take': {
        for (const name of request.stoppedVolumes ?? []) await this.#options.host.requireStopped(name, signal);
        const needsNew = request.needsNew === true;
        const take = () => this.#options.snapshots.take(request.snapshots, 'automatic', signal, { needsNew });
        return await this.#ledger.take(request, take, signal);
      }
      case 'standby-prove':
        return void (await this.#ledger.prove(request, signal));
      case 'standby-send':
        return yield* this.#send(request.id, request.parentId, signal);
      case 'standby-receive':
        return await this.#streamLock(request.volume.recordId).run(() => this.#receive(request, input, signal), signal);
      case 'standby-checksums':
        return yield* this.#listChecksums(request.id, signal);
      case 'standby-compare':
        return await this.#compare(request, input, signal);
      case 'standby-commit':
        return await this.#ledger.commit(request, signal);
      default:
        return unreachable(request);
    }
  }

  /** Returns this node's copies of some volumes, and what would keep it from promoting them. */
  async #describe(recordIds: readonly string[], signal: AbortSignal): Promise<StandbyInventory> {
    const { pool, host } = this.#options;
    const inventory = await this.#ledger.describe(recordIds, signal);
    const snapshots = new Map(pool.listSnapshots().map((snapshot) => [snapshot.id, snapshot]));
    const obstacles: Array<{ recordId: string; reason: string }> = [];
    for (const { recordId, snapshotId } of inventory.entries) {
      const snapshot = snapshots.get(snapshotId);
      if (snapshot === undefined) continue;
      const Labels = snapshot.stack === undefined ? {} : { [STACK_LABEL]: snapshot.stack };
      const reason = await host.findSwapObstacle({ Name: snapshot.volume, Labels }, signal);
      if (reason !== undefined) obstacles.push({ recordId, reason });
    }
    return obstacles.length === 0 ? inventory : { ...inventory, obstacles };
  }

  #streamLock(recordId: string): Semaphore {
    return this.#receiving.getOrInsertComputed(recordId, () => new Semaphore(1));
  }

  async *#listChecksums(id: string, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    using snapshot = await this.#openForComparison(id, signal);
    yield* this.#comparer.list(snapshot.directory, snapshot.signal);
  }

  async #compare(request: ComparisonRequest, listing: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    const { recordId, id, comparedAt } = request;
    using snapshot = await this.#openForComparison(id, signal);
    const path = await this.#comparer.findDifference(snapshot.directory, listing, snapshot.signal);
    if (path === undefined) return;
    const file = quoteFileName(path).replaceAll(/[^ -~]/gu, '?');
    // Wait for a stream that is arriving, because its snapshot inherits the difference from its parent.
    await this.#streamLock(recordId).run(async () => {
      await this.#keepInTrash(recordId, { file, comparedAt }, signal);
      await this.#ledger.noteDifference(recordId, signal);
    }, signal);
  }

  /**
   * Puts a snapshot of the current copy into the trash. It has a new ID, because the primary's version has the ID of the
   * copy, and an export or a restore would choose that one.
   */
  async #keepInTrash(
    recordId: string,
    difference: Omit<StandbyDifference, 'recordId' | 'snapshotId'>,
    signal: AbortSignal,
  ): Promise<void> {
    const { pool, clock, random } = this.#options;
    const [entry] = (await this.#ledger.describe([recordId], signal)).entries;
    const copy = pool.listSnapshots().find(({ id }) => id === entry?.snapshotId);
    if (copy === undefined) throw refused('this node no longer has the copy that it has compared');
    using source = await pool.snapshots.open(copy.id);
    const identity = { id: newSnapshotId(random), subvolume: source.path, holds: [], difference };
    const kept = intoTrash({ ...copy, ...identity }, wallTime(clock));
    const { takenAt, unchangedUntil, expiresAt } = kept;
    await pool.snapshots.take(
      [kept],
      (work) => work(signal).then(() => ({ takenAt, unchangedUntil, expiresAt })),
      signal,
    );
  }

  /**
   * Holds a snapshot for a comparison, which can take hours. The snapshot keeps all data that is overwritten meanwhile,
   * so the result's signal aborts, and the hold is released, when the pool runs short of space.
   */
  async #openForComparison(id: string, signal: AbortSignal) {
    const { pool, clock } = this.#options;
    const held = new DisposableStack();
    const { path } = held.use(await pool.snapshots.open(id));
    const watch = held.use(watchWhile(clock, COMPARISON_SPACE_CHECK_MS, () => pool.measureSpareSpace(0), signal));
    held.use(addAbortListener(watch.signal, () => held.dispose()));
    return { directory: dataOf(path), signal: watch.signal, [Symbol.dispose]: () => held.dispose() };
  }

  async *#send(id: string, parentId: string | undefined, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const store = this.#options.pool.snapshots;
    using held = new DisposableStack();
    const snapshot = held.use(await store.open(id));
    const parent = parentId === undefined ? undefined : held.use(await store.open(parentId));
    // Also release the hold on an abort, because a generator whose reader is gone never continues.
    using _listener = addAbortListener(signal, () => held.dispose());
    // `btrfs send` writes each command separately, which is several for every file.
    yield* batched(sendSnapshot(snapshot.path, parent?.path, signal), this.#options.clock);
  }

  async #receive(request: StreamRequest, input: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    const { pool } = this.#options;
    const { volume, id, parentId } = request;
    await this.#ledger.admit(request, signal);
    // A failed attempt may have left a record with this ID.
    await pool.snapshots.sweep();
    // The primary chooses both IDs, so they must not name the snapshots of another volume.
    const isOfVolume = (snapshotId: string) =>
      pool.listSnapshots().some((each) => each.id === snapshotId && each.recordId === volume.recordId);
    if (parentId !== undefined && !isOfVolume(parentId)) throw refused(`snapshot ${parentId} no longer exists`);
    if (!isOfVolume(id)) await this.#store(request, input, signal);
    await this.#ledger.holdReceived(request, signal);
  }

  async #store(request: StreamRequest, input: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    const { pool } = this.#options;
    const { volume, id, parentId, takenAt, sizeBytes } = request;
    using admitted = await pool.admitStream(sizeBytes, input, signal);
    using parent = parentId === undefined ? undefined : await pool.snapshots.open(parentId);
    const stream = { name: id, parentPath: parent?.path, input: admitted.input };
    await pool.inbox.receive(stream, admitted.signal, async (subvolume) => {
      await requireSafeLayout(subvolume);
      const { name, ...identity } = volume;
      const holds = [standbyHolder(volume.recordId)];
      const snapshot = {
        ...identity,
        id,
        volume: name,
        subvolume,
        reason: 'automatic',
        holds,
        isReceived: true,
      } as const;
      // A received snapshot expires at once, so it is kept only while it has a hold. A standby keeps no history.
      const times = { takenAt, unchangedUntil: takenAt, expiresAt: 0 };
      await pool.snapshots.take([snapshot], (work) => work(signal).then(() => times), signal);
    });
  }
}

/**
 * Returns a value that is equal for snapshots that descend from the same subvolume. It is the birth time of the
 * volume's directory, which snapshots and clones keep.
 */
async function lineageOf(pool: VolumePool, snapshot: LocalSnapshot): Promise<bigint> {
  return (await lstat(dataOf(pool.snapshots.pathOf(snapshot)), { bigint: true })).birthtimeNs;
}
