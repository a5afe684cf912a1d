import { cleanPath } from '../model/index.ts';

export interface FileInfo {
  /** The kind of the file that the path leads to. Sockets, pipes and devices are `other`. */
  readonly kind: 'file' | 'directory' | 'other';
  readonly sizeBytes: number;
  /** The permission bits. */
  readonly mode: number;
  /** It is absent for a deployed file that every user in a container can read, which stays so. */
  readonly owner?: { readonly uid: number; readonly gid: number };
}

/** The only files that a project can see. All paths are absolute and normalized. */
export interface ProjectFiles {
  /** Returns `undefined` if nothing is at the path. */
  stat(path: string): FileInfo | undefined;
  /** Is called only for a path of the kind `file`, after its size was checked. */
  read(path: string): Uint8Array;
}

export interface MemoryFile {
  readonly content: string | Uint8Array;
  /** The permission bits. The default is 0o644. */
  readonly mode?: number;
}

/** The node gives a private file of root to the task's user, if that one needs it. */
const ROOT = { uid: 0, gid: 0 };

/** Returns files that are held in memory, such as those of a request. A directory exists if a file is inside it. */
export function memoryFiles(entries: Iterable<readonly [path: string, file: MemoryFile]>): ProjectFiles {
  const files = new Map<string, { readonly bytes: Uint8Array; readonly mode: number }>();
  const directories = new Set<string>();
  for (const [name, { content, mode = 0o644 }] of entries) {
    let path = cleanPath(name);
    files.set(path, { bytes: typeof content === 'string' ? new TextEncoder().encode(content) : content, mode });
    for (; path !== '/'; path = parentOf(path)) directories.add(parentOf(path));
  }
  return {
    stat(path) {
      const file = files.get(path);
      if (file !== undefined) return { kind: 'file', sizeBytes: file.bytes.length, mode: file.mode, owner: ROOT };
      return directories.has(path) ? { kind: 'directory', sizeBytes: 0, mode: 0o755 } : undefined;
    },
    read: (path) => files.get(path)?.bytes ?? new Uint8Array(),
  };
}

/** Returns the normalized, absolute form of a path that may be relative to `directory`. */
export function resolvePath(directory: string, path: string): string {
  return cleanPath(path.startsWith('/') ? path : `${directory}/${path}`);
}

export function parentOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/')) || '/';
}

export function baseName(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1);
}

/** Returns the path from one absolute directory to an absolute path, such as `conf/a` or `../b`. */
export function relativePath(directory: string, path: string): string {
  const from = directory.split('/').filter((part) => part !== '');
  const to = path.split('/').filter((part) => part !== '');
  let shared = 0;
  while (shared < from.length && from[shared] === to[shared]) shared++;
  return [...from.slice(shared).map(() => '..'), ...to.slice(shared)].join('/') || '.';
}
