import { expect, test } from 'vitest';
import { nodeObject, put, serviceObject, write } from '../../../../test/support/store/fixtures.ts';
import { type ServiceSpec, STACK_LABEL } from '../../../model/index.ts';
import { Store } from '../../../store/index.ts';
import { checkEphemeralPorts, checkPortOwners } from './port-owners.ts';
import { networkPreconditions } from './service-networks.ts';

const publisher = (stack: string, node?: string): ServiceSpec => ({
  Labels: { [STACK_LABEL]: stack },
  TaskTemplate: { Placement: { Constraints: node === undefined ? [] : [`node.hostname==${node}`] } },
  EndpointSpec: { Ports: [{ PublishMode: 'host', PublishedPort: 5432, TargetPort: 5432 }] },
});

function storeWith(...specs: readonly ServiceSpec[]): Store {
  const store = new Store();
  const nodes = [1, 2].map((number) => put('node', nodeObject({}, number)));
  write(store, [...nodes, ...specs.map((spec, index) => put('service', serviceObject({ spec }, index)))]);
  return store;
}

test('two stacks can have the same host-mode port only on different nodes', () => {
  const store = storeWith(publisher('bank', 'node1'));
  checkPortOwners(store, publisher('bank'));
  checkPortOwners(store, publisher('shop', 'node2'));
  write(store, [put('service', serviceObject({ spec: publisher('shop', 'node2') }, 9))]);
  expect(() => checkPortOwners(store, publisher('shop'))).toThrow('port 5432 belongs to another stack');
});

test('stacks that shared a port before an upgrade keep it, but no other stack joins them', () => {
  const store = storeWith(publisher('bank'), publisher('shop'));
  for (const stack of ['bank', 'shop']) checkPortOwners(store, publisher(stack));
  expect(() => checkPortOwners(store, publisher('blog'))).toThrow('another stack');
});

test('an update keeps the ports of the previous spec until it has completed', () => {
  const store = storeWith();
  const service = { ...serviceObject(), PreviousSpec: publisher('bank') };
  const status = { StartedAt: service.CreatedAt, Message: '' };
  write(store, [put('service', { ...service, UpdateStatus: { ...status, State: 'updating' } })]);
  expect(() => checkPortOwners(store, publisher('shop'))).toThrow('another stack');
  write(store, [put('service', { ...service, UpdateStatus: { ...status, State: 'completed' } })]);
  checkPortOwners(store, publisher('shop'));
});

test('the first use of a host-mode port fails if another one commits before it', () => {
  const preconditions = networkPreconditions(storeWith(), publisher('shop'));
  const store = storeWith(publisher('bank'));
  const transactions = [{ preconditions, changes: [put('service', serviceObject({}, 9))] }];
  store.apply(store.index + 1, { version: 1, epoch: 1, storeTime: 0, transactions });
  expect(store.count('service')).toBe(1);
});

test('the services together must leave the kernel some source ports', () => {
  const range = (first: number, length: number): ServiceSpec => ({
    EndpointSpec: { Ports: Array.from({ length }, (_, index) => ({ PublishedPort: first + index })) },
  });
  const store = storeWith(range(40_000, 21_000));
  checkEphemeralPorts(store, range(40_000, 21_000));
  checkEphemeralPorts(store, range(33_000, 3_000));
  expect(() => checkEphemeralPorts(store, range(33_000, 4_000))).toThrow('outgoing connections');
});
