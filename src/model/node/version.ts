import type { RucheError } from '../../base/index.ts';
import type { ClusterInternal } from '../cluster/cluster.ts';
import type { RucheVersion } from '../cluster/feature-level.ts';
import { modelError } from '../errors.ts';
import type { NodeDescription } from './node.ts';

/** Returns the version that a node last reported. Versions that report nothing support level 1. */
export function rucheVersionOf(description: NodeDescription | undefined): RucheVersion {
  const stored = description?.Internal?.Ruche ?? { Version: '0.1.0', OldestLevel: 1, NewestLevel: 1 };
  const { ReportedLevel } = stored;
  // Managers store the unknown fields of a description without validating them.
  if (ReportedLevel === undefined || !Number.isSafeInteger(ReportedLevel)) return stored;
  return { ...stored, NewestLevel: ReportedLevel };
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
