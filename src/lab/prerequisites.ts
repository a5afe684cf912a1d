import { access } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { labError } from './errors.ts';

/** The programs needed to create a lab, mapped to their Debian packages. The daemons check their own prerequisites. */
const tools = { ip: 'iproute2', nft: 'nftables', nsenter: 'util-linux', unshare: 'util-linux', flock: 'util-linux' };

/** Throws if this machine cannot run a lab. The error explains how to fix the problem. */
export async function checkPrerequisites(): Promise<void> {
  if (process.getuid?.() !== 0) throw labError('lab-not-root');
  const missing = (
    await Promise.all(Object.entries(tools).map(async (tool) => ((await isOnPath(tool[0])) ? [] : [tool])))
  ).flat();
  if (missing.length === 0) return;
  const packages = new Set(missing.map(([, packageName]) => packageName));
  const installCommand = `apt-get install ${[...packages].join(' ')}`;
  throw labError('lab-tools-missing', { tools: missing.map(([name]) => name).join(', '), installCommand });
}

/** Returns whether a program is on `PATH`. */
export async function isOnPath(program: string): Promise<boolean> {
  const directories = (process.env.PATH ?? '').split(delimiter).filter((directory) => directory !== '');
  const found = await Promise.all(
    directories.map((directory) =>
      access(join(directory, program)).then(
        () => true,
        () => false,
      ),
    ),
  );
  return found.includes(true);
}
