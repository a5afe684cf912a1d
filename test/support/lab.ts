import { mkdirSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import { findLab, hostPaths, type Lab } from '../../src/lab/index.ts';
import { labDirectory } from '../../src/lab/plan/names.ts';
import { ownerName } from '../../src/node/runtime/owner-name.ts';
import { type CommandOptions, type CommandResult, run, succeed } from './command.ts';
import { keepLabLogs } from './daemon-logs.ts';

/** Runs `ruche lab` from the bundle. */
export function lab(args: readonly string[], options?: CommandOptions): Promise<CommandResult> {
  keepLogsBeforeRemoval(args);
  return run(process.execPath, ['dist/ruche.mjs', 'lab', ...args], options);
}

/** Like `lab`, but returns the trimmed output and throws if the command fails. */
export function labOk(args: readonly string[], options?: CommandOptions): Promise<string> {
  keepLogsBeforeRemoval(args);
  return succeed(process.execPath, ['dist/ruche.mjs', 'lab', ...args], options);
}

function keepLogsBeforeRemoval([command, option, name]: readonly string[]): void {
  if (command === 'down' && option === '--lab' && name !== undefined) keepLabLogs(name);
}

/** Unmounts the volume pool in the state directory of a host that is off. Unlike a real power failure, `ruche lab kill` leaves it mounted. */
export async function unmountPool(state: string): Promise<void> {
  const mountPoint = join(state, 'pool');
  await succeed('umount', ['--lazy', mountPoint]);
  // The mount namespaces of other tests may have copies of the mount, which would keep the file system in use.
  // Removing the mount point detaches them.
  rmdirSync(mountPoint);
  mkdirSync(mountPoint, { mode: 0o700 });
}

/** Returns the strings that identify everything a lab creates on the host. Call it while the lab still exists. */
export async function labMarkers(name: string): Promise<readonly string[]> {
  const found: Lab = await findLab(name);
  const key = `ruche-lab${found.number}`;
  const owners = found.hosts.map((host) => ownerName(hostPaths(found, host).state));
  return [`${labDirectory(found)}/`, `${key}-`, `${key}:`, `ruche_lab${found.number}`, ...owners];
}
