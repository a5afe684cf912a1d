import { expect, test } from 'vitest';
import type { FeedObject } from '../../../contract/index.ts';
import type { ClusterState } from './cluster.ts';
import { tableLines } from './screen.ts';
import { createTable, rowsOf } from './table.ts';

function nodes(count: number): ClusterState {
  const ids = Array.from({ length: count }, (_, at) => `node${count - at}`);
  const node = (ID: string) =>
    ({ Kind: 'node', ID, Name: ID, State: 'ready', Availability: 'active', Role: 'worker', Addr: '' }) as FeedObject;
  return {
    objects: new Map(ids.map((id) => [id, node(id)])),
    usage: new Map([['node11', { NanoCPUs: 1, MemoryBytes: 1 }]]),
  };
}

test('filters by every word, and sorts by usage and then by the numbers in names', () => {
  const names = (filter: string) =>
    rowsOf(nodes(12), { ...createTable('node'), order: 'CPU', filter }, 0).map(({ cells }) => cells[0]);
  expect(names('').slice(0, 3)).toEqual(['node11', 'node1', 'node2']);
  expect(names('READY 2')).toEqual(['node2', 'node12']);
});

test('the selection stays visible and on its object, and moves to a neighbor when that is removed', () => {
  const [state, view] = [nodes(50), { ...createTable('node'), cursor: 29 }];
  const selected = () => tableLines(view, rowsOf(state, view, 0), 5).find(({ text }) => text.startsWith('>'))?.text;
  expect(selected()).toContain('node30');
  state.objects.delete('node1');
  expect(selected()).toContain('node30');
  state.objects.delete('node30');
  expect(selected()).toContain('node31');
});
