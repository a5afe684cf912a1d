import { describe, expect, test, vi } from 'vitest';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import { globalWeb, toImage, toReplicas, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { gateOnly } from '../../../../test/support/skip.ts';
import { cluster } from '../../../../test/support/store/fixtures.ts';
import { randomCases } from '../../../../test/support/tier.ts';
import {
  kindNames,
  type NodeId,
  type Service,
  type ServiceSpec,
  type Task,
  type TaskSpec,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isKnownToRun, isReplicated } from '../../replicas/tasks/index.ts';
import { runToCompletion } from '../../runtime/steps.ts';
import { updateSpec } from '../update/index.ts';
import { Forecast, type ReplicaOutcome, type Scenario } from './index.ts';

const cpus = (count: number): TaskSpec => ({ Resources: { Reservations: { NanoCPUs: count * 1e9 } } });
const withVolume: TaskSpec = {
  ContainerSpec: { Image: 'db:1', Mounts: [{ Type: 'volume', Source: 'data', Target: '/data' }] },
};

const forecastOf = (world: World) => runToCompletion(Forecast.of(world.view, world.clock.now(), new SeededRandom(7)));
const predict = (world: World, scenario: Scenario) => runToCompletion(forecastOf(world).predict(scenario));

function change({ ID }: Service, edit: (spec: ServiceSpec) => ServiceSpec): NonNullable<Scenario['writes']>[number] {
  return (view) => {
    const service = view.get('service', ID) as Service;
    const update = { spec: edit(service.Spec), credentials: undefined };
    return { preconditions: [], changes: [updateSpec(view, service, update, service.UpdatedAt)] };
  };
}

/** Runs the services on a large node, and then adds a node with two CPUs. */
function twoNodes(specs: readonly ServiceSpec[]) {
  const world = new World();
  const first = world.addNode({ cpus: 8 }).ID;
  const services = specs.map((spec) => world.createService(spec));
  world.run(5);
  world.addNode({ cpus: 2 });
  world.run(5);
  return { world, first, services };
}

describe('a drain', () => {
  const oneCpu = { TaskTemplate: cpus(1) };
  const together = (name: string) => ({ Name: name, Labels: { 'ruche.placement.with': 'a,b' }, ...oneCpu });

  test.each<[string, ServiceSpec[], string[]]>([
    ['the reservations of one service', [web(3, oneCpu)], ['moves', 'moves', 'pending']],
    ['several services', [web(2, oneCpu), web(1, { ...oneCpu, Name: 'api' })], ['moves', 'moves', 'pending']],
    [
      'the tasks of the other node',
      [web(2, oneCpu), globalWeb({ ...oneCpu, Name: 'b' })],
      ['moves', 'pending', 'stops'],
    ],
    ['the restart condition', [web(1, { TaskTemplate: { RestartPolicy: { Condition: 'none' } } })], ['stops']],
    ['a group', [web(2, together('a')), web(1, together('b'))], ['pending', 'pending', 'pending']],
  ])('accounts for %s', (_name, specs, expected) => {
    const { world, first } = twoNodes(specs);
    const { services } = predict(world, { drain: [first] });
    expect(services.flatMap(({ replicas }) => replicas.map(({ kind }) => kind)).sort()).toEqual(expected);
  });
});

test.each([
  ['prefer', 'moves'],
  ['require', 'pending'],
])('reports the data of a lost node with the volume affinity %s', (affinity, kind) => {
  const { world, first } = twoNodes([
    web(1, { Labels: { 'ruche.volume.affinity': affinity }, TaskTemplate: withVolume }),
  ]);
  const [outcome] = predict(world, { lose: [first] }).services;
  expect(outcome?.replicas).toMatchObject([{ kind, from: first, lostData: { Hostname: 'host1', Volumes: ['data'] } }]);
});

test('replaces nothing without a quorum', () => {
  const { world, first } = twoNodes([web(1)]);
  world.changeNode(first, (node) => ({ ...node, ManagerStatus: { Reachability: 'reachable', Addr: 'host1:2377' } }));
  const { quorum, services } = predict(world, { lose: [first] });
  expect(quorum).toEqual({ managers: 1, remaining: 0, holds: false });
  expect(services).toMatchObject([{ before: 1, after: 0, replicas: [{ kind: 'stops' }] }]);
});

test('does not count a manager that has no vote yet', () => {
  const world = new World();
  const ids = (['reachable', 'reachable', 'reachable', 'unknown'] as const).map((Reachability) => {
    const { ID } = world.addNode({ role: 'manager' });
    world.changeNode(ID, (node) => ({ ...node, ManagerStatus: { Reachability, Addr: 'host:2377' } }));
    return ID;
  });
  expect(predict(world, { lose: ids.slice(0, 1) }).quorum).toEqual({ managers: 3, remaining: 2, holds: true });
});

test('predicts how many new replicas fit, and does not report those that were already pending', () => {
  const { world, services } = twoNodes([
    web(1, { TaskTemplate: cpus(2) }),
    web(1, { Name: 'big', TaskTemplate: cpus(9) }),
  ]);
  const prediction = predict(world, { writes: [change(services[0] as Service, toReplicas(7))] });
  expect(prediction.services).toMatchObject([{ service: { Spec: { Name: 'web' } }, before: 1, after: 5 }]);
  const reasons = prediction.services[0]?.replicas.flatMap(({ reason }) => reason ?? []);
  expect(reasons).toEqual(Array(2).fill('no suitable node (insufficient resources on 2 nodes)'));
});

test('changes neither the real state nor the state of the next prediction', () => {
  const { world, first, services } = twoNodes([web(3, { TaskTemplate: withVolume }), globalWeb({ Name: 'agent' })]);
  const contents = (view: View) => kindNames.map((table) => new Set(view.list(table)));
  const real = contents(world.view);
  const forecast = forecastOf(world);
  const initial = contents(forecast.view);
  const scenario = { lose: [first], writes: services.map((service) => change(service, toImage('web:2'))) };
  const counts = () => runToCompletion(forecast.predict(scenario)).services.map(({ before, after }) => [before, after]);
  const firstResult = counts();
  expect(firstResult.toSorted()).toEqual([
    [2, 1],
    [3, 3],
  ]);
  expect(contents(forecast.view)).toEqual(initial);
  expect(counts().toSorted()).toEqual(firstResult.toSorted());
  expect(contents(world.view)).toEqual(real);
});

test('reads the tasks of a large service in many steps', () => {
  const tasks = Array.from({ length: 2_000 }, (_, index) => ({
    node: `node${1 + (index % 100)}`,
    state: 'running' as const,
  }));
  const state = cluster({ nodes: 100, service: { replicas: tasks.length }, tasks });
  const forecast = runToCompletion(Forecast.of(state, 0, new SeededRandom(7)));
  const lookups = vi.spyOn(forecast.view, 'get');
  let steps = 0;
  for (const _step of forecast.predict({ lose: ['node1' as NodeId] })) {
    steps++;
    expect(lookups.mock.calls.length).toBeLessThan(tasks.length);
    lookups.mockClear();
  }
  expect(steps).toBeGreaterThan(1);
});

function randomCluster(seed: number) {
  const random = new SeededRandom(seed);
  const pick = <T>(items: readonly T[]) => items[random.below(items.length)] as T;
  const world = new World(seed);
  const nodes = Array.from({ length: 3 + random.below(4) }, () =>
    world.addNode({ cpus: pick([2, 4, 4, 8]), labels: { zone: pick(['a', 'b']) } }),
  ).map(({ ID }) => ID);
  const names = ['s0', 's1', 's2', 's3', 's4'];
  const services = names.map((Name) => {
    const placement = pick<TaskSpec>([
      {},
      {},
      withVolume,
      { Placement: { Constraints: ['node.labels.zone==a'] } },
      { Placement: { MaxReplicas: 1 } },
      { RestartPolicy: { Condition: 'none' } },
    ]);
    const TaskTemplate = { ...placement, ...pick([{}, cpus(1), cpus(1), cpus(2)]) };
    const Labels = pick<Record<string, string>>([
      {},
      {},
      { 'ruche.volume.affinity': 'require' },
      { 'ruche.unreachable.timeout': '2m' },
      { 'ruche.drain.order': 'start-first' },
      { 'ruche.placement.with': pick(names) },
      { 'ruche.placement.apart': pick(names) },
    ]);
    const isGlobal = random.below(8) === 0;
    const spec = isGlobal
      ? globalWeb({ Name, TaskTemplate })
      : web(1 + random.below(4), { Name, TaskTemplate, Labels });
    const service = world.createService(spec);
    world.run(1);
    return service;
  });
  world.run(120);
  const victims: NodeId[] = [...new Set([pick(nodes), pick(nodes)])].slice(0, 1 + random.below(2));
  return { world, services, victims, isDrain: random.below(4) === 0 };
}

test('matches the real failure in random clusters', gateOnly, () => {
  const mismatches: string[] = [];
  const clusters = randomCases(200);
  let clustersWithLosses = 0;
  for (let seed = 1; seed <= clusters; seed++) {
    const { world, services, victims, isDrain } = randomCluster(seed);
    const running = ({ ID }: Service) => world.live(ID).filter((task) => isKnownToRun(world.view, task)).length;
    const prediction = predict(world, isDrain ? { drain: victims } : { lose: victims });
    // A task with required data waits on its lost node.
    const isUnplaced = ({ NodeID }: Task) => NodeID === undefined || world.node(NodeID).Status.State === 'down';
    const unplaced = ({ ID }: Service) => world.live(ID).filter(isUnplaced).length;
    const predicted = services.map((service) => {
      const outcome = prediction.services.find((candidate) => candidate.service.ID === service.ID);
      const replicas = outcome?.replicas ?? [];
      const added = replicas.filter(({ kind }) => kind === 'pending').length;
      // A task of a global service has its node from the start.
      const wasUnplaced = ({ kind, from }: ReplicaOutcome) =>
        kind !== 'pending' && from === undefined && isReplicated(service);
      const resolved = replicas.filter(wasUnplaced).length;
      return `${outcome?.after ?? running(service)} running, ${unplaced(service) + added - resolved} unplaced`;
    });
    if (prediction.services.some(({ replicas }) => replicas.some(({ kind }) => kind === 'pending')))
      clustersWithLosses++;
    for (const id of victims)
      if (isDrain) world.setAvailability(id, 'drain');
      else world.loseNode(id);
    world.run(1_200);
    const actual = services.map((service) => `${running(service)} running, ${unplaced(service)} unplaced`);
    if (actual.join() !== predicted.join()) mismatches.push(`seed ${seed}: predicted ${predicted}, got ${actual}`);
  }
  expect(mismatches).toEqual([]);
  expect(clustersWithLosses).toBeGreaterThan(clusters / 4);
});

test('predicts the removal of the only service with an affinity rule', () => {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(web(0, { Labels: { 'ruche.placement.with': 'db' } }));
  const removal = () => ({ preconditions: [], changes: [{ kind: 'remove', table: 'service', id: ID }] }) as const;
  let remaining: number | undefined;
  predict(world, { writes: [removal], inspect: (view) => (remaining = view.count('service')) });
  expect(remaining).toBe(0);
});
