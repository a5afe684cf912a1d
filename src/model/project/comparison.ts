import type { VolumeReference } from '../spec/volume-reference.ts';
import type { ConflictResolution } from './directories.ts';

/** Has a node find what another version of the project's files would do to a volume. */
export interface FileComparisonRequest {
  readonly volume: VolumeReference;
  /** Makes every deletion a conflict. */
  readonly protectsFiles: boolean;
  /** The node applies it when a task with that version starts. */
  readonly resolution: ConflictResolution | undefined;
}

/** The version that services have now, and the one that they will get. */
export type FileVersions<T> = Readonly<Record<'current' | 'next', T | undefined>>;

/** The numbers of affected files, and the paths of the first conflicts. */
export interface FileComparison {
  readonly written: number;
  readonly deleted: number;
  readonly conflictCount: number;
  readonly conflicts: readonly string[];
}
