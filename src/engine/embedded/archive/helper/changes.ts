import type { BigIntStats } from 'node:fs';
import { WHITEOUT_PREFIX } from '../../../../images/layers/index.ts';
import { BARE_HEADER } from '../../../../images/tar/index.ts';
import { reportProgress } from '../../../../os/index.ts';
import { embeddedError } from '../../errors.ts';
import { displayName } from '../../rootfs/descriptors.ts';
import { type Entry, FileTree } from './file-tree.ts';
import { ArchiveWriter } from './pack.ts';
import type { LayerRoots } from './protocol.ts';

/** The values of `Kind` in the response of `GET /containers/{id}/changes`. */
const CHANGE_KINDS = { modified: 0, added: 1, deleted: 2 } as const;
/** The list of changes is sent in pieces of about this size. */
const CHUNK_CHARACTERS = 64 * 1024;
/** The runtime creates these for the mounts of every container if the image does not have them. They are not the container's changes. */
const MOUNT_POINTS = ['/dev', '/proc', '/sys', '/etc/hostname', '/etc/hosts', '/etc/resolv.conf'];

interface Change {
  readonly kind: keyof typeof CHANGE_KINDS;
  /** The container's directory that has or had the file. It is open only while the change is handled. */
  readonly parent: Entry;
  readonly name: string;
  /** The container's file. It is absent if the file was deleted. */
  readonly entry?: Entry;
}

/** One directory in the container, and at the same path in the image and in the writable layer, if they have it. */
interface Directories {
  readonly container: Entry;
  readonly image: Entry | undefined;
  readonly writable: Entry | undefined;
}

/**
 * Compares a container's files with those of its image. Each change is reported after its parent directories.
 *
 * The writable layer only determines which files to look at. Their content and the deletions come from the mounted trees, so the kernel
 * interprets whiteouts, opaque directories, renamed directories and files of which only the metadata was copied up.
 */
class Comparison {
  readonly #container: FileTree;
  readonly #image: FileTree;
  readonly #writable: FileTree;
  readonly #mountPoints: readonly string[];
  readonly #ignored: readonly string[];
  readonly #onChange: (change: Change) => Promise<void> | void;
  /** The ancestors of the current file that are reported only once something in them has changed, from the root down. */
  readonly #unreported: Change[] = [];

  constructor(container: FileTree, roots: LayerRoots, onChange: (change: Change) => Promise<void> | void) {
    this.#container = container;
    this.#image = new FileTree(roots.image);
    this.#writable = new FileTree(roots.writable);
    this.#mountPoints = [...MOUNT_POINTS, ...(roots.mountPoints ?? [])];
    this.#ignored = roots.ignored ?? [];
    this.#onChange = onChange;
  }

  async run(): Promise<void> {
    const rootOf = (tree: FileTree) => tree.ensureDirectory('/', () => undefined);
    using container = rootOf(this.#container);
    using image = rootOf(this.#image);
    using writable = rootOf(this.#writable);
    await this.#compareContents({ container, image, writable });
  }

  async #compareContents(directories: Directories): Promise<void> {
    const { container, image } = directories;
    const names = new Set([...this.#container.list(container), ...(image ? this.#image.list(image) : [])]);
    for (const name of [...names].sort()) await this.#compare(directories, name);
  }

  async #compare(parents: Directories, name: string): Promise<void> {
    reportProgress();
    const parent = parents.container;
    if (this.#ignored.includes(parent.childPath(name))) return;
    using entry = this.#container.open(parent, name);
    using imageEntry = parents.image && this.#image.open(parents.image, name);
    using written = parents.writable && this.#writable.open(parents.writable, name);
    // An image with one layer is not mounted as an overlay, so its whiteouts are visible.
    const original = imageEntry && !isWhiteout(imageEntry.stats) ? imageEntry : undefined;
    if (entry === undefined) {
      if (original !== undefined) await this.#report({ kind: 'deleted', parent, name });
      return;
    }
    if (written === undefined && original !== undefined && isSameFile(entry.stats, original.stats)) return;
    if (!entry.stats.isDirectory()) {
      const isMountPoint = this.#mountPoints.includes(entry.path) && entry.stats.isFile() && entry.stats.size === 0n;
      if (!isMountPoint) await this.#report({ kind: original ? 'modified' : 'added', parent, name, entry });
      return;
    }
    const isRuntimeDirectory =
      original === undefined && this.#mountPoints.some((path) => `${path}/`.startsWith(`${entry.path}/`));
    const isNew = original === undefined && !isRuntimeDirectory;
    const change: Change = { kind: isNew ? 'added' : 'modified', parent, name, entry };
    // As in Docker, a new modification time alone does not make a directory a change.
    if (isNew || (original !== undefined && !hasSameModeAndOwner(entry.stats, original.stats)))
      await this.#report(change);
    else this.#unreported.push(change);
    await this.#compareContents({ container: entry, image: ifDirectory(original), writable: ifDirectory(written) });
    if (this.#unreported.at(-1) === change) this.#unreported.pop();
  }

  async #report(change: Change): Promise<void> {
    for (const each of [...this.#unreported.splice(0), change]) await this.#onChange(each);
  }
}

const ifDirectory = (entry: Entry | undefined) => (entry?.stats.isDirectory() ? entry : undefined);
const isWhiteout = (stats: BigIntStats) => stats.isCharacterDevice() && stats.rdev === 0n;

function hasSameModeAndOwner(a: BigIntStats, b: BigIntStats): boolean {
  return a.mode === b.mode && a.uid === b.uid && a.gid === b.gid;
}

/**
 * A file that is not in the writable layer comes from the image, but from another path if a parent was renamed (`redirect_dir`).
 * overlayfs may use the high bits of an inode number to identify the layer, so only the low bits are comparable.
 */
function isSameFile(a: BigIntStats, b: BigIntStats): boolean {
  return BigInt.asUintN(32, a.ino) === BigInt.asUintN(32, b.ino) && a.ctimeNs === b.ctimeNs;
}

/** Sends the response body of `GET /containers/{id}/changes`. Bytes of a name that are not UTF-8 become U+FFFD, as in Docker. */
export async function writeChangeList(tree: FileTree, roots: LayerRoots, send: (bytes: Buffer) => void): Promise<void> {
  let text = '[';
  let separator = '';
  await new Comparison(tree, roots, ({ kind, parent, name }) => {
    text += separator + JSON.stringify({ Path: displayName(parent.childPath(name)), Kind: CHANGE_KINDS[kind] });
    separator = ',';
    if (text.length < CHUNK_CHARACTERS) return;
    send(Buffer.from(text));
    text = '';
  }).run();
  send(Buffer.from(`${text}]\n`));
}

/**
 * Sends a container's changes as a layer archive, in the format of layer.md of the OCI image specification.
 *
 * @throws {RucheError} `container-file-failed` for a file whose name would be taken for a whiteout.
 */
export async function writeChangeLayer(
  tree: FileTree,
  roots: LayerRoots,
  send: (bytes: Buffer) => void,
): Promise<void> {
  const writer = new ArchiveWriter(tree, send);
  await new Comparison(tree, roots, async ({ kind, parent, name, entry }) => {
    const path = parent.childPath(name);
    // A layer cannot hold a socket, but it must hide the file that the socket has replaced.
    if (entry === undefined || entry.stats.isSocket()) {
      const whiteout = parent.childPath(WHITEOUT_PREFIX + name).slice(1);
      if (kind !== 'added') writer.addHeader({ ...BARE_HEADER, name: whiteout });
    } else if (name.startsWith(WHITEOUT_PREFIX)) {
      const reason = `an image cannot have a name that starts with "${WHITEOUT_PREFIX}"; rename or delete the file`;
      throw embeddedError('container-file-failed', { path: displayName(path), reason });
    } else {
      await writer.add(parent, name, path.slice(1), { withContents: false });
    }
  }).run();
  writer.finish();
}
