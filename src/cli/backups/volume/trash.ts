import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { lastStatesOf, type TrashedStackInfo, v1 } from '../../../contract/index.ts';
import {
  type BackupSnapshot,
  COMMAND,
  chooseFromTrash,
  describeCopyOrigin,
  describeVolumes,
  isSetAside,
  listCandidates,
  replacingBranch,
  restoreCommand,
} from '../../../model/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../../shared/connection.ts';
import type { ListFlags } from '../../shared/options.ts';
import { formatUtcTime, printJson, printNote, printPlain, printTable } from '../../shared/output.ts';
import { usageError } from '../../shared/volumes/errors.ts';
import { START_OPTIONS } from '../../shared/volumes/operation.ts';
import { shortId, UNVERIFIED_NOTE } from '../../shared/volumes/output.ts';
import { reportMissingNodes } from './list.ts';

/** Returns the copies in the trash, oldest first, and the nodes that have not responded. */
export async function fetchTrash(daemon: DaemonAddress) {
  const { Snapshots, Unverified = [], Missing } = await fetchApi(daemon, v1('GET /local-snapshots'), START_OPTIONS);
  const isTrashed = ({ Local }: BackupSnapshot) => Local?.TrashedAt !== undefined;
  return { Snapshots: Snapshots.filter(isTrashed), Unverified: Unverified.filter(isTrashed), Missing };
}

/**
 * Returns the copy that `--from-trash` means for a volume, or `undefined` if the trash has nothing with that name.
 *
 * @throws {RucheError} `volume-usage` if the choice is unclear, or would undo only a part of an operation.
 */
export async function chooseTrashedVolume(
  daemon: DaemonAddress,
  name: string,
  at: string | undefined,
): Promise<BackupSnapshot | undefined> {
  const { Snapshots, Unverified, Missing } = await fetchTrash(daemon);
  for (const { Hostname, Reason } of Missing) printNote(`Warning: the trash of ${Hostname} is unknown: ${Reason}`);
  const copies = Snapshots.filter(({ Volume }) => Volume === name);
  const claimed = Unverified.filter(({ Volume }) => Volume === name);
  if (copies.length + claimed.length === 0) return undefined;

  const records = await fetchApi(daemon, v1('GET /volume-records'));
  // The store may be older than the volume. An unverified copy can then replace nothing, and its plan asks first.
  const isUnknown = copies.length === 0 && records.every(({ Name }) => Name !== name);
  const copy = chooseFromTrash(isUnknown ? claimed : copies, records, at);
  const record = records.find(({ ID }) => copy?.VolumeIDs?.includes(ID));
  // Without a record, a node that does not respond may have a later generation.
  if (copy === undefined || (record === undefined && Missing.length > 0)) {
    const when = at === undefined ? 'last' : `first after ${formatUtcTime(at)}`;
    throw usageError(
      `no copy in the trash is known to be the data of ${name} that was removed or replaced ${when}; choose one:${listCandidates(copies)}${listCandidates(claimed)}`,
    );
  }

  const branch = record && replacingBranch(record, at);
  if (branch === undefined || copy.Local?.Generation !== branch.Generation - 1) return copy;
  const siblings = records
    .filter(
      (other) => other !== record && other.Stack === record?.Stack && replacingBranch(other, at)?.At === branch.At,
    )
    .flatMap((other) => {
      const ofOther = Snapshots.filter(({ VolumeIDs }) => VolumeIDs?.includes(other.ID));
      return chooseFromTrash(ofOther, records, at) ?? [];
    });
  if (siblings.length === 0) return copy;
  const others = describeVolumes(siblings.map(({ Volume = '' }) => Volume));
  const ids = [copy, ...siblings].map(({ ID }) => ID);
  throw usageError(
    `${name} was replaced together with ${others}, and would not match that data; choose one:\n  ${restoreCommand(ids)}   # all of them\n  ${restoreCommand([copy.ID])}   # only ${name}`,
  );
}

/** Returns the removals of stacks that can be undone, oldest first. */
export function fetchTrashedStacks(daemon: DaemonAddress): Promise<TrashedStackInfo[]> {
  return fetchApi(daemon, v1('GET /trashed-stacks'));
}

/** Prints the trash, and exits with 2 if a node has not responded. */
export async function listTrash(flags: ConnectionOptions & ListFlags): Promise<void> {
  const daemon = await resolveDaemon(flags);
  const [trash, Stacks] = await Promise.all([fetchTrash(daemon), fetchTrashedStacks(daemon)]);
  const copies = [...trash.Snapshots, ...trash.Unverified];
  if (flags.json) printJson({ ...trash, Stacks });
  else if (flags.quiet) printPlain(...new Set(copies.map(({ Volume = '' }) => Volume)));
  else printTrash(trash, Stacks);
  reportMissingNodes(trash.Missing);
}

function printTrash(
  { Snapshots, Unverified }: Awaited<ReturnType<typeof fetchTrash>>,
  stacks: readonly TrashedStackInfo[],
): void {
  // An unverified copy must not hide a verified one as an older state.
  const rows = [...lastStatesOf(Snapshots), ...lastStatesOf(Unverified)].map((copy) => [
    copy.Volume ?? '',
    copy.Hostname,
    shortId(copy.ID),
    String(copy.Local?.Generation ?? '-'),
    formatUtcTime(copy.Local?.TrashedAt),
    formatUtcTime(copy.Local?.ExpiresAt),
    describeContents(copy),
  ]);
  printTable(['NAME', 'NODE', 'SNAPSHOT', 'GENERATION', 'TRASHED', 'EXPIRES', 'CONTENTS'], rows);
  for (const { Name, RemovedAt } of stacks) printNote(`The stack ${Name} was removed at ${formatUtcTime(RemovedAt)}.`);
  if (rows.length + stacks.length === 0) return;
  if (Unverified.length > 0) printNote(UNVERIFIED_NOTE);
  printNote(`To bring a stack or a volume back, run: ${COMMAND.restore} NAME --from-trash`);
  printNote(`To choose the copies, run: ${COMMAND.volumeRestore} --snapshot SNAPSHOT [--snapshot SNAPSHOT]...`);
  printNote(`To free the space of a volume, run: ${COMMAND.volumeRm} --purge NAME`);
}

function describeContents(copy: BackupSnapshot): string {
  const time = isSetAside(copy) ? '' : ` from ${formatUtcTime(copy.Time)}`;
  return `${describeCopyOrigin(copy)}${time}${copy.Local?.IsUnverified ? ', unverified' : ''}`;
}
