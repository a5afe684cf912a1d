import { RucheError } from '../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { lastStatesOf, type TrashedStackInfo, v1 } from '../../contract/index.ts';
import type { BackupSnapshot } from '../../model/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../connection.ts';
import type { ListFlags } from '../options.ts';
import { formatUtcTime, printJson, printNote, printPlain, printTable } from '../output.ts';
import { reportMissingNodes } from './list.ts';
import { START_OPTIONS } from './operation.ts';
import { shortId } from './output.ts';

/** Returns the copies in the trash, oldest first, and the nodes that have not responded. */
export async function fetchTrash(daemon: DaemonAddress) {
  const { Snapshots, Missing } = await fetchApi(daemon, v1('GET /local-snapshots'), START_OPTIONS);
  return { Snapshots: Snapshots.filter(({ Local }) => Local?.TrashedAt !== undefined), Missing };
}

/** Returns the removals of stacks that can be undone, oldest first. */
export async function fetchTrashedStacks(daemon: DaemonAddress): Promise<TrashedStackInfo[]> {
  try {
    return await fetchApi(daemon, v1('GET /trashed-stacks'));
  } catch (error) {
    if (error instanceof RucheError && error.code === 'daemon-too-old') return [];
    throw error;
  }
}

/** Prints the trash, and exits with 2 if a node has not responded. */
export async function listTrash(flags: ConnectionOptions & ListFlags): Promise<void> {
  const daemon = await resolveDaemon(flags);
  const [trash, Stacks] = await Promise.all([fetchTrash(daemon), fetchTrashedStacks(daemon)]);
  if (flags.json) printJson({ ...trash, Stacks });
  else if (flags.quiet) printPlain(...new Set(trash.Snapshots.map(({ Volume = '' }) => Volume)));
  else printTrash(trash.Snapshots, Stacks);
  reportMissingNodes(trash.Missing);
}

function printTrash(copies: readonly BackupSnapshot[], stacks: readonly TrashedStackInfo[]): void {
  const rows = lastStatesOf(copies).map(({ ID, Volume = '', Hostname, Time, Local }) => [
    Volume,
    Hostname,
    shortId(ID),
    formatUtcTime(Time),
    formatUtcTime(Local?.ExpiresAt),
  ]);
  printTable(['NAME', 'NODE', 'SNAPSHOT', 'TIME', 'EXPIRES'], rows);
  for (const { Name, RemovedAt } of stacks) printNote(`The stack ${Name} was removed at ${formatUtcTime(RemovedAt)}.`);
  if (rows.length + stacks.length === 0) return;
  printNote('To bring a stack or a volume back, run: ruche restore NAME --from-trash');
  printNote('To choose the copy of a volume, run: ruche volume restore --snapshot SNAPSHOT');
  printNote('To free the space of a volume, run: ruche volume rm --purge NAME');
}
