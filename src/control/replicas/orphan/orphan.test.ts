import { expect, test } from 'vitest';
import { seconds, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import type { NodeId } from '../../../model/index.ts';

const HOURS = 3_600;

/** Creates a service with one replica and marks its node as down, as the dispatcher would. */
function lostNode() {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(web(1, { TaskTemplate: { RestartPolicy: { Delay: seconds(0) } } }));
  world.run(5);
  const [task] = world.running(ID);
  const nodeId = task?.NodeID ?? ('' as NodeId);
  world.agents.powerOff(nodeId);
  world.changeNode(nodeId, (node) => ({
    ...node,
    Status: { State: 'down' },
    Internal: { ...node.Internal, DownSince: world.clock.now() },
  }));
  const taskStatus = () => world.tasks(ID).find(({ ID: id }) => id === task?.ID)?.Status;
  return { world, ID, nodeId, taskStatus };
}

test('orphans the tasks of a node that has been down for 24 hours', () => {
  const { world, ID, nodeId, taskStatus } = lostNode();
  world.run(24 * HOURS - 1);
  expect(taskStatus()?.State).toBe('running');
  world.run(1);
  expect(taskStatus()).toMatchObject({
    State: 'orphaned',
    Message: 'the node of this task has been down for 24 hours',
  });
  expect(world.running(ID).map(({ NodeID }) => NodeID)).not.toContain(nodeId);
  expect(world.running(ID)).toHaveLength(1);
});

test('retries a dropped write', () => {
  const { world, taskStatus } = lostNode();
  let remaining = 2;
  world.shouldDrop = ({ changes }) =>
    changes.some(
      (change) => change.kind === 'put' && change.table === 'task' && change.object.Status.State === 'orphaned',
    ) && remaining-- > 0;
  world.run(24 * HOURS + 1);
  expect(remaining).toBe(-1);
  expect(taskStatus()?.State).toBe('orphaned');
});

test('a new leader continues the countdown', () => {
  const { world, taskStatus } = lostNode();
  world.run(20 * HOURS);
  world.changeLeader();
  world.run(4 * HOURS - 1);
  expect(taskStatus()?.State).toBe('running');
  world.run(1);
  expect(taskStatus()?.State).toBe('orphaned');
});

test('does not orphan the tasks of a node that returns', () => {
  const { world, nodeId, taskStatus } = lostNode();
  world.run(20 * HOURS);
  world.setState(nodeId, 'ready');
  world.agents.powerOn(nodeId);
  world.run(20 * HOURS);
  expect(taskStatus()?.State).not.toBe('orphaned');
});
