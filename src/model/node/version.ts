import type { RucheError } from '../../base/index.ts';
import type { ClusterInternal } from '../cluster/cluster.ts';
import { featureLevels, type RucheVersion } from '../cluster/feature-level.ts';
import { modelError } from '../errors.ts';
import type { NodeDescription } from './node.ts';

const { OldestLevel } = featureLevels;
const UNKNOWN_VERSION: RucheVersion = { Version: 'unknown', OldestLevel, NewestLevel: OldestLevel };

/** Returns the version that a node last reported. A node without a report keeps the feature level from rising. */
export function rucheVersionOf(description: NodeDescription | undefined): RucheVersion {
  return description?.Internal?.Ruche ?? UNKNOWN_VERSION;
}

/**
 * The level of version 0.5, which was the first to be published. Every later version opens a state at this level, and its
 * leader raises the level to `featureLevels.OldestLevel`.
 */
const FIRST_PUBLISHED_LEVEL = 4;

/** A cluster that version 0.5 has upgraded may have a snapshot at this level, followed by the log entry that raised it. */
const OLDEST_READABLE_LEVEL = FIRST_PUBLISHED_LEVEL - 1;

/** @throws {RucheError} `state-too-old` if no code reads the formats of the cluster's feature level. */
export function requireReadableState({ FeatureLevel: level }: Pick<ClusterInternal, 'FeatureLevel'>): void {
  if (level < OLDEST_READABLE_LEVEL) throw modelError('state-too-old', { level });
}

/** Returns an error, which names the version to install, if a version does not support the cluster's feature level. */
export function featureLevelError(
  cluster: Pick<ClusterInternal, 'FeatureLevel' | 'FeatureVersion'> | undefined,
  { Version: version, OldestLevel: oldest, NewestLevel: newest }: RucheVersion,
): RucheError | undefined {
  if (cluster === undefined) return undefined;
  const { FeatureLevel: level, FeatureVersion: since } = cluster;
  if (level > newest) return modelError('version-too-old', { level, since, version, newest });
  const raisedLevel = level < FIRST_PUBLISHED_LEVEL ? level : Math.max(level, OldestLevel);
  if (raisedLevel < oldest) return modelError('version-too-new', { level, since, version, oldest });
  return undefined;
}
