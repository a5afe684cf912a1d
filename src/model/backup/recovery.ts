/** The stored objects of a recovery from backups. See docs/design/backups.md#recovery-of-a-cluster. */
import * as Type from 'typebox';
import type { NodeId } from '../ids.ts';
import { distinctKeys, type Kind } from '../kind.ts';
import type { InternalMeta, Meta } from '../meta.ts';
import type { BackupSnapshot } from './kinds.ts';

export const CLUSTER_RESTORE_ID = 'cluster-restore';

/** Records that this cluster was restored from a repository on new machines. It stays until the next such restore. */
export interface ClusterRestore extends Meta {
  readonly ID: string;
  readonly Spec: {
    readonly Location: string;
    /** The time of the newest snapshot that is restored, in RFC 3339 format. */
    readonly SavedAt: string;
    /** The original may still be running, so this cluster must not act in its name. */
    readonly IsRehearsal: boolean;
    /** The lost nodes that had labels, which the new nodes inherit. */
    readonly FormerNodes: ReadonlyArray<{
      readonly Hostname: string;
      readonly Labels: Readonly<Record<string, string>>;
    }>;
    readonly Images: ReadonlyArray<{
      readonly ID: string;
      readonly Name: string;
      /** It is false if only a rollback would need the image. */
      readonly IsCurrent: boolean;
      readonly Snapshot: Pick<BackupSnapshot, 'ID' | 'Time' | 'Path' | 'SizeBytes'>;
    }>;
    readonly Warnings: readonly string[];
  };
  /** Until all machines have joined, the nodes are paused and no data is placed. */
  readonly IsStarted: boolean;
  readonly Internal: InternalMeta;
}

export const clusterRestoreKind: Kind<ClusterRestore> = { indexes: {} };

export function isRehearsal(view: { get(table: 'clusterRestore', id: string): ClusterRestore | undefined }): boolean {
  return view.get('clusterRestore', CLUSTER_RESTORE_ID)?.Spec.IsRehearsal === true;
}

/** The data of one volume record whose node is lost. */
export interface LostVolume {
  readonly RecordID: string;
  readonly Name: string;
  readonly FormerNodeID: NodeId;
  /** It is absent if the data has no backup. Several volumes have the same dump if it is unknown which of them it covers. */
  readonly Snapshot?: BackupSnapshot;
  /** The last restore that was started for it, and the number of restores so far. */
  readonly Attempt?: { readonly RestoreID: string; readonly Count: number };
}

/** Brings back the lost volumes of one stack, or of a service without one. It owns a hold, and it is deleted when nothing is missing. */
export interface Recovery extends Meta {
  readonly ID: string;
  readonly Stack?: string;
  readonly Volumes: readonly LostVolume[];
  readonly Internal: InternalMeta;
}

export const recoveryKind: Kind<Recovery, 'record' | 'stack'> = {
  indexes: {
    record: ({ Volumes }) => distinctKeys(Volumes.map(({ RecordID }) => RecordID)),
    stack: ({ Stack }) => Stack,
  },
  requiredFields: Type.Object({ Volumes: Type.Array(Type.Object({ RecordID: Type.String() })) }),
};
