import { type Clock, type Random, wallTime } from '../../../base/index.ts';
import type { ContainerId } from '../../../model/index.ts';
import type { EngineFilters, LocalVolume, LocalVolumes, VolumeCreate, VolumeMessage } from '../../interface/volumes.ts';
import type { EngineLogger } from '../../logger.ts';
import { Listeners } from '../events/event-hub.ts';
import type { Launcher } from '../host/launcher.ts';
import { treeSizes } from '../host/tree-size.ts';
import { checkDriverOptions } from './driver-options.ts';
import { volumeError } from './errors.ts';
import { type PluginVolume, PluginVolumes } from './plugin-volumes.ts';
import { VolumePlugins } from './plugins.ts';
import { listFilter, pruneFilter } from './volume-filters.ts';
import { VolumeMounts } from './volume-mounts.ts';
import type { ResolvedMount } from './volume-record.ts';
import {
  ANONYMOUS_LABEL,
  checkVolumeName,
  hasPlugin,
  isPlainDirectory,
  needsMount,
  type VolumeRecord,
} from './volume-record.ts';
import { type CopySource, type RemoveLinkedData, type VolumeDefinition, VolumeStore } from './volume-store.ts';

export interface VolumesOptions {
  readonly directory: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly launcher: Pick<Launcher, 'run'>;
  readonly log: Pick<EngineLogger, 'warn' | 'error'>;
  readonly removeLinkedData?: RemoveLinkedData | undefined;
  /** Overrides Docker's plugin directories, for tests. */
  readonly pluginDirectories?: readonly string[];
}

/** A container's request for a volume. Without a name, the volume is anonymous and is removed with the container. */
export interface RequestedVolume {
  readonly name?: string;
  /** Without a driver, an existing volume may have any driver, and one that no plugin has is local. */
  readonly driver?: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly options: Readonly<Record<string, string>>;
}

/** The container details needed to mount and unmount its volumes. */
export interface VolumeUser {
  readonly id: ContainerId;
  readonly mounts: readonly ResolvedMount[];
}

const NAME_BYTES = 32;

/** Manages this host's volumes for containers and for the Engine API. */
export class Volumes implements LocalVolumes {
  readonly #options: VolumesOptions;
  readonly #store: VolumeStore;
  readonly #mounts: VolumeMounts;
  readonly #plugins: VolumePlugins;
  readonly #pluginVolumes: PluginVolumes;
  /** Containers whose volumes are currently mounted. */
  readonly #mountedContainers = new Set<ContainerId>();
  readonly #listeners: Listeners<[VolumeMessage]>;

  constructor(options: VolumesOptions) {
    this.#options = options;
    const { directory, clock, log } = options;
    this.#store = new VolumeStore(
      directory,
      clock,
      (fields, event) => log.warn(fields, event),
      options.removeLinkedData,
    );
    this.#mounts = new VolumeMounts(this.#store, options.launcher);
    this.#plugins = new VolumePlugins(clock, options.pluginDirectories);
    this.#pluginVolumes = new PluginVolumes(this.#store, this.#plugins, clock);
    this.#listeners = new Listeners(log);
  }

  load(): Promise<void> {
    return this.#store.load();
  }

  /** Cancels the requests to plugins, so that a plugin that hangs does not delay a shutdown. */
  close(): void {
    this.#pluginVolumes.close();
  }

  /** Returns the names of the volume drivers that are available on this host. */
  async drivers(): Promise<readonly string[]> {
    return ['local', ...(await this.#plugins.list())];
  }

  /** Restores the references of all containers after a daemon start, and removes orphaned anonymous volumes. */
  async recover(users: ReadonlyArray<VolumeUser & { readonly isRunning: boolean }>): Promise<void> {
    const running = new Map<string, ContainerId[]>();
    for (const { id, mounts, isRunning } of users) {
      if (isRunning) this.#mountedContainers.add(id);
      for (const name of volumeNames(mounts)) {
        this.#store.addReference(name, id);
        if (isRunning) running.set(name, [...(running.get(name) ?? []), id]);
      }
    }
    await this.#mounts.recover(running);
    await this.#store.removeOrphans();
    for (const record of this.#store.list().filter(hasPlugin)) {
      await this.#store.tryCleanup(record.name, () =>
        this.#pluginVolumes.recover(record, running.get(record.name) ?? []),
      );
      if (record.owner !== undefined) this.#removeInBackground(record.name);
    }
  }

  /** Returns the requested volume, creating it if necessary. The container references it until `release` is called. */
  async claim(
    claim: RequestedVolume,
    container: ContainerId,
  ): Promise<{ readonly name: string; readonly path: string; readonly driver?: string }> {
    const isNamed = claim.name !== undefined;
    const name = claim.name ?? this.#newName();
    const labels = isNamed ? claim.labels : { ...claim.labels, [ANONYMOUS_LABEL]: '' };
    const definition = { name, labels, options: claim.options, ...(!isNamed && { owner: container }) };
    const { driver } = await this.#ensure(definition, claim.driver || (await this.#pluginOfNamed(claim)), container);
    if (driver === undefined) return { name, path: this.#store.path(name) };
    return { name, path: this.#pluginVolumes.source(name, container), driver };
  }

  /**
   * Returns the plugin that has a volume which a container only names and this host does not know, as Docker does. The
   * container would otherwise get an empty local volume.
   */
  async #pluginOfNamed({ name, labels, options }: RequestedVolume): Promise<string | undefined> {
    const isDeclared = Object.keys({ ...labels, ...options }).length > 0;
    if (name === undefined || isDeclared || this.#store.find(name) !== undefined) return undefined;
    return await this.findPlugin(name);
  }

  async findPlugin(name: string): Promise<string | undefined> {
    for (const driver of await this.#plugins.list()) if (await this.#pluginVolumes.exists(driver, name)) return driver;
    return undefined;
  }

  async #ensure(requested: VolumeDefinition, driverName = '', container?: ContainerId): Promise<VolumeRecord> {
    const { name } = requested;
    const driver = driverName.replace(/:latest$/, '');
    const requireDriver = ({ driver: actual = 'local' }: VolumeDefinition): void => {
      if (driver !== '' && driver !== actual) throw volumeError('volume-driver-conflict', { name, driver: actual });
    };
    const definition: VolumeDefinition = driver === '' || driver === 'local' ? requested : { ...requested, driver };
    const expected = this.#store.find(name) ?? definition;
    requireDriver(expected);
    // The plugin is also asked about a known volume, because another node may have removed it.
    if (hasPlugin(expected)) await this.#pluginVolumes.ensure(expected);
    const { record, isNew } = await this.#store.ensure(definition, container);
    requireDriver(record);
    if (isNew) this.#emit('create', name, { driver: this.#driverOf(name) });
    return record;
  }

  /** Copies the image's content at the mount target into an empty volume. */
  async populate(name: string, container: ContainerId, source: CopySource): Promise<void> {
    const record = this.#store.find(name);
    if (record === undefined) return;
    if (!hasPlugin(record) && !needsMount(record)) return await this.#store.populate(name, source);
    // Mounting is slow, so only the first container of such a volume does it.
    if (this.#store.references(name)[0] !== container) return;
    if (hasPlugin(record)) {
      try {
        await this.#pluginVolumes.mount(record, container);
        return await this.#store.populateAt(name, source, this.#pluginVolumes.source(name, container));
      } finally {
        this.#pluginVolumes.unmount(record, container);
      }
    }
    // The content of a tmpfs would be lost when it is unmounted after the copy.
    if (record.options.type === 'tmpfs') return;
    await this.#mounts.mount([name], container);
    try {
      await this.#store.populateMounted(name, source);
    } finally {
      await this.#mounts.unmount(container);
    }
  }

  /** Mounts the container's devices and plugin volumes before it starts. Call `unmount` even if this fails. */
  async mount({ id, mounts }: VolumeUser): Promise<void> {
    await this.#mounts.mount(volumeNames(mounts), id);
    this.#mountedContainers.add(id);
    for (const volume of this.#pluginVolumesOf(mounts)) await this.#pluginVolumes.mount(volume, id);
    for (const mount of mounts) {
      if (mount.kind !== 'volume' || mount.volumeName === undefined) continue;
      const attributes = { destination: mount.target, propagation: '', 'read/write': String(!mount.readOnly) };
      this.#emit('mount', mount.volumeName, { container: id, driver: this.#driverOf(mount.volumeName), ...attributes });
    }
  }

  /**
   * Unmounts the container's volumes after it has exited or failed to start. Idempotent. A failed unmount is logged and
   * retried at the next daemon start.
   */
  async unmount({ id, mounts }: VolumeUser): Promise<void> {
    if (!this.#mountedContainers.delete(id)) return;
    for (const volume of this.#pluginVolumesOf(mounts)) this.#pluginVolumes.unmount(volume, id);
    try {
      await this.#mounts.unmount(id);
    } catch (cause) {
      this.#options.log.warn({ container: id, cause }, 'failed to unmount volume');
    }
    for (const name of volumeNames(mounts))
      this.#emit('unmount', name, { container: id, driver: this.#driverOf(name) });
  }

  /** Makes the container's anonymous volumes outlive it. */
  disown(container: ContainerId): Promise<void> {
    return this.#store.disown(container);
  }

  /** Drops the references of a removed container and deletes the anonymous volumes that it owns. */
  async release(container: ContainerId): Promise<void> {
    for (const name of await this.#store.release(container)) this.#emit('destroy', name, { driver: 'local' });
    for (const record of this.#store.list())
      if (record.owner === container && hasPlugin(record)) this.#removeInBackground(record.name);
  }

  /** Removes a plugin's anonymous volume if it is unused, without waiting for the plugin. */
  #removeInBackground(name: string): void {
    if (!this.#isUsed(name)) void this.#store.tryCleanup(name, () => this.remove(name, { force: false }));
  }

  list(filters: EngineFilters): readonly LocalVolume[] {
    const matches = listFilter(filters, ({ name }) => this.#isUsed(name));
    return this.#store
      .list()
      .filter(matches)
      .map((record) => this.#toApiVolume(record));
  }

  /** Returns the volume's plugin, options and labels, or `undefined` if the volume does not exist. */
  settingsOf(name: string): Pick<VolumeRecord, 'driver' | 'options' | 'labels'> | undefined {
    return this.#store.find(name);
  }

  dataPath(name: string): string {
    return this.#store.path(name);
  }

  inspect(name: string): LocalVolume {
    return this.#toApiVolume(this.#require(name));
  }

  async create({ name: requestedName, driver, options, labels }: VolumeCreate): Promise<LocalVolume> {
    const name = requestedName === '' ? this.#newName() : requestedName;
    checkVolumeName(name);
    if (driver === '' || driver === 'local') checkDriverOptions(name, options);
    const allLabels = requestedName === '' ? { ...labels, [ANONYMOUS_LABEL]: '' } : labels;
    return this.#toApiVolume(await this.#ensure({ name, labels: allLabels, options }, driver));
  }

  async remove(name: string, { force }: { readonly force: boolean }): Promise<void> {
    if (force && this.#store.find(name) === undefined) return;
    const { driver = 'local' } = this.#require(name);
    const isRemoved = await this.#store.removeUnless(name, async (record) => {
      const containers = this.#store.references(name);
      if (containers.length > 0) throw volumeError('volume-in-use', { name, containers: containers.join(', ') });
      if (hasPlugin(record)) {
        const remove = () => this.#pluginVolumes.remove(record);
        await (force ? this.#store.tryCleanup(name, remove) : remove());
      }
      return false;
    });
    if (isRemoved) this.#emit('destroy', name, { driver });
  }

  async prune(filters: EngineFilters): Promise<{ readonly VolumesDeleted: string[]; readonly SpaceReclaimed: number }> {
    const matches = pruneFilter(filters);
    const isPrunable = (record: VolumeRecord): boolean => matches(record) && !this.#isUsed(record.name);
    const candidates = this.#store.list().filter(isPrunable);
    const sizes = await this.#sizes(candidates, new AbortController().signal);
    const VolumesDeleted: string[] = [];
    let SpaceReclaimed = 0;
    for (const [at, { name }] of candidates.entries()) {
      if (!(await this.#store.removeUnless(name, (record) => !isPrunable(record)))) continue;
      VolumesDeleted.push(name);
      SpaceReclaimed += Math.max(0, sizes[at] ?? 0);
      this.#emit('destroy', name, { driver: 'local' });
    }
    this.#emit('prune', '', { reclaimed: String(SpaceReclaimed) });
    return { VolumesDeleted, SpaceReclaimed };
  }

  async usage(signal: AbortSignal): Promise<readonly LocalVolume[]> {
    const records = this.#store.list().filter(isPlainDirectory);
    const sizes = await this.#sizes(records, signal);
    return records.map((record, at) => {
      const UsageData = { RefCount: this.#store.references(record.name).length, Size: sizes[at] ?? 0 };
      return { ...this.#toApiVolume(record), UsageData };
    });
  }

  /** Subscribes to the volume events that `docker events` shows. Returns a function that unsubscribes. */
  subscribe(listener: (message: VolumeMessage) => void): () => void {
    return this.#listeners.add(listener);
  }

  #sizes(records: readonly VolumeRecord[], signal: AbortSignal): Promise<number[]> {
    // The slash resolves a directory that is a link.
    const paths = records.map(({ name }) => `${this.#store.path(name)}/`);
    return treeSizes(this.#options.launcher, paths, signal);
  }

  #driverOf(name: string): string {
    return this.#store.find(name)?.driver ?? 'local';
  }

  #pluginVolumesOf(mounts: readonly ResolvedMount[]): PluginVolume[] {
    return volumeNames(mounts)
      .flatMap((name) => this.#store.find(name) ?? [])
      .filter(hasPlugin);
  }

  #isUsed(name: string): boolean {
    return this.#store.references(name).length > 0;
  }

  #require(name: string): VolumeRecord {
    const record = this.#store.find(name);
    if (record === undefined) throw volumeError('volume-unknown', { name });
    return record;
  }

  #newName(): string {
    return Buffer.from(this.#options.random.bytes(NAME_BYTES)).toString('hex');
  }

  #toApiVolume({ name, driver, createdAt, labels, options }: VolumeRecord): LocalVolume {
    const orNull = (values: Readonly<Record<string, string>>) => (Object.keys(values).length === 0 ? null : values);
    return {
      CreatedAt: createdAt,
      Driver: driver ?? 'local',
      Labels: orNull(labels),
      Mountpoint: driver === undefined ? this.#store.path(name) : this.#pluginVolumes.mountPoint(name),
      Name: name,
      Options: orNull(options),
      Scope: 'local',
    };
  }

  #emit(Action: VolumeMessage['Action'], ID: string, Attributes: Readonly<Record<string, string>>): void {
    const timeNano = BigInt(Math.round(wallTime(this.#options.clock) * 1000)) * 1000n;
    const time = Number(timeNano / 1_000_000_000n);
    const message: VolumeMessage = {
      Type: 'volume',
      Action,
      Actor: { ID, Attributes },
      scope: 'local',
      time,
      timeNano,
    };
    this.#listeners.notify({ volume: ID, action: Action }, message);
  }
}

function volumeNames(mounts: readonly ResolvedMount[]): string[] {
  return mounts.flatMap((mount) => (mount.kind === 'volume' ? (mount.volumeName ?? []) : []));
}
