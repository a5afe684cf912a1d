import type { Clock, Random } from '../../../base/index.ts';
import type { ContainerId } from '../../../model/index.ts';
import type { EngineFilters, LocalVolume, LocalVolumes, VolumeCreate, VolumeMessage } from '../../port/volumes.ts';
import type { EngineLog } from '../context.ts';
import { Listeners } from '../events/event-hub.ts';
import type { Launcher } from '../host/launcher.ts';
import { treeSizes } from '../host/tree-size.ts';
import { checkDriverOptions } from './driver-options.ts';
import { volumeError } from './errors.ts';
import { listFilter, pruneFilter } from './volume-filters.ts';
import { VolumeMounts } from './volume-mounts.ts';
import type { ResolvedMount } from './volume-record.ts';
import { ANONYMOUS_LABEL, checkVolumeName, isMounted, type VolumeRecord } from './volume-record.ts';
import { type CopySource, VolumeStore } from './volume-store.ts';

export interface VolumesOptions {
  readonly directory: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly launcher: Pick<Launcher, 'run'>;
  readonly log: Pick<EngineLog, 'warn' | 'error'>;
}

/** A volume that a container asks for; without a name it is made for this container and goes with it. */
export interface VolumeClaim {
  readonly name?: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly options: Readonly<Record<string, string>>;
}

/** What the engine needs to know of a container to begin and end its use of volumes. */
export interface VolumeUser {
  readonly id: ContainerId;
  readonly mounts: readonly ResolvedMount[];
}

const NAME_BYTES = 32;

/** The volumes of this machine, for the containers that use them and for the Engine API. */
export class Volumes implements LocalVolumes {
  readonly #options: VolumesOptions;
  readonly #store: VolumeStore;
  readonly #mounts: VolumeMounts;
  /** Containers that have begun and not ended. */
  readonly #begun = new Set<ContainerId>();
  readonly #listeners: Listeners<[VolumeMessage]>;

  constructor(options: VolumesOptions) {
    this.#options = options;
    const { directory, clock, log } = options;
    this.#store = new VolumeStore(directory, clock, (facts, event) => log.warn(facts, event));
    this.#mounts = new VolumeMounts(this.#store, options.launcher);
    this.#listeners = new Listeners(log);
  }

  load(): Promise<void> {
    return this.#store.load();
  }

  /** After a start of the daemon, when all containers are known: takes their holds again and removes what nobody owns any more. */
  async recover(users: ReadonlyArray<VolumeUser & { readonly isRunning: boolean }>): Promise<void> {
    const running = new Map<string, ContainerId[]>();
    for (const { id, mounts, isRunning } of users) {
      if (isRunning) this.#begun.add(id);
      for (const name of namesIn(mounts)) {
        this.#store.hold(name, id);
        if (isRunning) running.set(name, [...(running.get(name) ?? []), id]);
      }
    }
    await this.#mounts.recover(running);
    await this.#store.removeOrphans();
  }

  /** The volume that a container asks for, made unless it is there, and held until `letGo`. */
  async claim(claim: VolumeClaim, container: ContainerId): Promise<{ readonly name: string; readonly path: string }> {
    const isNamed = claim.name !== undefined;
    const name = claim.name ?? this.#newName();
    const labels = isNamed ? claim.labels : { ...claim.labels, [ANONYMOUS_LABEL]: '' };
    const wish = { name, labels, options: claim.options, ...(!isNamed && { owner: container }) };
    const { isNew } = await this.#store.ensure(wish, container);
    if (isNew) this.#tell('create', name, { driver: 'local' });
    return { name, path: this.#store.path(name) };
  }

  /** Fills an empty volume with what the image has at its place, if nobody but this container uses it. */
  async fill(name: string, container: ContainerId, source: CopySource): Promise<void> {
    const record = this.#store.find(name);
    if (record === undefined || this.#store.holders(name).some((holder) => holder !== container)) return;
    if (!isMounted(record)) return await this.#store.fill(name, source);
    // It would be lost with the last mount.
    if (record.options.type === 'tmpfs') return;
    await this.#mounts.mount([name], container);
    try {
      await this.#store.fillMounted(name, source);
    } finally {
      await this.#mounts.unmount(container);
    }
  }

  /** Before a container starts: mounts those of its volumes that have a device. */
  async begin({ id, mounts }: VolumeUser): Promise<void> {
    await this.#mounts.mount(namesIn(mounts), id);
    this.#begun.add(id);
    for (const mount of mounts) {
      if (mount.kind !== 'volume' || mount.volumeName === undefined) continue;
      const how = { destination: mount.target, propagation: '', 'read/write': String(!mount.readOnly) };
      this.#tell('mount', mount.volumeName, { container: id, driver: 'local', ...how });
    }
  }

  /** After a container has ended or could not start; no effect a second time. What can't be unmounted is noted and tried again at the next start. */
  async end({ id, mounts }: VolumeUser): Promise<void> {
    if (!this.#begun.delete(id)) return;
    try {
      await this.#mounts.unmount(id);
    } catch (cause) {
      this.#options.log.warn({ container: id, cause }, 'volume not unmounted');
    }
    for (const name of namesIn(mounts)) this.#tell('unmount', name, { container: id, driver: 'local' });
  }

  /** The container's volumes without a name outlive it. */
  keep(container: ContainerId): Promise<void> {
    return this.#store.disown(container);
  }

  /** The container is gone: its holds end, and the volumes that were made for it go. */
  async letGo(container: ContainerId): Promise<void> {
    for (const name of await this.#store.letGo(container)) this.#tell('destroy', name, { driver: 'local' });
  }

  list(filters: EngineFilters): readonly LocalVolume[] {
    const passes = listFilter(filters, ({ name }) => this.#isUsed(name));
    return this.#store
      .list()
      .filter(passes)
      .map((record) => this.#shown(record));
  }

  inspect(name: string): LocalVolume {
    return this.#shown(this.#require(name));
  }

  async create({ name: asked, driver, options, labels }: VolumeCreate): Promise<LocalVolume> {
    const name = asked === '' ? this.#newName() : asked;
    if (driver !== '' && driver !== 'local') throw volumeError('volume-driver-unknown', { name, driver });
    checkVolumeName(name);
    checkDriverOptions(name, options);
    const all = asked === '' ? { ...labels, [ANONYMOUS_LABEL]: '' } : labels;
    const { record, isNew } = await this.#store.ensure({ name, labels: all, options });
    if (isNew) this.#tell('create', name, { driver: 'local' });
    return this.#shown(record);
  }

  async remove(name: string, { force }: { readonly force: boolean }): Promise<void> {
    if (force && this.#store.find(name) === undefined) return;
    this.#require(name);
    const isGone = await this.#store.removeUnless(name, () => {
      const containers = this.#store.holders(name);
      if (containers.length > 0) throw volumeError('volume-in-use', { name, containers: containers.join(', ') });
      return false;
    });
    if (isGone) this.#tell('destroy', name, { driver: 'local' });
  }

  async prune(filters: EngineFilters): Promise<{ readonly VolumesDeleted: string[]; readonly SpaceReclaimed: number }> {
    const passes = pruneFilter(filters);
    const isPrunable = (record: VolumeRecord): boolean => passes(record) && !this.#isUsed(record.name);
    const found = this.#store.list().filter(isPrunable);
    const sizes = await this.#sizes(found, new AbortController().signal);
    const VolumesDeleted: string[] = [];
    let SpaceReclaimed = 0;
    for (const [at, { name }] of found.entries()) {
      if (!(await this.#store.removeUnless(name, (record) => !isPrunable(record)))) continue;
      VolumesDeleted.push(name);
      SpaceReclaimed += Math.max(0, sizes[at] ?? 0);
      this.#tell('destroy', name, { driver: 'local' });
    }
    this.#tell('prune', '', { reclaimed: String(SpaceReclaimed) });
    return { VolumesDeleted, SpaceReclaimed };
  }

  async usage(signal: AbortSignal): Promise<readonly LocalVolume[]> {
    const records = this.#store.list().filter((record) => !isMounted(record));
    const sizes = await this.#sizes(records, signal);
    return records.map((record, at) => {
      const UsageData = { RefCount: this.#store.holders(record.name).length, Size: sizes[at] ?? 0 };
      return { ...this.#shown(record), UsageData };
    });
  }

  /** Told of what `docker events` shows of volumes; returns how to take it back. */
  subscribe(listener: (message: VolumeMessage) => void): () => void {
    return this.#listeners.add(listener);
  }

  #sizes(records: readonly VolumeRecord[], signal: AbortSignal): Promise<number[]> {
    const paths = records.map(({ name }) => this.#store.path(name));
    return treeSizes(this.#options.launcher, paths, signal);
  }

  #isUsed(name: string): boolean {
    return this.#store.holders(name).length > 0;
  }

  #require(name: string): VolumeRecord {
    const record = this.#store.find(name);
    if (record === undefined) throw volumeError('volume-unknown', { name });
    return record;
  }

  #newName(): string {
    return Buffer.from(this.#options.random.bytes(NAME_BYTES)).toString('hex');
  }

  #shown({ name, createdAt, labels, options }: VolumeRecord): LocalVolume {
    const orNull = (values: Readonly<Record<string, string>>) => (Object.keys(values).length === 0 ? null : values);
    return {
      CreatedAt: createdAt,
      Driver: 'local',
      Labels: orNull(labels),
      Mountpoint: this.#store.path(name),
      Name: name,
      Options: orNull(options),
      Scope: 'local',
    };
  }

  #tell(Action: VolumeMessage['Action'], ID: string, Attributes: Readonly<Record<string, string>>): void {
    const timeNano = BigInt(Math.round(this.#options.clock.now() * 1000)) * 1000n;
    const time = Number(timeNano / 1_000_000_000n);
    const message: VolumeMessage = {
      Type: 'volume',
      Action,
      Actor: { ID, Attributes },
      scope: 'local',
      time,
      timeNano,
    };
    this.#listeners.tell({ volume: ID, action: Action }, message);
  }
}

function namesIn(mounts: readonly ResolvedMount[]): string[] {
  return mounts.flatMap((mount) => (mount.kind === 'volume' ? (mount.volumeName ?? []) : []));
}
