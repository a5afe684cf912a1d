import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { v1 } from '../../contract/index.ts';
import type { BackupSnapshot } from '../../model/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../connection.ts';
import type { ListFlags } from '../options.ts';
import { formatUtcTime, printable, printJson, printNote, printPlain, printTable } from '../output.ts';
import { volumeCliError } from './errors.ts';
import { START_OPTIONS } from './operation.ts';
import { shortId } from './output.ts';

/** Returns the copies in the trash, oldest first, and the nodes that have not responded. */
export async function fetchTrash(daemon: DaemonAddress) {
  const { Snapshots, Missing } = await fetchApi(daemon, v1('GET /local-snapshots'), START_OPTIONS);
  return { Snapshots: Snapshots.filter(({ Local }) => Local?.TrashedAt !== undefined), Missing };
}

/** Prints the trash. It then fails if a node is missing, so that a script never takes a part for the whole. */
export async function listTrash(flags: ConnectionOptions & ListFlags): Promise<void> {
  const trash = await fetchTrash(await resolveDaemon(flags));
  if (flags.json) printJson(trash);
  else if (flags.quiet) printPlain(...new Set(trash.Snapshots.map(({ Volume = '' }) => Volume)));
  else printTrash(trash.Snapshots);
  const lines = trash.Missing.map(({ Hostname, Reason }) => printable(`${Hostname}: ${Reason}`));
  if (lines.length > 0) throw volumeCliError('volume-list-incomplete', { lines });
}

/** A removed volume can have a hundred snapshots, so only the newest state of each generation on a node gets a row. */
function printTrash(copies: readonly BackupSnapshot[]): void {
  const keyOf = ({ ID, NodeID, VolumeIDs: [recordId = ID] = [], Local }: BackupSnapshot) =>
    `${NodeID} ${recordId} ${Local?.Generation}`;
  const newest = new Map(copies.map((copy) => [keyOf(copy), copy]));
  const rows = Array.from(newest.values(), ({ ID, Volume = '', Hostname, Time, Local }) => [
    Volume,
    Hostname,
    shortId(ID),
    formatUtcTime(Time),
    formatUtcTime(Local?.ExpiresAt),
  ]);
  printTable(['NAME', 'NODE', 'SNAPSHOT', 'TIME', 'EXPIRES'], rows);
  if (rows.length === 0) return;
  printNote('To bring one back, run: ruche volume restore --snapshot SNAPSHOT');
  printNote('To free its space, run: ruche volume rm --purge NAME');
}
