import { expect, test } from 'vitest';
import { node, setUp } from '../../test/support/manager/dispatcher.ts';
import { cluster, put, write } from '../../test/support/store/fixtures.ts';
import { chooseUserNamespace, LEVEL_0_5, Permissions, STACK_LABEL, type User } from '../model/index.ts';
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

const OPERATOR: User = {
  ID: 'user1' as User['ID'],
  Version: { Index: 0 },
  CreatedAt: '1970-01-01T00:00:00Z',
  UpdatedAt: '1970-01-01T00:00:00Z',
  Spec: { Name: 'olga', Disabled: false, Grants: [{ Role: 'operator' }] },
  Internal: { Revision: 0 },
};
const inShop = { Labels: { [STACK_LABEL]: 'shop' } };

test('an operator learns about a node without user namespaces only if their tasks run there', () => {
  const description = { Hostname: 'edge', Internal: { UserNamespaceObstacle: 'Linux 5.15 is older than 5.19' } };
  const store = cluster({
    nodes: [{ description }],
    service: { spec: chooseUserNamespace(inShop) },
    tasks: [{ node: 'node1', state: 'running' }],
  });
  const warningsFor = (Stack: string) => runtimeWarnings(store, new Permissions([{ Role: 'operator', Stack }]));
  expect(warningsFor('shop')).toEqual([{ Message: expect.stringContaining('without user namespaces on edge') }]);
  expect(warningsFor('blog')).toEqual([]);
});

test('a cluster with operators lists the services that have not switched to user namespaces', () => {
  const store = cluster({ services: [{ name: 'older' }, { name: 'newer', spec: chooseUserNamespace({}) }] });
  const stored = store.cluster() ?? expect.unreachable('no cluster');
  write(store, [put('cluster', { ...stored, Internal: { ...stored.Internal, FeatureLevel: LEVEL_0_5 } })]);
  expect(runtimeWarnings(store, undefined)).toEqual([]);
  write(store, [put('user', OPERATOR)]);
  expect(runtimeWarnings(store, undefined)).toEqual([{ Message: expect.stringContaining('user namespaces (older)') }]);
});
