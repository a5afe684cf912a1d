import { lstat, readdir, readlink, stat } from 'node:fs/promises';
import { imageError } from '../errors.ts';
import { BARE_HEADER } from '../tar/header.ts';
import { directory, type LayerFile, nameBytes, nameOf } from './layer.ts';

/**
 * All that is in a folder, as files of root's that everybody may read: whoever runs the image may be somebody else than who made the files.
 * `place`: the directory of the image that it becomes.
 */
export async function folderFiles(folder: string, place: string): Promise<LayerFile[]> {
  const found = await stat(folder).catch((cause: unknown) => {
    throw imageError('pack-folder-unusable', { folder, why: 'it is not there', cause });
  });
  if (!found.isDirectory()) throw imageError('pack-folder-unusable', { folder, why: 'it is a file' });
  const root = place
    .split('/')
    .filter((part) => part !== '' && part !== '.')
    .map((part) => `${part}/`)
    .join('');
  const files = await filesIn(nameOf(folder), nameOf(root));
  return root === '' ? files : [directory(nameOf(root)), ...files];
}

/** `name` is empty or ends in a slash, `path` does not. */
async function filesIn(path: string, name: string): Promise<LayerFile[]> {
  const names = await readdir(nameBytes(path), 'latin1');
  return (await Promise.all(names.map((each) => filesAt(`${path}/${each}`, name + each)))).flat();
}

async function filesAt(path: string, name: string): Promise<LayerFile[]> {
  const found = await lstat(nameBytes(path));
  if (found.isDirectory()) return [directory(`${name}/`), ...(await filesIn(path, `${name}/`))];
  if (found.isSymbolicLink()) {
    const linkName = await readlink(nameBytes(path), 'latin1');
    return [{ header: { ...BARE_HEADER, name, kind: 'symlink', mode: 0o777, linkName } }];
  }
  if (!found.isFile()) throw imageError('pack-file-unfit', { path: String(nameBytes(path)) });
  return [await regularFile(path, name)];
}

/** A file of this machine under its name in the image. */
export async function regularFile(path: string, name: string): Promise<LayerFile> {
  const { mode, size: sizeBytes, mtimeMs } = await stat(nameBytes(path));
  const isProgram = (mode & 0o100) !== 0;
  const modifiedAt = String(Math.max(0, Math.floor(mtimeMs / 1000)));
  return { header: { ...BARE_HEADER, name, mode: isProgram ? 0o755 : 0o644, sizeBytes, modifiedAt }, body: path };
}
