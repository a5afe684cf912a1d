import { expect, test } from 'vitest';
import { Store } from '../../../store/index.ts';
import { clusterObject, nodeObject, write } from '../../../store/testing.ts';
import { ClusterTerms } from './cluster-settings.ts';

test('a feature level that rises is news for all nodes, another change of the cluster is none', () => {
  const store = new Store();
  const change = (more: object) => {
    const cluster = store.cluster() ?? clusterObject();
    write(store, [
      { kind: 'put', table: 'cluster', object: { ...cluster, Internal: { ...cluster.Internal, ...more } } },
    ]);
  };
  change({});
  const terms = new ClusterTerms(store);
  terms.noteTold();
  change({ WorkerJoinToken: 'another' });
  expect(terms.areNews).toBe(false);
  change({ FeatureLevel: 2, FeatureVersion: '0.2.0' });
  expect(terms.areNews).toBe(true);
  expect(terms.place(nodeObject({ id: 'n' })).level).toEqual({ featureLevel: 2, featureVersion: '0.2.0' });
});
