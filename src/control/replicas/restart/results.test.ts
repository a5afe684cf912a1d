import { describe, expect, test } from 'vitest';
import type { ImageBehavior } from '../../../../test/support/control/agents.ts';
import { globalJob, globalWeb, job, toImage, toReplicas, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import type { ServiceSpec } from '../../../model/index.ts';

function setup(spec: ServiceSpec, nodes = 1, behavior: ImageBehavior = {}) {
  const world = new World();
  world.addNodes(nodes);
  world.agents.setBehavior('web:1', behavior);
  const { ID } = world.createService(spec);
  world.run(10);
  return { world, ID };
}

const count = (world: World, pattern: RegExp) => world.transcript().filter((line) => pattern.test(line)).length;

describe('a slot with exhausted restart attempts', () => {
  function exhausted() {
    const spec = web(1, { TaskTemplate: { RestartPolicy: { MaxAttempts: 2 } } });
    const fixture = setup(spec, 1, { exitsAfterMs: 1_000, exitCode: 1 });
    fixture.world.run(100);
    fixture.world.transcript();
    return fixture;
  }

  test.each([
    ['a label change', (spec: ServiceSpec) => ({ ...spec, Labels: { a: 'b' } })],
    ['scaling', toReplicas(2)],
  ])('gets no new attempts from %s', (_name, change) => {
    const { world, ID } = exhausted();
    world.updateService(ID, change);
    world.run(100);
    expect(count(world, /web\.1\.. (created|deleted)/)).toBe(0);
  });

  test('gets all attempts back when the service returns to its template', () => {
    const { world, ID } = exhausted();
    world.updateService(ID, toImage('web:2'));
    world.run(30);
    world.transcript();
    world.rollBackService(ID);
    world.run(100);
    expect(count(world, /created/)).toBe(3);
  });
});

test('does not rerun a task that completes after a canceled drain', () => {
  const Labels = { 'ruche.drain.order': 'start-first' };
  const { world, ID } = setup(web(1, { Labels, TaskTemplate: { RestartPolicy: { Condition: 'on-failure' } } }));
  const task = world.assignedTask(ID);
  for (const availability of ['drain', 'active'] as const) {
    world.setAvailability(task.NodeID, availability);
    world.run(5);
  }
  world.agents.exit(task, 0);
  world.run(60);
  world.changeLeader();
  world.run(20);
  expect(world.live(ID)).toEqual([]);
});

test.each([
  ['replicated', job(1, 1), 2],
  ['global', globalJob(), 20],
])('does not repeat a %s job task that completed on a down node', (_mode, spec, downFor) => {
  const { world, ID } = setup(spec, 1, { exitsAfterMs: 60_000 });
  world.changeSettings({ Orchestration: { TaskHistoryRetentionLimit: 1 } });
  const task = world.assignedTask(ID);
  world.loseNode(task.NodeID);
  world.run(downFor);
  world.setState(task.NodeID, 'ready');
  world.run(0.1);
  world.agents.exit(task, 0);
  world.agents.powerOn(task.NodeID);
  world.run(100);
  world.changeLeader();
  world.run(100);
  expect(count(world, /^\S+ \S+ complete$/)).toBe(1);
});

test('updates a run-once global service on a node that missed the rolling update', () => {
  const spec = globalWeb({ TaskTemplate: { RestartPolicy: { Condition: 'none' } } });
  const { world, ID } = setup(spec, 2, { exitsAfterMs: 1_000 });
  const node = world.tasks(ID)[0]?.NodeID ?? expect.unreachable('no task');
  world.setAvailability(node, 'pause');
  world.updateService(ID, toImage('web:2'));
  world.run(60);
  world.setAvailability(node, 'active');
  world.run(10);
  expect(world.running(ID)).toHaveLength(2);
});

test('a new task waits for a stopping task even if a task between them was shut down before it started', () => {
  const { world, ID } = setup(globalWeb(), 1, { stopMs: 30_000 });
  const { NodeID: node } = world.assignedTask(ID);
  world.updateService(ID, toImage('web:2'));
  for (const availability of ['drain', 'active'] as const) {
    world.run(2);
    world.setAvailability(node, availability);
  }
  world.run(5);
  expect(world.running(ID)).toHaveLength(1);
});

test("replaces an unreachable task as soon as the service's unreachable timeout is removed", () => {
  const { world, ID } = setup(web(1, { Labels: { 'ruche.unreachable.timeout': '12h' } }), 2);
  const lost = world.assignedTask(ID);
  world.loseNode(lost.NodeID);
  world.run(60);
  expect(world.assignedTask(ID).ID).toBe(lost.ID);
  world.updateService(ID, (spec) => ({ ...spec, Labels: {} }));
  world.run(10);
  expect(world.assignedTask(ID).ID).not.toBe(lost.ID);
});
