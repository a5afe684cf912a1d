import type { RucheError } from '../../base/index.ts';
import type { ClusterInternal } from '../cluster/cluster.ts';
import { LEVEL_0_5, type RucheVersion } from '../cluster/feature-level.ts';
import { modelError } from '../errors.ts';
import type { NodeDescription } from './node.ts';

const UNKNOWN_VERSION: RucheVersion = { Version: 'unknown', OldestLevel: LEVEL_0_5, NewestLevel: LEVEL_0_5 };

/** Returns the version that a node last reported. A node without a report keeps the feature level from rising. */
export function rucheVersionOf(description: NodeDescription | undefined): RucheVersion {
  return description?.Internal?.Ruche ?? UNKNOWN_VERSION;
}

/**
 * No cluster may run at this level, but its state can still be read. A cluster that version 0.5 has upgraded may have a
 * snapshot at this level, followed by the log entry that raised it.
 */
const OLDEST_READABLE_LEVEL = LEVEL_0_5 - 1;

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
  if (level < oldest) return modelError('version-too-new', { level, since, version, oldest });
  return undefined;
}
