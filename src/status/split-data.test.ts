import { expect, test } from 'vitest';
import { StackWorld, service } from '../../test/support/control/stack-world.ts';
import { describeSplitRisk } from '../contract/index.ts';
import { Permissions, type ServiceSpec, unsharedData } from '../model/index.ts';
import { splitDataWarnings } from './split-data.ts';
import { summarizeService } from './summaries.ts';

const mounting = (Source: string) => ({ Mounts: [{ Type: 'volume', Source, Target: '/uploads' } as const] });

test('reports a split from the scaling that causes it, and then the copy that is left', () => {
  const world = new StackWorld();
  world.deploy([
    service('web', 'web:1', { Labels: { 'ruche.volume.affinity': 'require' }, container: mounting('uploads') }),
  ]);
  const promptsFor = (count: number) =>
    describeSplitRisk(summarizeService(world.view, world.named('web')), count) !== undefined;
  const scale = (Replicas: number) => {
    world.updateService(world.named('web').ID, (spec) => ({ ...spec, Mode: { Replicated: { Replicas } } }));
    world.run(30);
    return splitDataWarnings(world.view, undefined);
  };
  expect(scale(0)).toEqual([]);
  expect([0, 1, 2].filter(promptsFor)).toEqual([2]);
  expect(scale(2)).toEqual([{ Key: expect.any(String), Stack: 'shop', Message: expect.stringContaining('is split') }]);
  expect([1, 2, 3].filter(promptsFor)).toEqual([3]);
  expect(splitDataWarnings(world.view, new Permissions([{ Role: 'viewer', Stack: 'blog' }]))).toEqual([]);
  expect(scale(1)).toEqual([
    {
      Stack: 'shop',
      Message: expect.stringContaining('former replicas'),
      Remedies: [{ Kind: 'remove-copy', Volumes: ['uploads'], Node: expect.any(String) }],
    },
  ]);
});

const onePerNode = { TaskTemplate: { Placement: { MaxReplicas: 1 } } };

test.each<[string, boolean, ServiceSpec]>([
  ['no labels', true, {}],
  ['a published port and one replica per node', true, { ...onePerNode, EndpointSpec: { Ports: [{ TargetPort: 80 }] } }],
  ['one declared node', true, { Labels: { 'ruche.volume.nodes': 'a' } }],
  ['replicas in one zone', true, { Labels: { 'ruche.placement.with': 'web@zone' } }],
  ['replicas on one node', false, { Labels: { 'ruche.placement.with': 'web' } }],
  ['a fixed node', false, { TaskTemplate: { Placement: { Constraints: ['node.hostname == a'] } } }],
  ['one replica per node', false, onePerNode],
  ['several declared nodes', false, { Labels: { 'ruche.volume.nodes': 'a,b' } }],
  ['replicating members', false, { Labels: { 'ruche.volume.rebuild': 'true' } }],
  ['a cache', false, { Labels: { 'ruche.volume.affinity': 'prefer' } }],
  ['a volume for each slot', false, { TaskTemplate: { ContainerSpec: mounting('data-{{.Task.Slot}}') } }],
])('a service with %s can split its data by mistake: %s', (_case, canSplit, spec) => {
  const TaskTemplate = { ContainerSpec: mounting('uploads'), ...spec.TaskTemplate };
  expect(unsharedData({ ...spec, Name: 'web', TaskTemplate })).toEqual(canSplit ? ['uploads'] : []);
});
