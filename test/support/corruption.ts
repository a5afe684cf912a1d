import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { succeed } from './command.ts';

const BLOCK_BYTES = 4096;

/**
 * Overwrites the start of a file's first extent directly in the file of its volume pool, as a faulty disk would. btrfs
 * notices nothing, and all snapshots that share the extent are damaged.
 */
export async function corruptOnDisk(stateDirectory: string, file: string, text: string): Promise<void> {
  const poolFile = join(stateDirectory, 'pool.img');
  await succeed('sync', ['--file-system', file]);
  const extents = await succeed('filefrag', ['-v', `-b${BLOCK_BYTES}`, file]);
  const [, block] = /^ *0: +\d+\.\. *\d+: +(\d+)\.\./m.exec(extents) ?? [];
  // By default, the program maps 16 KiB, and it fails if that reaches past the pool's last extent.
  const range = ['-l', String(Number(block) * BLOCK_BYTES), '-b', String(BLOCK_BYTES)];
  const mapping = await succeed('btrfs-map-logical', [...range, poolFile]);
  const [, position] = / physical (\d+) /.exec(mapping) ?? [];
  if (position === undefined) throw new Error(`${file} has no extent in ${poolFile}:\n${extents}\n${mapping}`);
  await using disk = await open(poolFile, 'r+');
  await disk.write(text, Number(position));
  await disk.sync();
}
