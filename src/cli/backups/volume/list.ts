import { formatBytes } from '../../../base/index.ts';
import { fetchApi } from '../../../client/index.ts';
import { describeStandby, v1 } from '../../../contract/index.ts';
import { commandOf } from '../../../model/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../../shared/connection.ts';
import type { ListFlags } from '../../shared/options.ts';
import { formatUtcTime, printable, printJson, printNote, printPlain, printTable } from '../../shared/output.ts';

/** Prints what the nodes have reported. For a node that is down, it prints the cluster's records and exits with 2. */
export async function listVolumes(flags: ConnectionOptions & ListFlags & { readonly size: boolean }) {
  const request = v1('GET /volumes', { query: { sizes: flags.size && !flags.quiet } });
  const daemon = await resolveDaemon(flags);
  const listing = await fetchApi(daemon, request, { timeoutMs: 0 });
  const silentNodes = new Set(listing.Missing.map(({ Hostname }) => Hostname));
  const records = silentNodes.size === 0 ? [] : await fetchApi(daemon, v1('GET /volume-records'));
  // A record can also stand for a host path.
  const Recorded = records.filter(({ Name, Hostname }) => silentNodes.has(Hostname) && !Name.startsWith('/'));
  const rows = listing.Volumes.map(({ Name, Hostname, SizeBytes, Services, Standby, FormerStandby, LastBackup }) => [
    Name,
    Hostname,
    SizeBytes === undefined ? '-' : formatBytes(SizeBytes),
    Services.join(', ') || '-',
    (Standby && describeStandby(Standby)) ?? (FormerStandby === undefined ? '-' : `${FormerStandby} (not updated)`),
    formatBackup(LastBackup),
  ]);
  for (const { Name, Hostname, Replicas, StandbyID, LastBackup } of Recorded) {
    const standby = StandbyID === undefined ? '-' : `see ${commandOf({ Kind: 'show-status' })}`;
    rows.push([Name, `${Hostname} (no response)`, '-', Replicas.join(', ') || '-', standby, formatBackup(LastBackup)]);
  }
  if (flags.json) printJson({ ...listing, Recorded });
  else if (flags.quiet) printPlain(...new Set([...listing.Volumes, ...Recorded].map(({ Name }) => Name)));
  else printTable(['NAME', 'NODE', 'SIZE', 'USED BY', 'STANDBY', 'LAST BACKUP'], rows);
  reportMissingNodes(listing.Missing);
}

/** Warns that a list may be incomplete. The exit status keeps a script from taking a part for the whole. */
export function reportMissingNodes(
  missing: ReadonlyArray<{ readonly Hostname: string; readonly Reason: string }>,
): void {
  for (const { Hostname, Reason } of missing)
    printNote(printable(`Warning: ${Hostname} may have further volumes: ${Reason}`));
  if (missing.length > 0) process.exitCode = 2;
}

function formatBackup(backup: { readonly Time: string; readonly Kind: string } | undefined): string {
  return backup === undefined ? '-' : `${formatUtcTime(backup.Time)} (${backup.Kind})`;
}
