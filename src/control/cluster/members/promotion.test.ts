import { expect, test } from 'vitest';
import { cluster, clusterObject, nodeObject, put, write } from '../../../../test/support/store/fixtures.ts';
import { featureLevels } from '../../../model/index.ts';
import { checkPromotion } from './promotion.ts';

const { OldestLevel, NewestLevel } = featureLevels;

test('promotes a worker only if its version supports the feature level', () => {
  const Ruche = { Version: '0.5.0', OldestLevel, NewestLevel: OldestLevel };
  const worker = nodeObject({ state: 'down', description: { Internal: { Ruche } } });
  const promoteAt = (FeatureLevel: number) => () => {
    const store = cluster();
    const initial = clusterObject();
    write(store, [put('cluster', { ...initial, Internal: { ...initial.Internal, FeatureLevel } })]);
    checkPromotion(store, worker);
  };
  expect(promoteAt(OldestLevel)).not.toThrow();
  expect(promoteAt(NewestLevel)).toThrow(/node node1 cannot be promoted.*Ruche 0\.5\.0.*install a later version/);
});
