import { expect, test } from 'vitest';
import { cluster, clusterObject, nodeObject, put, write } from '../../../../test/support/store/fixtures.ts';
import { LEVEL_0_4, LEVEL_0_5 } from '../../../model/index.ts';
import { checkPromotion } from './promotion.ts';

test('promotes a worker only if its version supports the feature level', () => {
  const Ruche = { Version: '0.4.0', OldestLevel: LEVEL_0_4, NewestLevel: LEVEL_0_4 };
  const worker = nodeObject({ state: 'down', description: { Internal: { Ruche } } });
  const promoteAt = (FeatureLevel: number) => () => {
    const store = cluster();
    const initial = clusterObject();
    write(store, [put('cluster', { ...initial, Internal: { ...initial.Internal, FeatureLevel } })]);
    checkPromotion(store, worker);
  };
  expect(promoteAt(LEVEL_0_4)).not.toThrow();
  expect(promoteAt(LEVEL_0_5)).toThrow(/node node1 cannot be promoted.*Ruche 0\.4\.0.*install a later version/);
});
