import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { succeed } from './command.ts';

/** Lays a writable layer over the directory `$1`. All other mounts stay shared with the machine, those of network namespaces above all. */
const LAYER = `set -e
for directory in "$1" "$2"; do mount --make-slave "$(findmnt --noheadings --first-only --output TARGET --target "$directory")"; done
mount -t tmpfs layer "$2"
mkdir "$2/upper" "$2/work"
mount -t overlay -o "lowerdir=$1,upperdir=$2/upper,workdir=$2/work" layer "$1"`;

/** A mount namespace in which programs of one directory can be taken away and put back, and the machine keeps them. It outlives who runs in it. */
export class OwnMounts {
  readonly #holder: ChildProcess;
  readonly #layer: string;

  private constructor(holder: ChildProcess, layer: string) {
    this.#holder = holder;
    this.#layer = layer;
  }

  static async make(directory: string): Promise<OwnMounts> {
    const layer = await mkdtemp(join(tmpdir(), 'ruche-layer-'));
    const holder = spawn('unshare', ['--mount', '--propagation', 'unchanged', 'sh', '-c', 'echo; exec cat']);
    await once(holder.stdout, 'data');
    const mounts = new OwnMounts(holder, layer);
    try {
      await mounts.run('sh', '-c', LAYER, 'layer', directory, layer);
    } catch (error) {
      await mounts.dispose();
      throw error;
    }
    return mounts;
  }

  /** What a command begins with to run in it, in the same process and directory. */
  get entry(): readonly string[] {
    return ['nsenter', `--mount=/proc/${this.#holder.pid}/ns/mnt`, 'env', `--chdir=${process.cwd()}`];
  }

  run(...command: readonly string[]): Promise<string> {
    return succeed('nsenter', [...this.entry.slice(1), ...command]);
  }

  async dispose(): Promise<void> {
    this.#holder.stdin?.end();
    await once(this.#holder, 'exit');
    await rm(this.#layer, { recursive: true });
  }
}
