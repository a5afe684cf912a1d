import { expect, test } from 'vitest';
import { node, setUp } from '../../test/support/manager/dispatcher.ts';
import { put, write } from '../../test/support/store/fixtures.ts';
import { requirementWarnings } from './requirement-warnings.ts';

test('names the outdated programs of a node while it is ready', () => {
  const { store } = setUp();
  const Description = { Hostname: 'edge', Internal: { UnmetRequirements: ['restic: too old'] } };
  write(store, [put('node', { ...node(store), Status: { State: 'ready' }, Description })]);
  expect(requirementWarnings(store)).toEqual(['on edge, restic: too old']);
  write(store, [put('node', { ...node(store), Status: { State: 'down' } })]);
  expect(requirementWarnings(store)).toEqual([]);
});
