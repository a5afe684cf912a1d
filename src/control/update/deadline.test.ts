import { expect, test } from 'vitest';
import { web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import type { ServiceSpec, UpdateConfig } from '../../model/index.ts';

const Labels = { 'ruche.update.deadline': '30s' };

/** Four tasks, and an update whose new tasks ask for more than any node has. */
function stuckUpdate(config: UpdateConfig, more: Partial<ServiceSpec> = { Labels }) {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(web(4, more));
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

test('without a deadline an update waits as long as it takes, as in Swarm', () => {
  const { world, ID } = stuckUpdate({ Parallelism: 1 }, {});
  world.run(3_600);
  expect(world.service(ID).UpdateStatus?.State).toBe('updating');
  expect(world.running(ID)).toHaveLength(3);
});

test('a new task that does not run in time pauses the update, also under new leaders', () => {
  const { world, ID } = stuckUpdate({ Parallelism: 1 });
  for (let second = 0; second < 40; second++) {
    world.run(1);
    world.changeLeader();
  }
  expect(statuses(world)).toEqual([
    '10 updating: update in progress',
    '40 paused: update paused since task web.1.b did not run within 30s',
  ]);
  expect(world.running(ID)).toHaveLength(3);
});

test('so it does when another came first with a write of the service', () => {
  const { world, ID } = stuckUpdate({ Parallelism: 1 });
  let left = 3;
  world.loses = ({ changes }) => changes.some(({ kind, table }) => kind === 'put' && table === 'service') && left-- > 0;
  world.run(60);
  expect(left).toBeLessThanOrEqual(0);
  expect(world.service(ID).UpdateStatus?.State).toBe('paused');
});

test('or rolls it back', () => {
  const { world, ID } = stuckUpdate({ Parallelism: 1, FailureAction: 'rollback', Order: 'start-first' });
  world.run(60);
  expect(statuses(world)).toEqual([
    '10 updating: update in progress',
    '40 rollback_started: update rolled back since task web.1.b did not run within 30s',
    '40 rollback_completed: rollback completed',
  ]);
  expect(world.live(ID).map(({ Slot, Status }) => [Slot, Status.State])).toEqual(
    [1, 2, 3, 4].map((slot) => [slot, 'running']),
  );
});

test('as long as the ratio allows it, or the action is to continue, the update goes on to the next slot', () => {
  for (const config of [{ MaxFailureRatio: 1 }, { FailureAction: 'continue' as const }]) {
    const { world, ID } = stuckUpdate({ ...config, Parallelism: 1, Order: 'start-first' });
    for (let step = 0; step < 140; step++) {
      world.run(1);
      world.changeLeader();
    }
    const made = world.transcript().filter((line) => line.includes('.b created'));
    expect(made.map((line) => line.split('.')[0])).toEqual(['10 web', '40 web', '70 web', '100 web']);
    // The old tasks run on beside the new ones, which wait.
    expect(world.running(ID)).toHaveLength(4);
  }
});

test('one that runs in time is no failure', () => {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(web(2, { Labels }));
  world.run(10);
  world.agents.behave('web:2', { prepareMs: 25_000 });
  world.updateService(ID, (spec) => ({ ...spec, TaskTemplate: { ContainerSpec: { Image: 'web:2' } } }));
  world.run(120);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
  expect(world.service(ID).Internal.Rollout?.Failed).toEqual([]);
});
