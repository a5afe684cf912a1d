import { lookup } from 'node:dns/promises';
import { mkdir, readFile } from 'node:fs/promises';
import { messageOf } from '../../../base/index.ts';
import type { ContainerId } from '../../../model/index.ts';
import { osError, requireResponsivePath } from '../../../os/index.ts';
import type { Launcher } from '../host/launcher.ts';
import { hostnameToResolve, mountArguments } from './driver-options.ts';
import { volumeError } from './errors.ts';
import { needsMount, type VolumeRecord } from './volume-record.ts';
import type { VolumeStore } from './volume-store.ts';

/** A mount blocks in the kernel if the file server is unreachable. Docker waits equally long. */
const MOUNT_TIMEOUT_MS = 60_000;

/** Escapes the characters that mountinfo writes in octal. */
const escapeMountPath = (path: string): string =>
  path.replaceAll(/[ \t\n\\]/g, (character) => `\\${character.charCodeAt(0).toString(8).padStart(3, '0')}`);

/**
 * Keeps volumes with driver options mounted while a running container uses them.
 *
 * The mounts are in the host's mount namespace, so containers share their contents and they survive a daemon restart.
 */
export class VolumeMounts {
  readonly #store: VolumeStore;
  readonly #launcher: Pick<Launcher, 'run'>;
  readonly #users = new Map<string, Set<ContainerId>>();
  /** The error of each volume's latest failed mount. */
  readonly #failures = new WeakMap<VolumeRecord, unknown>();

  constructor(store: VolumeStore, launcher: Pick<Launcher, 'run'>) {
    this.#store = store;
    this.#launcher = launcher;
  }

  /** Mounts a container's volumes before it starts. If one fails, releases the earlier ones and rejects. */
  async mount(names: readonly string[], container: ContainerId): Promise<void> {
    try {
      for (const name of names) await this.#acquire(name, container);
    } catch (cause) {
      await this.unmount(container);
      throw cause;
    }
  }

  /** Releases a container's mounts after it has exited or failed to start. */
  async unmount(container: ContainerId): Promise<void> {
    for (const [name, users] of this.#users) {
      if (users.has(container)) await this.#store.withLock(name, () => this.#release(name, container));
    }
  }

  /** Restores the mount references of `running` containers at startup, and unmounts volumes that none of them uses. */
  async recover(running: ReadonlyMap<string, readonly ContainerId[]>): Promise<void> {
    for (const [name, containers] of running) {
      const record = this.#store.find(name);
      if (record !== undefined && needsMount(record)) this.#users.set(name, new Set(containers));
    }
    for (const record of this.#store.list()) {
      const { name } = record;
      if (!needsMount(record) || this.#users.has(name)) continue;
      await this.#store.tryCleanup(name, () => this.#store.withLock(name, () => this.#unmountDevice(name)));
    }
  }

  /** Reports whether the volume's device is currently mounted. */
  async isDeviceMounted(name: string): Promise<boolean> {
    const path = escapeMountPath(this.#store.path(name));
    return (await readFile('/proc/self/mountinfo', 'utf8')).split('\n').some((line) => line.split(' ')[4] === path);
  }

  async #acquire(name: string, container: ContainerId): Promise<void> {
    const record = this.#store.find(name);
    if (record === undefined || !needsMount(record)) return;
    const earlierFailure = this.#failures.get(record);
    await this.#store.withLock(name, async () => {
      const users = this.#users.get(name) ?? new Set();
      if (!(await this.isDeviceMounted(name))) {
        // Containers that waited for a failed attempt share its error. Otherwise, each would add a timeout to the wait of the next.
        if (this.#failures.get(record) !== earlierFailure) throw this.#failures.get(record);
        await this.#mountDevice(name, record.options).catch((error: unknown) => {
          this.#failures.set(record, error);
          throw error;
        });
      }
      this.#users.set(name, users.add(container));
    });
  }

  async #mountDevice(name: string, options: Readonly<Record<string, string>>): Promise<void> {
    const target = this.#store.path(name);
    const mountError = (reason: string, cause?: unknown) =>
      volumeError('volume-mount-failed', { target, reason, cause });
    const hostName = hostnameToResolve(options);
    let address: string | undefined;
    try {
      address = hostName === undefined ? undefined : (await lookup(hostName)).address;
    } catch (cause) {
      throw mountError(`failed to resolve host ${hostName}`, cause);
    }
    const isBind = (options.o ?? '').split(',').some((option) => option === 'bind' || option === 'rbind');
    if (isBind) await requireResponsivePath(options.device ?? '');
    // A removal that was interrupted by a crash may have deleted the mount point.
    await mkdir(target, { recursive: true });
    const { code, stderr } = await this.#launcher
      .run('mount', mountArguments(options, target, address), MOUNT_TIMEOUT_MS)
      .catch((cause: unknown) => {
        throw volumeError('volume-device-unavailable', { name, reason: messageOf(cause), cause });
      });
    if (code !== 0) throw mountError(formatMountError(stderr));
  }

  async #release(name: string, container: ContainerId): Promise<void> {
    const users = this.#users.get(name);
    if (users?.delete(container) !== true || users.size > 0) return;
    this.#users.delete(name);
    await this.#unmountDevice(name);
  }

  async #unmountDevice(name: string): Promise<void> {
    if (!(await this.isDeviceMounted(name))) return;
    const path = this.#store.path(name);
    // With --no-canonicalize, the tools do not access the file system, which may hang.
    // Make the mount private first. Otherwise, unmounting a bind of shared mounts would also unmount the originals.
    await this.#runTool('mount', ['--no-canonicalize', '--make-rprivate', '--', path]);
    // Unmount lazily, because a host process may be using the directory.
    await this.#runTool('umount', ['--no-canonicalize', '-i', '-l', '--', path]);
  }

  async #runTool(tool: string, args: readonly string[]): Promise<void> {
    const { code, stderr } = await this.#launcher.run(tool, args, MOUNT_TIMEOUT_MS);
    if (code !== 0) throw osError('engine-tool-failed', { tool, reason: stderr.trim() });
  }
}

/** Formats the error output of `mount` as one line, without its dmesg hint. */
function formatMountError(stderr: string): string {
  const lines = stderr.split('\n').map((line) => line.trim());
  return lines
    .filter((line) => line !== '' && !line.startsWith('dmesg(1)'))
    .join(' ')
    .replace(/^mount: /, '');
}
