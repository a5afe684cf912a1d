// Previews give way to other stacks. The control loops do not check a preview's rights, so these tests can store the specs of version 0.5.
import { expect, test } from 'vitest';
import { StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import { msToNanos, type NodeId, type ServiceSpec, STACK_LABEL, stackId } from '../../../model/index.ts';
import { routeHolder } from '../../network/ingress/index.ts';
import { allowedStopMs } from '../../replicas/tasks/index.ts';
import { runToCompletion } from '../../runtime/steps.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { acceptStackRequest, isRemoved, planDeployment, unrestrictedCaller } from '../deployment/index.ts';
import { previewDiskBudgets, previewEviction } from './eviction.ts';

const PREVIEW = 'staging--preview-a';

const contextOf = (world: StackWorld) => ({ now: world.clock.now(), random: world.random });
const route = (host: string, path = '/') => ({
  Labels: { 'ruche.http.host': host, 'ruche.http.path': path, 'ruche.http.port': '80', 'ruche.http.tls': 'off' },
});

function submit(world: StackWorld, stack: string, specs: Record<string, ServiceSpec>): void {
  const Services = Object.entries(specs).map(([key, { Labels, TaskTemplate }]) => ({
    Spec: {
      Name: `${stack}_${key}`,
      Labels: { ...Labels, [STACK_LABEL]: stack },
      TaskTemplate: { ...TaskTemplate, ContainerSpec: { Image: 'web:1', ...TaskTemplate?.ContainerSpec } },
    },
  }));
  const sent = { Services };
  const request = { kind: 'deploy', accepted: runToCompletion(acceptStackRequest(stack, sent)), sent } as const;
  const { submission } = planDeployment(world.view, request, { ...contextOf(world), caller: unrestrictedCaller() });
  world.apply([submission.transaction ?? expect.unreachable('no transaction')]);
}

function deploy(world: StackWorld, stack: string, specs: Record<string, ServiceSpec>): void {
  submit(world, stack, specs);
  world.run(30);
}

/** Returns a cluster with a preview of the stack `staging`. The stack `shop` is production. */
function withPreview(specs: Record<string, ServiceSpec>): StackWorld {
  const world = new StackWorld();
  world.createNetwork({ Name: 'ingress', Ingress: true });
  deploy(world, 'staging', { web: {} });
  const staging = world.view.get('stack', stackId('staging')) ?? expect.unreachable('no stack');
  world.apply([putIfUnchanged('stack', { ...staging, Previews: { Enabled: true, Limit: 2, TTLSeconds: 9_999 } })]);
  deploy(world, PREVIEW, specs);
  return world;
}

const previewServices = ({ view }: StackWorld) => [...view.find('service', 'stack', PREVIEW)];
const previewKeys = (world: StackWorld) => previewServices(world).map(({ Spec }) => Spec.Name?.split('_')[1]);
const previewTasks = (world: StackWorld) => previewServices(world).flatMap(({ ID }) => world.tasks(ID));
const holderOf = ({ view }: StackWorld, Path: string) =>
  routeHolder(view, { Host: 'a.shop.test', Path })?.service.Spec.Name;

test.each(['a.shop.test', '*.shop.test'])('production takes %s from all services of a preview', (host) => {
  const world = withPreview({ web: route('a.shop.test'), login: route('a.shop.test', '/login'), db: {} });
  const { warnings } = world.start([
    service('web', 'web:1', route(host)),
    service('api', 'web:1', route(host, '/api')),
  ]);
  expect(JSON.stringify(warnings)).toContain('previews yield to other stacks');
  expect(world.finish().State).toBe('succeeded');
  expect(previewKeys(world)).toEqual(['db']);
  expect(['/', '/login', '/api'].map((path) => holderOf(world, path))).toEqual(['shop_web', 'shop_web', 'shop_api']);
  expect(() => deploy(world, PREVIEW, { web: route('a.shop.test') })).toThrow('a.shop.test');
});

test('a preview stays below a new wildcard of its own stack', () => {
  const world = withPreview({ web: route('a.shop.test') });
  deploy(world, 'staging', { web: route('*.shop.test') });
  expect(holderOf(world, '/')).toBe(`${PREVIEW}_web`);
});

test('the reservations of a preview from version 0.5 keep no task from being placed', () => {
  const [node] = new StackWorld().view.list('node');
  const MemoryBytes = node?.Description?.Resources?.MemoryBytes ?? expect.unreachable('no memory');
  const wholeNode = { TaskTemplate: { Resources: { Reservations: { MemoryBytes } } } };
  const world = withPreview({ a: wholeNode, b: wholeNode, c: wholeNode });
  expect(world.deploy([service('web', 'web:1', wholeNode)]).State).toBe('succeeded');
  expect(previewTasks(world).map(({ Status }) => Status.State)).toEqual(['running', 'running', 'running']);
});

test('a node can evict only a preview that it runs, and learns the budgets of no other stack', () => {
  const world = withPreview({ web: {} });
  const stacks = ['staging', PREVIEW, 'staging--preview-removed', 'other--preview-a'];
  const expected = [PREVIEW, 'staging--preview-removed'].map((stack) => ({ stack, budgetBytes: 20 * 1024 ** 3 }));
  expect(previewDiskBudgets(world.view, stacks)).toEqual(expected);

  const evict = (stack: string, nodeId: NodeId) => previewEviction(world.view, stack, nodeId, contextOf(world));
  const own = previewTasks(world)[0]?.NodeID ?? expect.unreachable('no task');
  for (const { ID } of world.view.list('node')) {
    expect(evict('staging', ID)).toBeUndefined();
    expect(evict(PREVIEW, ID) !== undefined).toBe(ID === own);
  }
  world.apply([evict(PREVIEW, own) ?? expect.unreachable('no transaction')]);
  expect(isRemoved(world.view.get('stack', stackId(PREVIEW)) ?? expect.unreachable('no stack'))).toBe(true);
  expect(evict(PREVIEW, own)).toBeUndefined();
});

test('a deployment that an eviction aborts names the disk limit', () => {
  const world = withPreview({ web: {} });
  const nodeId = previewTasks(world)[0]?.NodeID ?? expect.unreachable('no task');
  submit(world, PREVIEW, { web: {}, db: {} });
  world.apply([previewEviction(world.view, PREVIEW, nodeId, contextOf(world)) ?? expect.unreachable('no transaction')]);
  expect(world.view.get('stack', stackId(PREVIEW))?.History.at(-2)?.Failure?.Message).toContain('(disk limit on ');
});

test('nothing waits long for a task of a preview from version 0.5 to stop', () => {
  const Labels = { 'ruche.hook.pre-stop': '[{"Cmd":["sleep","3600"]}]' };
  const world = withPreview({
    web: { TaskTemplate: { ContainerSpec: { Labels, StopGracePeriod: msToNanos(3_600_000) } } },
  });
  expect(previewTasks(world).map((task) => allowedStopMs(world.view, task))).toEqual([10_000]);
});
