import { expect } from 'vitest';
import type { FeatureLevel } from '../../../src/model/index.ts';
import type { Change, View } from '../../../src/store/index.ts';

/** Returns the change that sets the cluster's feature level. */
export function setFeatureLevel(view: View, FeatureLevel: FeatureLevel): Change {
  const cluster = view.cluster() ?? expect.unreachable('no cluster');
  return { kind: 'put', table: 'cluster', object: { ...cluster, Internal: { ...cluster.Internal, FeatureLevel } } };
}
