import { expect, test } from 'vitest';
import { web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import type { ServiceSpec, UpdateConfig } from '../../../model/index.ts';

const Labels = { 'ruche.update.deadline': '30s' };

/** Creates a service with four tasks and starts an update whose new tasks reserve more CPU than any node has. */
function stuckUpdate(config: UpdateConfig, overrides: Partial<ServiceSpec> = { Labels }) {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(web(4, overrides));
  world.run(10);
  world.transcript();
  world.updateService(ID, (spec) => ({
    ...spec,
    UpdateConfig: config,
    TaskTemplate: { ...spec.TaskTemplate, Resources: { Reservations: { NanoCPUs: 64e9 } } },
  }));
  return { world, ID };
}

const statuses = (world: World) => world.transcript().filter((line) => /: /.test(line));

test('an update without a deadline waits indefinitely, as in Docker Swarm', () => {
  const { world, ID } = stuckUpdate({ Parallelism: 1 }, {});
  world.run(3_600);
  expect(world.service(ID).UpdateStatus?.State).toBe('updating');
  expect(world.running(ID)).toHaveLength(3);
});

test('pauses the update when a new task misses the deadline, even across leader changes', () => {
  const { world, ID } = stuckUpdate({ Parallelism: 1 });
  for (let second = 0; second < 40; second++) {
    world.run(1);
    world.changeLeader();
  }
  expect(statuses(world)).toEqual([
    '10 updating: update in progress',
    // The old task takes a second to stop, which does not count.
    '41 paused: update paused because task web.1.b did not start within 30s',
  ]);
  expect(world.running(ID)).toHaveLength(3);
});

test('pauses the update after a missed deadline even if writes to the service conflict', () => {
  const { world, ID } = stuckUpdate({ Parallelism: 1 });
  let remaining = 3;
  world.shouldDrop = ({ changes }) =>
    changes.some(({ kind, table }) => kind === 'put' && table === 'service') && remaining-- > 0;
  world.run(60);
  expect(remaining).toBeLessThanOrEqual(0);
  expect(world.service(ID).UpdateStatus?.State).toBe('paused');
});

test('rolls back after a missed deadline if the failure action is rollback', () => {
  const { world, ID } = stuckUpdate({ Parallelism: 1, FailureAction: 'rollback', Order: 'start-first' });
  world.run(60);
  expect(statuses(world)).toEqual([
    '10 updating: update in progress',
    '40 rollback_started: update rolled back because task web.1.b did not start within 30s',
    '40 rollback_completed: rollback completed',
  ]);
  expect(world.live(ID).map(({ Slot, Status }) => [Slot, Status.State])).toEqual(
    [1, 2, 3, 4].map((slot) => [slot, 'running']),
  );
});

test('moves on to the next slot after a missed deadline if the failure ratio or action allows it', () => {
  for (const config of [{ MaxFailureRatio: 1 }, { FailureAction: 'continue' as const }]) {
    const { world, ID } = stuckUpdate({ ...config, Parallelism: 1, Order: 'start-first' });
    for (let step = 0; step < 140; step++) {
      world.run(1);
      world.changeLeader();
    }
    const created = world.transcript().filter((line) => line.includes('.b created'));
    expect(created.map((line) => line.split('.')[0])).toEqual(['10 web', '40 web', '70 web', '100 web']);
    // The old tasks keep running while the new ones are pending.
    expect(world.running(ID)).toHaveLength(4);
  }
});

test('a task that starts within the deadline is not a failure', () => {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(web(2, { Labels }));
  world.run(10);
  world.agents.setBehavior('web:2', { prepareMs: 25_000 });
  world.updateService(ID, (spec) => ({ ...spec, TaskTemplate: { ContainerSpec: { Image: 'web:2' } } }));
  world.run(120);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
  expect(world.service(ID).Internal.Rollout?.Failed).toEqual([]);
});
