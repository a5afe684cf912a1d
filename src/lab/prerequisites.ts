import { access } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { labError } from './errors.ts';

/** Programs that make a lab, with the Debian package of each. What its daemons need they say themselves. */
const tools = { ip: 'iproute2', nft: 'nftables', nsenter: 'util-linux', unshare: 'util-linux', flock: 'util-linux' };

/** Refuses a machine on which no lab can be made, with what would mend it. */
export async function requireMachine(): Promise<void> {
  if (process.getuid?.() !== 0) throw labError('lab-not-root');
  const missing = (
    await Promise.all(Object.entries(tools).map(async (tool) => ((await isHere(tool[0])) ? [] : [tool])))
  ).flat();
  if (missing.length === 0) return;
  const packages = new Set(missing.map(([, packageName]) => packageName));
  const mend = `apt-get install ${[...packages].join(' ')}`;
  throw labError('lab-tools-missing', { tools: missing.map(([name]) => name).join(', '), mend });
}

/** Whether a program is on the path. */
export async function isHere(program: string): Promise<boolean> {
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
