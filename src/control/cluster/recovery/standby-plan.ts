/** Decides which data of a lost node continues from its standby instead of a backup, for `ruche node replace`. */
import { formatTimestamp } from '../../../base/index.ts';
import {
  type BackupSnapshot,
  COMMAND,
  copyHolderOf,
  describeVolumes,
  type Node,
  type NodeId,
  nameOf,
  newId,
  type StandbyInventory,
  type Timestamp,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import {
  chooseCopy,
  describeReturn,
  findMissingData,
  type OperationPlan,
  operationCreation,
  planFailover,
} from '../../data/operations/index.ts';
import { type FailoverGroup, failoverGroupsOn } from '../../data/standby/index.ts';
import { StagedView } from '../../runtime/staged-view.ts';
import { timeOfDay, type Warning, type WriteContext, warning } from '../../runtime/write-context.ts';
import { snapshotsOfRecord } from './data-plan.ts';

/** What can bring back the data of a lost node. */
export interface RecoverySources {
  /** The backups of this cluster, oldest first. */
  readonly snapshots: readonly BackupSnapshot[];
  /** What each standby that is not down has of that node's volumes. */
  readonly inventories: ReadonlyMap<NodeId, StandbyInventory>;
}

interface GroupCopy {
  readonly group: FailoverGroup;
  readonly holder: Node;
}

export interface Promotion extends GroupCopy {
  readonly failover: OperationPlan;
  /** The copy has every write from before this time. */
  readonly copiedAt: Timestamp;
}

/** Returns the groups of a node, each with the node that should have its copy. A former standby has it until the next one does. */
export function copiesOfNode(view: View, nodeId: NodeId): GroupCopy[] {
  return failoverGroupsOn(view, nodeId).flatMap((group) => {
    const [record] = group.records;
    const holderId = record && (copyHolderOf(record) ?? record.Standby?.NodeID);
    const holder = holderId && view.get('node', holderId);
    return holder === undefined ? [] : { group, holder };
  });
}

/** Chooses the copies to promote. The warnings say why any other is not used. */
export function planPromotions(view: View, node: Node, sources: RecoverySources) {
  const promotions: Promotion[] = [];
  const warnings: Warning[] = [];
  for (const copy of copiesOfNode(view, node.ID)) {
    const volumes = describeVolumes(copy.group.records.map(({ Name }) => Name));
    const choice = planPromotion(view, copy, sources);
    if ('refusal' in choice) {
      warnings.push(warning('data-left-behind', volumes, `the standby of ${volumes} is not used: ${choice.refusal}`));
      continue;
    }
    promotions.push(choice);
    const missingData = findMissingData(view, copy.group, copy.holder);
    if (missingData !== undefined) warnings.push(warning('data-left-behind', volumes, missingData));
  }
  return { promotions, warnings };
}

function planPromotion(
  view: View,
  { group, holder }: GroupCopy,
  { snapshots, inventories }: RecoverySources,
): Promotion | { readonly refusal: string } {
  const inventory = inventories.get(holder.ID);
  if (inventory === undefined)
    return { refusal: `${nameOf('node', holder)} is down too; if it can return, wait for that` };
  const failover = planFailover(view, group, holder);
  const copy = chooseCopy(view, { Spec: failover.spec }, inventory, view.storeTime);
  if ('refusal' in copy) {
    const alternative = describeReturn(view, group)?.advice;
    return alternative === undefined ? copy : { refusal: `${copy.refusal}; you can first ${alternative}` };
  }
  const copiedAt = timeOfDay(view, copy.confirmedAt);
  const isNewer = ({ Time }: BackupSnapshot) => Date.parse(Time) > Date.parse(copiedAt);
  if (group.records.every((record) => snapshotsOfRecord(record, snapshots).some(isNewer)))
    return { refusal: `its copy is from ${formatTimestamp(copiedAt)}, and the backups are newer` };
  if (!group.records.every((record, at) => continuesCopy(record, copy.generations[at], copiedAt)))
    return {
      refusal: `its copy is from ${formatTimestamp(copiedAt)}, before a restore or a move; to use it anyway, first run "${COMMAND.volumeMove} --accept-data-loss"`,
    };
  return { group, holder, failover, copiedAt };
}

/**
 * Reports whether the data of a record continues a copy. After a restore, it does so only if the new branch starts from
 * a later state of the copy's generation, as that of an abandoned restore does.
 */
function continuesCopy({ Generation, Branches }: VolumeRecord, generation: number | undefined, copiedAt: Timestamp) {
  if (Generation === generation) return true;
  const start = Branches?.at(-1)?.From;
  return start !== undefined && start.Generation === generation && Date.parse(start.Time) >= Date.parse(copiedAt);
}

/**
 * Returns the transactions that start the failovers.
 *
 * @throws As `operationCreation` does, such as for a standby that cannot start the tasks.
 */
export function promotionCreations(
  view: View,
  promotions: readonly Promotion[],
  { now, random }: WriteContext,
): readonly Transaction[] {
  // Each operation must see the locks of the previous ones.
  const staged = new StagedView(view);
  for (const { failover } of promotions) staged.add(operationCreation(staged, newId(random), failover, now));
  return staged.transactions();
}
