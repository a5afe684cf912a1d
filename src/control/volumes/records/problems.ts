import { compareText } from '../../../base/index.ts';
import { commandOf, quoteCommand, type Remedy } from '../../../contract/index.ts';
import {
  type ClusterProblem,
  copyHolderOf,
  describeVolumeProblem,
  describeVolumes,
  findCopyViolation,
  isHostPath,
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

/** What is wrong with a volume, and what a user can do about it. The message spells out the commands of the remedies. */
interface Advice {
  readonly Message: string;
  readonly Remedies: Remedy[];
}

/** Describes the data that is lost or was left behind, for `ruche status`. It scans the records. */
export function volumeRecordProblems(view: View, permissions: Permissions | undefined): Array<ClusterProblem & Advice> {
  return [...view.list('volumeRecord')].flatMap((record) => {
    const { ID, Stack } = record;
    // This data is being restored after the loss of its node, and the status has separate lines for that.
    if (isInRecovery(view, record) && view.get('node', record.NodeID) === undefined) return [];
    if (permissions?.views(Stack) === false) return [];
    const undecided = nodesWithCopy(record, 'undecided').flatMap((id) => view.get('node', id) ?? []);
    const problems = [
      { Key: `volume/${ID}`, advice: adviseOnRecord(view, record) },
      { Key: `volume-copies/${ID}`, advice: adviseOnViolation(record) },
      ...undecided.map((node) => ({
        Key: `old-copy/${ID}/${node.ID}`,
        advice: adviseOnUndecidedCopy(view, record, node),
      })),
      ...nodesWithNewerData(view, record).map((node) => ({
        Key: `newer-data/${ID}/${node.ID}`,
        advice: adviseOnNewerData(view, record, node),
      })),
    ];
    return problems.flatMap(({ Key, advice }) => (advice ? { Key, ...advice, ...(Stack && { Stack }) } : []));
  });
}

export function remedyOfVolume(Kind: 'list-snapshots' | 'reset-volume', { ID, Name, NodeID }: VolumeRecord) {
  return { Kind, RecordID: ID, Volume: Name, NodeID } satisfies Remedy;
}

/** Returns the argument by which a command names a node. A host that has joined again shares its name with its former node. */
function nodeArgument(view: View, node: Node): string {
  const hostname = nameOf('node', node);
  return view.byName('node', hostname).length > 1 ? node.ID : hostname;
}

/** Like `nodeArgument`, for the node of a record. That node may have been removed, as may another one with that volume. */
function placeArgument(view: View, record: VolumeRecord): string {
  const hostname = hostnameOfData(view, record);
  const namesakes = [...view.find('volumeRecord', 'volume', record.Name)].filter(
    (other) => hostnameOfData(view, other) === hostname,
  );
  const isAmbiguous = namesakes.length > 1 || view.byName('node', hostname).some(({ ID }) => ID !== record.NodeID);
  return isAmbiguous ? record.NodeID : hostname;
}

/** Returns the nodes with data of a record that is newer than the store. It no longer counts once it has its own record. */
export function nodesWithNewerData(view: View, record: VolumeRecord): Node[] {
  const nodeIds = nodesWithCopy(record, 'newer').filter((id) => findVolumeRecord(view, id, record.Name) === undefined);
  return nodeIds.flatMap((id) => view.get('node', id) ?? []);
}

/** A violation blocks nothing, because the record may be needed for a failover. */
function adviseOnViolation(record: VolumeRecord): Advice | undefined {
  const violation = findCopyViolation(record);
  if (violation === undefined) return undefined;
  const listing = remedyOfVolume('list-snapshots', record);
  const Message = `the record of volume ${record.Name} is inconsistent: ${violation}; report this as a bug, and check its copies with ${quoteCommand(listing)}`;
  return { Message, Remedies: [listing] };
}

function adviseOnUndecidedCopy(view: View, record: VolumeRecord, node: Node): Advice {
  const host = nameOf('node', node);
  const removal: Remedy = { Kind: 'remove-copy', Volumes: [record.Name], Node: nodeArgument(view, node) };
  const Message = `${host} may have an outdated copy of volume ${record.Name}, which stays there; if you do not need it, run ${quoteCommand(removal)} when that node is back`;
  return { Message, Remedies: node.Status.State === 'ready' ? [removal] : [] };
}

/** Says why no task may start with a volume, if another node is known to have newer data. */
export function findNewerData(view: View, record: VolumeRecord): string | undefined {
  const [node] = nodesWithNewerData(view, record);
  return node && adviseOnNewerData(view, record, node).Message;
}

/** Says that a node has newer data, and how to choose. The commands cover the whole stack, whose volumes must match. */
export function adviseOnNewerData(view: View, record: VolumeRecord, node: Node): Advice {
  const [host, other] = [hostnameOfData(view, record), nameOf('node', node)];
  const Volumes = [...view.find('volumeRecord', 'node', record.NodeID)]
    .filter((each) => each.Stack === record.Stack && nodesWithNewerData(view, each).includes(node))
    .map(({ Name }) => Name)
    .sort(compareText);
  const Node = nodeArgument(view, node);
  const use: Remedy = { Kind: 'use-copy', Volumes, Node };
  const remove: Remedy = { Kind: 'remove-copy', Volumes, Node };
  const look: Remedy = { Kind: 'export-copy', Volume: record.Name, Node };
  const problem = `${other} has newer data of volume ${record.Name}, from a failover or a move that the cluster has forgotten, and ${host} lacks those writes`;
  if (node.Status.State === 'down') {
    const removal: Remedy = { Kind: 'remove-node', Node };
    const Message = `${problem}; no task starts until you choose, so wait for ${other}, or give that data up with ${quoteCommand(removal)}`;
    return { Message, Remedies: [removal] };
  }
  const choice = `continue on ${other} with ${quoteCommand(use)}, which leaves the data on ${host} behind, or move the newer data to the trash with ${quoteCommand(remove)}`;
  return {
    Message: `${problem}; no task starts until you choose: ${choice}; to look at it first, run: ${commandOf(look)}`,
    Remedies: [look, use, remove],
  };
}

export function describeRecordProblem(view: View, record: VolumeRecord): string | undefined {
  return adviseOnRecord(view, record)?.Message;
}

function adviseOnRecord(view: View, record: VolumeRecord): Advice | undefined {
  const { Name, NodeID, State, Problem } = record;
  if (State === 'new') return undefined;
  const host = hostnameOfData(view, record);
  const volume = describeVolumes([Name]);
  if (isLeftBehind(record)) return adviseOnLeftBehind(view, record);
  const isOnRemovedNode = view.get('node', NodeID) === undefined;
  if (isOnRemovedNode && replicatingService(view, record) !== undefined) return adviseOnRebuild(view, record);
  const undo = Problem === 'replaced' ? abandonedRestoreUndo(view, record) : undefined;
  if (undo !== undefined) {
    const Message = `${volume} on ${host} is left from a restore that was abandoned; get the previous data back from the trash: ${undo}`;
    return { Message, Remedies: restoresOf(record) };
  }
  if (mayBeRemovedWithStack(view, record)) return adviseOnUnfinishedRemoval(view, record);
  // A backup or a reset would lose more than the standby's copy does.
  const holder = view.get('node', copyHolderOf(record) ?? '');
  if (holder !== undefined && (isOnRemovedNode || Problem === 'missing' || Problem === 'replaced')) {
    const onNode = Problem === 'missing' ? `is missing on ${host}` : `on ${host} is not the one that had the data`;
    const loss = isOnRemovedNode ? `was on ${host}, which was removed` : onNode;
    const { Message } = endingWith(
      `${volume} ${loss}; continue with the copy on its standby`,
      promotionOf(view, record, holder),
    );
    // The warning about the failover has the remedy that uses the standby's copy.
    return { Message, Remedies: restoresOf(record) };
  }
  if (isOnRemovedNode) return adviseOnRemovedNode(view, record);
  const standby = holder ?? view.get('node', record.Standby?.NodeID ?? '');
  if (Problem === 'diverged') return adviseOnDivergence(view, record, standby);
  const restore = Problem === 'missing' ? unfinishedRestore(view, record) : undefined;
  if (restore !== undefined)
    return endingWith(`${volume} has not been restored from the trash yet; to finish that, run`, restore);
  if (Problem === undefined) return undefined;
  // The warning about newer data has the commands that continue with it.
  const resets = nodesWithNewerData(view, record).length > 0 ? [] : [remedyOfVolume('reset-volume', record)];
  return { Message: describeVolumeProblem(Name, host, Problem), Remedies: [...restoresOf(record), ...resets] };
}

function adviseOnRebuild(view: View, record: VolumeRecord): Advice {
  const loss = `${describeVolumes([record.Name])} was on ${hostnameOfData(view, record)}, which was removed`;
  return canRebuild(view, record)
    ? endingWith(`${loss}, and is not rebuilt yet; if no node is free for it, run`, { Kind: 'add-node' })
    : { Message: `${loss}; it is rebuilt when another replica is ready, or after a restore`, Remedies: [] };
}

function endingWith(text: string, remedy: Remedy): Advice {
  return { Message: `${text}: ${commandOf(remedy)}`, Remedies: [remedy] };
}

function restoresOf(record: VolumeRecord): Remedy[] {
  return isHostPath(record.Name) ? [] : [remedyOfVolume('list-snapshots', record)];
}

function promotionOf(view: View, { Name }: VolumeRecord, standby: Node): Remedy {
  return { Kind: 'switch-to-standby', Replica: Name, Node: nodeArgument(view, standby) };
}

function adviseOnLeftBehind(view: View, record: VolumeRecord): Advice {
  const copy = { Volumes: [record.Name], Node: placeArgument(view, record) };
  const use: Remedy = { Kind: 'use-copy', ...copy };
  const remove: Remedy = { Kind: 'remove-copy', ...copy };
  const problem = `a task has left the data in ${describeVolumes([record.Name])} behind on ${hostnameOfData(view, record)}`;
  if (view.get('node', record.NodeID) === undefined)
    return endingWith(`${problem}, which was removed; to forget it, run`, remove);
  const Message = `${problem}; go back to it with ${quoteCommand(use)}, or discard it with ${quoteCommand(remove)}`;
  return { Message, Remedies: [use, remove] };
}

/** Nothing else is known about a removed node, so a node with its hostname may be its host. */
function adviseOnRemovedNode(view: View, record: VolumeRecord): Advice {
  const host = hostnameOfData(view, record);
  const reset = remedyOfVolume('reset-volume', record);
  const namesake = view.byName('node', host).find(({ Status }) => Status.State !== 'down');
  const use: Remedy | undefined = namesake && {
    Kind: 'use-copy',
    Volumes: [record.Name],
    Node: nodeArgument(view, namesake),
  };
  const handover = use ? `if ${host} has joined again with its disk, run ${quoteCommand(use)}; otherwise, ` : '';
  return {
    Message: `${describeVolumes([record.Name])} was on ${host}, which was removed; ${handover}restore it, or continue without its data: ${commandOf(reset)}`,
    Remedies: [...(use ? [use] : []), ...restoresOf(record), reset],
  };
}

/**
 * Reports whether a missing volume belongs to a removed stack. A removal that cannot reach a node keeps the records, and
 * the volume in the trash is then newer than the copy of its standby.
 */
export function mayBeRemovedWithStack(view: View, record: VolumeRecord): boolean {
  const { Stack, Problem } = record;
  if (Problem !== 'missing' || Stack === undefined || view.get('node', record.NodeID) === undefined) return false;
  const isRemoved = view.get('stack', stackId(Stack))?.History.at(-1)?.Origin === 'removal';
  return isRemoved && trashedStacks(view, Stack).length > 0 && unfinishedRestore(view, record) === undefined;
}

function adviseOnUnfinishedRemoval(view: View, record: VolumeRecord): Advice {
  const { Stack = '' } = record;
  const finish: Remedy = { Kind: 'trash-stack', Stack };
  const undo: Remedy = { Kind: 'restore-stack', Stack };
  const problem = `${describeVolumes([record.Name])} is missing on ${hostnameOfData(view, record)}, and its stack was removed`;
  const advice = `finish that with ${quoteCommand(finish)}, or undo it with ${quoteCommand(undo)}`;
  const holder = view.get('node', copyHolderOf(record) ?? '');
  const fallback =
    holder === undefined
      ? ''
      : `; only if ${quoteCommand({ Kind: 'list-trash' })} lacks the volume, continue with its standby: ${commandOf(promotionOf(view, record, holder))}`;
  return { Message: `${problem}; ${advice}${fallback}`, Remedies: [undo, finish] };
}

/**
 * Returns the remedy that finishes the restore of a removed stack, if a record has come back from the trash without
 * its data. The restore of the data raises the generation, so an equal one shows that it has not happened.
 */
function unfinishedRestore(view: View, { ID, Stack, Generation }: VolumeRecord): Remedy | undefined {
  if (Stack === undefined) return undefined;
  const isSameData = (trashed: VolumeRecord) => trashed.ID === ID && trashed.Generation === Generation;
  const removal = trashedStacks(view, Stack).findLast((each) => trashedRecordsOf(each).some(isSameData));
  return removal && { Kind: 'restore-stack', Stack, RemovedAt: removal.removedAt };
}

/** Returns the command that brings back the data which the last operation on a volume has replaced, if that has failed. */
function abandonedRestoreUndo(view: View, { Name, NodeID }: VolumeRecord): string | undefined {
  const last = listOperations(view)
    .filter((operation) => operation.Spec.Target.NodeID === NodeID && volumesOfOperation(operation).includes(Name))
    .sort((a, b) => a.Version.Index - b.Version.Index)
    .at(-1);
  return last?.Spec.Source.Kind === 'dump' && last.Status.Phase === 'failed' ? undoCommandOf(last) : undefined;
}

function adviseOnDivergence(view: View, record: VolumeRecord, standby: Node | undefined): Advice {
  const host = hostnameOfData(view, record);
  const other = standby && nameOf('node', standby);
  const problem = `volume ${record.Name} on ${host} lacks writes that ${other ?? 'its former standby'} has, as after its disk was restored from an image`;
  const reset = { ...remedyOfVolume('reset-volume', record), Node: placeArgument(view, record) };
  const Remedies = [reset, ...restoresOf(record)];
  if (standby === undefined)
    return { Message: `${problem}; to continue without them, run ${quoteCommand(reset)}`, Remedies };
  const promotion = promotionOf(view, record, standby);
  const choice = `that on ${other} with ${quoteCommand(promotion)}, or that on ${host} with ${quoteCommand(reset)}`;
  return {
    Message: `${problem}; choose the copy that continues, and the other one goes to the trash: ${choice}`,
    Remedies: [promotion, ...Remedies],
  };
}
