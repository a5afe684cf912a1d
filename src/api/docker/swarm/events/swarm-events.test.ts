import { expect, test } from 'vitest';
import type { Network, Node, Service } from '../../../../model/index.ts';
import type { Changed } from '../../../../store/index.ts';
import { eventsOfCommit } from './swarm-events.ts';

const service = (index: number, Replicas: number, Image: string, state?: string) =>
  ({
    ID: 's1',
    Version: { Index: index },
    Spec: { Name: 'web', Mode: { Replicated: { Replicas } }, TaskTemplate: { ContainerSpec: { Image } } },
    ...(state && { UpdateStatus: { State: state } }),
    Internal: {},
  }) as unknown as Service; // Includes only the fields that events use.

const node = (index: number, Availability: string, State: string) =>
  ({
    ID: 'n1',
    Version: { Index: index },
    Spec: { Availability, Role: 'worker' },
    Status: { State },
    Description: { Hostname: 'hive-1' },
  }) as unknown as Node; // Includes only the fields that events use.

const eventsFor = (...changes: readonly Changed[]) =>
  eventsOfCommit({ index: 9, storeTime: 1_700_000_000_123, changes }).map((event) => [
    event.Type,
    event.Action,
    event.Actor.Attributes,
  ]);

test('includes the object name in create and remove events', () => {
  expect(eventsFor({ table: 'service', id: 's1', after: service(1, 1, 'a') })).toEqual([
    ['service', 'create', { name: 'web' }],
  ]);
  expect(eventsFor({ table: 'service', id: 's1', before: service(1, 1, 'a') })).toEqual([
    ['service', 'remove', { name: 'web' }],
  ]);
});

test('reports the changed attributes in an update event', () => {
  const before = service(1, 1, 'a');
  expect(eventsFor({ table: 'service', id: 's1', before, after: service(2, 2, 'b') })).toEqual([
    [
      'service',
      'update',
      { name: 'web', 'image.old': 'a', 'image.new': 'b', 'replicas.old': '1', 'replicas.new': '2' },
    ],
  ]);
  expect(eventsFor({ table: 'service', id: 's1', before, after: service(2, 1, 'a') })).toEqual([
    ['service', 'update', { name: 'web' }],
  ]);
});

test('emits an event when the update state is set, but not when it is cleared', () => {
  const idle = service(2, 1, 'a');
  const updating = service(2, 1, 'a', 'updating');
  expect(eventsFor({ table: 'service', id: 's1', before: idle, after: updating })).toEqual([
    ['service', 'update', { name: 'web', 'updatestate.new': 'updating' }],
  ]);
  expect(eventsFor({ table: 'service', id: 's1', before: updating, after: service(2, 1, 'a', 'completed') })).toEqual([
    ['service', 'update', { name: 'web', 'updatestate.old': 'updating', 'updatestate.new': 'completed' }],
  ]);
  expect(eventsFor({ table: 'service', id: 's1', before: updating, after: idle })).toEqual([]);
});

test('reports node availability and state changes, and ignores writes that change neither', () => {
  expect(
    eventsFor({ table: 'node', id: 'n1', before: node(1, 'active', 'ready'), after: node(2, 'drain', 'down') }),
  ).toEqual([
    [
      'node',
      'update',
      {
        name: 'hive-1',
        'availability.old': 'active',
        'availability.new': 'drain',
        'state.old': 'ready',
        'state.new': 'down',
      },
    ],
  ]);
  const same = node(1, 'active', 'ready');
  expect(eventsFor({ table: 'node', id: 'n1', before: same, after: { ...same } })).toEqual([]);
});

test('uses the store time, in seconds and nanoseconds', () => {
  const [event] = eventsOfCommit({
    index: 9,
    storeTime: 1_700_000_000_123,
    changes: [{ table: 'service', id: 's1', after: service(1, 1, 'a') }],
  });
  expect([event?.time, event?.timeNano]).toEqual([1_700_000_000, 1_700_000_000_123_000_000n]);
});

test('emits a network update on subnet allocation, but not on later internal writes', () => {
  const before = { ID: 'n1', Version: { Index: 1 }, Spec: { Name: 'front' } } as Network; // Includes only the fields that events use.
  const after = { ...before, Allocated: { IPAM: {} } };
  expect(eventsFor({ table: 'network', id: 'n1', before, after })).toEqual([['network', 'update', { name: 'front' }]]);
  expect(eventsFor({ table: 'network', id: 'n1', before: after, after: { ...after } })).toEqual([]);
});
