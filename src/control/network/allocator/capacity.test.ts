import { expect, test } from 'vitest';
import { globalWeb, toReplicas, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import type { ServiceSpec } from '../../../model/index.ts';
import { addressUsage, addressWarning, missingIngressAddress, serviceAddressWarnings } from './capacity.ts';
import { networkPool } from './usage.ts';

const published: Partial<ServiceSpec> = { EndpointSpec: { Ports: [{ Protocol: 'tcp', TargetPort: 80 }] } };

/** Creates two nodes and an ingress network with 13 usable addresses. */
function setup() {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createNetwork({ Name: 'ingress', Ingress: true, IPAM: { Config: [{ Subnet: '10.1.0.0/28' }] } });
  world.run(1);
  return { world, ingress: () => world.network(ID) };
}

test('the usage of a network matches its address pool while services and nodes come and go', () => {
  const { world, ingress } = setup();
  const expectUsed = (used: number) => {
    world.run(60);
    expect(addressUsage(world.view, ingress())).toEqual({ used, capacity: 13 });
    expect(networkPool(world.view, ingress(), world.clock.now()).free).toBe(13 - used);
  };
  expectUsed(2);
  const { ID } = world.createService(web(4, published));
  expectUsed(7);
  world.agents.exit(world.assignedTask(ID), 1);
  expectUsed(7);
  world.removeNode(world.assignedTask(ID).NodeID);
  expectUsed(6);
  world.removeService(ID);
  expectUsed(1);
});

test('warns about a network from 80% usage', () => {
  const { world, ingress } = setup();
  const { ID } = world.createService(web(7, published));
  world.run(5);
  expect(addressWarning(world.view, ingress())).toBeUndefined();
  world.updateService(ID, toReplicas(8));
  world.run(5);
  expect(addressWarning(world.view, ingress())).toMatch(
    /^network ingress \(10.1.0.0\/28\) has 11 of 13 addresses in use: .*docker network create --driver overlay --ingress/,
  );
});

test('a full ingress network is explained on the waiting tasks and on a node that joins', () => {
  const { world, ingress } = setup();
  const { ID } = world.createService(web(11, published));
  world.run(5);
  const { ID: node } = world.addNode();
  world.run(5);
  const advice = 'recreate the network with "docker network create --driver overlay --ingress" and a larger --subnet';
  expect(world.live(ID).flatMap(({ Status }) => Status.Err ?? [])).toEqual([expect.stringContaining(advice)]);
  expect(missingIngressAddress(world.view, world.node(node))).toContain(advice);
  expect(addressWarning(world.view, ingress())).toContain('13 of 13 addresses in use, and 1 node cannot publish ports');
  world.updateService(ID, toReplicas(9));
  world.run(60);
  expect(missingIngressAddress(world.view, world.node(node))).toBeUndefined();
});

test('warns before a service fills a network, but not when it scales down', () => {
  const { world } = setup();
  const warnings = (spec: ServiceSpec, previous?: ServiceSpec) => serviceAddressWarnings(world.view, spec, previous);
  expect(warnings(web(100))).toEqual([]);
  expect(warnings(web(7, published))).toEqual([]);
  expect(warnings(globalWeb(published))).toEqual([]);
  expect(warnings(web(8, published))).toEqual([expect.stringContaining('needs about 11 addresses and has 13: ')]);
  expect(warnings(web(11, published))).toEqual([expect.stringContaining('has 13, so some tasks may not start')]);
  const { Spec } = world.createService(web(9, published));
  world.run(5);
  expect(warnings(web(10, published), Spec)).toEqual([expect.stringContaining('needs about 13 addresses')]);
  expect(warnings(web(8, published), Spec)).toEqual([]);
});

test('counts an address for each node that may join an overlay network', () => {
  const { world } = setup();
  const { ID } = world.createNetwork({ Name: 'small', IPAM: { Config: [{ Subnet: '10.2.0.0/29' }] } });
  world.run(1);
  expect(serviceAddressWarnings(world.view, web(2, { TaskTemplate: { Networks: [{ Target: ID }] } }))).toEqual([
    'with this service, network small (10.2.0.0/29) needs about 5 addresses and has 5: scale down, or move services to a network with a larger --subnet',
  ]);
});
