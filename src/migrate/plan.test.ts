import { expect, test } from 'vitest';
import type { ServiceSpec, Task } from '../model/index.ts';
import { checkInventory } from './check.ts';
import { hasFinished, type Inventory, type SourceNode, type SourceService, slotsOf } from './inventory.ts';
import { type ImportOptions, planImport } from './plan.ts';

const node = (ID: string, Hostname: string, Addr: string, EngineVersion = '26.1.5') =>
  ({
    ID,
    Spec: {},
    Status: { State: 'ready', Addr },
    Description: { Hostname, Engine: { EngineVersion } },
  }) as SourceNode;
const db = (Source = 'data', Constraints: string[] = []): ServiceSpec => ({
  Name: 'db',
  Mode: { Replicated: { Replicas: 2 } },
  TaskTemplate: {
    Placement: { Constraints },
    ContainerSpec: { Image: 'db', Mounts: [{ Type: 'volume', Source, Target: '/data' }] },
  },
});
const slots: SourceService['slots'] = [
  { slot: 1, nodeId: 'old2' },
  { slot: 3, nodeId: 'old1' },
];
const [a, b] = [node('new1', 'a', '192.0.2.1'), node('new2', 'b', '192.0.2.2')];

function plan(
  spec: ServiceSpec,
  nodes: SourceNode[],
  options: Partial<ImportOptions> = {},
  source: Partial<Inventory> = {},
) {
  const old = [node('old1', 'a', '192.0.2.1'), node('old2', 'b', '192.0.2.2')];
  return planImport(
    {
      clusterId: '',
      settings: [],
      nodes: old,
      networks: [],
      configs: [],
      secrets: [],
      services: [{ spec, slots, isUpdating: false }],
      ...source,
    },
    { nodes, networks: new Map(), secrets: new Map(), configs: new Map(), services: new Map() },
    { renames: new Map(), skip: [], runsJobs: false, hasCopiedVolumes: false, ...options },
  );
}

test('places each slot with its data, and rewrites the constraints that name nodes', () => {
  const options = { renames: new Map([['b', 'c']]), hasCopiedVolumes: true };
  expect(
    plan(db('data', ['node.id != old1', 'node.hostname==B', 'node.labels.x==b']), [a, node('new3', 'c', '')], options),
  ).toMatchObject({
    problems: [],
    services: [
      {
        ...db('data', ['node.id != new1', 'node.hostname==c', 'node.labels.x==b']),
        Labels: { 'ruche.volume.nodes': 'c,a' },
      },
    ],
  });
});

test.each([
  ['a node is missing', db(), [a], '--node b=NEW'],
  ['a node is another machine', db(), [a, node('new2', 'b', '192.0.2.9')], '--volumes-copied'],
  ['a node has the embedded engine', db(), [a, node('new2', 'b', '192.0.2.2', '28.3.0+ruche.1')], '--volumes-copied'],
  ['a volume name has a slot that changes', db('data{{.Task.Slot}}'), [a, b], 'would not find volume'],
  [
    'a path has a slot that changes',
    {
      ...db(),
      TaskTemplate: {
        ContainerSpec: {
          Image: 'db',
          Mounts: [{ Type: 'bind' as const, Source: '/nfs/{{.Task.Slot}}', Target: '/data' }],
        },
      },
    },
    [a, b],
    'would not find path',
  ],
  ['the spec is invalid', db('data', ['nonsense']), [a, b], 'Ruche rejects it'],
])('refuses a service if %s', (_, spec, nodes, message) => {
  expect(plan(spec, nodes).problems).toEqual([expect.stringContaining(message)]);
  expect(plan(spec, nodes, { skip: ['db'] })).toMatchObject({ problems: [], services: [] });
});

test('finds the data of a slot whose replacement has not started, and ignores slots that were scaled away', () => {
  const task = (Slot: number, NodeID: string, State: string, DesiredState: string, second: number) =>
    ({
      Slot,
      NodeID,
      DesiredState,
      CreatedAt: `2026-01-01T00:00:0${second}Z`,
      Status: { State, ...(State !== 'preparing' && { ContainerStatus: { ContainerID: 'c' } }) },
    }) as Task;
  const tasks = [
    task(1, 'old1', 'failed', 'shutdown', 1),
    task(1, 'old2', 'running', 'running', 2),
    task(2, 'old1', 'shutdown', 'shutdown', 1),
    task(3, 'old1', 'failed', 'shutdown', 1),
    task(3, 'old2', 'preparing', 'ready', 2),
  ];
  expect(slotsOf(db(), tasks)).toEqual(slots);
});

test('refuses a mapping of nodes that would merge or rename volumes', () => {
  const to = (name: string) => ({ renames: new Map([['b', name]]), hasCopiedVolumes: true });
  expect(plan(db(), [a], to('a')).problems).toEqual([expect.stringContaining('a cannot replace both')]);
  expect(plan(db('{{.Node.Hostname}}'), [a, node('new3', 'c', '')], to('c')).problems).toEqual([
    expect.stringContaining('named after the host b'),
  ]);
  const nodes = [node('old1', 'a', '192.0.2.1'), node('old2', 'a', '192.0.2.2')];
  expect(plan(db(), [a], { hasCopiedVolumes: true }, { nodes }).problems).toEqual([
    expect.stringContaining('not unique'),
  ]);
});

test('warns about data and constraints without a known node', () => {
  const services = [{ spec: db('data', ['node.id==gone']), slots: [], isUpdating: false }];
  expect(plan(db(), [a, b], {}, { services }).warnings).toEqual([
    expect.stringContaining('empty volume'),
    expect.stringContaining('node.id==gone'),
  ]);
  expect(plan(db('data', ['node.id==old1']), [a, b]).warnings).toEqual([]);
});

test.each([
  ['none', 'complete', 0],
  ['none', 'failed', 0],
  ['on-failure', 'complete', 0],
  ['none', 'running', 1],
  ['on-failure', 'failed', 1],
  ['any', 'complete', 1],
] as const)(
  'with the restart condition %s and a %s task, imports %i services without --run-jobs',
  (Condition, State, count) => {
    const spec = { ...db(), TaskTemplate: { ...db().TaskTemplate, RestartPolicy: { Condition } } };
    const services = [
      { spec, slots, isUpdating: false, hasFinished: hasFinished(spec, [{ Status: { State } } as Task]) },
    ];
    expect(plan(spec, [a, b], {}, { services }).services).toHaveLength(count);
    expect(plan(spec, [a, b], { runsJobs: true }, { services }).services).toHaveLength(1);
  },
);

test('lists the volumes that each node must have, and warns about missing managers', () => {
  const manager = { ...node('old1', 'a', '192.0.2.1'), ManagerStatus: { Addr: '192.0.2.1:2377' } } as SourceNode;
  const { volumes, warnings } = plan(
    db('{{.Service.Name}}-{{.Node.Hostname}}'),
    [a, b],
    {},
    { nodes: [manager, node('old2', 'b', '192.0.2.2')] },
  );
  expect(volumes.map(({ name, node: { ID } }) => `${name} on ${ID}`)).toEqual(['db-b on new2', 'db-a on new1']);
  expect(warnings).toEqual([expect.stringContaining('had 1 managers, but this cluster has 0')]);
});

test.each([
  [1, true],
  [2, false],
])('the check of a service with %i replicas says that it will wait for its volume: %s', (Replicas, waits) => {
  const services = [{ spec: { ...db(), Mode: { Replicated: { Replicas } } }, slots, isUpdating: false }];
  const inventory = { clusterId: '', settings: [], nodes: [], networks: [], configs: [], secrets: [], services };
  expect(JSON.stringify(checkInventory(inventory)).includes('ruche.volume.affinity=prefer')).toBe(waits);
});
