/** Local snapshots do not move with their volume, so the removal of a node ends their history. */
import { formatList } from '../../../base/index.ts';
import type { DaemonAddress } from '../../../client/index.ts';
import { type BackupSnapshot, commandOf, type Node, nameOf } from '../../../model/index.ts';
import { formatUtcTime, printNote } from '../../shared/output.ts';
import { confirm } from '../../shared/prompt.ts';
import { listLocalSnapshots } from './snapshots.ts';

/**
 * Warns about the snapshots and the trash that leave the cluster with a node, and asks on a terminal. A script only
 * gets the warning, because the machine keeps these files, and no live data is at stake.
 *
 * @throws {RucheError} `change-declined` if the user declines.
 */
export async function confirmSnapshotLoss(
  daemon: DaemonAddress,
  node: Node,
  { yes }: { readonly yes: true | undefined },
): Promise<void> {
  const name = nameOf('node', node);
  const { Snapshots, Unverified = [], Missing } = await listLocalSnapshots(daemon);
  const onNode = [...Snapshots, ...Unverified].filter(({ NodeID }) => NodeID === node.ID);
  const warnings = Missing.some(({ NodeID }) => NodeID === node.ID)
    ? [`any snapshots and trash on ${name} are lost with it, and they cannot be listed`]
    : describeSnapshotLoss(name, onNode);
  if (warnings.length === 0) return;
  for (const warning of warnings) printNote(`Warning: ${warning}.`);
  if (!yes) await confirm(`Remove ${name}?`);
}

/** @param snapshots Those of one node, oldest first. */
export function describeSnapshotLoss(node: string, snapshots: readonly BackupSnapshot[]): string[] {
  const volumesOf = (some: readonly BackupSnapshot[]) =>
    formatList([...new Set(some.flatMap(({ Volume }) => Volume ?? []))]);
  const trash = snapshots.filter(({ Local }) => Local?.TrashedAt !== undefined);
  // Another node becomes the standby, and gets a new copy.
  const history = snapshots.filter(({ Local }) => Local?.TrashedAt === undefined && !Local?.IsStandbyCopy);
  const [oldest] = history;
  return [
    oldest?.Volume &&
      `the snapshots of ${volumesOf(history)} on ${node}, back to ${formatUtcTime(oldest.Time)}, are lost with it; to keep the oldest, first run: ${commandOf({ Kind: 'export-snapshot', Volume: oldest.Volume, SnapshotID: oldest.ID })}`,
    trash.length > 0 &&
      `the trash on ${node} is lost with it, and has data of ${volumesOf(trash)}; to list it, run: ${commandOf({ Kind: 'list-trash' })}`,
  ].filter((warning) => typeof warning === 'string');
}
