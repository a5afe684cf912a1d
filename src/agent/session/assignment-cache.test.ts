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
  const cache = new AssignmentCache(new DirtyTracker(), () => false);
  const first = { chunk: { number: 1, isLast: false } };
  cache.apply({ ...complete(1, peer('a')), ...first });
  cache.apply({ ...complete(1, peer('b')), chunk: { number: 2, isLast: true } });
  expect([...cache.endpointRecords.values()]).toEqual([peer('a'), peer('b')]);
  cache.apply({ ...complete(2, peer('a')), ...first });
  cache.apply(complete(3, peer('b')));
  expect([...cache.endpointRecords.values()]).toEqual([peer('b')]);
});

test('reports an empty set of networks once, because tasks wait for the first report', () => {
  const cache = new AssignmentCache(new DirtyTracker(), () => false);
  cache.apply(complete(1));
  expect(cache.takeChangedRecords()).toEqual(new Map());
  cache.apply(complete(2));
  expect(cache.takeChangedRecords()).toBeUndefined();
});

const network: EndpointRecord = {
  ...{ Kind: 'network', Network: 'demo' as NetworkId, Name: 'demo', VxlanID: 4097, DataPathPort: 4789 },
  ...{ Subnets: ['10.0.1.0/24'], Internal: false, Ingress: false },
};

test('keeps a removed network and its peers until its local tasks have stopped, also across a restart', () => {
  let isInUse = true;
  const cache = new AssignmentCache(new DirtyTracker(), () => isInUse);
  cache.apply(complete(1, network, peer('a')));
  cache.apply({
    ...complete(2),
    kind: 'incremental',
    appliesTo: complete(1).fence,
    removedRecords: ['demo node a', 'demo'],
  });
  const endpointRecords = [...cache.endpointRecords.values()];
  expect(endpointRecords).toEqual([{ ...network, IsRemoved: true }, peer('a')]);
  const restarted = new AssignmentCache(new DirtyTracker(), () => isInUse);
  restarted.restore(cache.fence, [], { templates: [], endpointRecords });
  restarted.apply(complete(3));
  expect([restarted.releaseNetworks(), restarted.endpointRecords.size]).toEqual([false, 2]);
  isInUse = false;
  expect([restarted.releaseNetworks(), restarted.endpointRecords.size]).toEqual([true, 0]);
});

test('discards the retained records of a network that the node is attached to again', () => {
  const cache = new AssignmentCache(new DirtyTracker(), () => true);
  cache.apply(complete(1, network, peer('a')));
  cache.apply(complete(2));
  cache.apply(complete(3, network, peer('b')));
  expect([...cache.endpointRecords.values()]).toEqual([network, peer('b')]);
});
