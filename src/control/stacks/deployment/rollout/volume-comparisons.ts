/** Decides what a failed release compares, to find out whether its new version has changed data. See docs/design/release-checks.md. */
import {
  clockOffsetMs,
  creationTime,
  hasFeatureLevel,
  LEVEL_0_8,
  type NodeId,
  parseInstant,
  pinOf,
  type Service,
  type StoredStack,
  type Task,
  updatePolicy,
  type VolumeComparison,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { isAssigned, isOutdated, slotKeyOf } from '../../../replicas/tasks/index.ts';
import type { ServiceChange } from '../revisions/compare.ts';
import { mayConvertData, mayHaveStarted } from '../revisions/stack-volumes.ts';
import { writtenVolumes } from '../revisions/volume-handover.ts';
import { findDisturbance } from './pre-release-snapshots.ts';

/** How far the clock of a node may be behind that of the managers, in milliseconds. */
const MAX_CLOCK_SKEW_MS = 10_000;

/**
 * Returns the comparisons for one service that a rollback would change, or `undefined` if they could not prove that its
 * data is as the older version has left it.
 *
 * @param change Leads from the failed version to the older one.
 */
export function planComparisons(
  view: View,
  stack: StoredStack,
  { name, live, desired }: ServiceChange,
): VolumeComparison[] | undefined {
  const { Action, StartedAt } = stack.Deployment.Services.find(({ Name }) => Name === name) ?? {};
  if (!hasFeatureLevel(view, LEVEL_0_8) || Action !== 'update' || StartedAt === undefined) return undefined;
  if (live?.PreviousSpec === undefined || desired === undefined) return undefined;
  // An earlier failed release has run in between, and a comparison would miss what that has written.
  if (mayConvertData({ Spec: live.PreviousSpec, Pin: pinOf(live.Internal.PreviousImage) }, desired)) return undefined;

  const offsetMs = clockOffsetMs(view);
  const tasks = [...view.tasksOfService(live.ID)].filter(isAssigned);
  const earlier = tasks.filter((task) => creationTime(task, offsetMs) < StartedAt || isOutdated(view, live, task));
  const started = tasks.filter((task) => !earlier.includes(task) && mayHaveStarted(task));
  const written = [...writtenVolumes(live.Spec).intersection(writtenVolumes(desired.Spec))];
  const comparisons: VolumeComparison[] = [];
  for (const [NodeID, ofNode] of Map.groupBy(started, (task) => task.NodeID)) {
    const Volumes = volumesOfTasks(written, ofNode);
    if (NodeID === undefined || Volumes === undefined) return undefined;
    const writtenAtMs = StartedAt + offsetMs - MAX_CLOCK_SKEW_MS;
    const SinceMs = Math.min(...ofNode.map((task) => endOfPredecessor(live, task, earlier) ?? writtenAtMs));
    const SnapshotIDs = findSnapshots(view, stack, name, NodeID);
    comparisons.push({ Service: name, NodeID, Volumes, SinceMs, ...(SnapshotIDs && { SnapshotIDs }) });
  }
  return comparisons.length === 0 ? undefined : comparisons;
}

/** Only a task has the name that a template expands to. */
function volumesOfTasks(written: readonly string[], tasks: readonly Task[]): readonly string[] | undefined {
  const fixed = written.filter((name) => !name.includes('{{'));
  if (fixed.length === written.length) return written;
  if (tasks.some(({ Internal }) => Internal.Volumes === undefined)) return undefined;
  const expanded = tasks.flatMap(({ Internal }) => Internal.Volumes ?? []).map(({ Name }) => Name);
  return [...new Set([...fixed, ...expanded])];
}

/**
 * Returns when the old task of a slot stopped, if the new one has waited for that. The time comes from the clock of their
 * node, as do the times of the files, so it separates the last write of one version from the first write of the next.
 */
function endOfPredecessor({ Spec }: Service, task: Task, earlier: readonly Task[]): number | undefined {
  if (updatePolicy(Spec).order !== 'stop-first') return undefined;
  const predecessors = earlier.filter((old) => slotKeyOf(old) === slotKeyOf(task) && old.NodeID === task.NodeID);
  const ran = predecessors.filter(({ Status }) => Status.State !== 'rejected');
  const hasEnded = ({ Status }: Task) => ['shutdown', 'complete', 'failed'].includes(Status.State);
  if (ran.length === 0 || !ran.every(hasEnded)) return undefined;
  return Math.max(...ran.map(({ Status }) => parseInstant(Status.Timestamp) ?? 0));
}

function findSnapshots(view: View, { Deployment }: StoredStack, service: string, nodeId: NodeId) {
  const { Snapshot, TakenIDs } = Deployment.Checkpoints?.find(({ Service }) => Service === service) ?? {};
  if (Snapshot?.NodeID !== nodeId || findDisturbance(view, Snapshot) !== undefined) return undefined;
  return Snapshot.State === 'taken' ? Snapshot.IDs : TakenIDs;
}
