import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { succeed } from './command.ts';

/**
 * Mounts a writable overlay on the directory `$1`. All other mounts stay shared with the host, in particular those of
 * network namespaces.
 */
const OVERLAY_SCRIPT = `set -e
for directory in "$1" "$2"; do mount --make-slave "$(findmnt --noheadings --first-only --output TARGET --target "$directory")"; done
mount -t tmpfs layer "$2"
mkdir "$2/upper" "$2/work"
mount -t overlay -o "lowerdir=$1,upperdir=$2/upper,workdir=$2/work" layer "$1"`;

/**
 * A mount namespace in which a test can remove and restore the binaries of one directory without affecting the host. It
 * outlives the processes that run in it.
 */
export class MountNamespace {
  readonly #anchorProcess: ChildProcess;
  readonly #layer: string;

  private constructor(anchorProcess: ChildProcess, layer: string) {
    this.#anchorProcess = anchorProcess;
    this.#layer = layer;
  }

  static async create(directory: string): Promise<MountNamespace> {
    const layer = await mkdtemp(join(tmpdir(), 'ruche-layer-'));
    const anchorProcess = spawn('unshare', ['--mount', '--propagation', 'unchanged', 'sh', '-c', 'echo; exec cat']);
    await once(anchorProcess.stdout, 'data');
    const mounts = new MountNamespace(anchorProcess, layer);
    try {
      await mounts.run('sh', '-c', OVERLAY_SCRIPT, 'layer', directory, layer);
    } catch (error) {
      await mounts.dispose();
      throw error;
    }
    return mounts;
  }

  /** The command prefix that runs a program in this namespace, with the same PID and working directory. */
  get nsenterPrefix(): readonly string[] {
    return ['nsenter', `--mount=/proc/${this.#anchorProcess.pid}/ns/mnt`, 'env', `--chdir=${process.cwd()}`];
  }

  run(...command: readonly string[]): Promise<string> {
    return succeed('nsenter', [...this.nsenterPrefix.slice(1), ...command]);
  }

  async dispose(): Promise<void> {
    this.#anchorProcess.stdin?.end();
    await once(this.#anchorProcess, 'exit');
    await rm(this.#layer, { recursive: true });
  }
}
