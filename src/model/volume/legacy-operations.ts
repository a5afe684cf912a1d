/**
 * The two kinds in which version 0.4 stores volume operations. They are written until the feature level rises, so that a leader of
 * either version can continue what the other has begun. Version 0.4 ignores the fields of a status that it does not know.
 */

import type { Instant } from '../../base/index.ts';
import { LEVEL_0_4 } from '../cluster/feature-level.ts';
import type { Kind } from '../kind.ts';
import type { InternalMeta, Meta } from '../meta.ts';
import type {
  DumpSource,
  NodeSource,
  OperationNode,
  OperationPhase,
  SnapshotFile,
  VolumeOperation,
  VolumeSource,
} from './volume-operation.ts';
import type { VolumeReference } from './volume-reference.ts';

type Spec = VolumeOperation['Spec'];
type Stored = Meta & { readonly ID: string; readonly Internal: InternalMeta };

interface LegacyMove extends Stored {
  readonly Spec: Pick<Spec, 'Target' | 'Stack' | 'HeldSlots'> &
    Pick<NodeSource, 'ServiceID' | 'Slot' | 'Replica' | 'ServiceIDs'> & {
      readonly Source: OperationNode;
      readonly Volumes: readonly VolumeReference[];
    };
  readonly Status: Omit<VolumeOperation['Status'], 'Phase'> & {
    readonly Phase: OperationPhase | 'copying';
    readonly SentBytes?: number;
    readonly SwitchedAt?: Instant;
  };
}

interface LegacyRestore extends Stored, Pick<VolumeOperation, 'Status'> {
  readonly Spec: OperationNode &
    Pick<Spec, 'Stack' | 'HeldSlots' | 'MovedSlots'> & {
      readonly Volumes: ReadonlyArray<Spec['Volumes'][number] & { readonly Snapshot?: SnapshotFile }>;
      readonly Dump?: Omit<DumpSource, 'Kind'>;
    };
}

export const legacyMoveKind: Kind<LegacyMove> = { level: LEVEL_0_4, indexes: {} };
export const legacyRestoreKind: Kind<LegacyRestore> = { level: LEVEL_0_4, indexes: {} };

export function fromLegacyMove(move: LegacyMove): VolumeOperation {
  const { Source, ServiceID, Slot, Replica, ServiceIDs, Volumes, ...spec } = move.Spec;
  const { Phase, SentBytes: ProgressBytes = 0, SwitchedAt: PhaseStartedAt = 0, ...status } = move.Status;
  return {
    ...move,
    Spec: {
      ...spec,
      Source: { Kind: 'node', ...Source, ServiceID, Slot, Replica, ServiceIDs },
      Volumes: Volumes.map((Volume) => ({ Volume })),
      // A move is planned again before it needs these.
      MovedSlots: [],
    },
    Status: { ...status, Phase: Phase === 'copying' ? 'staging' : Phase, ProgressBytes, PhaseStartedAt },
  };
}

export function toLegacyMove(operation: VolumeOperation, source: NodeSource): LegacyMove {
  const { Kind: _kind, NodeID, Hostname, ...replica } = source;
  const { MovedSlots: _slots, Volumes, ...spec } = operation.Spec;
  const { Phase, ProgressBytes: SentBytes = 0, PhaseStartedAt: SwitchedAt = 0, ...status } = operation.Status;
  return {
    ...operation,
    Spec: { ...spec, ...replica, Source: { NodeID, Hostname }, Volumes: Volumes.map(({ Volume }) => Volume) },
    Status: { ...status, Phase: Phase === 'staging' ? 'copying' : Phase, SentBytes, SwitchedAt },
  };
}

export function fromLegacyRestore(restore: LegacyRestore): VolumeOperation {
  const { NodeID, Hostname, Dump, ...spec } = restore.Spec;
  const Snapshots = spec.Volumes.flatMap(({ Snapshot }) => Snapshot ?? []);
  const ofFiles: VolumeSource = Snapshots.length > 0 ? { Kind: 'snapshot', Snapshots } : { Kind: 'upload' };
  const Source: VolumeSource = Dump === undefined ? ofFiles : { ...Dump, Kind: 'dump' };
  const Phase = restore.Status.Phase === 'starting' ? 'initializing' : restore.Status.Phase;
  return { ...restore, Spec: { ...spec, Source, Target: { NodeID, Hostname } }, Status: { ...restore.Status, Phase } };
}

export function toLegacyRestore(operation: VolumeOperation): LegacyRestore {
  const { Source, Target, ...spec } = operation.Spec;
  const snapshots = Source.Kind === 'snapshot' ? Source.Snapshots : [];
  const Volumes = spec.Volumes.map((volume, at) => ({ ...volume, ...(snapshots[at] && { Snapshot: snapshots[at] }) }));
  const Spec = { ...spec, ...Target, Volumes, ...(Source.Kind === 'dump' && { Dump: Source }) };
  const { Status } = operation;
  // Version 0.4 has no phase in which a restore waits for the released tasks.
  if (Status.Phase === 'starting')
    return { ...operation, Spec, Status: { ...Status, Phase: 'complete', FinishedAt: Status.PhaseStartedAt ?? 0 } };
  return { ...operation, Spec, Status: Status.Phase === 'initializing' ? { ...Status, Phase: 'starting' } : Status };
}
