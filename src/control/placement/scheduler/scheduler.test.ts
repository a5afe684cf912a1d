import { expect, test } from 'vitest';
import { globalWeb, toReplicas, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { ENCRYPTION_LABEL, type Node, type NodeId, type ServiceSpec, type Task } from '../../../model/index.ts';
import { explainNode } from './explain.ts';

const MIB = 2 ** 20;
const reserving = (nanoCpus: number, mib = 0): Partial<ServiceSpec> => ({
  TaskTemplate: { Resources: { Reservations: { NanoCPUs: nanoCpus, MemoryBytes: mib * MIB } } },
});
const placed = (...Constraints: string[]): Partial<ServiceSpec> => ({ TaskTemplate: { Placement: { Constraints } } });
const errors = (tasks: readonly Task[]) => [...new Set(tasks.map(({ Status }) => Status.Err))];

function counts(tasks: readonly Task[], ...ids: readonly NodeId[]): number[] {
  return ids.map((id) => tasks.filter(({ NodeID }) => NodeID === id).length);
}

test("spreads tasks by the service's task count, then by the total task count", () => {
  const world = new World();
  const [a, b, c] = world.addNodes(3).map(({ ID }) => ID) as [NodeId, NodeId, NodeId];
  const first = world.createService(web(1));
  world.run(5);
  const second = world.createService(web(2, { Name: 'api' }));
  world.run(5);
  const busy = world.tasks(first.ID)[0]?.NodeID;
  expect(world.tasks(second.ID).map(({ NodeID }) => NodeID)).not.toContain(busy);
  const third = world.createService(web(6, { Name: 'db' }));
  world.run(5);
  expect(counts(world.tasks(third.ID), a, b, c)).toEqual([2, 2, 2]);
});

test("never exceeds a node's resources, and gives freed resources to pending tasks", () => {
  const world = new World();
  world.addNode({ cpus: 2 });
  const { ID } = world.createService(web(3, reserving(1e9)));
  world.run(5);
  expect(world.running(ID)).toHaveLength(2);
  expect(errors(world.tasks(ID))).toContain('no suitable node (insufficient resources on 1 node)');
  world.updateService(ID, toReplicas(2));
  world.run(5);
  const other = world.createService(web(1, { ...reserving(1e9), Name: 'api' }));
  world.run(5);
  expect(world.running(other.ID)).toHaveLength(0);
  world.removeService(ID);
  world.run(5);
  expect(world.running(other.ID)).toHaveLength(1);
  expect(world.tasks(other.ID)[0]?.Status.Err).toBeUndefined();
});

test('a stop-first update on a full node waits for the old tasks to stop', () => {
  const world = new World();
  world.addNode({ cpus: 2 });
  const { ID } = world.createService(web(2, reserving(1e9)));
  world.run(5);
  world.updateService(ID, (spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: 1 } }));
  world.run(30);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
  expect(world.running(ID)).toHaveLength(2);
});

test('lists each reason, starting with the one that affects the most nodes', () => {
  const world = new World();
  world.addNodes(2, { labels: { disk: 'hdd' } });
  const [paused] = world.addNodes(1, { labels: { disk: 'ssd' } });
  world.setAvailability(paused?.ID ?? ('' as NodeId), 'pause');
  const { ID } = world.createService(web(1, placed('node.labels.disk==ssd')));
  world.run(1);
  expect(errors(world.tasks(ID))).toEqual([
    'no suitable node (scheduling constraints not satisfied on 2 nodes; 1 node not available for new tasks)',
  ]);
  expect(world.tasks(ID)[0]?.Status).toMatchObject({ State: 'pending', Message: 'pending task scheduling' });
  world.setAvailability(paused?.ID ?? ('' as NodeId), 'active');
  world.run(5);
  expect(world.running(ID)).toHaveLength(1);
});

test('gives no details if the cluster has no nodes', () => {
  const world = new World();
  const { ID } = world.createService(web(1));
  world.settle();
  expect(errors(world.tasks(ID))).toEqual(['no suitable node']);
  world.addNode();
  world.run(5);
  expect(world.running(ID)).toHaveLength(1);
});

test('suggests the nearest valid key for an unknown constraint key', () => {
  const world = new World();
  world.addNode();
  const { ID } = world.createService(web(1, placed('node.lables.disk==ssd')));
  world.settle();
  expect(world.tasks(ID)[0]?.Status).toMatchObject({
    Message: 'pending task scheduling',
    Err: "no suitable node (scheduling constraints not satisfied on 1 node; constraint key 'node.lables.disk' is unknown, did you mean 'node.labels.disk'?)",
  });
});

test('reports an unsupported platform and a missing plugin', () => {
  const world = new World();
  const node = world.addNode();
  const { ID } = world.createService(
    web(1, { TaskTemplate: { Placement: { Platforms: [{ Architecture: 'arm64', OS: 'linux' }] } } }),
  );
  world.settle();
  expect(errors(world.tasks(ID))).toEqual([
    expect.stringMatching(
      /^no suitable node \(unsupported platform on 1 node\): the image supports only \S+; use one that is built for \w+$/,
    ),
  ]);
  world.changeNode(node.ID, (before) => ({
    ...before,
    Description: { ...before.Description, Engine: { Plugins: [{ Type: 'Log', Name: 'json-file' }] } },
  }));
  const other = world.createService(web(1, { Name: 'api', TaskTemplate: { LogDriver: { Name: 'gelf' } } }));
  world.settle();
  expect(errors(world.tasks(other.ID))).toEqual([
    expect.stringMatching(
      /^no suitable node \(missing plugin on 1 node\): install \w+ driver \S+ on \w+, or use another driver$/,
    ),
  ]);
});

test("requires the node to list a network's driver as a plugin", () => {
  const world = new World();
  const [plain, capable] = world.addNodes(2) as [Node, Node];
  const listing = (...names: readonly string[]) => {
    const Plugins = names.map((Name) => ({ Type: 'Network', Name }));
    return (node: Node): Node => ({ ...node, Description: { ...node.Description, Engine: { Plugins } } });
  };
  world.changeNode(plain.ID, listing('overlay'));
  world.changeNode(capable.ID, listing('overlay', 'weave:latest'));
  const network = world.createNetwork({ Name: 'net', Driver: 'weave' });
  const { ID } = world.createService(web(2, { TaskTemplate: { Networks: [{ Target: network.ID }] } }));
  world.settle();
  const spec = { serviceId: ID, specVersion: world.service(ID).Internal.SpecVersion };
  const reasons = (node: Node) => explainNode(world.view, world.node(node.ID), spec, world.clock.now())?.reasons;
  expect(reasons(plain)).toEqual([{ filter: 'plugin', text: 'the node does not have network driver weave' }]);
  expect(reasons(capable)).toEqual([]);
  for (const { NodeID } of world.tasks(ID)) expect(NodeID).toBe(capable.ID);
});

test('schedules tasks of an encrypted network only on nodes that support encryption', () => {
  const world = new World();
  const [plain, capable] = world.addNodes(2) as [Node, Node];
  const network = world.createNetwork({ Name: 'net', Driver: 'overlay', Options: { encrypted: '' } });
  const { ID } = world.createService(web(2, { TaskTemplate: { Networks: [{ Target: network.ID }] } }));
  world.settle();
  expect(errors(world.tasks(ID))).toEqual([
    expect.stringMatching(
      /^no suitable node \(WireGuard unavailable for the encrypted network on 2 nodes\): run "ruche doctor" on \w+, \w+$/,
    ),
  ]);
  world.changeNode(capable.ID, (node) => ({
    ...node,
    Description: { ...node.Description, Internal: { TunnelKeys: [] } },
  }));
  world.settle();
  for (const { NodeID } of world.tasks(ID)) expect(NodeID).toBe(capable.ID);
  const spec = { serviceId: ID, specVersion: world.service(ID).Internal.SpecVersion };
  const reasons = explainNode(world.view, world.node(plain.ID), spec, world.clock.now())?.reasons;
  expect(reasons?.map(({ filter }) => filter)).toEqual(['encryption']);
});

test("follows the cluster's encryption for services that it has scheduled before", () => {
  const world = new World();
  world.addNodes(1);
  const network = world.createNetwork({ Name: 'net', Driver: 'overlay' });
  const TaskTemplate = { Networks: [{ Target: network.ID }] };
  const { ID } = world.createService(web(1, { TaskTemplate }));
  const global = world.createService(globalWeb({ Name: 'everywhere', TaskTemplate }));
  const pending = () =>
    [...world.tasks(ID), ...world.tasks(global.ID)].filter(({ Status }) => Status.State === 'pending');
  world.settle();
  world.changeSettings({ Labels: { [ENCRYPTION_LABEL]: 'true' } });
  world.updateService(ID, toReplicas(2));
  world.addNodes(1);
  world.settle();
  expect(pending()).toHaveLength(2);
  world.changeSettings({ Labels: { [ENCRYPTION_LABEL]: 'false' } });
  world.settle();
  expect(pending()).toEqual([]);
});

test('does not schedule tasks with swarm networks on nodes that do not support them', () => {
  const world = new World();
  const [node] = world.addNodes(1) as [Node];
  world.changeNode(node.ID, (before) => ({
    ...before,
    Description: { ...before.Description, Internal: { OverlayUnsupported: true } },
  }));
  const network = world.createNetwork({ Name: 'net', Driver: 'overlay' });
  const { ID } = world.createService(web(1, { TaskTemplate: { Networks: [{ Target: network.ID }] } }));
  world.createNetwork({ Name: 'ingress', Driver: 'overlay', Ingress: true });
  const published = world.createService(web(1, { Name: 'api', EndpointSpec: { Ports: [{ TargetPort: 80 }] } }));
  world.settle();
  expect(errors(world.tasks(ID))).toEqual([
    expect.stringMatching(
      /^no suitable node \(swarm networks unavailable without root and nft on 1 node\): run "ruche doctor" on \w+$/,
    ),
  ]);
  for (const { NodeID } of world.tasks(published.ID)) expect(NodeID).toBe(node.ID);
});

test('enforces host port conflicts and the maximum replicas per node', () => {
  const world = new World();
  world.addNodes(2);
  const port = { TargetPort: 80, PublishedPort: 8080, PublishMode: 'host' } as const;
  const { ID } = world.createService(web(3, { EndpointSpec: { Ports: [port] } }));
  world.run(5);
  expect(world.running(ID)).toHaveLength(2);
  expect(errors(world.tasks(ID))).toContain('no suitable node (host-mode port already in use on 2 nodes)');
  const other = world.createService(web(3, { Name: 'api', TaskTemplate: { Placement: { MaxReplicas: 1 } } }));
  world.run(5);
  expect(world.running(other.ID)).toHaveLength(2);
  expect(errors(world.tasks(other.ID))).toContain('no suitable node (max replicas per node limit exceed)');
});

test('spreads evenly over label values, regardless of how many nodes have each', () => {
  const world = new World();
  const east = world.addNodes(3, { labels: { zone: 'east' } }).map(({ ID }) => ID);
  const west = world.addNodes(1, { labels: { zone: 'west' } }).map(({ ID }) => ID);
  const Preferences = [{ Spread: { SpreadDescriptor: 'node.labels.zone' } }];
  const { ID } = world.createService(web(6, { TaskTemplate: { Placement: { Preferences } } }));
  world.run(5);
  expect(counts(world.running(ID), ...east)).toEqual([1, 1, 1]);
  expect(counts(world.running(ID), ...west)).toEqual([3]);
});

test('uses the other label values when the nodes of one are full', () => {
  const world = new World();
  world.addNodes(1, { labels: { zone: 'east' }, cpus: 1 });
  world.addNodes(1, { labels: { zone: 'west' }, cpus: 4 });
  const Preferences = [{ Spread: { SpreadDescriptor: 'node.labels.zone' } }];
  const { ID } = world.createService(
    web(5, { TaskTemplate: { Placement: { Preferences }, Resources: { Reservations: { NanoCPUs: 1e9 } } } }),
  );
  world.run(5);
  expect(world.running(ID)).toHaveLength(5);
});

test('avoids a node on which the spec failed five times', () => {
  const world = new World();
  const [bad, good] = world.addNodes(2).map(({ ID }) => ID) as [NodeId, NodeId];
  const filler = world.createService(web(2, { Name: 'filler', ...placed(`node.id==${good}`) }));
  world.run(5);
  const { ID } = world.createService(web(1, { TaskTemplate: { RestartPolicy: { Delay: 0 } } }));
  for (let attempt = 0; attempt < 5; attempt++) {
    world.run(2);
    const [task] = world.running(ID);
    expect(task?.NodeID).toBe(bad);
    if (task !== undefined) world.agents.exit(task, 1);
  }
  world.run(2);
  expect(world.running(filler.ID)).toHaveLength(2);
  expect(world.running(ID)[0]?.NodeID).toBe(good);
});

test('omits the "no suitable node" prefix for a preassigned task', () => {
  const world = new World();
  world.addNode({ cpus: 1 });
  const { ID } = world.createService(globalWeb(reserving(2e9)));
  world.settle();
  expect(world.tasks(ID)[0]?.Status.Err).toBe('insufficient resources on 1 node');
});

test('assigns named generic resources by name and reuses them after release', () => {
  const world = new World();
  const node = world.addNode();
  world.changeNode(node.ID, (before) => ({
    ...before,
    Description: {
      ...before.Description,
      Resources: {
        ...before.Description?.Resources,
        GenericResources: ['gpu1', 'gpu2'].map((Value) => ({ NamedResourceSpec: { Kind: 'gpu', Value } })),
      },
    },
  }));
  const GenericResources = [{ DiscreteResourceSpec: { Kind: 'gpu', Value: 1 } }];
  const spec = { TaskTemplate: { Resources: { Reservations: { GenericResources } } } };
  const { ID } = world.createService(web(3, spec));
  world.run(5);
  const names = world.running(ID).map((task) => task.GenericResources?.[0]?.NamedResourceSpec?.Value);
  expect(names.sort()).toEqual(['gpu1', 'gpu2']);
  const [first] = world.running(ID);
  if (first !== undefined) world.agents.exit(first, 1);
  world.run(10);
  expect(world.running(ID)).toHaveLength(2);
});

test("does not reschedule when only a node's session changes", () => {
  const world = new World();
  const node = world.addNode();
  world.createService(web(2, placed('node.role==manager')));
  world.settle();
  world.entries = 0;
  world.changeNode(node.ID, (before) => ({ ...before, Internal: { ...before.Internal, SessionID: 'newer' } }));
  world.settle();
  expect(world.entries).toBe(0);
});

test('a large service does not starve a small one that is created later', () => {
  const world = new World();
  world.addNodes(2, { cpus: 1e6 });
  const large = world.createService(web(5_000));
  world.reconcile();
  const small = world.createService(web(1, { Name: 'small' }));
  world.reconcile();
  world.reconcile();
  expect(world.tasks(small.ID).map(({ NodeID }) => NodeID !== undefined)).toEqual([true]);
  expect(world.tasks(large.ID).filter(({ NodeID }) => NodeID !== undefined).length).toBeLessThan(2_000);
});

test('gives freed capacity to blocked services in round-robin order', () => {
  const world = new World();
  world.addNode({ cpus: 3 });
  const filler = world.createService(web(3, { ...reserving(1e9), Name: 'filler' }));
  world.run(5);
  const large = world.createService(web(5, { ...reserving(1e9), Name: 'large' }));
  world.run(1);
  const small = world.createService(web(1, { ...reserving(1e9), Name: 'small' }));
  world.run(1);
  world.updateService(filler.ID, toReplicas(2));
  world.run(5);
  expect([world.running(large.ID).length, world.running(small.ID).length]).toEqual([1, 0]);
  world.updateService(filler.ID, toReplicas(1));
  world.run(5);
  expect([world.running(large.ID).length, world.running(small.ID).length]).toEqual([1, 1]);
});

/** Runs services with one overlay network each, and returns functions that update all of them and list their slots' nodes. */
function servicesOnNetworks(
  world: World,
  count: number,
  replicas: number,
  overrides: ServiceSpec['TaskTemplate'] = {},
) {
  const ids = Array.from({ length: count }, (_, index) => {
    const Networks = [{ Target: world.createNetwork({ Name: `net${index}` }).ID }];
    const spec = web(replicas, { TaskTemplate: { ...overrides, Networks }, UpdateConfig: { Parallelism: 2 } });
    return world.createService({ ...spec, Name: `web${index}` }).ID;
  });
  world.run(5);
  const running = () => ids.flatMap((id) => world.running(id).toSorted((a, b) => a.Slot - b.Slot));
  const update = () => {
    const before = new Set(running().map(({ ID }) => ID));
    for (const id of ids)
      world.updateService(id, (spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: 1 } }));
    world.run(60);
    expect(running().filter(({ ID }) => !before.has(ID))).toHaveLength(count * replicas);
  };
  return { running, update, nodes: () => running().map(({ NodeID }) => NodeID) };
}

test('an update keeps the tasks of balanced services on their nodes, so that no node joins a network', () => {
  const world = new World();
  world.addNodes(12);
  const { nodes, update } = servicesOnNetworks(world, 6, 4);
  const before = nodes();
  update();
  expect(nodes()).toEqual(before);
});

test.each([
  { services: 1, replicas: 6 },
  { services: 6, replicas: 1 },
])(
  'an update of $services services with $replicas tasks on networks still fills a new node',
  ({ services, replicas }) => {
    const world = new World();
    const old = world.addNodes(2).map(({ ID }) => ID);
    const { running, update } = servicesOnNetworks(world, services, replicas);
    const added = world.addNode().ID;
    update();
    expect(counts(running(), ...old, added)).toEqual([2, 2, 2]);
  },
);

test('an update moves a task on a network away from a node that is no longer eligible', () => {
  const world = new World();
  const [paused, other] = world.addNodes(2).map(({ ID }) => ID) as [NodeId, NodeId];
  const { nodes, update } = servicesOnNetworks(world, 1, 2);
  world.setAvailability(paused, 'pause');
  update();
  expect(nodes()).toEqual([other, other]);
});

test('an update of tasks on a network restores the spread over label values', () => {
  const world = new World();
  world.addNodes(4, { labels: { zone: 'east' } });
  const Preferences = [{ Spread: { SpreadDescriptor: 'node.labels.zone' } }];
  const { running, update } = servicesOnNetworks(world, 1, 4, { Placement: { Preferences } });
  const west = world.addNode({ labels: { zone: 'west' } }).ID;
  update();
  expect(counts(running(), west)).toEqual([2]);
});
