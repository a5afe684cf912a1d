import type { Cluster } from './cluster.ts';

/** The feature level of everything that Ruche 0.7 understands. */
export const LEVEL_0_7 = 6;
/** The feature level of the kinds, labels and fields that Ruche 0.8 adds. */
export const LEVEL_0_8 = 7;

export type FeatureLevel = typeof LEVEL_0_7 | typeof LEVEL_0_8;

/** The first release that supports each feature level. */
export const releaseOfLevel: Readonly<Record<FeatureLevel, string>> = {
  [LEVEL_0_7]: '0.7',
  [LEVEL_0_8]: '0.8',
};

/** Something that a cluster may store only from a certain feature level on. */
export interface Feature {
  /** The subject of the error message, such as `the label ruche.lb`. */
  readonly name: string;
  readonly level: FeatureLevel;
}

/** The Ruche version that a node runs, and the cluster feature levels that it supports. */
export interface RucheVersion {
  readonly Version: string;
  readonly OldestLevel: number;
  readonly NewestLevel: number;
}

/**
 * The range of cluster feature levels that this version of Ruche supports. Any change to Raft entries or node messages
 * that older versions would not understand needs a new level, and is only used once `ClusterInternal.FeatureLevel` has
 * reached it. See docs/checklists/new-feature-level.md.
 */
export const featureLevels = {
  OldestLevel: LEVEL_0_7,
  NewestLevel: LEVEL_0_8,
} as const satisfies Partial<RucheVersion>;

/** Reports whether the cluster has reached a feature level. Control loops check this before they use a new feature. */
export function hasFeatureLevel(view: { cluster(): Cluster | undefined }, level: FeatureLevel): boolean {
  return (view.cluster()?.Internal.FeatureLevel ?? 0) >= level;
}

/** The cluster label with which an administrator keeps the feature level from rising. */
export const HOLD_LABEL = 'ruche-hold-feature-level';

/** Raising the level cannot be undone, so every value but `false` holds it. */
export function isFeatureLevelHeld({ Spec }: Pick<Cluster, 'Spec'>): boolean {
  return (Spec.Labels?.[HOLD_LABEL] ?? 'false') !== 'false';
}
