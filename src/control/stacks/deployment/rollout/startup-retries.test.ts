// @slow

import { describe, expect, test } from 'vitest';
import { RouteWorld, routed } from '../../../../../test/support/control/route-world.ts';
import { StackWorld, service } from '../../../../../test/support/control/stack-world.ts';

const CHECKED = { container: { Healthcheck: { Test: ['CMD', 'true'] } } };
const app = (image: string, Replicas = 1) =>
  service('app', image, { after: { db: 'started' }, Mode: { Replicated: { Replicas } } });

test('a service without a restart policy runs once for each version, until it gets a policy', () => {
  const world = new StackWorld();
  for (const [image, runs] of [
    ['seed:1', 1],
    ['seed:1', 1],
    ['seed:2', 2],
  ] as const) {
    world.agents.setBehavior(image, { exitsAfterMs: 1_000, completes: true });
    expect(world.deploy([service('seed', image)]).State).toBe('succeeded');
    world.changeLeader();
    world.run(20);
    expect(world.taskIds('seed')).toHaveLength(runs);
  }
  world.agents.setBehavior('seed:2', {});
  world.deploy([service('seed', 'seed:2', { TaskTemplate: { RestartPolicy: { Condition: 'any' } } })]);
  expect(world.running(world.named('seed').ID)).toHaveLength(1);
});

describe.each([0, 1_000])('an application that exits after %i ms', (exitsAfterMs) => {
  function prepare(isUpdate = true, replicas = 1) {
    const world = new StackWorld();
    if (isUpdate) world.deploy([service('db', 'db:1'), app('app:1', replicas)]);
    world.agents.setBehavior('app:2', { exitsAfterMs, exitCode: 1 });
    return world;
  }

  test.each([false, true])('may wait for a new database without a check (update: %s)', (isUpdate) => {
    const world = prepare(isUpdate, 2);
    world.start([service('db', 'db:2'), app('app:2', 2)]);
    world.run(100);
    if (isUpdate && exitsAfterMs === 0) expect(world.running(world.named('app').ID)).toHaveLength(1);
    world.changeLeader();
    world.agents.setBehavior('app:2', {});
    expect(world.finish().State).toBe('succeeded');
  });

  test.each([
    ['was already running', service('db', 'db:1'), 10],
    ['keeps its task', service('db', 'db:1', { Labels: { team: 'data' } }), 10],
    ['passes a check', service('db', 'db:2', CHECKED), 10],
    ['has had two minutes', service('db', 'db:2'), 150],
  ])('fails if its database %s', (_name, db, seconds) => {
    const world = prepare();
    world.start([db, app('app:2')]);
    world.run(seconds);
    expect(world.record.Failure?.Service).toBe('shop_app');
  });
});

test.each(['before', 'during'])('a task loses its traffic if its node goes down %s its pre_stop hook', (moment) => {
  const world = new RouteWorld();
  const container = { Labels: { 'ruche.hook.pre-stop': '[{"Cmd":["true"]}]' } };
  world.agents.setBehavior('web:1', { stopMs: 3_600_000 });
  world.deploy([routed('web', 'web:1', ['a.test/'], { container })]);
  const { NodeID } = world.assignedTask(world.named('web').ID);
  if (moment === 'before') world.loseNode(NodeID);
  world.start([routed('web', 'web:2', ['a.test/'])]);
  world.run(10);
  if (moment === 'during') {
    expect(world.get('a.test/')).toBe('web web:1+web:2');
    expect(world.record.State).toBe('deploying');
    world.loseNode(NodeID);
  }
  world.run(20);
  expect(world.get('a.test/')).toBe('web web:2');
});
