import { readFileSync, type Stats, statSync } from 'node:fs';
import { win32 } from 'node:path';
import type { FileInfo, ProjectFiles } from '../../../compose/index.ts';
import { cliError } from '../errors.ts';

const isWindows = process.platform === 'win32';
/** Windows has no permission bits. Docker gives its files this mode in a build context too. */
const WINDOWS_MODE = 0o755;

/** Converts a path from the command line to the form that the Compose loader reads. */
export function projectPath(path: string): string {
  const converted = isWindows && path !== '-' ? windowsProjectPath(process.cwd(), path) : path;
  if (converted === undefined) throw cliError('project-on-other-drive', { path });
  return converted;
}

/**
 * Returns an absolute path with slashes and without its drive, which Windows resolves on the drive of the working directory.
 * It is `undefined` for a path on another drive.
 */
export function windowsProjectPath(workingDirectory: string, path: string): string | undefined {
  const absolute = win32.resolve(workingDirectory, path);
  const { root } = win32.parse(workingDirectory);
  if (!absolute.toLowerCase().startsWith(root.toLowerCase())) return undefined;
  return `/${absolute.slice(root.length).replaceAll('\\', '/')}`;
}

/** The files of this machine, for a Compose project that its own user deploys. */
export const localFiles: ProjectFiles = {
  stat: (path) =>
    reading(path, () => {
      const stats = statIfExists(path);
      if (stats === undefined) return undefined;
      return {
        kind: kindOf(stats),
        sizeBytes: stats.size,
        mode: modeOf(stats) & 0o777,
        owner: { uid: stats.uid, gid: stats.gid },
      };
    }),
  read: (path) => reading(path, () => readFileSync(path)),
};

/** Adds a file with the given content, such as that of the standard input. */
export function withFile(files: ProjectFiles, name: string, content: Uint8Array): ProjectFiles {
  const info: FileInfo = { kind: 'file', sizeBytes: content.length, mode: 0o600 };
  return {
    stat: (path) => (path === name ? info : files.stat(path)),
    read: (path) => (path === name ? content : files.read(path)),
  };
}

/** Returns the permission bits that a file has in a container. */
export function modeOf({ mode }: Stats): number {
  return isWindows ? WINDOWS_MODE : mode & 0o7777;
}

function statIfExists(path: string): Stats | undefined {
  try {
    return statSync(path, { throwIfNoEntry: false });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOTDIR') return undefined;
    throw error;
  }
}

function kindOf(stats: Stats): FileInfo['kind'] {
  if (stats.isFile()) return 'file';
  return stats.isDirectory() ? 'directory' : 'other';
}

function reading<T>(file: string, read: () => T): T {
  try {
    return read();
  } catch (cause) {
    throw cliError('input-file-unreadable', { what: 'file', file, cause });
  }
}
