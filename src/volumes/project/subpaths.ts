import { existsSync } from 'node:fs';
import { lstat, mkdir, readdir, rmdir, unlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { exec, TOOL_ENVIRONMENT, undefinedIfNotFound } from '../../os/index.ts';
import type { VolumeEngine } from '../host/volume-engine.ts';
import { runHelper } from './helper-client.ts';

const UNMOUNT_TIMEOUT_MS = 20_000;

/**
 * Lets a container mount a path inside a volume, which the embedded engine and Docker before version 26 cannot do. The path is bound to a
 * place that no container can change, and the engine binds that place. It exists only while the engine creates or starts the container, so
 * nothing that cleans up the run directory can reach the data.
 */
export class Subpaths {
  /**
   * The parent of the mount points. It has a directory for each volume of which a path has been mounted since the boot.
   */
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Removes what a crash has left. */
  async recover(): Promise<void> {
    for (const volume of (await readdir(this.#directory).catch(undefinedIfNotFound)) ?? [])
      for (const name of await readdir(join(this.#directory, volume))) await this.release(this.sourceOf(volume, name));
  }

  /**
   * Returns the host path at which a path inside a volume is bound for the engine.
   *
   * @param name Identifies one mount of one task.
   */
  sourceOf(volume: string, name: string): string {
    return join(this.#directory, volume, name);
  }

  /** Creates an empty source, because engines check that it exists when they create a container. */
  async reserve(source: string): Promise<void> {
    await mkdir(source, { recursive: true, mode: 0o700 });
  }

  async bind(source: string, directory: string, subpath: string, signal: AbortSignal): Promise<void> {
    await mkdir(dirname(source), { recursive: true, mode: 0o700 });
    await runHelper({ operation: 'bind', directory, subpath, target: source }, signal);
  }

  async release(source: string): Promise<void> {
    const stats = await lstat(source).catch(undefinedIfNotFound);
    if (stats === undefined) return;
    // Ignore a failure, which is normal for a source that was reserved and never mounted. If a mount remains, the
    // removal below fails.
    await exec('umount', ['-n', '--lazy', source], { env: TOOL_ENVIRONMENT, timeoutMs: UNMOUNT_TIMEOUT_MS });
    await (stats.isDirectory() ? rmdir(source) : unlink(source));
  }

  /** Returns an engine that counts these containers among the users of a volume, so that a backup pauses them. */
  extend(engine: VolumeEngine): VolumeEngine {
    const containersOf = async (Name: string) => {
      const parent = join(this.#directory, Name);
      if (!existsSync(parent)) return await engine.containersOf(Name);
      const containers = (await engine.listContainers()).map(({ Id, Mounts }) => ({
        Id,
        Mounts: Mounts.map((mount) => (dirname(mount.Source ?? '') === parent ? { ...mount, Name } : mount)),
      }));
      return containers.filter(({ Mounts }) => Mounts.some((mount) => mount.Name === Name));
    };
    return { ...engine, containersOf };
  }
}
