// @slow

import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import { seconds, toImage, toImageWith, toReplicas, web } from '../../../../test/support/control/specs.ts';
import { type NodeOptions, World } from '../../../../test/support/control/world.ts';
import {
  MAX_MOVES,
  type Mount,
  type Node,
  type Service,
  type ServiceSpec,
  type TaskSpec,
} from '../../../model/index.ts';
import { runToCompletion } from '../../runtime/steps.ts';
import { planMoves } from '../scheduler/index.ts';
import { BACKOFF_MS, SETTLE_MS } from './automatic.ts';
import { findObstacle, rebalanceCancellation, rebalanceStart } from './index.ts';
import { SLOW_AFTER_MS } from './loop.ts';

const SETTLE_S = SETTLE_MS / 1000;
const auto = { Labels: { 'ruche.rebalance': 'auto' } };
const overZones: TaskSpec = { Placement: { Preferences: [{ Spread: { SpreadDescriptor: 'node.labels.zone' } }] } };
const cpus = (count: number): TaskSpec => ({ Resources: { Reservations: { NanoCPUs: count * 1e9 } } });
const inZone = (zone: string): NodeOptions => ({ labels: { zone } });

/** A world with running services, which the nodes that a test adds later know nothing of. */
function cluster(nodes: readonly NodeOptions[], specs: readonly ServiceSpec[], seed = 1) {
  const world = new World(seed);
  for (const node of nodes) world.addNode(node);
  const services = specs.map((spec) => world.createService(spec));
  world.run(10);
  const plan = () => {
    const movable = [...world.view.list('service')].filter((service) => !findObstacle(world.view, service));
    return runToCompletion(planMoves(world.view, { services: movable, now: world.clock.now(), maxMoves: MAX_MOVES }));
  };
  const tasksOn = ({ ID }: Node) => [...world.view.tasksOfNode(ID)].filter(({ Status }) => Status.State === 'running');
  return {
    world,
    service: services[0] as Service,
    plan,
    /** Starts the planned moves, and returns their number. */
    rebalance() {
      const plans = plan();
      for (const [id, moves] of plans) {
        const taskMoves = moves.map(({ task, to }) => ({ Task: task.ID, To: to.ID }));
        world.apply([rebalanceStart(world.view, world.service(id), taskMoves, world.clock.now())]);
      }
      return [...plans.values()].flat().length;
    },
    /** The numbers of running tasks on the nodes, in the order in which they joined. */
    loads: () => Array.from(world.view.list('node'), (node) => tasksOn(node).length),
    record: ({ ID }: Service) => world.service(ID).Internal.Rebalance,
  };
}

describe('the plan', () => {
  test('fills a new node with as few moves as possible, and is empty afterward', () => {
    const { world, rebalance, loads } = cluster([{}, {}], [web(9)]);
    world.addNode();
    expect(rebalance()).toBe(3);
    world.run(60);
    expect(loads()).toEqual([3, 3, 3]);
    expect(rebalance()).toBe(0);
  });

  test('evens out services with one replica', () => {
    const specs = Array.from({ length: 12 }, (_, index) => web(1, { Name: `s${index}` }));
    const { world, rebalance, loads } = cluster([{}, {}], specs);
    world.addNode();
    expect(rebalance()).toBe(4);
    world.run(60);
    expect(loads()).toEqual([4, 4, 4]);
  });

  test('puts zones before nodes', () => {
    const { world, rebalance, loads } = cluster(['a', 'a', 'a'].map(inZone), [web(6, { TaskTemplate: overZones })]);
    world.addNode(inZone('b'));
    expect(rebalance()).toBe(3);
    world.run(60);
    expect(loads()).toEqual([1, 1, 1, 3]);
  });

  test('stays within a zone if the zones are even', () => {
    const { world, rebalance, loads } = cluster(['a', 'b'].map(inZone), [web(4, { TaskTemplate: overZones })]);
    world.addNode(inZone('a'));
    expect(rebalance()).toBe(1);
    world.run(60);
    expect(loads()).toEqual([1, 2, 1]);
  });

  test('respects capacity, constraints and affinity, and leaves paused nodes alone', () => {
    const notHost3 = { Placement: { Constraints: ['node.hostname!=host3'] } };
    const { world, plan } = cluster(
      [{ cpus: 16 }],
      [
        web(2, { Name: 'large', TaskTemplate: cpus(2) }),
        web(2, { Name: 'constrained', TaskTemplate: { Placement: { Constraints: ['node.hostname==host1'] } } }),
        web(2, { Name: 'apart', Labels: { 'ruche.placement.apart': 'db' }, TaskTemplate: notHost3 }),
      ],
    );
    world.addNode({ cpus: 1 });
    world.setAvailability(world.addNode().ID, 'pause');
    world.createService(web(1, { Name: 'db', TaskTemplate: { Placement: { Constraints: ['node.hostname==host2'] } } }));
    world.run(10);
    expect(plan().size).toBe(0);
  });

  test('is carried out completely and needs no second run, in random clusters', () => {
    let moved = 0;
    // In the last three clusters, several moves compete for the last capacity on a node.
    for (const seed of [...Array(30).keys(), 40, 156, 318]) {
      const random = new SeededRandom(seed);
      const node = () => ({ ...inZone(`zone${random.below(3)}`), cpus: 4 + random.below(5) });
      const specs = Array.from({ length: 1 + random.below(6) }, (_, index) =>
        web(1 + random.below(5), {
          Name: `s${index}`,
          Labels: random.below(4) === 0 ? { 'ruche.placement.apart': `s${random.below(3)}:prefer` } : {},
          UpdateConfig: { Parallelism: random.below(3) },
          TaskTemplate: { ...cpus(random.below(3) / 2), ...(random.below(2) === 0 && overZones) },
        }),
      );
      const { world, rebalance } = cluster(Array.from({ length: 2 + random.below(2) }, node), specs, seed);
      for (let added = random.below(3); added >= 0; added--) world.addNode(node());
      world.run(10);
      moved += rebalance();
      world.run(200);
      const states = Array.from(world.view.list('service'), ({ Internal }) => Internal.Rebalance?.State ?? 'completed');
      expect(new Set(states), `seed ${seed}`).toEqual(new Set(['completed']));
      expect(rebalance(), `seed ${seed}`).toBe(0);
    }
    expect(moved).toBeGreaterThan(50);
  });
});

const mounting = (mount: Mount) => ({ TaskTemplate: { ContainerSpec: { Image: 'web:1', Mounts: [mount] } } });
const volume: Mount = { Type: 'volume', Source: 'data', Target: '/data' };
const nfs: Mount = { ...volume, VolumeOptions: { DriverConfig: { Options: { type: 'nfs' } } } };

test.each<[string | undefined, Partial<ServiceSpec>]>([
  ['local volume', mounting(volume)],
  ['local volume', { ...mounting(volume), Labels: { 'ruche.volume.affinity': 'none' } }],
  ['writable bind mount', mounting({ Type: 'bind', Source: '/srv', Target: '/srv' })],
  ['shared volume', mounting(nfs)],
  [undefined, { ...mounting(nfs), UpdateConfig: { Order: 'start-first' } }],
  [undefined, mounting({ ...volume, ReadOnly: true })],
  ['fixed port', { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 80, PublishMode: 'host' }] } }],
  ['max-unavailable', { Labels: { 'ruche.max-unavailable': '1' } }],
  ['never', { Labels: { 'ruche.rebalance': 'never' } }],
  ['stop-first', { Labels: { 'ruche.drain.order': 'stop-first' } }],
  ['restart condition', { TaskTemplate: { RestartPolicy: { Condition: 'none' } } }],
  ['ruche.placement.with', { Labels: { 'ruche.placement.with': 'web' } }],
])('the obstacle is %s for %j', (reason, spec) => {
  const { world, service } = cluster([{}], [web(1, spec)]);
  const obstacle = findObstacle(world.view, world.service(service.ID));
  expect(obstacle?.reason).toEqual(reason && expect.stringContaining(reason));
});

describe('a move', () => {
  /** Four replicas on one node, two of which are about to move to a second one. */
  function moving(spec: Partial<ServiceSpec> = {}) {
    const scenario = cluster([{}], [web(4, spec)]);
    const destination = scenario.world.addNode();
    scenario.world.agents.setBehavior('web:1', { startMs: 2_000 });
    scenario.world.transcript();
    scenario.rebalance();
    return { ...scenario, destination };
  }

  test('starts the new task first, and the next one after the monitor period', () => {
    const { world, service, record } = moving();
    world.run(60);
    const events = world.transcript().filter((event) => /running$|desired shutdown/.test(event));
    expect(events.map((event) => event.replace(/^(\d+)\S*/, '$1'))).toEqual([
      '10 web.4.b created, desired running',
      '12 web.4.b running',
      '12 web.4.a desired shutdown',
      '17 web.3.b created, desired running',
      '20 web.3.b running',
      '20 web.3.a desired shutdown',
    ]);
    expect(record(service)).toMatchObject({ State: 'completed', Planned: 2, Moved: 2 });
  });

  test('survives a new leader at any time', () => {
    const { world, service, record, loads } = moving();
    for (let second = 0; second < 20; second++) {
      world.run(1);
      world.changeLeader();
      expect(world.running(service.ID).length).toBeGreaterThanOrEqual(4);
    }
    expect(record(service)?.State).toBe('completed');
    expect(loads()).toEqual([2, 2]);
  });

  test.each([
    [{ missing: true }, 'the new task on host2 ended'],
    [{ startMs: 3_600_000 }, 'the new task on host2 did not start within 10 min'],
  ])('keeps the old task if the new one is %j', (behavior, reason) => {
    const { world, service, record } = moving();
    const before = world.running(service.ID).map(({ ID }) => ID);
    world.agents.setBehavior('web:1', behavior);
    world.run(900);
    expect(record(service)).toMatchObject({ State: 'failed', Moved: 0, Reason: expect.stringContaining(reason) });
    expect(world.live(service.ID).map(({ ID }) => ID)).toEqual(before);
    expect(world.live(service.ID).some(({ Status }) => Status.Message.includes('rebalancing'))).toBe(false);
  });

  test('is the last one if its task crashes during the monitor period', () => {
    const { world, service, record } = moving();
    world.agents.setBehavior('web:1', { exitsAfterMs: 2_000, exitCode: 1 });
    world.run(30);
    expect(record(service)?.State).toBe('failed');
    expect(world.tasks(service.ID).filter(({ Internal }) => Internal.MoveTo !== undefined).length).toBeLessThan(2);
  });

  test.each([
    [
      'canceled',
      ({ world, service }) => world.apply([rebalanceCancellation(world.view, world.service(service.ID), 0)]),
    ],
    ['interrupted', ({ world, service }) => world.updateService(service.ID, toReplicas(4))],
    ['interrupted', ({ world, destination }) => world.loseNode(destination.ID)],
    ['interrupted', ({ world, destination }) => world.setAvailability(destination.ID, 'drain')],
  ] satisfies [string, (scenario: ReturnType<typeof moving>) => void][])('is undone when it is %s', (state, change) => {
    const scenario = moving();
    const { world, service, record } = scenario;
    const before = world.running(service.ID).map(({ ID }) => ID);
    world.run(1);
    change(scenario);
    world.run(30);
    expect(record(service)?.State).toBe(state);
    expect(world.live(service.ID).map(({ ID }) => ID)).toEqual(before);
  });

  test('counts as made if it is canceled during the monitor period', () => {
    const { world, service, record, loads } = moving();
    world.run(4);
    world.apply([rebalanceCancellation(world.view, world.service(service.ID), 0)]);
    world.run(30);
    expect(loads()).toEqual([3, 1]);
    expect(record(service)).toMatchObject({ State: 'canceled', Moved: 1 });
  });

  test('is not made if its node has been paused in the meantime', () => {
    const { world, service, record, destination, loads } = moving();
    world.setAvailability(destination.ID, 'pause');
    world.run(30);
    expect(record(service)).toMatchObject({ State: 'interrupted', Reason: 'host2 can no longer take a task' });
    expect(loads()).toEqual([4, 0]);
  });

  test('gives way to an update, and loses no replica if that update fails', () => {
    const { world, service, record } = moving();
    world.agents.setBehavior('web:2', { missing: true });
    world.run(1);
    world.updateService(service.ID, toImageWith('web:2', { Order: 'start-first', Parallelism: 0 }));
    world.run(900);
    expect(record(service)?.State).toBe('interrupted');
    expect(world.running(service.ID).length).toBe(4);
  });

  test('is refused if the plan is out of date', () => {
    const { world, service } = cluster([{}, {}], [web(1)]);
    const { ID, NodeID } = world.assignedTask(service.ID);
    const start = () => rebalanceStart(world.view, world.service(service.ID), [{ Task: ID, To: NodeID }], 0);
    expect(start).toThrow('have changed since the plan was made');
  });
});

test('only a few services move at a time', () => {
  const specs = Array.from({ length: 20 }, (_, index) => web(1, { Name: `s${index}` }));
  const { world, rebalance, loads } = cluster([{}], specs);
  world.addNode();
  expect(rebalance()).toBe(10);
  world.run(2);
  expect(loads()[1]).toBe(5);
  world.run(20);
  expect(loads()).toEqual([10, 10]);
});

test.each([
  ['many moves', 20, 5, 30],
  ['a long monitor period', 2, 1_000_000, SLOW_AFTER_MS / 1000 + 30],
])('services with %s do not hold up another', (_name, replicas, monitorS, waitS) => {
  const UpdateConfig = { Parallelism: 1, Monitor: seconds(monitorS) };
  const slow = Array.from({ length: 5 }, (_, index) => web(replicas, { Name: `slow${index}`, UpdateConfig }));
  const { world, rebalance, record } = cluster([{}], slow);
  const late = world.createService(web(2, { Name: 'late', Labels: { 'ruche.rebalance': 'never' } }));
  world.run(10);
  world.addNode();
  rebalance();
  world.updateService(late.ID, (spec) => ({ ...spec, Labels: {} }));
  world.run(2);
  expect(rebalance()).toBe(1);
  world.run(waitS);
  expect(record(late)?.State).toBe('completed');
});

describe('ruche.rebalance=auto', () => {
  test('does not wait forever for the rebalancing of another service', () => {
    const slow = web(2, { Name: 'slow', UpdateConfig: { Monitor: seconds(1_000_000) } });
    const { world, service, record } = cluster([{}], [web(2, auto), slow]);
    const To = world.addNode().ID;
    const [other] = world.view.byName('service', 'slow') as [Service];
    world.apply([
      rebalanceStart(world.view, other, [{ Task: world.assignedTask(other.ID).ID, To }], world.clock.now()),
    ]);
    world.run(SLOW_AFTER_MS / 1000 + 120);
    expect([record(other)?.State, record(service)?.State]).toEqual(['moving', 'completed']);
  });

  test('waits until a node has stayed, moves only the labeled services, and then writes nothing', () => {
    const { world, loads } = cluster([{}], [web(4, auto), web(1, { Name: 'manual' })]);
    world.run(2 * SETTLE_S);
    const { ID } = world.addNode();
    world.run(SETTLE_S - 10);
    world.setState(ID, 'down');
    world.setState(ID, 'ready');
    world.run(SETTLE_S - 10);
    expect(loads()).toEqual([5, 0]);
    world.run(120);
    expect(loads()).toEqual([3, 2]);
    const { entries } = world;
    world.run(3_600);
    expect(world.entries).toBe(entries);
  });

  test('moves no task twice if nodes return one after the other', () => {
    const { world, service, loads } = cluster([{}], [web(6, auto)]);
    world.run(2 * SETTLE_S);
    world.addNode();
    world.run(120);
    world.addNode();
    world.run(3 * SETTLE_S);
    expect(loads()).toEqual([2, 2, 2]);
    expect(world.tasks(service.ID).filter(({ Internal }) => Internal.MoveTo !== undefined)).toHaveLength(4);
  });

  test('does not wait forever for a node that flaps', () => {
    const { world, loads } = cluster([{}], [web(4, auto)]);
    world.addNode();
    const { ID } = world.addNode();
    for (let minute = 0; minute < 12; minute++) {
      world.setState(ID, 'down');
      world.setState(ID, 'ready');
      world.run(60);
    }
    expect(loads()).toEqual([2, 2, 0]);
  });

  test('waits for the end of an update', () => {
    const UpdateConfig = { Parallelism: 1, Delay: seconds(SETTLE_S) };
    const { world, service, record } = cluster([{}], [web(3, { ...auto, UpdateConfig })]);
    world.updateService(service.ID, toImage('web:2'));
    world.run(SETTLE_S + 10);
    world.addNodes(2);
    while (world.service(service.ID).UpdateStatus?.State === 'updating') {
      expect(record(service)).toBeUndefined();
      world.run(10);
    }
    world.run(SETTLE_S);
    expect(record(service)).toMatchObject({ State: 'completed', Moved: 1 });
  });

  test('does not retry a failure for an hour, even under a new leader', () => {
    const { world, service, record, loads } = cluster([{}], [web(2, auto)]);
    world.agents.setBehavior('web:1', { missing: true });
    world.addNode();
    world.run(SETTLE_S + 10);
    expect(record(service)?.State).toBe('failed');
    world.agents.setBehavior('web:1', {});
    world.changeLeader();
    world.run(BACKOFF_MS / 1000 - 60);
    expect(loads()).toEqual([2, 0]);
    world.run(180);
    expect(loads()).toEqual([1, 1]);
  });
});
