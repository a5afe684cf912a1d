import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import { readTextFile, resolveInLayers } from '../rootfs/union.ts';
import type { AccountFiles } from '../spec/user.ts';

/** Reads the users and groups that the layers define. The layers are ordered topmost first. */
export async function readAccounts(layers: readonly string[]): Promise<AccountFiles> {
  const [passwd, group] = await Promise.all([readTextFile(layers, '/etc/passwd'), readTextFile(layers, '/etc/group')]);
  return { passwd: passwd ?? '', group: group ?? '' };
}

/** runc opens these files too, and it would wait forever for a FIFO or a terminal. */
async function rejectSpecialFiles(layers: readonly string[]): Promise<void> {
  for (const path of ['/etc/passwd', '/etc/group']) {
    await using entry = await resolveInLayers(layers, path);
    if (entry?.stats.isFIFO() || entry?.stats.isCharacterDevice())
      throw embeddedError('container-user-unknown', { reason: `the image's ${path} is not a regular file` });
  }
}

/**
 * Returns an image's users and groups. The result is cached per image.
 *
 * @throws {RucheError} If one of the files is a FIFO or a character device.
 */
export async function imageAccounts(
  context: EngineContext,
  imageId: string,
  layers: readonly string[],
): Promise<AccountFiles> {
  const cached = context.accounts.get(imageId);
  if (cached !== undefined) return cached;
  await rejectSpecialFiles(layers);
  const accounts = await readAccounts(layers);
  context.accounts.set(imageId, accounts);
  return accounts;
}
