import { expect, test } from 'vitest';
import { web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import type { Node, Service } from '../../../model/index.ts';
import { explainNode } from './explain.ts';

const port = { TargetPort: 80, PublishedPort: 8080, PublishMode: 'host' } as const;

function reasons(world: World, { ID }: Node, service: Service) {
  const spec = { serviceId: service.ID, specVersion: service.Internal.SpecVersion };
  return explainNode(world.view, world.node(ID), spec, world.clock.now())?.reasons.map(
    ({ filter, text }) => `${filter}: ${text}`,
  );
}

test('lists every filter that a node fails, with details', () => {
  const world = new World();
  const [free, drained] = world.addNodes(2, { cpus: 2, memoryMiB: 100 }) as [Node, Node];
  world.setAvailability(drained.ID, 'drain');
  const service = world.createService(
    web(1, {
      EndpointSpec: { Ports: [port] },
      TaskTemplate: {
        Resources: {
          Reservations: {
            NanoCPUs: 1.5e9,
            GenericResources: [{ DiscreteResourceSpec: { Kind: 'gpu', Value: 1 } }],
          },
        },
        Placement: { Constraints: ['node.label.disk==ssd'], Platforms: [{ Architecture: 'arm64', OS: 'linux' }] },
      },
    }),
  );
  expect(reasons(world, free, service)).toEqual([
    'resource: 1 gpu requested, 0 available',
    "constraint: node.label.disk==ssd is not satisfied (constraint key 'node.label.disk' is unknown, did you mean 'node.labels.disk'?)",
    'platform: the node is linux/x86_64, but the image requires linux/arm64',
  ]);
  expect(reasons(world, drained, service)?.[0]).toBe('ready: node availability is drain');
});

test("accounts for the reservations of the node's tasks", () => {
  const world = new World();
  const node = world.addNode({ cpus: 2 });
  const service = world.createService(
    web(1, {
      EndpointSpec: { Ports: [port] },
      TaskTemplate: { Resources: { Reservations: { NanoCPUs: 1.5e9 } }, Placement: { MaxReplicas: 1 } },
    }),
  );
  expect(reasons(world, node, service)).toEqual([]);
  world.run(5);
  expect(reasons(world, node, service)).toEqual([
    'resource: 1.5 CPUs requested, 0.5 available',
    'hostPort: tcp/8080 is already in use by a task on the node',
    'maxReplicas: the node has 1 of at most 1 tasks of the service',
  ]);
});

test('reports the failures of a spec on a node until they expire', () => {
  const world = new World();
  const [node] = world.addNodes(2) as [Node, Node];
  const service = world.createService(
    web(1, {
      TaskTemplate: {
        RestartPolicy: { Delay: 0, MaxAttempts: 0 },
        Placement: { Constraints: [`node.id==${node.ID}`] },
      },
    }),
  );
  const spec = { serviceId: service.ID, specVersion: service.Internal.SpecVersion };
  const explanation = () => explainNode(world.view, world.node(node.ID), spec, world.clock.now());
  world.run(5);
  expect(explanation()).toMatchObject({ reasons: [], failures: 0, isAvoided: false });
  for (let failure = 0; failure < 5; failure++) {
    const [task] = world.running(service.ID);
    if (task !== undefined) world.agents.exit(task, 1);
    world.run(2);
  }
  expect(explanation()?.failures).toBeGreaterThan(3);
  world.run(400);
  expect(explanation()).toMatchObject({ failures: 0, isAvoided: false });
});
