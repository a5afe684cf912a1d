import type { SwarmSpec } from '../cluster/cluster.ts';
import { nanosToMs } from '../duration.ts';
import { labelValue } from '../labels/lookup.ts';

/** Swarm's default is 5 s. Ruche uses 1 s to detect a failed node within 3 s instead of 15 s. */
export const DEFAULT_HEARTBEAT_MS = 1_000;
const DEFAULT_CERTIFICATE_EXPIRY_MS = 90 * 24 * 3_600_000;
/** The default number of Raft entries between snapshots, as in Docker Swarm. Managers raise it for a large state. */
export const DEFAULT_SNAPSHOT_INTERVAL = 10_000;

/** Returns the number of tasks retained per slot, including the current one. A negative value retains all. */
export function taskHistoryLimit(spec: SwarmSpec): number {
  return Number(spec.Orchestration?.TaskHistoryRetentionLimit ?? 0);
}

/** Returns the configured heartbeat period in whole milliseconds. See also `workerHeartbeatPeriodMs`. */
export function heartbeatPeriodMs(spec: SwarmSpec): number {
  const ms = Math.ceil(nanosToMs(spec.Dispatcher?.HeartbeatPeriod ?? 0));
  return ms === 0 ? DEFAULT_HEARTBEAT_MS : ms;
}

/** Returns the validity period of node certificates in milliseconds. */
export function certificateExpiryMs(spec: SwarmSpec): number {
  const ms = nanosToMs(spec.CAConfig?.NodeCertExpiry ?? 0);
  return ms === 0 ? DEFAULT_CERTIFICATE_EXPIRY_MS : ms;
}

/** Returns the number of Raft entries between snapshots. 0 means the default; Swarm's "never" would fill the disk. */
export function snapshotInterval(spec: SwarmSpec): number {
  const configured = Number(spec.Raft?.SnapshotInterval ?? 0);
  return configured === 0 ? DEFAULT_SNAPSHOT_INTERVAL : configured;
}

/** Returns the number of Raft entries kept in memory after a snapshot, so that a lagging follower can catch up. */
export function entriesForSlowFollowers(spec: SwarmSpec): number {
  return Number(spec.Raft?.LogEntriesForSlowFollowers ?? 0);
}

/** Returns the number of snapshots that managers retain in addition to the newest (`--max-snapshots`). */
export function oldSnapshots(spec: SwarmSpec): number {
  return Number(spec.Raft?.KeepOldSnapshots ?? 0);
}

/** The default settings of a new swarm. The init request is merged over them. */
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

/** Returns how long rescheduling is paused when many nodes are lost together, in milliseconds. 0 disables the pause. */
export function evictionPauseMs(spec: SwarmSpec): number {
  return labelValue(spec, 'ruche.eviction.pause');
}
