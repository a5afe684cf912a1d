import { expect, test } from 'vitest';
import { globalWeb, toImage } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';

test.each(['seen', 'not seen yet'])(
  'a node that is briefly down still counts against the parallelism when its new task is %s',
  (how) => {
    const world = new World();
    world.addNodes(3);
    const { ID } = world.createService(globalWeb());
    world.run(10);
    world.updateService(ID, toImage('web:2'));
    const updateTasks = () => world.live(ID).filter(({ Internal }) => Internal.ByUpdate === true);
    while (updateTasks().length === 0 && world.reconcile());
    if (how === 'seen') world.settle();
    const { ID: task, NodeID: node = expect.unreachable('the task has no node') } =
      updateTasks()[0] ?? expect.unreachable('the update created no task');
    world.setState(node, 'down');
    const decided = world.decide();
    world.setState(node, 'ready');
    // The node is back before the shutdown of its new task is committed.
    world.apply(decided.filter(({ changes }) => !JSON.stringify(changes).includes(task)));
    world.settle();
    expect(updateTasks()).toHaveLength(1);
    world.run(30);
    expect(world.service(ID).UpdateStatus?.State).toBe('completed');
  },
);
