// @slow

import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import { globalWeb, job, toImage, toImageWith, toReplicas, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { randomCases } from '../../../../test/support/tier.ts';
import {
  acceptServiceSpec,
  type NodeId,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  type TaskSpec,
} from '../../../model/index.ts';
import { MAX_OBJECTS_PER_PASS } from '../../runtime/loop.ts';
import { affinityWarnings } from '../groups/index.ts';
import { explainNode } from '../scheduler/index.ts';
import { affinityViolations } from './index.ts';

type Labels = Readonly<Record<string, string>>;

const together = (value: string): Labels => ({ 'ruche.placement.with': value });
const apart = (value: string): Labels => ({ 'ruche.placement.apart': value });
const requiresData: Labels = { 'ruche.volume.affinity': 'require' };
const cpus = (count: number): TaskSpec => ({ Resources: { Reservations: { NanoCPUs: count * 1e9 } } });
const onHost = (hostname: string): TaskSpec => ({ Placement: { Constraints: [`node.hostname==${hostname}`] } });
const withVolume: TaskSpec = {
  ContainerSpec: { Image: 'db:1', Mounts: [{ Type: 'volume', Source: 'data', Target: '/data' }] },
};
const relabel = (Labels: Labels) => (spec: ServiceSpec) => ({ ...spec, Labels: { ...spec.Labels, ...Labels } });

/** A world whose nodes are in the given zones. An empty zone means a node without the label. */
function cluster(zones: readonly string[], seed = 1) {
  const world = new World(seed);
  for (const zone of zones) world.addNode({ labels: zone === '' ? {} : { zone } });
  const nodeOf = (id: NodeId | undefined) => world.view.get('node', id ?? '');
  return {
    world,
    create: (Name: string, replicas: number, Labels: Labels = {}, TaskTemplate: TaskSpec = {}) =>
      world.createService(web(replicas, { Name, Labels, TaskTemplate })),
    hosts: ({ ID }: Service) =>
      world
        .live(ID)
        .map(({ NodeID, Status }) => (Status.State === 'running' ? nodeOf(NodeID)?.Description?.Hostname : 'pending'))
        .sort(),
    zones: ({ ID }: Service) => world.running(ID).map(({ NodeID }) => nodeOf(NodeID)?.Spec.Labels?.zone),
    error: ({ ID }: Service) => world.live(ID).find(({ Status }) => Status.State === 'pending')?.Status.Err,
    violations: ({ ID }: Service) => affinityViolations(world.view, world.service(ID)),
  };
}

describe('a service that requires another', () => {
  test('runs only beside it, and waits until it has a node', () => {
    const { world, create, hosts, error } = cluster(['', '', '']);
    const cache = create('cache', 0, {}, onHost('host2'));
    const app = create('app', 2, together('cache'));
    world.run(10);
    expect(error(app)).toBe('no suitable node (ruche.placement.with=cache not satisfied on 3 nodes)');
    world.updateService(cache.ID, toReplicas(1));
    world.run(10);
    expect(hosts(app)).toEqual(['host2', 'host2']);
  });

  test('is explained for each node', () => {
    const { world, create } = cluster(['', '']);
    create('cache', 1, {}, onHost('host2'));
    const { ID, Internal } = create('app', 1, together('cache'));
    world.run(10);
    const spec = { serviceId: ID, specVersion: Internal.SpecVersion };
    const reasons = [...world.view.list('node')].map((node) => explainNode(world.view, node, spec, 0)?.reasons);
    const text = 'ruche.placement.with=cache is not satisfied: cache has no task on this node';
    expect(reasons).toEqual([[{ filter: 'affinity', text }], []]);
  });

  test('keeps its tasks while the other service crashes, is updated and is removed', () => {
    const { world, create, hosts } = cluster(['', '', '']);
    const cache = create('cache', 1);
    const app = create('app', 3, together('cache'));
    world.run(10);
    const before = world.running(app.ID).map(({ ID }) => ID);
    world.agents.exit(world.assignedTask(cache.ID), 1);
    world.run(30);
    world.updateService(cache.ID, toImageWith('web:2', { Order: 'start-first' }));
    world.run(30);
    expect(hosts(app)).toContain(hosts(cache)[0]);
    world.removeService(cache.ID);
    world.run(30);
    expect(world.running(app.ID).map(({ ID }) => ID)).toEqual(before);
  });

  test('follows it one task at a time, also under a new leader', () => {
    const { world, create, hosts } = cluster(['', '']);
    const cache = create('cache', 1, {}, onHost('host1'));
    const app = create('app', 3, together('cache'));
    world.run(10);
    world.updateService(cache.ID, (spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, ...onHost('host2') } }));
    world.run(3);
    world.changeLeader();
    for (let step = 0; step < 400; step++) {
      world.run(0.1);
      expect(world.running(app.ID).length).toBeGreaterThanOrEqual(2);
    }
    expect(hosts(app)).toEqual(['host2', 'host2', 'host2']);
  });

  test('uses the whole zone, but no node without the label', () => {
    const { world, create, hosts } = cluster(['a', 'a', 'b', '']);
    create('cache', 1, {}, onHost('host1'));
    const app = create('app', 4, together('cache@node.labels.zone'));
    world.run(10);
    expect(hosts(app)).toEqual(['host1', 'host1', 'host2', 'host2']);
  });

  test('goes elsewhere if the rule is a preference and the node is full', () => {
    const { world, create, hosts } = cluster(['', '']);
    create('cache', 1, {}, onHost('host2'));
    world.run(5);
    const app = create('app', 3, together('cache:prefer'), cpus(2));
    world.run(60);
    expect(hosts(app)).toEqual(['host1', 'host2', 'host2']);
  });
});

describe('a group', () => {
  test('starts only where all of its tasks fit', () => {
    const { world, create, hosts, error } = cluster(['', '']);
    const app = create('app', 2, together('db'), cpus(1));
    const db = create('db', 1, together('app'), cpus(3));
    world.run(10);
    expect(error(app)).toBe(
      'no suitable node (no node can take all tasks that ruche.placement.with of app, db keeps together)',
    );
    world.addNode({ cpus: 5 });
    world.run(10);
    expect([...hosts(app), ...hosts(db)]).toEqual(['host3', 'host3', 'host3']);
  });

  test('respects the constraints and the other rules of every member', () => {
    const { world, create, hosts } = cluster(['', '', '']);
    create('noisy', 1, {}, onHost('host2'));
    create('load', 5, {}, onHost('host3'));
    world.run(5);
    const app = create('app', 1, together('db'));
    const labels = { ...together('app'), ...apart('noisy') };
    const db = create('db', 1, labels, { Placement: { Constraints: ['node.hostname!=host1'] } });
    world.run(10);
    expect([...hosts(app), ...hosts(db)]).toEqual(['host3', 'host3']);
  });

  test.each(['fails', 'is drained'])('moves as one when its node %s', (event) => {
    const { world, create, hosts } = cluster(['', '', '', '']);
    const startFirst = { 'ruche.drain.order': 'start-first' };
    const services = [create('a', 2, { ...together('b'), ...startFirst }), create('b', 1, together('c'))];
    services.push(create('c', 2, together('a')));
    world.run(10);
    const [before] = new Set(services.flatMap(hosts));
    const home = world.view.byName('node', before ?? '')[0]?.ID as NodeId;
    if (event === 'fails') world.loseNode(home);
    else world.setAvailability(home, 'drain');
    world.run(60);
    const after = [...new Set(services.flatMap(hosts))];
    expect(after).toEqual([expect.stringMatching(/^host/)]);
    expect(after).not.toContain(before);
  });

  test('waits for the node that has the data of one member', () => {
    const { world, create, hosts } = cluster(['', '', '']);
    const db = create('db', 1, { ...together('app,db'), ...requiresData }, withVolume);
    world.run(10);
    const app = create('app', 1, together('app,db'));
    world.run(10);
    const home = hosts(db);
    const { NodeID } = world.assignedTask(db.ID);
    world.loseNode(NodeID);
    world.run(600);
    expect([...hosts(app), ...hosts(db)]).toEqual(['pending', ...home]);
    world.setState(NodeID, 'ready');
    world.agents.powerOn(NodeID);
    world.run(30);
    expect([hosts(app), hosts(db)]).toEqual([home, home]);
  });

  test('leaves a lost node together once the members that prefer their data give up', () => {
    const { world, create, hosts } = cluster(['', '', '']);
    const rule = together('a,b,c');
    const stateless = create('a', 1, rule);
    const prefers = { ...rule, 'ruche.volume.affinity': 'prefer' };
    const services = [stateless, create('b', 1, prefers, withVolume), create('c', 1, prefers, withVolume)];
    world.run(10);
    world.loseNode(world.assignedTask(stateless.ID).NodeID);
    world.run(30);
    expect(services.flatMap(hosts)).toEqual(['pending', 'pending', 'pending']);
    world.run(60);
    expect([...new Set(services.flatMap(hosts))]).toEqual([expect.stringMatching(/^host/)]);
  });

  test('starts where a completed job has left its data', () => {
    const { world, create, hosts } = cluster(['', '', '']);
    const Labels = { ...together('app,init'), ...requiresData };
    const init = world.createService(job(1, 1, { Name: 'init', Labels, TaskTemplate: withVolume }));
    world.run(5);
    const task = world.assignedTask(init.ID);
    world.agents.exit(task, 0);
    const home = world.node(task.NodeID).Description?.Hostname ?? '';
    create('load', 5, {}, onHost(home));
    world.run(5);
    const app = create('app', 2, together('app,init'));
    world.run(10);
    expect(hosts(app)).toEqual([home, home]);
  });

  test('gathers at its data when the rule is added to running services', () => {
    const { world, create, hosts } = cluster(['', '', '']);
    const db = create('db', 1, {}, withVolume);
    const app = create('app', 6);
    world.run(10);
    const dbTask = world.assignedTask(db.ID).ID;
    world.updateService(db.ID, relabel(together('app')));
    world.updateService(app.ID, relabel(together('db')));
    world.run(120);
    expect(new Set(hosts(app))).toEqual(new Set(hosts(db)));
    expect(world.assignedTask(db.ID).ID).toBe(dbTask);
  });
});

describe('services that must be apart', () => {
  test('bind each other, whichever has the rule', () => {
    const { world, create, hosts, error } = cluster(['a', 'a', 'b']);
    const first = create('first', 1, apart('second@zone'), onHost('host3'));
    world.run(5);
    const second = create('second', 3);
    world.run(10);
    expect(hosts(second)).not.toContain('host3');
    world.updateService(second.ID, (spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, ...onHost('host3') } }));
    world.run(30);
    expect(error(second)).toContain('ruche.placement.apart=second@zone of first not satisfied on 1 node');
    world.removeService(first.ID);
    world.run(120);
    expect(hosts(second)).toEqual(['host3', 'host3', 'host3']);
  });

  test('start a blocked task when the rule is removed', () => {
    const { world, create, hosts } = cluster(['']);
    const app = create('app', 2, apart('app'));
    world.run(10);
    expect(hosts(app)).toEqual(['host1', 'pending']);
    world.updateService(app.ID, (spec) => ({ ...spec, Labels: {} }));
    world.run(10);
    expect(hosts(app)).toEqual(['host1', 'host1']);
  });

  test('complete a start-first update without a spare zone', () => {
    const { world, create, zones } = cluster(['a', 'a', 'b', 'b']);
    const app = create('app', 2, apart('app@zone'));
    world.run(10);
    world.updateService(app.ID, toImageWith('web:2', { Order: 'start-first', Parallelism: 1 }));
    world.run(300);
    expect(world.service(app.ID).UpdateStatus?.State).toBe('completed');
    expect(zones(app).sort()).toEqual(['a', 'b']);
  });

  test('move only one of two tasks that conflict', () => {
    const { world, create, hosts } = cluster(['']);
    const services = [create('a', 1), create('b', 1)] as const;
    world.run(10);
    world.addNodes(2);
    world.updateService(services[0].ID, relabel(apart('b')));
    world.run(120);
    expect(new Set(services.flatMap(hosts)).size).toBe(2);
    expect(services.flatMap(({ ID }) => world.tasks(ID))).toHaveLength(3);
  });

  test('move the service without data, also if the other one has the rule', () => {
    const { world, create, hosts } = cluster(['']);
    const [db, app] = [create('db', 1, {}, withVolume), create('app', 1)];
    world.run(10);
    world.addNode();
    world.updateService(db.ID, relabel(apart('app')));
    world.run(60);
    expect([hosts(db), hosts(app)]).toEqual([['host1'], ['host2']]);
  });

  test('never leave their data, and report the violation', () => {
    const { world, create, hosts, violations } = cluster(['']);
    const [a, b] = [create('a', 1, {}, withVolume), create('b', 1, {}, withVolume)];
    world.run(10);
    world.addNode();
    world.updateService(a.ID, relabel(apart('b')));
    world.run(30);
    world.updateService(a.ID, (spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: 1 } }));
    world.run(60);
    expect([hosts(a), hosts(b)]).toEqual([['host1'], ['host1']]);
    expect(violations(a)).toMatchObject([{ rule: 'ruche.placement.apart=b', obstacle: 'its local volumes are there' }]);
  });

  test('avoid the nodes of a global service', () => {
    const { world, create, hosts } = cluster(['', '']);
    const app = create('app', 2, apart('agent'));
    world.run(10);
    world.createService(globalWeb({ Name: 'agent', TaskTemplate: onHost('host1') }));
    world.run(60);
    expect(hosts(app)).toEqual(['host2', 'host2']);
  });

  test('spread evenly over the zones if the rule is a preference', () => {
    const { world, create, zones } = cluster(['a', 'a', 'a', 'b']);
    const app = create('app', 4, apart('app@zone:prefer'));
    world.run(10);
    expect(zones(app).sort()).toEqual(['a', 'a', 'b', 'b']);
  });

  test('still follow their spread preferences', () => {
    const { world, create, zones } = cluster(['a', 'a', 'a', 'b', 'c']);
    create('noisy', 1, {}, onHost('host5'));
    world.run(5);
    const Preferences = [{ Spread: { SpreadDescriptor: 'node.labels.zone' } }];
    const app = create('app', 4, apart('noisy'), { Placement: { Preferences } });
    world.run(10);
    expect(zones(app).sort()).toEqual(['a', 'a', 'b', 'b']);
  });
});

describe('names', () => {
  const inStack = (stack: string, labels: Labels = {}) => ({ ...labels, [STACK_LABEL]: stack });

  test('refer to the same stack, with or without its prefix', () => {
    const { world, create, hosts } = cluster(['', '']);
    create('db', 1, {}, onHost('host1'));
    create('shop_db', 1, inStack('shop'), onHost('host2'));
    const short = create('shop_short', 2, inStack('shop', together('db')));
    const full = create('shop_full', 2, inStack('shop', together('SHOP_db')));
    world.run(10);
    expect(new Set([...hosts(short), ...hosts(full)])).toEqual(new Set(['host2']));
  });

  test('cannot displace or reveal a service of another stack', () => {
    const { world, create, hosts } = cluster(['']);
    const intruder = create('other_x', 1, inStack('other', apart('shop_db')));
    const before = affinityWarnings(world.view, intruder.Spec);
    const db = create('shop_db', 1, inStack('shop'));
    world.run(60);
    expect([hosts(intruder), hosts(db)]).toEqual([['host1'], ['host1']]);
    expect(before).toEqual([
      'ruche.placement.apart=shop_db has no effect until there is a service shop_db in the stack other',
    ]);
    expect(affinityWarnings(world.view, intruder.Spec)).toEqual(before);
  });

  test.each(['', 'db,', 'db:maybe', 'db@', 'a b', Array(65).fill('db').join()])('are rejected in %j', (value) => {
    expect(() => acceptServiceSpec(web(1, { Labels: together(value) }))).toThrow(/must be a list of up to 64 services/);
  });

  test('are rejected on a global service', () => {
    expect(() => acceptServiceSpec(globalWeb({ Labels: apart('db') }))).toThrow(/a global service runs on every node/);
  });
});

describe('many services that all name each other', () => {
  const names = Array.from({ length: 64 }, (_, index) => `s${index}`);

  test.each<[string, Labels, TaskSpec, number]>([
    ['a group that fits nowhere', together(names.join()), cpus(1), 0],
    ['a group that fits', together(names.join()), {}, 64],
    ['preferences', apart(names.map((name) => `${name}:prefer`).join()), {}, 64],
  ])('cost each pass a bounded number of reads, with %s', (_name, Labels, TaskTemplate, placed) => {
    const world = new World(1, { isBare: true });
    world.addNodes(5);
    for (const Name of names) world.createService(web(1, { Name, Labels, TaskTemplate }));
    let reads = 0;
    const byName = world.store.byName.bind(world.store);
    world.store.byName = (table, name) => {
      reads++;
      return byName(table, name);
    };
    const tasksOfService = world.store.tasksOfService.bind(world.store);
    world.store.tasksOfService = (id) => {
      reads++;
      return tasksOfService(id);
    };
    for (let hasMore = true; hasMore; reads = 0) {
      hasMore = world.reconcile();
      // The decision that spends the budget still finishes.
      expect(reads).toBeLessThan(2 * MAX_OBJECTS_PER_PASS);
    }
    const tasks = [...world.view.list('task')];
    expect(tasks.filter(({ NodeID }) => NodeID !== undefined)).toHaveLength(placed);
    expect(tasks.filter(({ Status }) => Status.Err?.includes('can take all tasks'))).toHaveLength(64 - placed);
  });
});

describe('random rules under faults', () => {
  const names = ['a', 'b', 'c', 'd'];

  test.each(Array.from({ length: randomCases(40) }, (_, index) => index + 1))('settle, with seed %i', (seed) => {
    const random = new SeededRandom(seed);
    const pick = <T>(items: readonly T[]) => items[random.below(items.length)] as T;
    const randomRule = () =>
      pick([together, together, apart])(pick(names) + pick(['', '', '@zone']) + pick(['', '', ':prefer']));
    const { world, create, violations } = cluster(['a', 'a', 'b', 'b', 'c', ''], seed);
    const nodes = [...world.view.list('node')].map(({ ID }) => ID);
    const services = names.map((name) =>
      create(name, 1 + random.below(3), randomRule(), pick([{}, cpus(1), withVolume])),
    );
    world.shouldDrop = () => random.below(10) === 0;
    for (let step = 0; step < 10; step++) {
      world.run(random.below(20));
      const { ID } = pick(services);
      pick([
        () => world.updateService(ID, relabel(randomRule())),
        () => world.updateService(ID, toReplicas(random.below(4))),
        () => world.updateService(ID, toImage(`web:${step}`)),
        () => world.setAvailability(pick(nodes), pick(['drain', 'active', 'active'])),
        () => world.loseNode(pick(nodes)),
        () => world.changeLeader(),
      ])();
    }
    world.shouldDrop = () => false;
    world.run(900);

    // A new leader decides from the store alone, so any work that it finds was missed by the incremental state.
    const placement = () => services.flatMap(({ ID }) => world.live(ID).map((task) => `${task.ID} ${task.NodeID}`));
    const settled = placement();
    world.changeLeader();
    world.run(300);
    expect(placement()).toEqual(settled);
    for (const service of services) {
      const isComplete = world.live(service.ID).every(({ Status }) => Status.State === 'running');
      if (isComplete) expect(violations(service).filter(({ obstacle }) => obstacle === undefined)).toEqual([]);
    }
  });
});
