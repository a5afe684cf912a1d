import type { RucheError } from '../../base/index.ts';
import { modelError } from '../errors.ts';
import type { NodeDescription, RucheVersion } from '../node/node.ts';
import type { ClusterInternal } from './cluster.ts';

/**
 * The range of cluster feature levels that this version of Ruche supports. Any change to Raft entries or node messages
 * that older versions would not understand needs a new level, and is only used once `ClusterInternal.FeatureLevel` has
 * reached it. See docs/checklists/new-feature-level.md.
 */
export const featureLevels = { OldestLevel: 1, NewestLevel: 1 } as const satisfies Partial<RucheVersion>;

/** Returns the version that a node last reported. Versions that report nothing support level 1. */
export function rucheVersionOf(description: NodeDescription | undefined): RucheVersion {
  return description?.Internal?.Ruche ?? { Version: '0.1.0', OldestLevel: 1, NewestLevel: 1 };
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
