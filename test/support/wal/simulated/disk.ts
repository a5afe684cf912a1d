import { assert, type Random } from '../../../../src/base/index.ts';
import {
  type Disk,
  type DiskFile,
  DiskFullError,
  type OpenFileOptions,
  type SyncPoint,
} from '../../../../src/wal/disk.ts';

/** The sector size in bytes. A crash keeps, loses or tears each unsynced sector independently. */
const SECTOR_BYTES = 512;

interface Inode {
  durable: Uint8Array;
  volatile: Uint8Array;
  readonly dirty: Set<number>;
}

type DirectoryChange =
  | { readonly kind: 'create'; readonly name: string; readonly inode: Inode }
  /** A rename records the inode that it moved, because the old name may refer to another file before or after. */
  | { readonly kind: 'rename'; readonly from: string; readonly to: string; readonly inode: Inode }
  | { readonly kind: 'remove'; readonly name: string };

export interface SimulatedFaults {
  /**
   * Syncs of this kind succeed without making anything durable. This injected bug verifies that the tests detect data
   * loss.
   */
  readonly skipSync?: SyncPoint;
  /**
   * The host halts before the operation with this zero-based number. That operation and all later ones never return.
   */
  readonly haltAt?: number;
  /** Syncs of this kind fail. */
  readonly failSync?: SyncPoint;
  /** Syncs of this kind never return and make nothing durable. */
  readonly hangSync?: SyncPoint;
  /** The total capacity in bytes. Exceeding it throws `DiskFullError`. */
  readonly capacityBytes?: number;
}

/**
 * An in-memory disk that can lose unsynced data.
 *
 * After `crash`, each unsynced sector contains the old data, the new data, or a mix. Any subset of the unsynced
 * directory changes survives.
 */
export class SimulatedDisk implements Disk {
  faults: SimulatedFaults;
  operations = 0;
  /** The number of syncs by kind, so that a test that skips one can check that it was attempted. */
  readonly syncs = new Map<SyncPoint, number>();
  readonly #halt = Promise.withResolvers<void>();
  #durableNames: Map<string, Inode>;
  #names: Map<string, Inode>;
  #nameChanges: DirectoryChange[] = [];

  constructor(faults: SimulatedFaults = {}, names: Map<string, Inode> = new Map()) {
    this.faults = faults;
    this.#durableNames = names;
    this.#names = new Map(names);
  }

  /** Resolves when the host halts. See `haltAt`. */
  get halted(): Promise<void> {
    return this.#halt.promise;
  }

  /** The total size of all files in bytes. */
  get usedBytes(): number {
    return [...this.#names.values()].reduce((sum, inode) => sum + inode.volatile.length, 0);
  }

  /**
   * Returns the disk after a power loss, with `random` choosing among the possible outcomes. This instance must not be
   * used afterward.
   */
  crash(random: Random, faults: SimulatedFaults = {}): SimulatedDisk {
    const names = new Map(this.#durableNames);
    for (const change of this.#nameChanges) if (random.below(2) === 0) applyDirectoryChange(names, change);
    const survivors = new Map<string, Inode>();
    for (const [name, inode] of names) survivors.set(name, afterCrash(inode, random));
    return new SimulatedDisk(faults, survivors);
  }

  /**
   * Returns the disk after the process was killed. All writes remain visible, and unsynced writes remain unsynced. This
   * instance must not be used afterward.
   */
  afterKill(faults: SimulatedFaults = {}): SimulatedDisk {
    const next = new SimulatedDisk(faults, this.#durableNames);
    next.#names = this.#names;
    next.#nameChanges = this.#nameChanges;
    return next;
  }

  async open(name: string, { create, syncWrites }: OpenFileOptions): Promise<DiskFile> {
    await this.#step();
    let inode = this.#names.get(name);
    if (inode === undefined) {
      assert(create, 'no such file', { name });
      inode = { durable: new Uint8Array(0), volatile: new Uint8Array(0), dirty: new Set() };
      this.#change({ kind: 'create', name, inode });
    }
    return this.#file(inode, syncWrites);
  }

  async list(): Promise<readonly string[]> {
    await this.#step();
    return [...this.#names.keys()];
  }

  async rename(from: string, to: string): Promise<void> {
    await this.#step();
    const inode = this.#names.get(from);
    assert(inode !== undefined, 'no such file', { name: from });
    this.#change({ kind: 'rename', from, to, inode });
  }

  async remove(name: string): Promise<void> {
    await this.#step();
    this.#change({ kind: 'remove', name });
  }

  async syncDirectory(point: SyncPoint): Promise<void> {
    if (!(await this.#attemptSync(point))) return;
    for (const change of this.#nameChanges.splice(0)) applyDirectoryChange(this.#durableNames, change);
  }

  /** Permanently flips the bits of one byte in a file, to simulate bit rot. */
  corruptByte(name: string, offset: number): void {
    const inode = this.#names.get(name);
    assert(inode !== undefined && offset < inode.volatile.length, 'the byte to corrupt must exist', { name, offset });
    for (const bytes of [inode.durable, inode.volatile]) bytes[offset] = (bytes[offset] ?? 0) ^ 0xff;
  }

  #file(inode: Inode, syncWrites: SyncPoint | undefined): DiskFile {
    return {
      size: async () => inode.volatile.length,
      read: async (offset, length) => inode.volatile.slice(offset, offset + length),
      write: async (offset, bytes) => {
        await this.#step();
        this.#grow(inode, offset + bytes.length);
        inode.volatile.set(bytes, offset);
        markDirty(inode, offset, offset + bytes.length);
        if (syncWrites === undefined || !(await this.#attemptSync(syncWrites))) return;
        const sectors = sectorsOf(offset, offset + bytes.length);
        makeDurable(inode, sectors);
        for (const sector of sectors) inode.dirty.delete(sector);
      },
      truncate: async (sizeBytes) => {
        await this.#step();
        const old = inode.volatile;
        inode.volatile = new Uint8Array(sizeBytes);
        inode.volatile.set(old.subarray(0, sizeBytes));
        markDirty(inode, sizeBytes, old.length);
      },
      preallocate: async (sizeBytes) => {
        await this.#step();
        const old = inode.volatile.length;
        this.#grow(inode, sizeBytes);
        markDirty(inode, old, sizeBytes);
      },
      sync: async (point) => {
        if (!(await this.#attemptSync(point))) return;
        makeDurable(inode, inode.dirty);
        inode.dirty.clear();
      },
      close: async () => undefined,
    };
  }

  #grow(inode: Inode, sizeBytes: number): void {
    if (sizeBytes <= inode.volatile.length) return;
    const { capacityBytes } = this.faults;
    if (capacityBytes !== undefined && this.usedBytes + sizeBytes - inode.volatile.length > capacityBytes)
      throw new DiskFullError();
    const grown = new Uint8Array(sizeBytes);
    grown.set(inode.volatile);
    inode.volatile = grown;
  }

  #change(change: DirectoryChange): void {
    applyDirectoryChange(this.#names, change);
    this.#nameChanges.push(change);
  }

  async #attemptSync(point: SyncPoint): Promise<boolean> {
    await this.#step();
    this.syncs.set(point, (this.syncs.get(point) ?? 0) + 1);
    if (this.faults.hangSync === point) return new Promise(() => undefined);
    if (this.faults.failSync === point) throw new Error('input/output error');
    return this.faults.skipSync !== point;
  }

  #step(): Promise<void> {
    const number = this.operations++;
    const { haltAt } = this.faults;
    if (haltAt === undefined || number < haltAt) return Promise.resolve();
    this.#halt.resolve();
    return new Promise(() => undefined);
  }
}

function applyDirectoryChange(names: Map<string, Inode>, change: DirectoryChange): void {
  if (change.kind === 'create') names.set(change.name, change.inode);
  if (change.kind === 'remove') names.delete(change.name);
  if (change.kind === 'rename') {
    if (names.get(change.from) === change.inode) names.delete(change.from);
    names.set(change.to, change.inode);
  }
}

function markDirty(inode: Inode, from: number, to: number): void {
  for (let sector = Math.floor(from / SECTOR_BYTES); sector * SECTOR_BYTES < to; sector++) inode.dirty.add(sector);
}

function sectorsOf(from: number, to: number): readonly number[] {
  const first = Math.floor(from / SECTOR_BYTES);
  return Array.from({ length: Math.ceil(to / SECTOR_BYTES) - first }, (_, at) => first + at);
}

/** Copies the specified sectors to the durable image and resizes it to the current file length. */
function makeDurable(inode: Inode, sectors: Iterable<number>): void {
  const { volatile } = inode;
  if (inode.durable.length !== volatile.length) {
    const resized = new Uint8Array(volatile.length);
    resized.set(inode.durable.subarray(0, volatile.length));
    inode.durable = resized;
  }
  for (const sector of sectors) {
    const start = sector * SECTOR_BYTES;
    if (start < volatile.length) inode.durable.set(volatile.subarray(start, start + SECTOR_BYTES), start);
  }
}

function afterCrash(inode: Inode, random: Random): Inode {
  const size = random.below(2) === 0 ? inode.durable.length : inode.volatile.length;
  const bytes = new Uint8Array(size);
  bytes.set(inode.durable.subarray(0, size));
  for (const sector of inode.dirty) {
    const start = sector * SECTOR_BYTES;
    const length = [0, SECTOR_BYTES, random.below(SECTOR_BYTES)][random.below(3)] ?? 0;
    const survived = inode.volatile.subarray(start, Math.min(start + length, size));
    if (start < size) bytes.set(survived, start);
  }
  return { durable: bytes, volatile: Uint8Array.from(bytes), dirty: new Set() };
}
