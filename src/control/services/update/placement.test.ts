import { expect, test } from 'vitest';
import { globalWeb, toImage, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';

const reserve = (cpus: number) => ({ Resources: { Reservations: { NanoCPUs: cpus * 1e9 } } });
const onHost = (host: number) => ({ Placement: { Constraints: [`node.hostname == host${host}`] } });

test.each([
  { zones: 'abb', replicas: 2, Parallelism: 1, hasPreference: true },
  { zones: 'abb', replicas: 6, Parallelism: 2, hasPreference: true },
  { zones: 'abb', replicas: 6, Parallelism: 0, hasPreference: true },
  { zones: 'ab', replicas: 2, Parallelism: 1, hasPreference: false },
])('a start-first update keeps the replicas spread: %o', ({ zones, replicas, Parallelism, hasPreference }) => {
  const world = new World();
  const [busiest] = [...zones].map((zone) => world.addNode({ labels: { zone } }));
  const Preferences = hasPreference ? [{ Spread: { SpreadDescriptor: 'node.labels.zone' } }] : [];
  const UpdateConfig = { Order: 'start-first', Parallelism } as const;
  const { ID } = world.createService(web(replicas, { UpdateConfig, TaskTemplate: { Placement: { Preferences } } }));
  world.createService(web(5, { Name: 'other', TaskTemplate: onHost(1) }));
  world.run(5);
  for (let version = 2; version < 6; version++) {
    world.updateService(ID, toImage(`web:${version}`));
    world.run(0.2);
    if (version % 2 === 0) world.changeLeader();
    world.run(120);
    expect(world.service(ID).UpdateStatus?.State).toBe('completed');
    expect(world.running(ID).filter(({ NodeID }) => NodeID === busiest?.ID)).toHaveLength(replicas / 2);
  }
});

function withFullNode(host: number, Order: 'stop-first' | 'start-first') {
  const world = new World();
  world.addNodes(4);
  world.createService(web(1, { Name: 'large', TaskTemplate: { ...reserve(4), ...onHost(host) } }));
  world.run(5);
  const { ID } = world.createService(globalWeb({ TaskTemplate: reserve(1), UpdateConfig: { Order, Parallelism: 1 } }));
  world.run(5);
  return { world, ID };
}

for (const order of ['stop-first', 'start-first'] as const) {
  test.each([1, 2, 3, 4])(`a global ${order} update passes host%i, which has no room`, (host) => {
    const { world, ID } = withFullNode(host, order);
    world.updateService(ID, toImage('web:2'));
    world.run(3);
    world.changeLeader();
    world.run(120);
    const { UpdateStatus, Internal } = world.service(ID);
    expect(UpdateStatus?.State).toBe('completed');
    expect(world.running(ID)).toHaveLength(3);
    expect(world.live(ID).map((task) => task.Internal.SpecVersion)).toEqual(Array(4).fill(Internal.SpecVersion));
  });

  test.each([1, 2, 3, 4])(`a global ${order} update that fits nowhere stops early although host%i is full`, (host) => {
    const { world, ID } = withFullNode(host, order);
    world.updateService(ID, (spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, ...reserve(8) } }));
    world.run(120);
    expect(world.service(ID).UpdateStatus?.State).toBe('updating');
    expect(world.running(ID)).toHaveLength(order === 'stop-first' ? 2 : 3);
  });
}
