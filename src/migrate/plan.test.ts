import { expect, test } from 'vitest';
import type { ServiceSpec, Task } from '../model/index.ts';
import { type SourceNode, type SourceService, slotsOf } from './inventory.ts';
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

function plan(spec: ServiceSpec, nodes: SourceNode[], options: Partial<ImportOptions> = {}) {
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
    },
    { nodes, networks: new Map(), secrets: new Map(), configs: new Map(), services: new Map() },
    { renames: new Map(), skip: [], runsJobs: false, hasCopiedVolumes: false, ...options },
  );
}

test('places each slot with its data, and rewrites the constraints that name nodes', () => {
  const options = { renames: new Map([['b', 'c']]), hasCopiedVolumes: true };
  expect(
    plan(db('data', ['node.id != old1', 'node.hostname==b', 'node.labels.x==b']), [a, node('new3', 'c', '')], options),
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
