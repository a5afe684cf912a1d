import { lstat, mkdir, readdir, rename, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import type { Cancel, Clock } from '../../../base/index.ts';
import type { ContainerId } from '../../../model/index.ts';
import { ignoreMissing } from '../host/path-exists.ts';
import { volumeError } from './errors.ts';
import type { VolumePlugins } from './plugins.ts';
import type { VolumeRecord } from './volume-record.ts';
import type { VolumeStore } from './volume-store.ts';

const UNMOUNT_RETRY_MS = 30_000;
/** The target of a link until the plugin has named the mount point. It does not exist. */
const NOT_MOUNTED = 'not-mounted';

export type PluginVolume = Pick<VolumeRecord, 'name' | 'options'> & { readonly driver: string };

/**
 * Creates, mounts and removes the volumes of plugins.
 *
 * A plugin names the mount point only when it mounts a volume, so a container's mount source is a symlink,
 * `NAME/_data/CONTAINER`. The link exists from before the mount request until the plugin has responded to the unmount
 * request. After a crash or a timeout, the links therefore show what the plugin may still have mounted.
 *
 * The daemon does not follow the links, because a file system that hangs would block its I/O threads.
 */
export class PluginVolumes {
  readonly #store: VolumeStore;
  readonly #plugins: VolumePlugins;
  readonly #clock: Clock;
  /** The mount points that are in use, by volume and container. */
  readonly #mounted = new Map<string, Map<ContainerId, string>>();
  readonly #creations = new Map<string, Promise<void>>();
  readonly #retries = new Map<string, Cancel>();
  #isClosed = false;

  constructor(store: VolumeStore, plugins: VolumePlugins, clock: Clock) {
    this.#store = store;
    this.#plugins = plugins;
    this.#clock = clock;
  }

  /** Returns the host path through which a container mounts the volume. */
  source(name: string, container: ContainerId): string {
    return join(this.#store.path(name), container);
  }

  /** Returns a host path of the volume's data, or an empty string if it is not mounted. */
  mountPoint(name: string): string {
    return this.#mounted.get(name)?.values().next().value ?? '';
  }

  /** Creates the volume unless the plugin has it, for example from another node. Concurrent calls share one attempt. */
  ensure(volume: PluginVolume): Promise<void> {
    const key = `${volume.driver}/${volume.name}`;
    const creation = this.#creations.get(key) ?? this.#create(volume).finally(() => this.#creations.delete(key));
    this.#creations.set(key, creation);
    return creation;
  }

  async exists(driver: string, Name: string): Promise<boolean> {
    const { Err, Volume } = await this.#plugins.call(driver, 'Get', { Name });
    return Err === '' && Boolean(Volume);
  }

  async #create(volume: PluginVolume): Promise<void> {
    const { driver, name: Name, options: Opts } = volume;
    if (await this.exists(driver, Name)) return;
    const { Err } = await this.#plugins.call(driver, 'Create', { Name, Opts });
    // Another node may have created the volume at the same time.
    if (Err !== '' && !(await this.exists(driver, Name))) throw pluginError('create', volume, Err);
  }

  /** Mounts the volume at `source`. The caller must call `unmount` afterward, even if this fails. */
  mount(volume: PluginVolume, container: ContainerId): Promise<void> {
    const { driver, name } = volume;
    const link = this.source(name, container);
    return this.#store.withLock(link, async () => {
      if (this.#mounted.get(name)?.has(container)) return;
      await this.#unmountNow(volume, container);
      await mkdir(this.#store.path(name), { recursive: true });
      await symlink(NOT_MOUNTED, link);
      const { Err, Mountpoint } = await this.#plugins.call(driver, 'Mount', { Name: name, ID: container });
      if (Err !== '') {
        // A plugin that only counts its mounts must not get an unmount request for this one.
        await rm(link);
        throw pluginError('mount', volume, Err);
      }
      if (typeof Mountpoint !== 'string' || !Mountpoint.startsWith('/'))
        throw pluginError('mount', volume, 'the response has no absolute mount point');
      await rm(`${link}.new`, { force: true });
      await symlink(Mountpoint, `${link}.new`);
      await rename(`${link}.new`, link);
      this.#addUser(name, container, Mountpoint);
    });
  }

  /** Unmounts in the background and retries until the plugin responds, so that a container can always be removed. */
  unmount(volume: PluginVolume, container: ContainerId): void {
    const { name } = volume;
    const link = this.source(name, container);
    const users = this.#mounted.get(name);
    if (users?.delete(container) && users.size === 0) this.#mounted.delete(name);
    const attempt = (): void => {
      this.#retries.get(link)?.();
      this.#retries.delete(link);
      void this.#store.tryCleanup(name, async () => {
        try {
          await this.#store.withLock(link, () => this.#unmountNow(volume, container));
        } catch (error) {
          if (this.#isClosed) return;
          if (!this.#retries.has(link)) this.#retries.set(link, this.#clock.after(UNMOUNT_RETRY_MS, attempt));
          throw error;
        }
      });
    };
    attempt();
  }

  /** Adopts the mounts of `running` containers after a daemon start, and releases all others. */
  async recover(volume: PluginVolume, running: readonly ContainerId[]): Promise<void> {
    for (const container of await this.#linkedContainers(volume.name)) {
      if (running.includes(container)) this.#addUser(volume.name, container, this.source(volume.name, container));
      else this.unmount(volume, container);
    }
  }

  /** Completes the pending unmounts of an unused volume and has the plugin remove it. */
  async remove(volume: PluginVolume): Promise<void> {
    const { driver, name } = volume;
    for (const container of await this.#linkedContainers(name))
      await this.#store.withLock(this.source(name, container), () => this.#unmountNow(volume, container));
    const { Err } = await this.#plugins.call(driver, 'Remove', { Name: name });
    if (Err !== '') throw pluginError('remove', volume, Err);
  }

  /** Stops all requests. The next daemon completes the pending unmounts. */
  close(): void {
    this.#isClosed = true;
    for (const cancel of this.#retries.values()) cancel();
    this.#plugins.close();
  }

  #addUser(name: string, container: ContainerId, mountPoint: string): void {
    this.#mounted.set(name, (this.#mounted.get(name) ?? new Map()).set(container, mountPoint));
  }

  async #linkedContainers(name: string): Promise<ContainerId[]> {
    const files = (await ignoreMissing(readdir(this.#store.path(name)))) ?? [];
    return files.filter((file) => /^[0-9a-f]{64}$/.test(file)) as ContainerId[];
  }

  /** Sends a pending unmount request, if there is one. The caller holds the link's lock. */
  async #unmountNow(volume: PluginVolume, container: ContainerId): Promise<void> {
    const { driver, name } = volume;
    const link = this.source(name, container);
    if (this.#mounted.get(name)?.has(container) || (await ignoreMissing(lstat(link))) === undefined) return;
    const { Err } = await this.#plugins.call(driver, 'Unmount', { Name: name, ID: container });
    await rm(link, { force: true });
    // A plugin that has restarted may not know the mount, so its error is only logged.
    if (Err !== '') await this.#store.tryCleanup(name, () => Promise.reject(pluginError('unmount', volume, Err)));
  }
}

/** Users who may not see a volume's options can see task errors, so credentials that the plugin quotes are removed. */
function pluginError(action: string, { driver, name, options }: PluginVolume, message: string): Error {
  let reason = message;
  for (const [option, value] of Object.entries(options))
    if (value !== '' && /pass|secret|key|token/i.test(`${option}=${value}`))
      reason = reason.replaceAll(value, `<${option}>`);
  return volumeError('volume-plugin-failed', { action, driver, name, reason });
}
