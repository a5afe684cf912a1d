import { expect, test } from 'vitest';
import { globalWeb, toImage } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';

test.each([
  'seen',
  'not seen yet',
])('a node that is down for a moment keeps its share of the parallelism: its new task is %s', (how) => {
  const world = new World();
  world.addNodes(3);
  const { ID } = world.createService(globalWeb());
  world.run(10);
  world.updateService(ID, toImage('web:2'));
  world.act();
  if (how === 'seen') world.settle();
  const made = () => world.live(ID).filter(({ Internal }) => Internal.ByUpdate === true);
  const { ID: task, NodeID: node = expect.unreachable('no node') } = made()[0] ?? expect.unreachable('no roll-out');
  world.setState(node, 'down');
  const decided = world.decide();
  world.setState(node, 'ready');
  // The order to give it up comes too late.
  world.apply(decided.filter(({ changes }) => !JSON.stringify(changes).includes(task)));
  world.settle();
  expect(made()).toHaveLength(1);
  world.run(30);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
});
