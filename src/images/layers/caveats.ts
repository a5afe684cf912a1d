// Finds the files that fail without an error in a user namespace. See docs/design/user-namespaces.md#silent-failures.
import { posix } from 'node:path';
import { MAX_CAVEAT_PATH, type UserNamespaceCaveat } from '../../model/index.ts';
import { ID_MAPPING } from '../../os/index.ts';
import type { TarHeader } from '../tar/header.ts';

/** One file is enough for a warning. The others are there in case a higher layer deletes it. */
const MAX_PATHS_PER_KIND = 8;

interface FileAttributes {
  readonly path: string;
  readonly uid: number;
  readonly gid: number;
  readonly mode: number;
  readonly isFile: boolean;
}

/** Returns why a file of an image may not work in a user namespace, if there is a reason. */
export function caveatOfFile({
  path,
  uid,
  gid,
  mode,
  isFile,
}: FileAttributes): UserNamespaceCaveat['Kind'] | undefined {
  const isProgram = isFile && (mode & 0o111) !== 0;
  if (isProgram && posix.basename(path) === 'fping') return 'fping';
  return Math.max(uid, gid) >= ID_MAPPING.size ? 'large-id' : undefined;
}

/** Collects some such files while a layer is unpacked, which visits each of its entries anyway. */
export class CaveatCollector {
  readonly #pathsByKind = new Map<UserNamespaceCaveat['Kind'], string[]>();

  /** The absolute paths in the image. */
  get paths(): string[] {
    return [...this.#pathsByKind.values()].flat();
  }

  /** @param header Its name is relative to the layer's root, and has one character for each byte. */
  add({ name, uid, gid, mode, kind }: TarHeader): void {
    const caveat = caveatOfFile({ path: name, uid, gid, mode, isFile: kind === 'file' || kind === 'hardLink' });
    if (caveat === undefined || name.length >= MAX_CAVEAT_PATH) return;
    const paths = this.#pathsByKind.get(caveat) ?? [];
    if (paths.length < MAX_PATHS_PER_KIND) paths.push(posix.resolve('/', Buffer.from(name, 'latin1').toString()));
    this.#pathsByKind.set(caveat, paths);
  }
}
