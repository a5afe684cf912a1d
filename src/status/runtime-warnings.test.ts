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

test('the status says why a node has no user namespaces', () => {
  const { store } = setUp();
  const Description = { Hostname: 'edge', Internal: { UserNamespaceObstacle: 'Linux 5.15 is older than 5.19' } };
  write(store, [put('node', { ...node(store), Status: { State: 'ready' }, Description })]);
  const Message = 'tasks run without user namespaces on edge, because Linux 5.15 is older than 5.19';
  expect(runtimeWarnings(store, undefined)).toEqual([{ Message }]);
});
