import { expect, test } from 'vitest';
import { cluster, put, write } from '../../test/support/store/fixtures.ts';
import type { NodeDescription } from '../model/index.ts';

test('the smallest packet size of the nodes follows them as they change and go; one that does not tell has the usual one', () => {
  const store = cluster({ nodes: [{}, {}, {}] });
  const describe = (id: string, MTU?: number) => {
    const node = store.get('node', id);
    const Internal: NodeDescription['Internal'] = MTU === undefined ? {} : { DataPath: { MTU } };
    if (node !== undefined) write(store, [put('node', { ...node, Description: { ...node.Description, Internal } })]);
    return store.smallestDataPathMtu();
  };
  describe('node1', 9000);
  describe('node2', 9000);
  expect(describe('node3')).toBe(1500);
  expect(describe('node3', 9000)).toBe(9000);
  expect(describe('node2', 1400)).toBe(1400);
  const gone = store.get('node', 'node2');
  if (gone !== undefined) write(store, [{ kind: 'remove', table: 'node', id: gone.ID }]);
  expect(store.smallestDataPathMtu()).toBe(9000);
});
