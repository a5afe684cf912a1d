import { formatBytes } from '../../base/index.ts';
import { fetchApi } from '../../client/index.ts';
import { describeStandby, v1 } from '../../contract/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../connection.ts';
import type { ListFlags } from '../options.ts';
import { formatUtcTime, printable, printJson, printPlain, printTable } from '../output.ts';
import { volumeCliError } from './errors.ts';

/** Prints what the nodes have reported. It then fails if a node is missing, so that a script never takes a part for the whole. */
export async function listVolumes(flags: ConnectionOptions & ListFlags & { readonly size: boolean }) {
  const request = v1('GET /volumes', { query: { sizes: flags.size && !flags.quiet } });
  const listing = await fetchApi(await resolveDaemon(flags), request, { timeoutMs: 0 });
  const rows = listing.Volumes.map(({ Name, Hostname, SizeBytes, Services, Standby, FormerStandby, LastBackup }) => [
    Name,
    Hostname,
    SizeBytes === undefined ? '-' : formatBytes(SizeBytes),
    Services.join(', ') || '-',
    (Standby && describeStandby(Standby)) ?? (FormerStandby === undefined ? '-' : `${FormerStandby} (not updated)`),
    LastBackup === undefined ? '-' : `${formatUtcTime(LastBackup.Time)} (${LastBackup.Kind})`,
  ]);
  if (flags.json) printJson(listing);
  else if (flags.quiet) printPlain(...new Set(listing.Volumes.map(({ Name }) => Name)));
  else printTable(['NAME', 'NODE', 'SIZE', 'USED BY', 'STANDBY', 'LAST BACKUP'], rows);
  const lines = listing.Missing.map(({ Hostname, Reason }) => printable(`${Hostname}: ${Reason}`));
  if (lines.length > 0) throw volumeCliError('volume-list-incomplete', { lines });
}
