import type { RucheError } from '../../base/index.ts';
import { modelError } from '../errors.ts';
import type { NodeDescription, RucheVersion } from '../node/node.ts';
import type { ClusterInternal } from './cluster.ts';

/**
 * The feature levels of clusters that this version of Ruche can take part in. What older versions would not understand, in the log or in what nodes
 * say, is a level of its own: it is written only where `ClusterInternal.FeatureLevel` has come to it. See docs/checklists/new-feature-level.md.
 */
export const featureLevels = { OldestLevel: 1, NewestLevel: 1 } as const satisfies Partial<RucheVersion>;

/** What a node said last that it runs. Before there were levels versions said nothing, and can take part in the first. */
export function rucheVersionOf(description: NodeDescription | undefined): RucheVersion {
  return description?.Internal?.Ruche ?? { Version: '0.1.0', OldestLevel: 1, NewestLevel: 1 };
}

/** Why a version can't take part in a cluster, and which one to install; nothing when it can. */
export function levelRefusal(
  cluster: Pick<ClusterInternal, 'FeatureLevel' | 'FeatureVersion'> | undefined,
  { Version: version, OldestLevel: oldest, NewestLevel: newest }: RucheVersion,
): RucheError | undefined {
  if (cluster === undefined) return undefined;
  const { FeatureLevel: level, FeatureVersion: since } = cluster;
  if (level > newest) return modelError('version-too-old', { level, since, version, newest });
  if (level < oldest) return modelError('version-too-new', { level, since, version, oldest });
  return undefined;
}
