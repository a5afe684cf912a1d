import { expect, test } from 'vitest';
import { RouteWorld } from '../../../../../../test/support/control/route-world.ts';
import type { ServiceSpec } from '../../../../../model/index.ts';
import { requestedRevision } from '../proposed-revision.ts';
import { engineNameRefusals } from './engine-names.ts';

interface Sketch {
  readonly on: readonly string[];
  readonly hostname?: string;
  readonly port?: true;
  readonly constraint?: string;
}

/** Returns the refusals for the deployment of one stack while the other services run. The keys are full names. */
function refusals(stack: string, services: Record<string, Sketch>, EngineVersion = '26.1.5'): string[] {
  const world = new RouteWorld();
  for (const Name of ['prod', 'stage', 'proxy']) world.createNetwork({ Name });
  world.createNetwork({ Name: 'lan', Driver: 'bridge', Scope: 'swarm' });
  const ids = new Map([...world.view.list('network')].map(({ ID, Spec }) => [Spec.Name, ID]));
  const specs = Object.entries(services).map(([Name, { on, hostname, port, constraint }]): ServiceSpec => {
    const [namespace = '', key = ''] = Name.split('_');
    const TaskTemplate = {
      ContainerSpec: { Image: 'app:1', ...(hostname && { Hostname: hostname }) },
      Networks: on.map((network) => ({ Target: ids.get(network) ?? '', Aliases: [key] })),
      Placement: { Constraints: constraint ? [constraint] : [] },
    };
    const EndpointSpec = { Ports: port ? [{ TargetPort: 80 }] : [] };
    return { Name, Labels: { 'com.docker.stack.namespace': namespace }, TaskTemplate, EndpointSpec };
  });
  const isOwn = ({ Name }: ServiceSpec) => Name?.startsWith(`${stack}_`);
  for (const spec of specs.filter((each) => !isOwn(each))) world.createService(spec);
  const changes = [...world.view.list('node')].map((node) => {
    const object = { ...node, Description: { ...node.Description, Engine: { EngineVersion } } };
    return { kind: 'put', table: 'node', object } as const;
  });
  world.apply([{ preconditions: [], changes }]);
  const own = specs.filter(isOwn).map((Spec) => ({ Spec, DependsOn: [] }));
  return engineNameRefusals(requestedRevision(world.view, stack, own)).map(({ message }) => message);
}

const prod_web: Sketch = { on: ['prod', 'lan', 'proxy'], port: true };
const production = { prod_web, prod_api: { on: ['prod'] } };

test.each<[string, Sketch]>([
  ['the ingress network', { on: ['stage'], hostname: 'API', port: true }],
  ['a shared overlay network', { on: ['proxy'], hostname: 'api' }],
  ['the ingress network, for an external name', { on: ['stage'], hostname: 'api.example.com', port: true }],
  ['a shared overlay network, for a full name', { on: ['proxy'], hostname: 'prod_api' }],
])('refuses a hostname that hides a name through %s, whichever stack comes second', (_, stage_api) => {
  const services = { ...production, stage_api };
  const [, hostname = ''] = /"hostname: (.+?)"/.exec(refusals('stage', services).join()) ?? [];
  expect(hostname).toMatch(/^stage-/);
  expect(refusals('stage', { ...production, stage_api: { ...stage_api, hostname } })).toEqual([]);
  const [message] = refusals('prod', services);
  expect(message).toMatch(/^prod_web: it is on a node-local network/);
  expect(message).not.toContain('stage');
  expect(refusals('stage', services, '28.0.0+ruche.0.7.0')).toEqual([]);
});

test('refuses an alias that hides a name on a node-local network', () => {
  expect(refusals('stage', { ...production, stage_api: { on: ['lan'] } })).toEqual([
    expect.stringContaining('would resolve api to this service'),
  ]);
});

test.each<[string, Record<string, Sketch>]>([
  ['a service that shares no network', { stage_api: { on: ['stage'], hostname: 'api' } }],
  ['an alias on an overlay network', { stage_api: { on: ['proxy'], port: true } }],
  ['the name of the client itself', { stage_web: { on: ['lan'] } }],
  ['a service on other nodes', { stage_api: { on: ['lan'], constraint: 'node.hostname == elsewhere' } }],
  [
    'a client that is only on overlay networks',
    { prod_web: { on: ['prod', 'proxy'] }, stage_api: { on: ['proxy'], hostname: 'api' } },
  ],
])('accepts %s', (_, services) => {
  for (const stack of ['prod', 'stage']) expect(refusals(stack, { ...production, ...services })).toEqual([]);
});
