// @slow

import { expect, test } from 'vitest';
import { database, MemberWorld } from '../../../../test/support/control/member-world.ts';
import { StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import type { ServiceSpec } from '../../../model/index.ts';
import { planMove } from '../../data/operations/index.ts';
import { budgetOverride } from '../../services/update/index.ts';
import { AvailabilityBudget } from './budget.ts';

const web = (version: number) => service('web', `web:${version}`, { after: { db: 'healthy' } });

function restart(world: MemberWorld): void {
  world.updateService(world.db.ID, (spec) => ({
    ...spec,
    UpdateConfig: { Parallelism: 0 },
    TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: Number(spec.TaskTemplate?.ForceUpdate ?? 0) + 1 },
  }));
}

/** Runs the cluster, and returns the slots of the database whose tasks were told to stop, in order. */
function stopsWithin(world: MemberWorld, seconds: number): number[] {
  world.run(seconds);
  return world
    .transcript()
    .flatMap((event) => /shop_db\.(\d)\.\w desired shutdown/.exec(event)?.slice(1).map(Number) ?? []);
}

function force(world: MemberWorld): void {
  world.apply([budgetOverride(world.view, world.db, { now: world.clock.now(), random: world.random })]);
}

test.each([
  ['1', [2], [3, 1]],
  ['2', [2, 3], [1]],
  ['3', [2, 3], [1]],
])('an update with a budget of %s replaces the primary last', (limit, first, later) => {
  const world = new MemberWorld(1, [database(1, { 'ruche.max-unavailable': limit })]);
  restart(world);
  expect([stopsWithin(world, 5), stopsWithin(world, 60)]).toEqual([first, later]);
  expect(world.db.UpdateStatus?.State).toBe('completed');
});

test('an update waits for a member that is down, and then for current reports from its node', () => {
  const world = new MemberWorld(1);
  const node = world.nodeOf(3);
  world.loseNode(node);
  restart(world);
  expect(stopsWithin(world, 900)).toEqual([]);
  expect(world.db.UpdateStatus?.Message).toMatch(
    /waiting: ruche.max-unavailable is 1, and shop_db.3 is on host\d, which is down/,
  );
  world.changeLeader();
  world.agents.powerOn(node);
  world.setState(node, 'ready');
  world.changeNode(node, (stored) => ({ ...stored, Internal: { ...stored.Internal, ReturnedAt: world.clock.now() } }));
  expect([stopsWithin(world, 14), stopsWithin(world, 60)]).toEqual([[], [2, 3, 1]]);
  expect(world.db.UpdateStatus?.Message).toBe('update completed');
});

test.each(['none', 'blocked', 'canceled'])(
  'another service is released while a member is down (its update: %s)',
  (update) => {
    const world = new MemberWorld(1, [database(1), web(1)]);
    world.loseNode(world.nodeOf(3));
    world.run(30);
    if (update === 'blocked')
      world.updateService(world.db.ID, (spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: 1 } }));
    if (update === 'canceled') {
      world.start([database(2), web(1)]);
      world.run(60);
      expect(JSON.stringify(world.stack.Deployment)).toContain('the update waits: ruche.max-unavailable is 1');
      world.cancel();
      expect(world.finish().State).toBe('rolled-back');
    }
    world.run(5);
    expect(world.deploy([database(1), web(2)]).State).toBe('succeeded');
    expect([world.images.web, stopsWithin(world, 10)]).toEqual(['web:2', []]);
  },
);

test.each([
  [3, [3, 2, 1]],
  [1, [1, 2, 3]],
])('the unready member %i is replaced first, a start period after its latest failure', (slot, order) => {
  const world = new MemberWorld(1);
  world.agents.setReady(world.member(slot), false);
  world.agents.setReady(world.member(slot), true);
  world.run(600);
  world.agents.setReady(world.member(slot), false);
  restart(world);
  expect([stopsWithin(world, 119), stopsWithin(world, 60)]).toEqual([[], order]);
});

test('drains and updates share the budget, and the primary leaves last', () => {
  const world = new MemberWorld(1);
  const [first, second] = [world.nodeOf(1), world.nodeOf(2)];
  world.setAvailability(first, 'drain');
  world.setAvailability(second, 'drain');
  restart(world);
  expect(stopsWithin(world, 900)).toEqual([2]);
  expect(world.member(1).Status.Err).toMatch(/^drain is blocked: .* shop_db.2 waits for host\d, which has its data/);
  world.changeLeader();
  world.setAvailability(second, 'active');
  expect(stopsWithin(world, 60)).toContain(1);
  expect(world.running(world.db.ID).map(({ Slot }) => Slot)).toEqual([2, 3]);
});

test('a blocked drain can be withdrawn or forced', () => {
  const world = new MemberWorld(1);
  world.loseNode(world.nodeOf(3));
  world.setAvailability(world.nodeOf(2), 'drain');
  world.run(10);
  world.setAvailability(world.nodeOf(2), 'active');
  world.changeLeader();
  expect([stopsWithin(world, 10), world.member(2).Status.Err]).toEqual([[], undefined]);
  expect(() => force(world)).toThrow('no update or drain');
  world.setAvailability(world.nodeOf(2), 'drain');
  world.run(10);
  force(world);
  expect(stopsWithin(world, 10)).toEqual([2]);
});

test('forcing applies to one update', () => {
  const world = new MemberWorld(1);
  world.loseNode(world.nodeOf(3));
  restart(world);
  world.run(10);
  force(world);
  expect(stopsWithin(world, 60)).toEqual([2, 1]);
  restart(world);
  expect(stopsWithin(world, 60)).toEqual([]);
});

test('a stop does not commit if another member has failed since the decision', () => {
  const world = new MemberWorld(1);
  restart(world);
  const decided = world.decide();
  world.agents.setReady(world.member(3), false);
  world.apply(decided);
  expect(stopsWithin(world, 60)).toEqual([]);
});

test('an eviction does not commit if the node has returned since the decision', () => {
  const world = new MemberWorld(1, [database(1, { 'ruche.unreachable.timeout': '0s' })]);
  const node = world.nodeOf(2);
  world.setState(node, 'down');
  const decided = world.decide();
  expect(decided).not.toEqual([]);
  world.setState(node, 'ready');
  world.apply(decided);
  expect(stopsWithin(world, 60)).toEqual([]);
});

test('a replica without a task counts against the budget', () => {
  const { db, view } = new MemberWorld(1);
  const scaledUp = { ...db, Spec: { ...db.Spec, Mode: { Replicated: { Replicas: 4 } } } };
  expect(AvailabilityBudget.of(view, db)?.obstacle([2])).toBeUndefined();
  expect(AvailabilityBudget.of(view, scaledUp)?.obstacle([2])).toBe(
    'ruche.max-unavailable is 1, and a replica has no task',
  );
});

test('a move is refused while another member is down', () => {
  const world = new MemberWorld(1);
  const request = { service: world.db, slot: 2, target: world.addNode() };
  expect(planMove(world.view, request).rejection).toBeUndefined();
  world.loseNode(world.nodeOf(3));
  expect(planMove(world.view, request).rejection).toContain('ruche.max-unavailable is 1');
});

test.each<[ServiceSpec, string]>([
  [{ Mode: { Global: {} } }, 'needs a replicated service'],
  [{ Mode: { Replicated: { Replicas: 101 } } }, 'up to 100 replicas'],
  [{ UpdateConfig: { Order: 'start-first' } }, 'needs the order stop-first'],
])('rejects a budget with %j', (spec, message) => {
  const Labels = { 'ruche.max-unavailable': '1' };
  expect(() => new StackWorld().start([service('db', 'db:1', { ...spec, Labels })])).toThrow(message);
});
