import { expect, test } from 'vitest';
import { seconds, web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import type { NodeId } from '../../model/index.ts';

const HOURS = 3_600;

/** A service of one, and the node that its task runs on: lost at once, as the dispatcher writes it. */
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
  const stateOf = () => world.tasks(ID).find(({ ID: id }) => id === task?.ID)?.Status;
  return { world, ID, nodeId, stateOf };
}

test('tasks of a node that is down for a day are given up, with a message', () => {
  const { world, ID, nodeId, stateOf } = lostNode();
  world.run(24 * HOURS - 1);
  expect(stateOf()?.State).toBe('running');
  world.run(1);
  expect(stateOf()).toMatchObject({
    State: 'orphaned',
    Message: 'the node of this task has been down for 24 hours',
  });
  expect(world.running(ID).map(({ NodeID }) => NodeID)).not.toContain(nodeId);
  expect(world.running(ID)).toHaveLength(1);
});

test('what came to nothing beside another write is decided again', () => {
  const { world, stateOf } = lostNode();
  let left = 2;
  world.loses = ({ changes }) =>
    changes.some(
      (change) => change.kind === 'put' && change.table === 'task' && change.object.Status.State === 'orphaned',
    ) && left-- > 0;
  world.run(24 * HOURS + 1);
  expect(left).toBe(-1);
  expect(stateOf()?.State).toBe('orphaned');
});

test('a new leader goes on with the time that is left', () => {
  const { world, stateOf } = lostNode();
  world.run(20 * HOURS);
  world.changeLeader();
  world.run(4 * HOURS - 1);
  expect(stateOf()?.State).toBe('running');
  world.run(1);
  expect(stateOf()?.State).toBe('orphaned');
});

test('a node that is back keeps its tasks', () => {
  const { world, nodeId, stateOf } = lostNode();
  world.run(20 * HOURS);
  world.setState(nodeId, 'ready');
  world.agents.powerOn(nodeId);
  world.run(20 * HOURS);
  expect(stateOf()?.State).not.toBe('orphaned');
});
