// @slow

import { describe, expect, test } from 'vitest';
import type { ImageBehavior } from '../../../../test/support/control/agents.ts';
import { ComposeWorld, POSTGRES } from '../../../../test/support/control/compose-world.ts';
import { node, setUp } from '../../../../test/support/manager/dispatcher.ts';
import { type EndpointRecord, equalCanonical, type NetworkId, type Node } from '../../../model/index.ts';
import { changedNodeRecords, findIngressId, nodeRecords, serviceRecords, taskRecords } from './records.ts';

const attachment = (network: string, last: number) => ({
  Network: network as NetworkId,
  Addresses: [`10.0.1.${last}/24`],
});
const [first, second] = [attachment('first', 1), attachment('second', 2)];
const attachedTo =
  (...Attachments: NonNullable<Node['Internal']['Attachments']>) =>
  (base: Node): Node => ({ ...base, Internal: { ...base.Internal, Attachments } });

const without = (records: readonly EndpointRecord[], others: readonly EndpointRecord[]) =>
  records.filter((record) => !others.some((other) => equalCanonical(record, other)));

test.each<[string, (base: Node) => Node]>([
  ['joins a network', attachedTo(first, second, attachment('third', 3))],
  ['leaves a network', attachedTo(second)],
  ['gets another address in a network', attachedTo(first, attachment('second', 9))],
  ['becomes idle in a network', attachedTo({ ...first, IdleSince: 1 }, second)],
  ['changes its state', (base) => ({ ...base, Status: { ...base.Status, State: 'unknown' } })],
  ['changes its address', (base) => ({ ...base, Status: { ...base.Status, Addr: '192.0.2.9' } })],
  ['reports another MTU', (base) => ({ ...base, Description: { Internal: { DataPath: { MTU: 1400 } } } })],
])('rebuilds exactly the records that differ when a node %s', (_change, change) => {
  const { store } = setUp();
  const before = attachedTo(first, second)({ ...node(store), Status: { State: 'ready', Addr: '192.0.2.1' } });
  const after = change(before);
  const [earlier, later] = [nodeRecords(store, before), nodeRecords(store, after)];
  expect(earlier).toHaveLength(2);
  expect(changedNodeRecords(store, before, after)).toEqual([without(earlier, later), without(later, earlier)]);
});

test('rebuilds all records when the spec changes, because labels select the ingress nodes', () => {
  const { store } = setUp();
  const before = attachedTo(first, second)({ ...node(store), Status: { State: 'ready', Addr: '192.0.2.1' } });
  const [, records] = changedNodeRecords(store, before, { ...before, Spec: { Labels: { edge: 'true' } } });
  expect(records).toHaveLength(2);
});

const routed = (host: string) => ({ labels: { 'ruche.http.host': host, 'ruche.http.port': '80' } });
const stored = { volumes: [`data:${POSTGRES.dataDirectory}`] };
const queue = { depends_on: ['queue'] };

describe.each(['release', 'restart'])('whether the requests of a site wait during the %s', (change) => {
  test.each<[string, boolean, object, object]>([
    ['a cache that it does not name', true, {}, {}],
    ['an API in its depends_on', true, { depends_on: ['other'] }, queue],
    ['an API with a route in its variables', true, { environment: ['API=http://other:80'] }, routed('api.test')],
    ['another site', false, {}, routed('api.test')],
    ['a worker that listens', false, {}, queue],
    ['a worker that listens on no port', false, { depends_on: ['other'] }, { image: 'worker:1' }],
  ])('of %s: %s', (_name, waits, ofWeb, ofOther) => {
    const world = new ComposeWorld();
    world.agents.setBehavior('worker:1', { ports: [] });
    const services = { queue: {}, web: { ...routed('shop.test'), ...ofWeb }, other: { ...stored, ...ofOther } };
    world.up(services);
    const states = followWaiting(world);
    if (change === 'release') world.up({ ...services, other: { ...services.other, image: 'app:2' } });
    else {
      world.startRestart('other');
      expect(world.finishOperation().State).toBe('succeeded');
    }
    expect(states).toEqual(waits ? [false, true, false] : [false]);
  });
});

test('the requests of a site wait for a database that has only a Unix socket', () => {
  const world = new ComposeWorld({ db: POSTGRES });
  world.agents.setBehavior('db:1', { ports: [] });
  world.up({ db: { ...stored, image: 'db:1' }, web: routed('shop.test') });
  const states = followWaiting(world);
  world.up({ db: { ...stored, image: 'app:2' }, web: routed('shop.test') });
  expect(states).toEqual([false, true, false]);
});

test('the requests of a site wait until the nodes have acknowledged the new task of its database', () => {
  const world = new ComposeWorld({ db: POSTGRES });
  world.up({ db: stored, web: routed('shop.test') });
  const states = followWaiting(world);
  const [old] = world.running(world.named('db').ID);
  world.agents.acknowledgmentMs = 9_000;
  world.startRestart('db');
  world.run(8);
  expect(world.running(world.named('db').ID).filter(({ ID }) => ID !== old?.ID)).toHaveLength(1);
  expect(states).toEqual([false, true]);
  world.run(8);
  expect(states).toEqual([false, true, false]);
});

test('a database stays in service until the proxies have acknowledged the wait for its replacement', () => {
  const world = new ComposeWorld({ db: POSTGRES });
  world.up({ db: stored, web: routed('shop.test') });
  const states = followWaiting(world);
  const [{ ID } = expect.unreachable()] = world.running(world.named('db').ID);
  const recordsOfOld = () => taskRecords(world.view, world.view.get('task', ID) ?? expect.unreachable());
  world.agents.setBehavior('app:1', { stopMs: 20_000 });
  world.agents.acknowledgmentMs = 9_000;
  world.startRestart('db');
  world.run(8);
  expect(states).toEqual([false, true]);
  expect(recordsOfOld()).toMatchObject([{ IsServing: true }]);
  world.run(8);
  expect(recordsOfOld()).toMatchObject([{ IsServing: false }]);
});

describe.each(['stop-first', 'start-first'])('during an automatic rollback in the order %s', (order) => {
  const deploy = { update_config: { order: 'stop-first' }, rollback_config: { order } };

  function fail(behavior: ImageBehavior, oldBehavior: ImageBehavior = {}) {
    const world = new ComposeWorld();
    world.agents.setBehavior('cache:1', oldBehavior);
    world.agents.setBehavior('cache:2', behavior);
    world.up({ cache: { image: 'cache:1', deploy }, web: routed('shop.test') });
    const states = followWaiting(world);
    world.up({ cache: { image: 'cache:2', deploy }, web: routed('shop.test') }, { state: 'rolled-back' });
    return states;
  }

  test('requests wait without a gap for a dependency that never became ready', () => {
    expect(fail({ exitsAfterMs: 0, exitCode: 1 })).toEqual([false, true, false]);
  });

  test('requests wait again for a dependency that has crashed after it was ready', () => {
    expect(fail({ exitsAfterMs: 1_000, exitCode: 1 })).toEqual([false, true, false, true, false]);
  });

  test('no request waits for a worker that listens on no port', () => {
    expect(fail({ exitsAfterMs: 1_000, exitCode: 1, ports: [] }, { ports: [] })).toEqual([false]);
  });
});

/** Returns a list to which each change is added of whether the requests of `web` wait for another service. */
function followWaiting(world: ComposeWorld): boolean[] {
  const isAwaiting = () =>
    serviceRecords(world.view, world.named('web'), findIngressId(world.view)).some(
      (record) => record.Kind === 'service' && record.AwaitsDependency,
    );
  const states = [isAwaiting()];
  const apply = world.apply.bind(world);
  world.apply = (transactions) => {
    apply(transactions);
    if (isAwaiting() !== states.at(-1)) states.push(isAwaiting());
  };
  return states;
}
