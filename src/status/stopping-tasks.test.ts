import { expect, test } from 'vitest';
import { web } from '../../test/support/control/specs.ts';
import { World } from '../../test/support/control/world.ts';
import { Permissions, STACK_LABEL } from '../model/index.ts';
import { stoppingTaskWarnings } from './stopping-tasks.ts';

/** Removes a service whose task takes an hour to stop. */
function removeSlowService() {
  const world = new World();
  const node = world.addNode();
  world.agents.setBehavior('web:1', { stopMs: 3_600_000 });
  const { ID } = world.createService(web(1, { Labels: { [STACK_LABEL]: 'shop' } }));
  world.run(900);
  world.removeService(ID);
  const warningsAfter = (seconds: number, permissions?: Permissions) => {
    world.run(seconds);
    return stoppingTaskWarnings(world.view, permissions, world.clock.now());
  };
  return { world, node, ID, warningsAfter };
}

test('a task that is slow to stop is first a warning and then a problem, even after its service was removed', () => {
  const { ID, warningsAfter } = removeSlowService();
  expect(warningsAfter(30)).toEqual([]);
  expect(warningsAfter(60)).toEqual([{ Message: expect.stringContaining('of service web on'), Stack: 'shop' }]);
  expect(warningsAfter(600)).toMatchObject([{ Key: `stopping/${ID}`, Message: expect.stringContaining('10 min') }]);
  expect(warningsAfter(3_600)).toEqual([]);
});

test('omits the tasks of other stacks, and those of a node that is down', () => {
  const { world, node, warningsAfter } = removeSlowService();
  expect(warningsAfter(700, new Permissions([{ Role: 'operator', Stack: 'bank' }]))).toEqual([]);
  world.loseNode(node.ID);
  expect(warningsAfter(1)).toEqual([]);
});
