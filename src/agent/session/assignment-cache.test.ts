import { expect, test } from 'vitest';
import type { NetworkFact, NetworkId, NodeId } from '../../model/index.ts';
import { StateMarks } from '../state/dirty-tracker.ts';
import { HeldAssignments } from './assignment-cache.ts';

const peer = (id: string): NetworkFact => ({
  Kind: 'node',
  Network: 'demo' as NetworkId,
  ID: id as NodeId,
  Addresses: [],
  DataPathAddr: '',
});

function complete(index: number, ...facts: NetworkFact[]) {
  const fence = { epoch: 1, term: 1, index };
  return { kind: 'complete', fence, facts, tasks: [], removedTasks: [], templates: [], removedTemplates: [] } as const;
}

test('what earlier parts of a complete set named stays, and what a set named that broke off does not', () => {
  const held = new HeldAssignments(new StateMarks());
  const first = { part: { number: 1, isLast: false } };
  held.take({ ...complete(1, peer('a')), ...first });
  held.take({ ...complete(1, peer('b')), part: { number: 2, isLast: true } });
  expect([...held.facts.values()]).toEqual([peer('a'), peer('b')]);
  held.take({ ...complete(2, peer('a')), ...first });
  held.take(complete(3, peer('b')));
  expect([...held.facts.values()]).toEqual([peer('b')]);
});

test('that there are no networks is news once: tasks wait until their node knows', () => {
  const held = new HeldAssignments(new StateMarks());
  held.take(complete(1));
  expect(held.takeNews()).toEqual(new Map());
  held.take(complete(2));
  expect(held.takeNews()).toBeUndefined();
});
