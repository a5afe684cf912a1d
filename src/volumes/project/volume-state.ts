import type { ConflictResolution } from '../../model/index.ts';
import type { FileListing } from './file-set.ts';

/** What a node has noted about the project's files in one volume. */
export interface VolumeState {
  /** Identifies the volume's directory. It differs once the volume has been replaced, as by a move or a restore. */
  readonly identity: string | undefined;
  /** The version that was applied last, and then those whose update was interrupted. */
  readonly bases: readonly FileListing[];
  readonly earlierVersions: readonly string[];
  /** What the user has chosen for the conflicts of a version that is about to be deployed. */
  readonly choice?: { readonly version: string; readonly resolution: ConflictResolution };
  /** Set if `bases` come from a restored snapshot, and no task has started since that restore. */
  readonly restored?: Pick<ArchivedState, 'hasUntracked'>;
}

/** The part of a `VolumeState` that a snapshot contains. */
export interface ArchivedState {
  readonly bases: readonly FileListing[];
  /** Some of the files were not in Git, so they may be data. */
  readonly hasUntracked: boolean;
}
