import type { Lab } from '../../src/lab/index.ts';
import { findLab, pathsOf } from '../../src/lab/index.ts';
import { ownerOf } from '../../src/node/runtime/embedded/embedded.ts';
import { type CommandOptions, type CommandResult, run, succeed } from './command.ts';

/** `ruche lab` of the bundle. */
export function lab(args: readonly string[], options?: CommandOptions): Promise<CommandResult> {
  return run(process.execPath, ['dist/ruche.mjs', 'lab', ...args], options);
}

/** The same, which must succeed; its trimmed output. */
export function labOk(args: readonly string[], options?: CommandOptions): Promise<string> {
  return succeed(process.execPath, ['dist/ruche.mjs', 'lab', ...args], options);
}

/** What names everything that a lab makes on the machine: to be asked while the lab is there. */
export async function marksOf(name: string): Promise<readonly string[]> {
  const found: Lab = await findLab(name);
  const key = `ruche-lab${found.number}`;
  const owners = found.hosts.map((host) => ownerOf(pathsOf(found, host).state));
  return [`/var/lib/ruche-lab/${found.number}/`, `${key}-`, `${key}:`, `ruche_lab${found.number}`, ...owners];
}
