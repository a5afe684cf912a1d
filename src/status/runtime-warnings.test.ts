import { expect, test } from 'vitest';
import { node, setUp } from '../../test/support/manager/dispatcher.ts';
import { cluster, put, write } from '../../test/support/store/fixtures.ts';
import { chooseUserNamespace, Permissions, type ServiceSpec, STACK_LABEL, type User } from '../model/index.ts';
import { explainUserNamespace, runtimeWarnings } from './runtime-warnings.ts';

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

test('administrators learn which services share the quotas of a node', () => {
  const description = { Hostname: 'edge', Internal: { ServicesSharingQuotas: ['service1', 'removed'] } };
  const store = cluster({ nodes: [{ description }], service: { spec: { Name: 'search' } } });
  const Message = expect.stringMatching(/^tasks of search can use up .* of edge, .*CAP_SYS_RESOURCE/);
  expect(runtimeWarnings(store, undefined)).toEqual([{ Message }]);
  expect(runtimeWarnings(store, new Permissions([]))).toEqual([]);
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
  expect(runtimeWarnings(store, undefined)).toEqual([]);
  write(store, [put('user', OPERATOR)]);
  expect(runtimeWarnings(store, undefined)).toEqual([{ Message: expect.stringContaining('user namespaces (older)') }]);
});

function runningService(spec: ServiceSpec) {
  const nodes = [{ description: { Engine: { EngineVersion: '28.0.0+ruche.0.5.0' } } }];
  const store = cluster({ nodes, service: { spec }, tasks: [{ node: 'node1', state: 'running' }] });
  const [service = expect.unreachable('no service')] = store.list('service');
  return { store, service, tasks: [...store.tasksOfService(service.ID)] };
}

test('the status and the explanation name the tasks that started before their node was repaired', () => {
  const { store, service, tasks } = runningService(chooseUserNamespace(inShop));
  expect(explainUserNamespace(store, service, tasks)).toBeUndefined();
  const [repaired = expect.unreachable('no node')] = store.list('node');
  const Description = { Hostname: 'edge', Internal: { ServicesAwaitingUserNamespace: [service.ID] } };
  write(store, [put('node', { ...repaired, Description })]);
  expect(explainUserNamespace(store, service, tasks)).toMatch(/^off on edge, because the node did not support them/);
  for (const permissions of [undefined, new Permissions([{ Role: 'operator', Stack: 'shop' }])])
    expect(runtimeWarnings(store, permissions)).toMatchObject([{ Message: expect.stringContaining('ruche restart') }]);
});

test('the explanation names the tasks from before a switch', () => {
  const { store, service, tasks } = runningService({});
  const switched = { ...service, Spec: chooseUserNamespace(service.Spec) };
  expect(explainUserNamespace(store, switched, tasks)).toBe('off in the tasks that an update has not replaced yet');
});
