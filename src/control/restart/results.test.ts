import { describe, expect, test } from 'vitest';
import { globalJob, globalWeb, job, toImage, toReplicas, web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import type { ServiceSpec } from '../../model/index.ts';

function worldOf(spec: ServiceSpec, nodes = 1, behaviour = {}) {
  const world = new World();
  world.addNodes(nodes);
  world.agents.behave('web:1', behaviour);
  const { ID } = world.createService(spec);
  world.run(10);
  return { world, ID };
}

const count = (world: World, pattern: RegExp) => world.transcript().filter((line) => pattern.test(line)).length;

describe('a slot whose attempts are used up', () => {
  function exhausted() {
    const spec = web(1, { TaskTemplate: { RestartPolicy: { MaxAttempts: 2 } } });
    const made = worldOf(spec, 1, { endsAfterMs: 1_000, exitCode: 1 });
    made.world.run(100);
    made.world.transcript();
    return made;
  }

  test.each([
    ['a label', (spec: ServiceSpec) => ({ ...spec, Labels: { a: 'b' } })],
    ['scaling', toReplicas(2)],
  ])('gets no more by %s', (_what, change) => {
    const { world, ID } = exhausted();
    world.updateService(ID, change);
    world.run(100);
    expect(count(world, /web\.1\.. (created|deleted)/)).toBe(0);
  });

  test('has all of them again when its template comes back', () => {
    const { world, ID } = exhausted();
    world.updateService(ID, toImage('web:2'));
    world.run(30);
    world.transcript();
    world.rollBackService(ID);
    world.run(100);
    expect(count(world, /created/)).toBe(3);
  });
});

test('a task that finished after a drain was taken back is not run again', () => {
  const Labels = { 'ruche.drain.order': 'start-first' };
  const { world, ID } = worldOf(web(1, { Labels, TaskTemplate: { RestartPolicy: { Condition: 'on-failure' } } }));
  const task = world.placed(ID);
  for (const availability of ['drain', 'active'] as const) {
    world.setAvailability(task.NodeID, availability);
    world.run(5);
  }
  world.agents.end(task, 0);
  world.run(60);
  world.changeLeader();
  world.run(20);
  expect(world.live(ID)).toEqual([]);
});

test.each([
  ['replicated', job(1, 1), 2],
  ['global', globalJob(), 20],
])('what a %s job completed on a node that was down is not repeated', (_mode, spec, downFor) => {
  const { world, ID } = worldOf(spec, 1, { endsAfterMs: 60_000 });
  world.changeSettings({ Orchestration: { TaskHistoryRetentionLimit: 1 } });
  const task = world.placed(ID);
  world.loseNode(task.NodeID);
  world.run(downFor);
  world.setState(task.NodeID, 'ready');
  world.run(0.1);
  world.agents.end(task, 0);
  world.agents.powerOn(task.NodeID);
  world.run(100);
  world.changeLeader();
  world.run(100);
  expect(count(world, /^\S+ \S+ complete$/)).toBe(1);
});

test('a global service that runs once catches up on a node that missed its update', () => {
  const spec = globalWeb({ TaskTemplate: { RestartPolicy: { Condition: 'none' } } });
  const { world, ID } = worldOf(spec, 2, { endsAfterMs: 1_000 });
  const node = world.tasks(ID)[0]?.NodeID ?? expect.unreachable('no task');
  world.setAvailability(node, 'pause');
  world.updateService(ID, toImage('web:2'));
  world.run(60);
  world.setAvailability(node, 'active');
  world.run(10);
  expect(world.running(ID)).toHaveLength(2);
});

test('a task waits for one that is still stopping, also behind one that was given up before its start', () => {
  const { world, ID } = worldOf(globalWeb(), 1, { stopMs: 30_000 });
  const { NodeID: node } = world.placed(ID);
  world.updateService(ID, toImage('web:2'));
  for (const availability of ['drain', 'active'] as const) {
    world.run(2);
    world.setAvailability(node, availability);
  }
  world.run(5);
  expect(world.running(ID)).toHaveLength(1);
});

test('a task that may be unreachable for long is replaced once its service says so no more', () => {
  const { world, ID } = worldOf(web(1, { Labels: { 'ruche.unreachable.timeout': '12h' } }), 2);
  const lost = world.placed(ID);
  world.loseNode(lost.NodeID);
  world.run(60);
  expect(world.placed(ID).ID).toBe(lost.ID);
  world.updateService(ID, (spec) => ({ ...spec, Labels: {} }));
  world.run(10);
  expect(world.placed(ID).ID).not.toBe(lost.ID);
});
