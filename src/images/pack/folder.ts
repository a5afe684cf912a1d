import type { Stats } from 'node:fs';
import { lstat, readdir, readlink, stat } from 'node:fs/promises';
import { imageError } from '../errors.ts';
import { BARE_HEADER } from '../tar/header.ts';
import { directory, type LayerFile, nameBytes, toTarName } from './layer.ts';

/**
 * Lists the contents of a folder as layer files. The files are owned by root and world-readable, because the image may
 * run as a different user than the one who created them. Directories also keep the rest of their mode.
 *
 * @param destination The directory in the image that receives the folder's contents.
 */
export async function folderFiles(folder: string, destination: string): Promise<LayerFile[]> {
  const stats = await stat(folder).catch((cause: unknown) => {
    throw imageError('pack-folder-unusable', { folder, reason: 'it does not exist', cause });
  });
  if (!stats.isDirectory()) throw imageError('pack-folder-unusable', { folder, reason: 'it is not a directory' });
  const root = destination
    .split('/')
    .filter((part) => part !== '' && part !== '.')
    .map((part) => `${part}/`)
    .join('');
  const files = await listDirectory(toTarName(folder), toTarName(root));
  return root === '' ? files : [hostDirectory(toTarName(root), stats), ...files];
}

/** Keeps the mode of a directory, such as the 1777 of `tmp`, and lets all users list it. */
function hostDirectory(name: string, { mode }: Stats): LayerFile {
  // Windows has no modes, and reports every directory as writable by all users.
  if (process.platform === 'win32') return directory(name);
  return directory(name, (mode & 0o7777) | 0o755);
}

/** `name` must be empty or end in a slash. `path` must not end in a slash. */
async function listDirectory(path: string, name: string): Promise<LayerFile[]> {
  const names = await readdir(nameBytes(path), 'latin1');
  return (await Promise.all(names.map((each) => listEntry(`${path}/${each}`, name + each)))).flat();
}

async function listEntry(path: string, name: string): Promise<LayerFile[]> {
  const stats = await lstat(nameBytes(path));
  if (stats.isDirectory()) return [hostDirectory(`${name}/`, stats), ...(await listDirectory(path, `${name}/`))];
  if (stats.isSymbolicLink()) {
    const linkName = await readlink(nameBytes(path), 'latin1');
    return [{ header: { ...BARE_HEADER, name, kind: 'symlink', mode: 0o777, linkName } }];
  }
  if (!stats.isFile()) throw imageError('pack-file-unsupported', { path: String(nameBytes(path)) });
  return [await regularFile(path, name)];
}

/** Creates the layer entry for the host file at `path`, which is called `name` in the image. */
export async function regularFile(path: string, name: string): Promise<LayerFile> {
  const { mode, size: sizeBytes, mtimeMs } = await stat(nameBytes(path));
  const isExecutable = (mode & 0o100) !== 0;
  const modifiedAt = String(Math.max(0, Math.floor(mtimeMs / 1000)));
  return { header: { ...BARE_HEADER, name, mode: isExecutable ? 0o755 : 0o644, sizeBytes, modifiedAt }, body: path };
}
