import { expect, test } from 'vitest';
import { node, setUp } from '../../test/support/manager/dispatcher.ts';
import { put, write } from '../../test/support/store/fixtures.ts';
import { Permissions } from '../model/index.ts';
import { runtimeWarnings } from './runtime-warnings.ts';

test("only administrators learn that a node cannot filter Docker's default bridge", () => {
  const { store } = setUp();
  expect(runtimeWarnings(store, undefined)).toEqual([]);
  const Description = { Hostname: 'edge', Internal: { BridgeUnfiltered: true } } as const;
  write(store, [put('node', { ...node(store), Status: { State: 'ready' }, Description })]);
  expect(runtimeWarnings(store, undefined)).toEqual([{ Message: expect.stringContaining('without networks on edge') }]);
  expect(runtimeWarnings(store, new Permissions([]))).toEqual([]);
});
