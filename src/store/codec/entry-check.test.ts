import { expect, test } from 'vitest';
import { cluster, nodeObject, put, serviceObject } from '../../../test/support/store/fixtures.ts';
import { checkEntry } from './entry-check.ts';

const entryOf = (preconditions: readonly unknown[], changes: readonly unknown[]) =>
  ({ version: 1, epoch: 1, storeTime: 0, transactions: [{ preconditions, changes }] }) as never;

test('accepts the entries that the control loops and the API write', () => {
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
  [[], [undefined], 'unknown change kind undefined'],
  [[], [{ kind: 'put', table: 'pod', object: { ID: 'a', ...internal } }], 'put change.table must'],
  [[], [{ kind: 'put', table: 'template', object: { ID: 'a', ...internal } }], 'put change.table must'],
  [[], [{ kind: 'alter', table: 'node', object: { ID: 'a', ...internal } }], 'unknown change kind alter'],
  [[], [{ kind: 'put', table: 'node', object: internal }], 'object.ID is missing'],
  [[], [{ kind: 'put', table: 'node', object: { ID: 'a', Spec: {} } }], 'object.Internal is missing'],
  [[], [{ kind: 'put', table: 'secret', object: { ID: 'a', Spec: null, ...internal } }], 'secret a.Spec must be'],
  [[], [{ kind: 'put', table: 'service', object: { ID: 'a', ...internal } }], 'service a.Spec is missing'],
  [
    [],
    [{ kind: 'put', table: 'node', object: { ID: 'a', Spec: {}, Description: { Hostname: 5 }, ...internal } }],
    'node a: the name must be a string',
  ],
  [
    [],
    [{ kind: 'put', table: 'network', object: { ID: 'a', Spec: { Name: [] }, ...internal } }],
    'network a: the name must be a string',
  ],
  [
    [],
    [{ kind: 'put', table: 'task', object: { ID: 'a', ServiceID: 's', ...internal } }],
    'task a must be in a slot of a service',
  ],
  [[], [{ kind: 'patch', table: 'node', id: 'a', revision: 1, fields: {} }], 'patch change.table must'],
  [[], [{ kind: 'patch', table: 'task', id: 'a', fields: {} }], 'revision is missing'],
  [[], [{ kind: 'patch', table: 'task', id: 'a', revision: 1, fields: { Status: null } }], 'fields.Status must be'],
  [[], [{ kind: 'patch', table: 'task', id: 'a', revision: 1, fields: { ID: 'b' } }], 'patch change.fields'],
  [[], [{ kind: 'remove', table: 'task', id: '' }], 'remove change.id must'],
  [[], [{ kind: 'assign', table: 'node', message: '', at: 0, placements: [] }], 'assign change.table must'],
  [[], [{ kind: 'assign', table: 'task', at: 0, placements: [] }], 'message is missing'],
  [[], [{ kind: 'assign', table: 'task', message: '', at: 0 }], 'placements is missing'],
  [
    [],
    [{ kind: 'assign', table: 'task', message: '', at: 0, placements: [{ taskId: 'a', revision: 1 }] }],
    'placements[0].nodeId is missing',
  ],
  [[{ kind: 'hopes', table: 'task', id: 'a' }], [], 'unknown precondition kind hopes'],
  [[{ kind: 'exists', table: 'pod', id: 'a' }], [], 'exists precondition.table must'],
  [[{ kind: 'nameFree', table: 'service' }], [], 'name is missing'],
])('rejects preconditions %j with changes %j: %s', (preconditions, changes, problem) => {
  expect(() => checkEntry(entryOf(preconditions, changes))).toThrow(problem);
});
