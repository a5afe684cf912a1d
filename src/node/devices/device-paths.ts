import { readdir } from 'node:fs/promises';
import { compareText } from '../../base/index.ts';
import { isDevicePath, isReportedDevice, MAX_REPORTED_DEVICES } from '../../model/index.ts';
import { errorCode } from '../../os/index.ts';

/** A directory may vanish while it is listed, and a daemon without root cannot read all of them. */
const SKIPPED_ERRORS: readonly unknown[] = ['ENOENT', 'ENOTDIR', 'EACCES'];

/**
 * Lists the paths that a service can name as devices, such as `/dev/fuse`, `/dev/dri` and `/dev/serial/by-id/NAME`.
 * Symlinks are listed, but never followed, so this cannot reach a file system that hangs.
 *
 * @param root The directory that contains `dev`.
 */
export async function listDevicePaths(root = ''): Promise<readonly string[]> {
  const paths: string[] = [];
  // The loop also visits the directories that it appends, which makes the search breadth-first.
  const directories = ['/dev'];
  for (const directory of directories) {
    const entries = await readdir(root + directory, { withFileTypes: true }).catch((error: unknown) => {
      if (SKIPPED_ERRORS.includes(errorCode(error))) return [];
      throw error;
    });
    for (const entry of entries.sort((a, b) => compareText(a.name, b.name))) {
      const path = `${directory}/${entry.name}`;
      if (entry.isFile() || entry.isSocket() || !isDevicePath(path) || !isReportedDevice(path)) continue;
      if (paths.push(path) === MAX_REPORTED_DEVICES) return paths;
      if (entry.isDirectory()) directories.push(path);
    }
  }
  return paths;
}
