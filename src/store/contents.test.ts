import { expect, test } from 'vitest';
import { cluster, put, write } from '../../test/support/store/fixtures.ts';
import type { NodeDescription } from '../model/index.ts';

test('tracks the smallest node MTU as nodes change or are removed, with a default for nodes that report none', () => {
  const store = cluster({ nodes: [{}, {}, {}] });
  const reportMtu = (id: string, MTU?: number) => {
    const node = store.get('node', id);
    const Internal: NodeDescription['Internal'] = MTU === undefined ? {} : { DataPath: { MTU } };
    if (node !== undefined) write(store, [put('node', { ...node, Description: { ...node.Description, Internal } })]);
    return store.smallestDataPathMtu();
  };
  reportMtu('node1', 9000);
  reportMtu('node2', 9000);
  expect(reportMtu('node3')).toBe(1500);
  expect(reportMtu('node3', 9000)).toBe(9000);
  expect(reportMtu('node2', 1400)).toBe(1400);
  const removed = store.get('node', 'node2');
  if (removed !== undefined) write(store, [{ kind: 'remove', table: 'node', id: removed.ID }]);
  expect(store.smallestDataPathMtu()).toBe(9000);
});
