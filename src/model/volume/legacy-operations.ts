/** The two kinds in which version 0.4 stored volume operations. Nothing writes them any longer. */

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
