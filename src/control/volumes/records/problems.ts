import { compareText, formatShellArgument } from '../../../base/index.ts';
import {
  type ClusterProblem,
  copyHolderOf,
  describeVolumeProblem,
  describeVolumes,
  findCopyViolation,
  type Node,
  nameOf,
  nodesWithCopy,
  type Permissions,
  stackId,
  undoCommandOf,
  type VolumeRecord,
  volumesOfOperation,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { listOperations } from './operations.ts';
import { canRebuild, replicatingService } from './rebuild.ts';
import { findVolumeRecord, hostnameOfData, isInRecovery, isLeftBehind } from './records.ts';
import { trashedRecordsOf, trashedStacks } from './trashed-stacks.ts';

/** Describes the data that is lost or was left behind, for `ruche status`. It scans the records. */
export function volumeRecordProblems(view: View, permissions: Permissions | undefined): ClusterProblem[] {
  return [...view.list('volumeRecord')].flatMap((record) => {
    const { ID, Stack } = record;
    // This data is being restored after the loss of its node, and the status has separate lines for that.
    if (isInRecovery(view, record) && view.get('node', record.NodeID) === undefined) return [];
    if (permissions?.views(Stack) === false) return [];
    const undecided = nodesWithCopy(record, 'undecided').flatMap((id) => view.get('node', id) ?? []);
    const problems = [
      { Key: `volume/${ID}`, Message: describeRecordProblem(view, record) },
      { Key: `volume-copies/${ID}`, Message: describeViolation(record) },
      ...undecided.map((node) => ({ Key: `old-copy/${ID}/${node.ID}`, Message: describeUndecidedCopy(record, node) })),
      ...nodesWithNewerData(view, record).map((node) => ({
        Key: `newer-data/${ID}/${node.ID}`,
        Message: describeNewerData(view, record, node),
      })),
    ];
    return problems.flatMap(({ Key, Message }) => (Message ? { Key, Message, ...(Stack && { Stack }) } : []));
  });
}

/** Returns the nodes with data of a record that is newer than the store. It no longer counts once it has its own record. */
export function nodesWithNewerData(view: View, record: VolumeRecord): Node[] {
  const nodeIds = nodesWithCopy(record, 'newer').filter((id) => findVolumeRecord(view, id, record.Name) === undefined);
  return nodeIds.flatMap((id) => view.get('node', id) ?? []);
}

/** A violation blocks nothing, because the record may be needed for a failover. */
function describeViolation(record: VolumeRecord): string | undefined {
  const violation = findCopyViolation(record);
  if (violation === undefined) return undefined;
  const listing = `ruche volume snapshot ls ${formatShellArgument(record.Name)}`;
  return `the record of volume ${record.Name} is inconsistent: ${violation}; report this as a bug, and check its copies with "${listing}"`;
}

function describeUndecidedCopy(record: VolumeRecord, node: Node): string {
  const host = nameOf('node', node);
  const removal = `ruche volume rm ${formatShellArgument(record.Name)} --node ${host}`;
  return `${host} may have an outdated copy of volume ${record.Name}, which stays there; if you do not need it, run "${removal}" when that node is back`;
}

/** Says why no task may start with a volume, if another node is known to have newer data. */
export function findNewerData(view: View, record: VolumeRecord): string | undefined {
  const [node] = nodesWithNewerData(view, record);
  return node && describeNewerData(view, record, node);
}

/** Says that a node has newer data, and how to choose. The commands cover the whole stack, whose volumes must match. */
export function describeNewerData(view: View, record: VolumeRecord, node: Node): string {
  const [host, other] = [hostnameOfData(view, record), nameOf('node', node)];
  const names = [...view.find('volumeRecord', 'node', record.NodeID)]
    .filter((each) => each.Stack === record.Stack && nodesWithNewerData(view, each).includes(node))
    .map(({ Name }) => Name)
    .sort(compareText);
  const resets = names.map((name) => `ruche volume reset ${formatShellArgument(name)} --to ${other}`).join(' && ');
  const problem = `${other} has newer data of volume ${record.Name}, from a failover or a move that the cluster has forgotten, and ${host} lacks those writes`;
  if (node.Status.State === 'down')
    return `${problem}; no task starts until you choose, so wait for ${other}, or give that data up with "ruche node rm ${other}"`;
  return `${problem}; no task starts until you choose: continue on ${other} with "${resets}", which leaves the data on ${host} behind, or move the newer data to the trash with "ruche volume rm ${names.map(formatShellArgument).join(' ')} --node ${other}"; to look at it first, run: ruche volume export ${formatShellArgument(record.Name)} FILE --node ${other}`;
}

export function describeRecordProblem(view: View, record: VolumeRecord): string | undefined {
  const { Name, NodeID, State, Problem } = record;
  if (State === 'new') return undefined;
  const host = hostnameOfData(view, record);
  const volume = describeVolumes([Name]);
  // A host path can contain any character.
  const argument = formatShellArgument(Name);
  if (isLeftBehind(record))
    return `a task has left the data in ${volume} behind on ${host}; go back to it with "ruche volume reset ${argument} --to ${host}", or discard it with "ruche volume rm ${argument} --node ${host}"`;
  const isOnRemovedNode = view.get('node', NodeID) === undefined;
  if (isOnRemovedNode && replicatingService(view, record) !== undefined)
    return canRebuild(view, record)
      ? `${volume} was on ${host}, which was removed, and is not rebuilt yet; if no node is free for it, run: ruche node add`
      : `${volume} was on ${host}, which was removed; it is rebuilt when another replica is ready, or after a restore`;
  const undo = Problem === 'replaced' ? abandonedRestoreUndo(view, record) : undefined;
  if (undo !== undefined)
    return `${volume} on ${host} is left from a restore that was abandoned; get the previous data back from the trash: ${undo}`;
  if (mayBeRemovedWithStack(view, record)) return describeUnfinishedRemoval(view, record);
  // A backup or a reset would lose more than the standby's copy does.
  const holder = view.get('node', copyHolderOf(record) ?? '');
  if (holder !== undefined && (isOnRemovedNode || Problem === 'missing' || Problem === 'replaced')) {
    const standby = nameOf('node', holder);
    const onNode = Problem === 'missing' ? `is missing on ${host}` : `on ${host} is not the one that had the data`;
    const loss = isOnRemovedNode ? `was on ${host}, which was removed` : onNode;
    return `${volume} ${loss}; continue with the copy on its standby: ruche volume move ${argument} ${standby} --accept-data-loss`;
  }
  if (isOnRemovedNode) return describeRemovedNode(view, Name, host);
  const standby = holder ?? view.get('node', record.Standby?.NodeID ?? '');
  if (Problem === 'diverged') return describeDivergence(Name, host, standby && nameOf('node', standby));
  const restore = Problem === 'missing' ? unfinishedRestoreCommand(view, record) : undefined;
  if (restore !== undefined)
    return `${volume} has not been restored from the trash yet; to finish that, run: ${restore}`;
  return Problem && describeVolumeProblem(Name, host, Problem);
}

/** Nothing else is known about a removed node, so a node with its hostname may be its host. */
function describeRemovedNode(view: View, name: string, host: string): string {
  const reset = `ruche volume reset ${formatShellArgument(name)}`;
  const hasNamesake = view.byName('node', host).some(({ Status }) => Status.State !== 'down');
  const handover = `if ${host} has joined again with its disk, run "${reset} --to ${formatShellArgument(host)}"; otherwise, `;
  return `${describeVolumes([name])} was on ${host}, which was removed; ${hasNamesake ? handover : ''}restore it, or continue without its data: ${reset}`;
}

/**
 * Reports whether a missing volume belongs to a removed stack. A removal that cannot reach a node keeps the records, and
 * the volume in the trash is then newer than the copy of its standby.
 */
export function mayBeRemovedWithStack(view: View, record: VolumeRecord): boolean {
  const { Stack, Problem } = record;
  if (Problem !== 'missing' || Stack === undefined || view.get('node', record.NodeID) === undefined) return false;
  const isRemoved = view.get('stack', stackId(Stack))?.History.at(-1)?.Origin === 'removal';
  return isRemoved && trashedStacks(view, Stack).length > 0 && unfinishedRestoreCommand(view, record) === undefined;
}

function describeUnfinishedRemoval(view: View, record: VolumeRecord): string {
  const stack = formatShellArgument(record.Stack ?? '');
  const problem = `${describeVolumes([record.Name])} is missing on ${hostnameOfData(view, record)}, and its stack was removed`;
  const advice = `finish that with "ruche stack rm ${stack} --volumes", or undo it with "ruche restore ${stack} --from-trash"`;
  const holder = view.get('node', copyHolderOf(record) ?? '');
  if (holder === undefined) return `${problem}; ${advice}`;
  const promotion = `ruche volume move ${formatShellArgument(record.Name)} ${nameOf('node', holder)} --accept-data-loss`;
  return `${problem}; ${advice}; only if "ruche volume ls --trash" lacks the volume, continue with its standby: ${promotion}`;
}

/**
 * Returns the command that finishes the restore of a removed stack, if a record has come back from the trash without
 * its data. The restore of the data raises the generation, so an equal one shows that it has not happened.
 */
function unfinishedRestoreCommand(view: View, { ID, Stack, Generation }: VolumeRecord): string | undefined {
  if (Stack === undefined) return undefined;
  const isSameData = (trashed: VolumeRecord) => trashed.ID === ID && trashed.Generation === Generation;
  const removal = trashedStacks(view, Stack).findLast((each) => trashedRecordsOf(each).some(isSameData));
  return removal && `ruche restore ${formatShellArgument(Stack)} --from-trash --at ${removal.removedAt}`;
}

/** Returns the command that brings back the data which the last operation on a volume has replaced, if that has failed. */
function abandonedRestoreUndo(view: View, { Name, NodeID }: VolumeRecord): string | undefined {
  const last = listOperations(view)
    .filter((operation) => operation.Spec.Target.NodeID === NodeID && volumesOfOperation(operation).includes(Name))
    .sort((a, b) => a.Version.Index - b.Version.Index)
    .at(-1);
  return last?.Spec.Source.Kind === 'dump' && last.Status.Phase === 'failed' ? undoCommandOf(last) : undefined;
}

function describeDivergence(name: string, host: string, standby: string | undefined): string {
  const argument = formatShellArgument(name);
  const problem = `volume ${name} on ${host} lacks writes that ${standby ?? 'its former standby'} has, as after its disk was restored from an image`;
  const reset = `"ruche volume reset ${argument} --node ${host}"`;
  if (standby === undefined) return `${problem}; to continue without them, run ${reset}`;
  return `${problem}; choose the copy that continues, and the other one goes to the trash: that on ${standby} with "ruche volume move ${argument} ${standby} --accept-data-loss", or that on ${host} with ${reset}`;
}
