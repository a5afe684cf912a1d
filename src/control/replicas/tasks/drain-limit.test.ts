import { expect, test } from 'vitest';
import { toImage, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';

/** With this many nodes, a drain may last 80 s. */
const NODES = 2_500;
/** The longest drain, and most of the default grace period. */
const STOP_MS = 89_000;

test('a stop-first replacement waits for the longest drain of a very large cluster', () => {
  const world = new World();
  world.addNodes(NODES);
  world.agents.setBehavior('web:1', { stopMs: STOP_MS });
  const { ID } = world.createService(web(1));
  world.run(5);
  const counts: number[] = [];
  world.store.onCommit(() => counts.push(world.tasks(ID).filter(({ Status }) => Status.State === 'running').length));
  world.updateService(ID, toImage('web:2'));
  world.run(120);
  expect(Math.max(...counts)).toBe(1);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
});

test('a start-first update does not fall back while a drain in a very large cluster is about to free capacity', () => {
  const world = new World();
  world.addNodes(NODES - 3);
  world.addNodes(3, { labels: { pool: 'web' } });
  world.agents.setBehavior('web:1', { stopMs: STOP_MS });
  const TaskTemplate = {
    Resources: { Reservations: { NanoCPUs: 3e9 } },
    Placement: { Constraints: ['node.labels.pool==web'] },
  };
  const { ID } = world.createService(web(2, { TaskTemplate, UpdateConfig: { Parallelism: 2, Order: 'start-first' } }));
  world.run(5);
  world.updateService(ID, toImage('web:2'));
  world.run(240);
  expect(world.service(ID).UpdateStatus).toMatchObject({ State: 'completed', Message: 'update completed' });
});
