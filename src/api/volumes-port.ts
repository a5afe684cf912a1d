import type { Duplex } from 'node:stream';
import type { RepositoryAccess } from '../control/index.ts';
import type { BackupSnapshot, NodeId } from '../model/index.ts';
import { apiError } from './errors.ts';

/** A volume as its node reports it. */
export interface ReportedVolume {
  readonly Name: string;
  readonly Driver: string;
  readonly Stack?: string;
  readonly SizeBytes?: number;
}

/** Access to the data of volumes and to the backup repository. The methods reject with user-facing errors. */
export interface VolumesPort {
  /** Runs the operation that a manager sends on this connection. It never rejects. */
  serveTransfer(connection: Duplex): Promise<void>;
  listVolumes(nodeId: NodeId, withSizes: boolean, signal: AbortSignal): Promise<readonly ReportedVolume[]>;
  /** Checks the password of a repository, or creates one if the location has none. Returns whether it was created. */
  openRepository(access: RepositoryAccess, signal: AbortSignal): Promise<boolean>;
  /** Returns the snapshots of all clusters that use the repository, oldest first. */
  listSnapshots(access: RepositoryAccess, signal: AbortSignal): Promise<readonly BackupSnapshot[]>;
  readSnapshot(access: RepositoryAccess, snapshot: BackupSnapshot, signal: AbortSignal): AsyncIterable<Uint8Array>;
}

export function requireVolumes({ volumes }: { readonly volumes?: VolumesPort }): VolumesPort {
  if (volumes === undefined) throw apiError('manager-not-ready');
  return volumes;
}
