import { expect, test } from 'vitest';
import { StackWorld, service } from '../../../../../../test/support/control/stack-world.ts';

test('a plan warns about a changed file only if it replaces the tasks of its service', () => {
  const world = new StackWorld();
  world.deploy([service('web', 'web:1'), service('db', 'db:1')]);
  const ServiceID = world.named('web').ID;
  const ChangedFiles = [{ ServiceID, Path: '/settings.json' }];
  world.changeNode(world.assignedTask(ServiceID).NodeID, (node) => ({
    ...node,
    Description: { ...node.Description, Internal: { ...node.Description?.Internal, ChangedFiles } },
  }));
  const warningsOf = (web: string, db: string) => {
    const { warnings } = world.start([service('web', web), service('db', db)]);
    world.finish();
    return warnings.filter(({ code }) => code === 'data-at-risk').map(({ message }) => message);
  };
  expect(warningsOf('web:1', 'db:2')).toEqual([]);
  expect(warningsOf('web:2', 'db:2')).toEqual([expect.stringMatching(/^shop_web has written to .*\/settings.json/)]);
});
