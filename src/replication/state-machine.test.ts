import { expect, test } from 'vitest';
import { clusterObject, put } from '../../test/support/store/fixtures.ts';
import { encodeEntry, Store } from '../store/index.ts';
import { StoreStateMachine } from './state-machine.ts';

test('refuses to replay a log from an unpublished version', () => {
  const current = clusterObject();
  const changes = [put('cluster', { ...current, Internal: { ...current.Internal, FeatureLevel: 2 } })];
  const bytes = encodeEntry({ version: 1, epoch: 1, storeTime: 0, transactions: [{ preconditions: [], changes }] });
  const machine = new StoreStateMachine(new Store(), async () => undefined);
  expect(() => machine.apply([{ index: 1, term: 1, bytes }])).toThrow('created by an unpublished version');
});
