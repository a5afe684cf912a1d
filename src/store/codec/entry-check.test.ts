import { expect, test } from 'vitest';
import { checkEntry } from './entry-check.ts';
import { cluster, nodeObject, put, serviceObject } from '../testing.ts';

const entryOf = (preconditions: readonly unknown[], changes: readonly unknown[]) =>
  ({ version: 1, epoch: 1, storeTime: 0, transactions: [{ preconditions, changes }] }) as never;

test('what the loops and the API write passes', () => {
  const store = cluster({ nodes: 1, service: {}, tasks: [{ id: 'a', node: 'node1' }] });
  const changes = [
    put('node', nodeObject()),
    put('service', serviceObject({})),
    ...[...store.list('task')].map((task) => put('task', task)),
  ];
  const preconditions = [
    { kind: 'nameFree', table: 'service', name: 'web' },
    { kind: 'revision', table: 'task', id: 'a', revision: 1 },
  ];
  expect(() =>
    checkEntry(entryOf(preconditions, [...changes, { kind: 'remove', table: 'task', id: 'a' }])),
  ).not.toThrow();
});

const internal = { Internal: { Revision: 0 } };

test.each([
  [[], [undefined], 'a change is no record'],
  [[], [{ kind: 'put', table: 'pod', object: { ID: 'a', ...internal } }], 'table pod'],
  [[], [{ kind: 'put', table: 'template', object: { ID: 'a', ...internal } }], 'table template'],
  [[], [{ kind: 'alter', table: 'node', object: { ID: 'a', ...internal } }], 'of kind alter'],
  [[], [{ kind: 'put', table: 'node', object: internal }], 'a node has no id'],
  [[], [{ kind: 'put', table: 'node', object: { ID: 'a', Spec: {} } }], 'node a has no internal part'],
  [[], [{ kind: 'put', table: 'secret', object: { ID: 'a', Spec: null, ...internal } }], 'spec that is no record'],
  [[], [{ kind: 'put', table: 'service', object: { ID: 'a', ...internal } }], 'service a has no spec'],
  [
    [],
    [{ kind: 'put', table: 'node', object: { ID: 'a', Description: { Hostname: 5 }, ...internal } }],
    'node a has a name that is no text',
  ],
  [
    [],
    [{ kind: 'put', table: 'network', object: { ID: 'a', Spec: { Name: [] }, ...internal } }],
    'name that is no text',
  ],
  [[], [{ kind: 'put', table: 'task', object: { ID: 'a', ServiceID: 's', ...internal } }], 'no slot of a service'],
  [[], [{ kind: 'remove', table: 'task', id: '' }], 'names no id'],
  [[], [{ kind: 'assign', table: 'node', message: '', at: 0, places: [] }], 'table node'],
  [[], [{ kind: 'assign', table: 'task', at: 0, places: [] }], 'lacks its message or time'],
  [[], [{ kind: 'assign', table: 'task', message: '', at: 0 }], 'names no places'],
  [[], [{ kind: 'assign', table: 'task', message: '', at: 0, places: [{ taskId: 'a', revision: 1 }] }], 'lacks a task'],
  [[{ kind: 'hopes', table: 'task', id: 'a' }], [], 'of kind hopes'],
  [[{ kind: 'exists', table: 'pod', id: 'a' }], [], 'table pod'],
  [[{ kind: 'nameFree', table: 'service' }], [], 'names none'],
])('%j %j is told: %s', (preconditions, changes, problem) => {
  expect(() => checkEntry(entryOf(preconditions, changes))).toThrow(problem);
});
