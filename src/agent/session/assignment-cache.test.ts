import { expect, test } from 'vitest';
import type { EndpointRecord, NetworkId, NodeId } from '../../model/index.ts';
import { DirtyTracker } from '../state/dirty-tracker.ts';
import { AssignmentCache } from './assignment-cache.ts';

const peer = (id: string): EndpointRecord => ({
  Kind: 'node',
  Network: 'demo' as NetworkId,
  ID: id as NodeId,
  Addresses: [],
  DataPathAddr: '',
});

function complete(index: number, ...records: EndpointRecord[]) {
  const fence = { epoch: 1, term: 1, index };
  return {
    kind: 'complete',
    fence,
    records,
    tasks: [],
    removedTasks: [],
    templates: [],
    removedTemplates: [],
  } as const;
}

test('keeps records from earlier chunks of a complete set, but not from an interrupted set', () => {
  const cache = new AssignmentCache(new DirtyTracker());
  const first = { chunk: { number: 1, isLast: false } };
  cache.apply({ ...complete(1, peer('a')), ...first });
  cache.apply({ ...complete(1, peer('b')), chunk: { number: 2, isLast: true } });
  expect([...cache.endpointRecords.values()]).toEqual([peer('a'), peer('b')]);
  cache.apply({ ...complete(2, peer('a')), ...first });
  cache.apply(complete(3, peer('b')));
  expect([...cache.endpointRecords.values()]).toEqual([peer('b')]);
});

test('reports an empty set of networks once, because tasks wait for the first report', () => {
  const cache = new AssignmentCache(new DirtyTracker());
  cache.apply(complete(1));
  expect(cache.takeChangedRecords()).toEqual(new Map());
  cache.apply(complete(2));
  expect(cache.takeChangedRecords()).toBeUndefined();
});
