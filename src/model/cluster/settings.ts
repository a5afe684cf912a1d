import { msOf, parseDuration } from '../duration.ts';
import { checkLabels, type LabelRule } from '../service/labels.ts';
import type { SwarmSpec } from './cluster.ts';

/** Swarm's is 5 s: a dead node is to be noticed within 3 s, not within 15. */
const DEFAULT_HEARTBEAT_MS = 1_000;
const DEFAULT_CERTIFICATE_EXPIRY_MS = 90 * 24 * 3_600_000;
const DEFAULT_SNAPSHOT_INTERVAL = 10_000;

/** Tasks kept per slot, the live one among them; negative = all. `POST /swarm/update` without the field means 0. */
export function taskHistoryLimit(spec: SwarmSpec): number {
  return Number(spec.Orchestration?.TaskHistoryRetentionLimit ?? 0);
}

/** How often agents tell that they live, in whole ms. */
export function heartbeatPeriodMs(spec: SwarmSpec): number {
  const ms = Math.ceil(msOf(spec.Dispatcher?.HeartbeatPeriod ?? 0));
  return ms === 0 ? DEFAULT_HEARTBEAT_MS : ms;
}

/** How long a node's certificate is valid. */
export function certificateExpiryMs(spec: SwarmSpec): number {
  const ms = msOf(spec.CAConfig?.NodeCertExpiry ?? 0);
  return ms === 0 ? DEFAULT_CERTIFICATE_EXPIRY_MS : ms;
}

/** Log entries between two snapshots. Swarm takes 0 for "never", which fills the disk: here it means the default. */
export function snapshotInterval(spec: SwarmSpec): number {
  const given = Number(spec.Raft?.SnapshotInterval ?? 0);
  return given === 0 ? DEFAULT_SNAPSHOT_INTERVAL : given;
}

/** Log entries that a snapshot leaves in the managers' memory, so that one that is a little behind needs no snapshot. */
export function entriesForSlowFollowers(spec: SwarmSpec): number {
  return Number(spec.Raft?.LogEntriesForSlowFollowers ?? 0);
}

/** Snapshots that managers keep on their disks beside the newest: `--max-snapshots`. */
export function oldSnapshots(spec: SwarmSpec): number {
  return Number(spec.Raft?.KeepOldSnapshots ?? 0);
}

/** The settings of a new swarm, before what init gives is laid over them. */
export const defaultSwarmSpec: SwarmSpec = {
  Name: 'default',
  Orchestration: { TaskHistoryRetentionLimit: 5 },
  Raft: {
    SnapshotInterval: DEFAULT_SNAPSHOT_INTERVAL,
    KeepOldSnapshots: 0,
    LogEntriesForSlowFollowers: 500,
    ElectionTick: 10,
    HeartbeatTick: 1,
  },
  Dispatcher: { HeartbeatPeriod: DEFAULT_HEARTBEAT_MS * 1_000_000 },
  CAConfig: { NodeCertExpiry: 7_776_000_000_000_000 },
};

/** Settings of the cluster that Swarm does not have, as labels of its spec. */
export const clusterLabels = {
  'ruche.eviction.pause': {
    type: 'duration',
    default: '30s',
    meaning:
      'how long tasks are left where they are when more than a third of the nodes, and at least three, vanish together; 0s replaces them at once',
  },
} as const satisfies Readonly<Record<string, LabelRule>>;

/** Refuses labels of ours that the cluster does not have, and values of the wrong type. */
export function checkClusterLabels(spec: SwarmSpec): void {
  checkLabels(spec.Labels ?? {}, clusterLabels);
}

/** How long re-scheduling is held when many nodes vanish together, ms; 0 is not at all. */
export function brakeHoldMs(spec: SwarmSpec): number {
  const label = 'ruche.eviction.pause';
  return msOf(parseDuration(spec.Labels?.[label] ?? clusterLabels[label].default) ?? 0);
}
