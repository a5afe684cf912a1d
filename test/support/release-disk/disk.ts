/**
 * The disk of a release's fixture: an ext4 image with the state directories of two nodes, a project and a backup repository.
 *
 * An archive of the files would not do, because a node identifies a volume by the inode and the birth time of its directory.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, rmdir } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { unmountBelow } from '../../../src/lab/state.ts';
import { run, succeed, waitFor } from '../command.ts';
import { Daemon } from '../daemon.ts';
import { NetworkNamespace } from '../network-namespace.ts';
import { shellOn } from '../releases.ts';
import { OPERATION_TIMEOUT_MS } from '../timing.ts';

/** The mount point. It never changes, because the stored state has absolute paths. */
export const DISK = '/run/ruche-fixture/disk';
export const DISK_ARCHIVE = 'disk.tar.xz';

/** The image is sparse. Its size leaves room for two volume pools, whose unwritten blocks take no space in it. */
const IMAGE_SIZE = '16G';
/** These options leave out most of the metadata, which the archive would otherwise contain. */
const MKFS_OPTIONS = ['-q', '-N', '8192', '-O', '^has_journal,^resize_inode,sparse_super2', '-E', 'num_backup_sb=0'];

const NODES = ['node1', 'node2'] as const;
type NodeName = (typeof NODES)[number];

const TEAR_DOWN = `
import { systemClock } from '${resolve('src/os/index.ts')}';
import { tearDown } from '${resolve('src/provision/teardown.ts')}';
await tearDown({ stateDirectory: process.argv[1] + '/state', runDirectory: process.argv[1] + '/run' }, systemClock());`;

/**
 * Waits until no other test on this machine uses a disk, and returns a function that releases the lock. The mount point is
 * fixed, and so are the names of the cgroups that the daemons derive from it.
 */
async function lockDisk(): Promise<() => void> {
  const holder = spawn('flock', ['/run/ruche-fixture.lock', 'sh', '-c', 'echo; exec cat']);
  await once(holder.stdout, 'data');
  return () => holder.stdin.end();
}

/** A mounted disk, and the daemons that run on it. The nodes always have the same addresses. */
export class ReleaseDisk implements AsyncDisposable {
  /** The bundle of the `ruche` command, and of the daemons that start next. */
  program = 'dist/ruche.mjs';
  readonly #directory: string;
  readonly #networks: readonly NetworkNamespace[];
  readonly #unlock: () => void;
  readonly #daemons = new Map<NodeName, Daemon>();
  #isMounted = true;

  private constructor(directory: string, networks: readonly NetworkNamespace[], unlock: () => void) {
    this.#unlock = unlock;
    this.#directory = directory;
    this.#networks = networks;
  }

  /** Mounts a copy of the disk in an archive, or an empty disk. */
  static async mount(archive?: string): Promise<ReleaseDisk> {
    const directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-disk-'));
    const image = join(directory, 'disk.img');
    if (archive === undefined) await succeed('mkfs.ext4', [...MKFS_OPTIONS, image, IMAGE_SIZE]);
    else await succeed('tar', ['-xJf', archive, '-C', directory]);
    const unlock = await lockDisk();
    try {
      await mkdir(DISK, { recursive: true });
      await succeed('mount', ['-o', 'loop,noatime', image, DISK]);
      return new ReleaseDisk(directory, await NetworkNamespace.createBridged(NODES.length), unlock);
    } catch (error) {
      unlock();
      throw error;
    }
  }

  async start(name: NodeName): Promise<Daemon> {
    const directory = join(DISK, name);
    await mkdir(directory, { recursive: true });
    const options = { directory, network: this.#networkOf(name), configuration: { hostname: name } };
    const daemon = await Daemon.start({ ...options, engine: 'embedded', program: this.program });
    this.#daemons.set(name, daemon);
    return daemon;
  }

  /** Runs a script in the project's directory, with commands that talk to node1. */
  async shell(script: string): Promise<string> {
    const directory = join(DISK, 'project');
    await mkdir(directory, { recursive: true });
    const socket = join(DISK, 'node1/ruche.sock');
    return await shellOn({ directory, socket }, this.#networkOf('node1'), script, this.program);
  }

  /** Stops the daemons, and removes their containers and mounts as a reboot would. */
  async powerOff(): Promise<void> {
    for (const daemon of this.#daemons.values()) await daemon.stop();
    for (const [name, { directory }] of this.#daemons) {
      const script = ['--input-type=module', '--eval', TEAR_DOWN, directory];
      await succeed('env', [...this.#networkOf(name).nsenterPrefix, process.execPath, ...script]);
      await unmountBelow(join(directory, 'run'));
      // The helper processes exit when their sockets are gone.
      await rm(join(directory, 'run'), { recursive: true, force: true });
    }
    this.#daemons.clear();
  }

  /** Powers the nodes off, and writes the disk to an archive. */
  async save(archive: string): Promise<void> {
    await this.powerOff();
    const isUnmounted = async () => (await run('umount', [DISK])).status === 0;
    await waitFor('the volume pools have released the disk', isUnmounted);
    this.#isMounted = false;
    // This checks the file system, and turns its free blocks into holes.
    await succeed('e2fsck', ['-fp', '-E', 'discard', join(this.#directory, 'disk.img')]);
    const options = { env: { XZ_OPT: '-9' }, timeoutMs: OPERATION_TIMEOUT_MS };
    await succeed('tar', ['-cJSf', archive, '-C', this.#directory, 'disk.img'], options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    using _lock = { [Symbol.dispose]: this.#unlock };
    await this.powerOff();
    if (this.#isMounted) await succeed('umount', ['--lazy', DISK]);
    // Removing the mount point also detaches the copies of the mount that the namespaces of other tests may have.
    await rmdir(DISK);
    for (const network of this.#networks) await network.dispose();
    await rm(this.#directory, { recursive: true });
  }

  #networkOf(name: NodeName): NetworkNamespace {
    const network = this.#networks[NODES.indexOf(name)];
    if (network === undefined) throw new Error(`${name} has no network`);
    return network;
  }
}
