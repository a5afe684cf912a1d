/**
 * Tells each node which of its snapshots the stored state still needs. See docs/design/snapshots.md.
 *
 * A hold on a snapshot keeps it from being deleted. Its holder is the stored object that needs the snapshot, such as a
 * release.
 */
import { compareText } from '../../../base/index.ts';
import {
  type BackupChain,
  chainHolder,
  isChangingData,
  type NodeId,
  type ReleaseSnapshot,
  type SnapshotHolder,
  type StoredStack,
  standbyHolder,
  standbysOf,
  type VolumeOperation,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { LeaderJob } from '../../runtime/leader-job.ts';

/**
 * How often an unchanged list of holders is sent again. A node releases a held snapshot only after several lists have
 * omitted its holder.
 */
const INTERVAL_MS = 60_000;
const TIMEOUT_MS = 30_000;

/** Sends a node the complete list of the stored objects that need its snapshots. The call is idempotent. */
export type SendHolders = (nodeId: NodeId, holders: readonly SnapshotHolder[], signal: AbortSignal) => Promise<void>;

interface Need extends SnapshotHolder {
  readonly nodeId: NodeId;
}

function needsOfOperation(operation: VolumeOperation): Need[] {
  const { Source } = operation.Spec;
  if (Source.Kind !== 'local-snapshot' || !isChangingData(operation)) return [];
  return [{ name: `operation/${operation.ID}`, nodeId: Source.NodeID, ids: Source.SnapshotIDs }];
}

function needsOfStack(stack: StoredStack): Need[] {
  return [...needsOfReleases(stack), ...needsOfSteps(stack)];
}

/** The restores of a deployment run in turn, and the later snapshots could expire while the first one is copied. */
function needsOfSteps({ ID, Deployment }: StoredStack): Need[] {
  const steps = Deployment.Phase === 'ended' ? [] : (Deployment.VolumeSteps?.Remaining ?? []);
  const snapshots = steps.flatMap((step) => (step.Kind === 'restore' ? step.Snapshots : []));
  return snapshots.flatMap(({ ID: id, NodeID, Local }) =>
    Local === undefined ? [] : { name: `steps/${ID}`, nodeId: NodeID as NodeId, ids: [id] },
  );
}

/**
 * Returns the snapshots that the releases of a stack need. The pre-release snapshots of a whole release are kept until the stack runs
 * a good revision again, because `ruche rollback --data` restores them after a failure. Those of single services
 * are needed only while their deployment is in progress.
 */
function needsOfReleases({ ID, History, Deployment }: StoredStack): Need[] {
  const lastSettled = History.findLastIndex(({ State }) => State === 'succeeded' || State === 'rolled-back');
  return History.slice(lastSettled + 1).flatMap(({ Number: revision, State, Snapshots = [] }) => {
    const needs = needsOfSnapshots(`release/${ID}/${revision}`, Snapshots);
    if (State !== 'deploying' && State !== 'rolling-back') return needs;
    const preRelease = (Deployment.Checkpoints ?? []).map(({ Snapshot }) => Snapshot);
    const restored = Deployment.Data?.Remaining ?? [];
    return [...needs, ...needsOfSnapshots(`deployment/${ID}/${revision}`, [...preRelease, ...restored])];
  });
}

function needsOfSnapshots(name: string, snapshots: readonly ReleaseSnapshot[]): Need[] {
  return snapshots.flatMap((one) => (one.State === 'taken' ? { name, nodeId: one.NodeID, ids: one.IDs } : []));
}

/**
 * Returns the nodes on which a volume record needs snapshots for its syncs. It names no snapshots: only the nodes know
 * which ones their next sync is based on.
 */
function needsOfRecord(record: VolumeRecord): Need[] {
  if (record.Standby === undefined) return [];
  return [record.NodeID, ...standbysOf(record)].map((nodeId) => ({ name: standbyHolder(record.ID), nodeId, ids: [] }));
}

function needsOfChain({ Spec: { Tip } }: BackupChain): Need[] {
  if (Tip === undefined) return [];
  const nodeId = Tip.Source.NodeID;
  return [Tip.Hourly, Tip.Newest].map((state) => ({ name: chainHolder(state), nodeId, ids: state.SnapshotIDs }));
}

/** Returns everything in the stored state that needs snapshots on a node, sorted by name. */
function snapshotHolders(view: View, nodeId: string): SnapshotHolder[] {
  const needs = [
    ...[...view.list('volumeOperation')].flatMap(needsOfOperation),
    ...[...view.list('stack')].flatMap(needsOfStack),
    ...[...view.list('backupChain')].flatMap(needsOfChain),
    ...[...view.find('volumeRecord', 'node', nodeId), ...view.find('volumeRecord', 'standby', nodeId)].flatMap(
      needsOfRecord,
    ),
  ].filter((need) => need.nodeId === nodeId);
  const holders = Array.from(
    Map.groupBy(needs, ({ name }) => name),
    ([name, group]) => ({
      name,
      ids: [...new Set(group.flatMap(({ ids }) => ids))],
    }),
  );
  return holders.sort((a, b) => compareText(a.name, b.name));
}

/**
 * Creates the job that tells each node with a btrfs pool which stored objects need its snapshots, after every change
 * and once a minute.
 *
 * A node releases a snapshot only because a complete list omits its holder. There is no separate release step that a
 * crash or an election could lose. The job writes nothing to the store.
 */
export function snapshotHoldJob(send: SendHolders): LeaderJob<{ nodeId: NodeId; holders: SnapshotHolder[] }> {
  return {
    name: 'snapshot-holds',
    timeoutMs: TIMEOUT_MS,
    backoff: { initialMs: 1_000, maxMs: 10_000 },
    concurrency: 16,
    keys: (view) => [...view.list('node')].flatMap((node) => (node.Description?.Internal?.HasPool ? node.ID : [])),
    *changedKeys({ changes }) {
      for (const { table, id, before, after } of changes) {
        if (table === 'node' && [before, after].some((node) => node?.Description?.Internal?.HasPool)) yield id;
        if (table === 'stack') yield* nodesOf([before, after], needsOfStack);
        if (table === 'volumeOperation') yield* nodesOf([before, after], needsOfOperation);
        if (table === 'backupChain') yield* nodesOf([before, after], needsOfChain);
        if (table === 'volumeRecord') yield* nodesOf([before, after], needsOfRecord);
      }
    },
    input(view, id) {
      const node = view.get('node', id);
      if (node?.Status.State !== 'ready') return undefined;
      const holders = snapshotHolders(view, id);
      // Also send to a node that has holders but reports no pool, because a node reports a new pool with a delay.
      return node.Description?.Internal?.HasPool || holders.length > 0 ? { nodeId: node.ID, holders } : undefined;
    },
    dueAt: (_view, _id, lastSuccessAt) => (lastSuccessAt === undefined ? 0 : lastSuccessAt + INTERVAL_MS),
    perform: ({ nodeId, holders }, signal) => send(nodeId, holders, signal),
    record: () => undefined,
  };
}

function nodesOf<Owner>(owners: ReadonlyArray<Owner | undefined>, needsOf: (owner: Owner) => Need[]): NodeId[] {
  return owners.flatMap((owner) => (owner === undefined ? [] : needsOf(owner))).map(({ nodeId }) => nodeId);
}
