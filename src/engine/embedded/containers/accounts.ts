import type { EngineContext } from '../context.ts';
import { readTextFile } from '../rootfs/union.ts';
import type { AccountFiles } from '../spec/user.ts';

/** Reads the users and groups that the layers define. The layers are ordered topmost first. */
export async function readAccounts(layers: readonly string[]): Promise<AccountFiles> {
  const [passwd, group] = await Promise.all([readTextFile(layers, '/etc/passwd'), readTextFile(layers, '/etc/group')]);
  return { passwd: passwd ?? '', group: group ?? '' };
}

/** Returns an image's users and groups. The result is cached per image. */
export async function imageAccounts(
  context: EngineContext,
  imageId: string,
  layers: readonly string[],
): Promise<AccountFiles> {
  const cached = context.accounts.get(imageId);
  if (cached !== undefined) return cached;
  const accounts = await readAccounts(layers);
  context.accounts.set(imageId, accounts);
  return accounts;
}
