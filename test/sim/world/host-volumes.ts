import type { Instant } from '../../../src/base/index.ts';
import type { ContainerCreate } from '../../../src/engine/index.ts';
import type {
  ExpectedVolume,
  ReportedSnapshot,
  SnapshotGroup,
  SnapshotReason,
  VolumeCheck,
} from '../../../src/model/index.ts';
import {
  dataGenerationOf,
  isTrashed,
  type LedgerState,
  NodeCopies,
  type SnapshotStorage,
  StandbyLedger,
  type VolumeMark,
  VolumeMarks,
  type VolumeStorage,
  VolumeTrash,
} from '../../../src/volumes/index.ts';
import { HostPool, type SimulatedLocalSnapshot } from './host-pool.ts';

/** Enough for a pool to consider the deletion of a copy worthwhile. */
const SAMPLES_PER_COPY = 4;

/** A simulated volume. Its tasks append numbers to it. */
export interface SimulatedVolume {
  readonly fingerprint: string;
  entries: number[];
}

interface DeletedSnapshot extends SimulatedLocalSnapshot {
  /** No volume and no other snapshot on the host had all of its entries. */
  readonly wasLastState: boolean;
  readonly wasPoolFull: boolean;
}

/** A volume or a snapshot as it is on the disk, whatever the records say about it. */
export interface CopyOnDisk {
  /** The name of a volume, or the ID of a snapshot. */
  readonly key: string;
  readonly recordId: string;
  readonly entries: readonly number[];
  /** Whether it is a snapshot or in the trash, so that no task can use it. */
  readonly isHistory: boolean;
  readonly isInTrash: boolean;
  readonly isPooled: boolean;
  /** Whether it is what a former primary had when its standby took over. */
  readonly hasLostWrites: boolean;
}

interface DiskContents {
  readonly volumes: ReadonlyMap<string, SimulatedVolume>;
  readonly staged: ReadonlyMap<string, readonly number[]>;
  readonly snapshots: ReadonlyMap<string, SimulatedLocalSnapshot>;
  readonly marks: ReadonlyMap<string, VolumeMark>;
  readonly pooled: ReadonlySet<string>;
  readonly ledger: LedgerState | undefined;
}

/** The volumes on the disk of one host, with the real `VolumeMarks`, `StandbyLedger` and `NodeCopies`. Every write is durable. */
export class HostVolumes {
  readonly volumes = new Map<string, SimulatedVolume>();
  /** The data that moves and restores have prepared, by operation and volume. */
  readonly staged = new Map<string, readonly number[]>();
  readonly pool: HostPool;
  copies: NodeCopies;
  /** The snapshots that were deleted since an invariant has last emptied this list. */
  readonly deleted: DeletedSnapshot[] = [];
  /**
   * The entries that may have vanished on purpose since an invariant has last emptied this list: through a purge, the
   * reversal of a dump, or an action outside Ruche.
   */
  readonly destroyedEntries: number[] = [];
  /** The names of the volumes that are in the pool, or that will be created there. */
  readonly #pooled = new Set<string>();
  readonly #files = new Map<string, VolumeMark>();
  /** The anonymous volumes, by the ID of their container. */
  readonly #anonymous = new Map<string, SimulatedVolume>();
  #created = 0;
  readonly #wall: () => Instant;
  #image: DiskContents | undefined;
  /** How often the disk has gone back to an image. */
  imageRestores = 0;
  /** The daemon sets it to its seam. */
  interceptMark = (mark: VolumeMark) => mark;
  /** The daemon sets it to its seam. */
  interceptSnapshots = (storage: SnapshotStorage) => storage;
  readonly marks = new VolumeMarks({
    read: async (name) => this.#files.get(name),
    write: async (mark) => void this.#files.set(mark.Name, this.interceptMark(mark)),
    remove: async (name) => void this.#files.delete(name),
    fingerprint: async (name) => this.volumes.get(name)?.fingerprint,
  });
  ledger: LedgerState | undefined;
  readonly standby = new StandbyLedger(
    {
      read: async () => this.ledger,
      write: async (state) => {
        this.ledger = state;
      },
      listSnapshots: () => [...this.pool.snapshots.values()],
      setHold: async (...request) => this.pool.setHold(...request),
      setTrashed: (...request) => this.pool.setTrashed(...request),
      markSuspect: (id) => this.pool.change(id, (snapshot) => ({ ...snapshot, isSuspect: true })),
      areRelated: async () => true,
    },
    this.marks,
  );

  constructor(wall: () => Instant) {
    this.#wall = wall;
    this.pool = new HostPool(wall);
    this.pool.onDeleted = (snapshot) => {
      const remaining = [...this.volumes.values(), ...this.pool.list()];
      const isCovered = remaining.some(({ entries }) => new Set(entries).isSupersetOf(new Set(snapshot.entries)));
      this.deleted.push({ ...snapshot, wasLastState: !isCovered, wasPoolFull: this.pool.isFull });
    };
    this.copies = this.#openCopies();
  }

  /** Saves an image of the disk, as hosting providers do every night. */
  saveImage(): void {
    const { volumes, staged, ledger } = this;
    const contents = {
      volumes,
      staged,
      ledger,
      snapshots: this.pool.snapshots,
      pooled: this.#pooled,
      marks: this.#files,
    };
    this.#image = structuredClone(contents);
  }

  /** Puts back the last image, if there is one. The host must be off. */
  restoreImage(): void {
    if (this.#image === undefined) return;
    for (const { entries } of this.describeDisk()) this.destroyedEntries.push(...entries);
    const { volumes, staged, ledger, snapshots, pooled, marks } = structuredClone(this.#image);
    replaceEntries(this.volumes, volumes);
    replaceEntries(this.staged, staged);
    replaceEntries(this.pool.snapshots, snapshots);
    replaceEntries(this.#files, marks);
    this.#pooled.clear();
    for (const name of pooled) this.#pooled.add(name);
    this.ledger = ledger;
    this.imageRestores++;
    this.copies = this.#openCopies();
  }

  #openCopies(): NodeCopies {
    const volumes: VolumeStorage = {
      inspect: async (name) => {
        const volume = this.volumes.get(name);
        const subvolume = this.isPooled(name) ? name : undefined;
        return volume && { stack: undefined, subvolume, hasData: volume.entries.length > 0 };
      },
      // The callers know the containers.
      requireUnused: async () => undefined,
      create: async (name) => void this.open(name),
      moveData: async (from, to) => this.moveData(from, to),
      deleteVolume: async (name) => this.delete(name),
    };
    const ignore = () => undefined;
    return new NodeCopies({
      marks: this.marks,
      volumes,
      trash: new VolumeTrash(volumes, this.marks, [...this.#files.values()].filter(isTrashed)),
      snapshots: {
        list: () => this.pool.list(),
        change: (...request) => this.interceptSnapshots(this.pool).change(...request),
        deleteIf: (...request) => this.interceptSnapshots(this.pool).deleteIf(...request),
      },
      wall: this.#wall,
      newId: () => `s${this.#wall()}t${++this.#created}t`,
      log: { info: ignore, warn: ignore },
    });
  }

  /** Does what the real pool does every few seconds. */
  async maintainPool(): Promise<void> {
    if (!this.pool.isWritable) return;
    await this.copies.applyRetention();
    if (!this.pool.isFull) return;
    // No data is shared here, so every deletion frees space.
    const users = [...this.pool.snapshots.keys(), ...this.#pooled];
    const samples = users.flatMap((id) => Array.from({ length: SAMPLES_PER_COPY }, () => [id]));
    await this.copies.freePoolSpace({ sampleBytes: 1, samples }, 2 * SAMPLES_PER_COPY);
  }

  /** Checks the mark of a volume. One that does not exist yet will be created in the pool if its task expects that. */
  async check(expected: ExpectedVolume, signal: AbortSignal): Promise<VolumeCheck> {
    if (expected.State === 'new' && !this.volumes.has(expected.Name))
      this.setPooled(expected.Name, expected.IsPooled === true);
    const check = await this.marks.check(expected, signal);
    return this.isPooled(expected.Name) ? { ...check, isPooled: true } : check;
  }

  isPooled(name: string): boolean {
    return this.#pooled.has(name);
  }

  setPooled(name: string, isPooled: boolean): void {
    if (isPooled) this.#pooled.add(name);
    else this.#pooled.delete(name);
    this.pool.exists ||= isPooled;
  }

  /** Gives the data of one volume to another, and leaves the first one empty. */
  moveData(from: string, to: string): void {
    this.open(to).entries = this.open(from).entries.splice(0);
    this.setPooled(to, this.isPooled(from));
  }

  /** Returns the entries of a snapshot, or of a volume in the trash. */
  readCopy(id: string): readonly number[] | undefined {
    using trashed = this.copies.openTrashedVolume(id);
    return (trashed === undefined ? this.pool.snapshots.get(id) : this.volumes.get(trashed.name))?.entries.slice();
  }

  /** Returns the snapshot that is this host's complete copy of a record, as a standby. It may be in the trash. */
  standbyCopyOf(id: string): SimulatedLocalSnapshot | undefined {
    const entry = this.ledger?.entries.find(({ recordId }) => recordId === id);
    return entry && this.pool.snapshots.get(entry.snapshotId);
  }

  /** Returns the generation of a volume that has the current data of a record, as far as this host knows. */
  generationOf({ ID, Name }: Pick<ExpectedVolume, 'ID' | 'Name'>): number | undefined {
    const mark = this.#files.get(Name);
    const isCurrent = mark?.ID === ID && !mark.IsSuperseded && mark.Fingerprint === this.volumes.get(Name)?.fingerprint;
    return isCurrent ? mark.Generation : undefined;
  }

  /** Returns the snapshots and the volumes in the trash, as a node reports them. */
  async listCopies(signal: AbortSignal): Promise<ReportedSnapshot[]> {
    const copies = [...this.pool.list(), ...(await this.copies.listTrashedVolumes(signal))];
    return copies.map((copy) => ({ ...copy, stack: stackOfVolume(copy.volume) }));
  }

  /** Returns the volumes outside the trash, as a node reports them. */
  listVolumes() {
    const names = [...this.volumes.keys()].filter((name) => this.#files.get(name)?.Trash === undefined);
    return names.map((Name) => ({
      Name,
      Driver: 'local',
      Stack: stackOfVolume(Name),
      IsSuperseded: this.isSuperseded(Name),
    }));
  }

  /** Returns all snapshots, oldest first, and then all volumes. */
  describeDisk(): CopyOnDisk[] {
    const snapshots = this.pool.list().map(({ id, recordId, entries, trashedAt, reason }) => ({
      ...{ key: id, recordId, entries, isHistory: true, isPooled: true },
      ...{ isInTrash: trashedAt !== undefined, hasLostWrites: reason === 'superseded' },
    }));
    const volumes = Array.from(this.volumes, ([name, { entries }]) => {
      const { ID = '', Trash } = this.#files.get(name) ?? {};
      const isInTrash = Trash !== undefined;
      return {
        ...{ key: name, recordId: ID, entries: [...entries], isPooled: this.isPooled(name) },
        ...{ isHistory: isInTrash, isInTrash, hasLostWrites: Trash?.HasLostWrites === true },
      };
    });
    return [...snapshots, ...volumes];
  }

  /** Deletes copies for `ruche volume rm --purge`, and returns the IDs of those that remain. */
  purge(ids: readonly string[]): Promise<string[]> {
    const isInTrash = (id: string) => !this.pool.snapshots.has(id) || this.pool.require(id).trashedAt !== undefined;
    for (const id of ids.filter(isInTrash)) this.destroyedEntries.push(...(this.readCopy(id) ?? []));
    return this.copies.purge(ids);
  }

  /** Deletes a volume without the trash, although it may have the only copy of its entries. */
  destroy(name: string): void {
    this.destroyedEntries.push(...(this.volumes.get(name)?.entries ?? []));
    this.delete(name);
  }

  /** Deletes a volume. Its snapshots stay. */
  delete(name: string): void {
    this.volumes.delete(name);
    this.#pooled.delete(name);
  }

  /** Takes snapshots of a group at one instant. */
  takeSnapshots({ volumes, retentionMs }: SnapshotGroup, reason: SnapshotReason): SimulatedLocalSnapshot[] {
    return volumes.map(({ volume: { Name }, recordId }) => {
      if (!this.isPooled(Name)) throw new Error(`${Name} is not in the pool`);
      const mark = this.#files.get(Name);
      const generation = mark?.ID === recordId ? dataGenerationOf(mark) : undefined;
      const identity = { volume: Name, recordId, ...(generation !== undefined && { generation }) };
      return this.pool.take({ ...identity, entries: this.open(Name).entries }, reason, retentionMs);
    });
  }

  /** Reports whether the volume of any of these snapshots has other entries now. */
  hasChangedSince(ids: readonly string[]): boolean {
    return ids.some((id) => {
      const { volume, entries } = this.pool.require(id);
      return entries.join() !== this.open(volume).entries.join();
    });
  }

  /** Like `takeSnapshots`, but it returns the previous ones if no volume has changed. */
  takeIfChanged(group: SnapshotGroup): SimulatedLocalSnapshot[] {
    const history = [...this.pool.snapshots.values()].filter(
      ({ isReceived, trashedAt }) => !isReceived && trashedAt === undefined,
    );
    const unchanged = group.volumes.flatMap(({ volume, recordId }) => {
      const newest = history.findLast((each) => each.recordId === recordId);
      // The real pool renews only a snapshot of the same subvolume, which a new generation replaces.
      const isOfVolume = newest?.generation === this.#files.get(volume.Name)?.Generation;
      return newest !== undefined && isOfVolume && newest.entries.join() === this.open(volume.Name).entries.join()
        ? newest
        : [];
    });
    return unchanged.length === group.volumes.length ? unchanged : this.takeSnapshots(group, 'automatic');
  }

  /** Returns the receipt for the swap. */
  stage(operationId: string, name: string, entries: readonly number[]): string {
    const key = `${operationId}/${name}`;
    this.staged.set(key, entries);
    return key;
  }

  isSuperseded(name: string): boolean {
    return this.#files.get(name)?.IsSuperseded === true;
  }

  /** Returns the anonymous volume of a container. Each container starts with an empty one. */
  openAnonymous(containerId: string): SimulatedVolume {
    const volume = this.#anonymous.get(containerId) ?? { fingerprint: String(++this.#created), entries: [] };
    this.#anonymous.set(containerId, volume);
    return volume;
  }

  /** Like an engine, it creates an empty volume on demand. */
  open(name: string): SimulatedVolume {
    const volume = this.volumes.get(name) ?? { fingerprint: String(++this.#created), entries: [] };
    this.volumes.set(name, volume);
    return volume;
  }
}

/** Simulated volumes have no labels, so the start of a name stands in for its stack. */
function stackOfVolume(name: string): string {
  return name.slice(0, name.indexOf('_'));
}

function replaceEntries<Value>(target: Map<string, Value>, source: ReadonlyMap<string, Value>): void {
  target.clear();
  for (const [key, value] of source) target.set(key, value);
}

export function volumeNamesOf(container: { readonly create: ContainerCreate } | undefined): string[] {
  return (container?.create.HostConfig?.Mounts ?? []).flatMap(
    ({ Type, Source }) => (Type === 'volume' && Source) || [],
  );
}

export function hasAnonymousVolume(container: { readonly create: ContainerCreate } | undefined): boolean {
  return (container?.create.HostConfig?.Mounts ?? []).some(({ Type, Source }) => Type === 'volume' && !Source);
}
