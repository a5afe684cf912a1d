import { lookup } from 'node:dns/promises';
import { mkdir, readFile } from 'node:fs/promises';
import type { ContainerId } from '../../../model/index.ts';
import { embeddedError } from '../errors.ts';
import type { Launcher } from '../host/launcher.ts';
import { mountArguments, nameToResolve } from './driver-options.ts';
import { volumeError } from './errors.ts';
import { isMounted } from './volume-record.ts';
import type { VolumeStore } from './volume-store.ts';

/** A server of files that is away lets the kernel wait; Docker waits as long. */
const MOUNT_TIMEOUT_MS = 60_000;

/** Characters that mountinfo writes as octal numbers. */
const escaped = (path: string): string =>
  path.replaceAll(/[ \t\n\\]/g, (character) => `\\${character.charCodeAt(0).toString(8).padStart(3, '0')}`);

/**
 * Mounts volumes that have options on their directories, as long as a container that uses one runs. The mounts are the machine's:
 * containers share what is in them, and they stay while the daemon is away.
 */
export class VolumeMounts {
  readonly #store: VolumeStore;
  readonly #launcher: Pick<Launcher, 'run'>;
  readonly #users = new Map<string, Set<ContainerId>>();

  constructor(store: VolumeStore, launcher: Pick<Launcher, 'run'>) {
    this.#store = store;
    this.#launcher = launcher;
  }

  /** Before a container starts. Rejects when a device can't be mounted; what was mounted for it is unmounted then. */
  async mount(names: readonly string[], container: ContainerId): Promise<void> {
    try {
      for (const name of names) await this.#use(name, container);
    } catch (cause) {
      await this.unmount(container);
      throw cause;
    }
  }

  /** After a container has ended or could not start. */
  async unmount(container: ContainerId): Promise<void> {
    for (const [name, users] of this.#users) {
      if (users.has(container)) await this.#store.alone(name, () => this.#leave(name, container));
    }
  }

  /** After a start of the daemon: `running` use their volumes; what others have left mounted is unmounted. */
  async recover(running: ReadonlyMap<string, readonly ContainerId[]>): Promise<void> {
    for (const [name, containers] of running) {
      const record = this.#store.find(name);
      if (record !== undefined && isMounted(record)) this.#users.set(name, new Set(containers));
    }
    for (const record of this.#store.list()) {
      const { name } = record;
      if (!isMounted(record) || this.#users.has(name)) continue;
      await this.#store.noted(name, () => this.#store.alone(name, () => this.#unmountNow(name)));
    }
  }

  /** Whether the volume's device is mounted. */
  async isThere(name: string): Promise<boolean> {
    const path = escaped(this.#store.path(name));
    return (await readFile('/proc/self/mountinfo', 'utf8')).split('\n').some((line) => line.split(' ')[4] === path);
  }

  async #use(name: string, container: ContainerId): Promise<void> {
    const record = this.#store.find(name);
    if (record === undefined || !isMounted(record)) return;
    await this.#store.alone(name, async () => {
      const users = this.#users.get(name) ?? new Set();
      if (!(await this.isThere(name))) await this.#mountNow(name, record.options);
      this.#users.set(name, users.add(container));
    });
  }

  async #mountNow(name: string, options: Readonly<Record<string, string>>): Promise<void> {
    const target = this.#store.path(name);
    const failed = (why: string, cause?: unknown) => volumeError('volume-mount-failed', { target, why, cause });
    const hostName = nameToResolve(options);
    let address: string | undefined;
    try {
      address = hostName === undefined ? undefined : (await lookup(hostName)).address;
    } catch (cause) {
      throw failed(`the address of ${hostName} can't be looked up`, cause);
    }
    // A removal that a crash cut short has taken it.
    await mkdir(target, { recursive: true });
    const { code, stderr } = await this.#launcher.run(
      'mount',
      mountArguments(options, target, address),
      MOUNT_TIMEOUT_MS,
    );
    if (code !== 0) throw failed(reasonIn(stderr));
  }

  async #leave(name: string, container: ContainerId): Promise<void> {
    const users = this.#users.get(name);
    if (users?.delete(container) !== true || users.size > 0) return;
    this.#users.delete(name);
    await this.#unmountNow(name);
  }

  async #unmountNow(name: string): Promise<void> {
    if (!(await this.isThere(name))) return;
    const path = this.#store.path(name);
    // First on its own: of a tree of shared mounts that was bound, the originals would be unmounted as well.
    await this.#tool('mount', ['--make-rprivate', '--', path]);
    // Lazily: somebody on this machine may look into it right now.
    await this.#tool('umount', ['-i', '-l', '--', path]);
  }

  async #tool(tool: string, args: readonly string[]): Promise<void> {
    const { code, stderr } = await this.#launcher.run(tool, args, MOUNT_TIMEOUT_MS);
    if (code !== 0) throw embeddedError('engine-tool-failed', { tool, why: stderr.trim() });
  }
}

/** What `mount` says, on one line and without its hint at the kernel's messages. */
function reasonIn(stderr: string): string {
  const lines = stderr.split('\n').map((line) => line.trim());
  return lines
    .filter((line) => line !== '' && !line.startsWith('dmesg(1)'))
    .join(' ')
    .replace(/^mount: /, '');
}
