import { expect, test } from 'vitest';
import { seconds, toImageWith, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import type { NodeId, ServiceId } from '../../../model/index.ts';

function runningService(replicas: number, overrides = {}) {
  const world = new World();
  world.addNodes(3);
  const { ID } = world.createService(web(replicas, overrides));
  world.run(10);
  return { world, ID };
}

const stateOf = (world: World, id: ServiceId) => world.service(id).UpdateStatus?.State;

test.each([
  [2, 'rollback_completed'],
  [48, 'completed'],
])('a new leader uses the run time of a task that crashed after %d s to decide the outcome: %s', (ranFor, state) => {
  const { world, ID } = runningService(4);
  world.updateService(
    ID,
    toImageWith('web:2', { Parallelism: 1, Delay: seconds(60), Monitor: seconds(5), FailureAction: 'rollback' }),
  );
  world.run(2 + ranFor);
  world.agents.exit(world.assignedTask(ID), 1);
  world.changeLeader();
  world.run(30);
  world.changeLeader();
  world.run(600);
  expect(stateOf(world, ID)).toBe(state);
});

const losses: Readonly<Record<string, (world: World, node: NodeId) => void>> = {
  lost: (world, node) => world.loseNode(node),
  drained: (world, node) => world.setAvailability(node, 'drain'),
  'drained across a leader change': (world, node) => {
    world.setAvailability(node, 'drain');
    world.run(1.5);
    world.changeLeader();
  },
};

test.each(Object.entries(losses).flatMap(([how, lose]) => [5, 1].map((limit) => [how, limit, lose] as const)))(
  'monitors the replacement of a new task whose node is %s before it runs, with a history limit of %i',
  (_how, limit, lose) => {
    const { world, ID } = runningService(1);
    world.changeSettings({ Orchestration: { TaskHistoryRetentionLimit: limit } });
    world.agents.setBehavior('bad', { missing: true, prepareMs: 20_000 });
    world.updateService(ID, toImageWith('bad', { Parallelism: 1, FailureAction: 'rollback' }));
    world.run(2);
    lose(world, world.assignedTask(ID).NodeID);
    world.run(600);
    expect([stateOf(world, ID), world.running(ID).length]).toEqual(['rollback_completed', 1]);
  },
);

test('reaps the task history that an update needed once the update completes', () => {
  const { world, ID } = runningService(1);
  world.changeSettings({ Orchestration: { TaskHistoryRetentionLimit: 1 } });
  world.agents.setBehavior('slow', { prepareMs: 20_000 });
  world.updateService(ID, toImageWith('slow', { Parallelism: 1, Monitor: seconds(30) }));
  world.run(2);
  world.setAvailability(world.assignedTask(ID).NodeID, 'drain');
  world.run(40);
  expect([stateOf(world, ID), world.tasks(ID).length]).toEqual(['updating', 2]);
  world.run(60);
  expect([stateOf(world, ID), world.tasks(ID).length]).toEqual(['completed', 1]);
});

// Found by the simulator, seed 1174.
test('monitors a new task for the full monitor period even while it is migrating off its node', () => {
  const world = new World();
  const { ID: node } = world.addNode();
  const { ID } = world.createService(web(1));
  world.run(10);
  world.updateService(ID, toImageWith('web:2', { Order: 'start-first', Monitor: seconds(30) }));
  world.run(5);
  world.changeNode(node, (current) => ({ ...current, Spec: { ...current.Spec, Availability: 'drain' } }));
  world.changeLeader();
  world.run(5);
  expect(stateOf(world, ID)).toBe('updating');
  world.run(30);
  expect(stateOf(world, ID)).toBe('completed');
});

test('tries a slot only once, regardless of the task history limit', () => {
  const { world, ID } = runningService(1, { TaskTemplate: { RestartPolicy: { Condition: 'none' } } });
  world.changeSettings({ Orchestration: { TaskHistoryRetentionLimit: 1 } });
  world.agents.setBehavior('bad', { missing: true });
  world.transcript();
  world.updateService(ID, toImageWith('bad', { Parallelism: 1, Order: 'start-first', FailureAction: 'continue' }));
  world.run(60);
  expect(world.transcript().filter((line) => line.includes('created'))).toHaveLength(1);
  expect(stateOf(world, ID)).toBe('completed');
});
