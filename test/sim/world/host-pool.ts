import type { Instant } from '../../../src/base/index.ts';
import type { SnapshotHolder, SnapshotReason } from '../../../src/model/index.ts';
import {
  HoldReconciler,
  initialHolds,
  intoTrash,
  type LocalSnapshot,
  nextAncestry,
  outOfTrash,
  volumeDataError,
} from '../../../src/volumes/index.ts';
import { Gate } from './gate.ts';

/** A snapshot lives for a second instead of each minute of its retention, so that some expire within a run. */
const RETENTION_SCALE = 60;

export interface SimulatedLocalSnapshot extends LocalSnapshot {
  readonly entries: readonly number[];
}

/** The snapshots on one host, with the real rules for retention and holds. Every write is durable. */
export class HostPool {
  readonly snapshots = new Map<string, SimulatedLocalSnapshot>();
  onDeleted: (snapshot: SimulatedLocalSnapshot) => void = () => undefined;
  /** The pool is created on first use. */
  exists = false;
  /** Until this wall time, the pool gives up all the history that it may, and takes no new data. */
  fullUntil: Instant = 0;
  /** It is closed while the disk under the pool is dead. */
  readonly disk = new Gate();
  /** The number of active faults that make the pool read-only. */
  readOnlyFaults = 0;
  errorCount = 0;
  readonly #wall: () => Instant;
  #holds = new HoldReconciler();
  #taken = 0;
  #starts = 0;

  constructor(wall: () => Instant) {
    this.#wall = wall;
  }

  get isFull(): boolean {
    return this.#wall() < this.fullUntil;
  }

  get isWritable(): boolean {
    return !this.disk.isClosed && this.readOnlyFaults === 0;
  }

  /** Throws what a node reports if its pool cannot do this kind of I/O. */
  requireIo(kind: 'read' | 'write'): void {
    if (kind === 'read' ? this.disk.isClosed : !this.isWritable)
      throw volumeDataError('volume-operation-failed', { reason: `the volume pool has failed a ${kind}` });
  }

  /** Makes the test write of the pool's monitor, and reports whether it has failed. */
  async hasWriteFailed(): Promise<boolean> {
    if (this.disk.isClosed) await this.disk.opened();
    return this.readOnlyFaults > 0;
  }

  /** Forgets what the daemon had only in its memory. */
  reopen(): void {
    this.#holds = new HoldReconciler();
    this.#starts++;
  }

  take(
    { entries, ...identity }: Pick<SimulatedLocalSnapshot, 'volume' | 'recordId' | 'generation' | 'entries'>,
    reason: SnapshotReason,
    retentionMs: number,
  ): SimulatedLocalSnapshot {
    this.requireIo('write');
    const takenAt = this.#wall();
    const { recordId, generation } = identity;
    const ancestry = generation && nextAncestry(this.list(), { recordId, generation }, `start ${this.#starts}`);
    const snapshot = {
      // The last letter keeps one ID from being a prefix of another.
      id: `s${takenAt}x${++this.#taken}x`,
      ...identity,
      ...(ancestry && { ancestry }),
      subvolume: identity.volume,
      reason,
      takenAt,
      unchangedUntil: takenAt,
      expiresAt: takenAt + retentionMs / RETENTION_SCALE,
      holds: initialHolds(reason),
      entries: [...entries],
    };
    this.snapshots.set(snapshot.id, snapshot);
    return snapshot;
  }

  require(id: string): SimulatedLocalSnapshot {
    const snapshot = this.snapshots.get(id);
    if (snapshot === undefined)
      throw volumeDataError('volume-operation-refused', { reason: `snapshot ${id} no longer exists` });
    return snapshot;
  }

  setHold(id: string, holder: string, isHeld: boolean): void {
    if (!isHeld && !this.snapshots.has(id)) return;
    const snapshot = this.require(id);
    const others = snapshot.holds.filter((each) => each !== holder);
    this.snapshots.set(id, { ...snapshot, holds: isHeld ? [...others, holder] : others });
  }

  list(): SimulatedLocalSnapshot[] {
    return [...this.snapshots.values()];
  }

  async change(id: string, update: (snapshot: LocalSnapshot) => LocalSnapshot): Promise<void> {
    const snapshot = this.snapshots.get(id);
    if (snapshot !== undefined) this.snapshots.set(id, { ...update(snapshot), entries: snapshot.entries });
  }

  async deleteIf(id: string, isAllowed: (snapshot: LocalSnapshot) => boolean): Promise<boolean> {
    const snapshot = this.snapshots.get(id);
    if (snapshot === undefined) return true;
    if (!isAllowed(snapshot)) return false;
    this.snapshots.delete(id);
    this.onDeleted(snapshot);
    return true;
  }

  setTrashed(id: string, isTrashed: boolean): Promise<void> {
    return this.change(id, (snapshot) => (isTrashed ? intoTrash(snapshot, this.#wall()) : outOfTrash(snapshot)));
  }

  reconcileHolds(holders: readonly SnapshotHolder[]): void {
    for (const changed of this.#holds.reconcile(this.snapshots.values(), holders, this.#wall()))
      this.snapshots.set(changed.id, changed);
  }
}
