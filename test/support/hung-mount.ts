import { spawnSync } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { succeed } from './command.ts';

/** A FUSE mount that no server answers. Every access blocks, as on a file share whose server has died. It requires root. */
export class HungMount {
  readonly path: string;
  #device: number | undefined;

  private constructor(path: string, device: number) {
    this.path = path;
    this.#device = device;
  }

  static async create(): Promise<HungMount> {
    const path = await mkdtemp(join(tmpdir(), 'ruche-hung-'));
    const device = openSync('/dev/fuse', 'r+');
    const args = ['-i', '-t', 'fuse', '-o', 'fd=3,rootmode=40000,user_id=0,group_id=0', 'hung', path];
    const { status, stderr } = spawnSync('mount', args, { stdio: ['ignore', 'ignore', 'pipe', device] });
    if (status !== 0) throw new Error(`cannot mount FUSE: ${stderr}`);
    return new HungMount(path, device);
  }

  /** Fails the blocked accesses and leaves an ordinary, empty directory. */
  async repair(): Promise<void> {
    if (this.#device === undefined) return;
    await succeed('umount', ['--no-canonicalize', '-i', '-l', this.path]);
    closeSync(this.#device);
    this.#device = undefined;
  }

  async dispose(): Promise<void> {
    await this.repair();
    await rm(this.path, { recursive: true });
  }
}
