import { type Clock, RucheError, withTimeout } from '../base/index.ts';
import { canSnapshot, findVolumeRecord, snapshotGroupOf } from '../control/index.ts';
import type { NodeId, ReportedSnapshot, SnapshotReason, VolumeReference } from '../model/index.ts';
import type { View } from '../store/index.ts';
import { isNestedSubvolume } from './errors.ts';
import { requireRecordedData } from './recorded-data.ts';
import type { VolumeTransport } from './transport/transport.ts';

/** The time limit for taking snapshots. The node first writes all dirty data of its pool. */
const TAKE_TIMEOUT_MS = 5 * 60_000;

/** Reports whether a volume is recorded as being in its node's btrfs pool, so that snapshots of it can be taken. */
export function isInPool(view: View, nodeId: NodeId, { Name }: VolumeReference): boolean {
  const record = findVolumeRecord(view, nodeId, Name);
  return record !== undefined && canSnapshot(record);
}

/**
 * Reports whether `takeSnapshots` has failed because a volume contains a btrfs subvolume, which only a container without
 * the default seccomp filter can create. The volume can still be read like one outside the pool, with its writers paused.
 */
export function canReadWithoutSnapshot(error: unknown): boolean {
  return error instanceof RucheError && isNestedSubvolume(error.cause);
}

interface SnapshotOptions {
  readonly clock: Clock;
  readonly transport: Pick<VolumeTransport, 'check' | 'takeSnapshots'>;
}

interface SnapshotsRequest {
  readonly nodeId: NodeId;
  readonly volumes: readonly VolumeReference[];
  readonly reason: SnapshotReason;
}

/** Like `takeGroupSnapshots`, but it returns only the snapshots of the requested volumes. */
export async function takeSnapshots(
  options: SnapshotOptions,
  view: View,
  request: SnapshotsRequest,
  signal: AbortSignal,
): Promise<ReportedSnapshot[]> {
  const taken = await takeGroupSnapshots(options, view, request, signal);
  return taken.filter(({ volume }) => request.volumes.some(({ Name }) => Name === volume));
}

/**
 * Has a node take snapshots of those of some volumes that are in its pool. The same pause covers the other volumes of
 * their groups, so that every instant in the history is complete. The result has the snapshots of all of them.
 *
 * @throws {RucheError} `volume-operation-refused` if the node lacks the recorded data, or an error of `VolumeTransport`.
 */
export async function takeGroupSnapshots(
  options: SnapshotOptions,
  view: View,
  { nodeId, volumes, reason }: SnapshotsRequest,
  signal: AbortSignal,
): Promise<ReportedSnapshot[]> {
  const pooled = new Map(
    volumes.filter((volume) => isInPool(view, nodeId, volume)).map((volume) => [volume.Name, volume]),
  );
  if (pooled.size === 0) return [];
  const group = snapshotGroupOf(view, await requireRecordedData(options, view, nodeId, [...pooled.keys()], signal));
  // Use the caller's volume references. They carry the labels with which the node checks that an operator may use a
  // volume.
  const claimed = group.volumes.map((entry) => ({ ...entry, volume: pooled.get(entry.volume.Name) ?? entry.volume }));
  const deadline = { timeoutMs: TAKE_TIMEOUT_MS, what: 'taking the snapshots', signal };
  return await withTimeout(options.clock, deadline, (inner) =>
    options.transport.takeSnapshots(nodeId, { ...group, volumes: claimed }, reason, inner),
  );
}
