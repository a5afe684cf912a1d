import Type, { type Static, type TProperties } from 'typebox';

const node = Type.String({
  description: 'target host (manager1, worker1, …), or a comma-separated list of hosts',
});
const forMs = Type.Integer({ minimum: 0, description: 'duration in milliseconds of virtual time' });
const fraction = Type.Number({ minimum: 0, maximum: 1, description: 'probability' });

function fault<K extends string, P extends TProperties>(kind: K, properties: P) {
  return Type.Object({ kind: Type.Literal(kind), node, ...properties }, { additionalProperties: false });
}

export const engineOperations = ['pull', 'create', 'start', 'stop', 'remove', 'inspect', 'list'] as const;

export const syncPoints = ['batch', 'segment', 'segment-name', 'truncate', 'snapshot', 'snapshot-name'] as const;

/** A fault that the simulator can inject. Every fault names its target host. Temporary faults also have a duration. */
export const faultSchema = Type.Union([
  /** Kills the daemon and restarts it after `forMs`. Containers keep running, and the disk keeps all writes. */
  fault('crash', { forMs }),
  /** Stops the daemon gracefully and restarts it. */
  fault('restart', { forMs }),
  /** Like `restart`, but installs the next version if all hosts already run the current one. */
  fault('upgrade', { forMs }),
  /** Renews the node's certificate `count` times in quick succession, as consecutive CA rotations do. */
  fault('renew', { count: Type.Integer({ minimum: 1 }) }),
  /** Runs `swarm leave` on a worker. An operator then removes its node, and the host joins again. */
  fault('leave', {}),
  /** Keeps the next daemon of the host from starting its member until `forMs` have passed, as autolock does. */
  fault('lock', { forMs }),
  /**
   * Joins a worker as a new node after `forMs`, with its volumes. Before that, it leaves, or it loses the state of its
   * daemon, with or without a reboot.
   */
  fault('rejoin', { forMs, after: Type.Enum(['leave', 'wipe', 'reboot']) }),
  /** Shuts the host down cleanly, which lets its standbys take over, and boots it `forMs` after the power is off. */
  fault('shutdown', { forMs }),
  /** Cuts the power and reboots the host after `forMs`. Unsynced sectors are lost or torn, and all containers stop. */
  fault('powerLoss', { forMs }),
  /** Like `powerLoss`, but immediately before or after the next sync at `point`. */
  fault('powerLossInSync', { forMs, point: Type.Enum(syncPoints), isAfter: Type.Boolean() }),
  /** Saves an image of the host's volumes, with their marks and snapshots. */
  fault('diskImage', {}),
  /** Like `powerLoss`, but the host boots with the volumes of its last image. The state of its daemon stays. */
  fault('olderDisk', { forMs }),
  /** Freezes the daemon and later resumes it, like SIGSTOP and SIGCONT. */
  fault('pause', { forMs }),
  /** Like `pause`, but the Raft thread keeps running. Simulates a manager whose store is overloaded. */
  fault('busy', { forMs }),
  /** Delays every timer and wait of the daemon by `byMs`. */
  fault('slow', { forMs, byMs: Type.Integer({ minimum: 1 }) }),
  /** Makes the daemon's main thread spend `byMs` on each message, so that its delay grows with its load. */
  fault('throttle', { forMs, byMs: Type.Integer({ minimum: 1 }) }),
  /** Blocks all traffic to and from the host. Messages in flight arrive after the partition heals. */
  fault('partition', { forMs }),
  /**
   * Drops Raft messages from this manager to the manager named in `by`, and in the reverse direction if
   * `isBidirectional` is set.
   */
  fault('managerPartition', { forMs, by: node, isBidirectional: Type.Boolean() }),
  /** Breaks all connections of the host. */
  fault('disconnect', {}),
  fault('loss', { forMs, fraction }),
  fault('delay', { forMs, byMs: Type.Integer({ minimum: 1 }) }),
  fault('duplicate', { forMs, fraction }),
  /** Fails the next `count` calls of an engine operation, either as an outage or as a rejected request. */
  fault('engineFails', {
    operation: Type.Enum(engineOperations),
    count: Type.Integer({ minimum: 1 }),
    isOutage: Type.Boolean(),
  }),
  fault('engineDown', { forMs }),
  fault('engineHangs', { forMs }),
  /** Makes every container start hang. The engine answers all other requests, and the node keeps sending heartbeats. */
  fault('startsHang', { forMs }),
  /** Marks this fraction of the host's health-checked containers as unhealthy. Those with a probe fail it for a while. */
  fault('unhealthy', { fraction }),
  /** Drops the events that the engine emits. */
  fault('engineDropsEvents', { forMs }),
  fault('registryDown', { forMs }),
  fault('registryHangs', { forMs }),
  /** Reduces the CPUs and devices that the host's engine reports to this fraction. */
  fault('reduceResources', { forMs, fraction }),
  /** Steps the host's wall clock. */
  fault('clockJump', { byMs: Type.Integer() }),
  fault('diskSlow', { forMs, byMs: Type.Integer({ minimum: 1 }) }),
  /** Blocks WAL syncs until the fault ends, like network storage during an outage. */
  fault('diskHangs', { forMs }),
  fault('diskFull', { forMs }),
  /** Fails the next WAL sync. The daemon must exit and recover from the data on disk. */
  fault('diskFails', {}),
  /** Makes all I/O of the volume pool fail, and its test write hang. The agent cannot write its state either, so it reports no exit. */
  fault('poolDead', { forMs }),
  /** Makes the volume pool reject all writes, as btrfs does after an I/O error. It can still be read. */
  fault('poolReadOnly', { forMs }),
  /** Raises the error counter of a volume pool that keeps working. An operator resets it after `forMs`. */
  fault('poolErrors', { forMs }),
  /** Makes the volume pool take no new snapshots of other nodes, and delete all the history that it may. */
  fault('poolFull', { forMs }),
  /** Takes a backup of the manager's state. */
  fault('backup', {}),
  /**
   * Kills all other managers and restarts this one with `--force-new-cluster`. The others return as workers after
   * `forMs`.
   */
  fault('forceNewCluster', { forMs }),
  /** Like `forceNewCluster`, but starts from the latest backup. */
  fault('restore', { forMs }),
]);

export type Fault = Static<typeof faultSchema>;
export type FaultKind = Fault['kind'];
