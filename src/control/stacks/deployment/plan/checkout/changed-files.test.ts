import { expect, test } from 'vitest';
import { StackWorld, service } from '../../../../../../test/support/control/stack-world.ts';

test('a plan asks about a changed file only if it replaces the tasks of its service', () => {
  const world = new StackWorld();
  world.deploy([service('web', 'web:1'), service('db', 'db:1')]);
  const ServiceID = world.named('web').ID;
  const ChangedFiles = [{ ServiceID, Path: '/settings.json' }];
  world.changeNode(world.assignedTask(ServiceID).NodeID, (node) => ({
    ...node,
    Description: { ...node.Description, Internal: { ...node.Description?.Internal, ChangedFiles } },
  }));
  const questionsOf = (web: string, db: string) => {
    const { questions } = world.start([service('web', web), service('db', db)]);
    world.finish();
    return questions.filter(({ code }) => code === 'data-at-risk').map(({ message }) => message);
  };
  expect(questionsOf('web:1', 'db:2')).toEqual([]);
  expect(questionsOf('web:2', 'db:2')).toEqual([expect.stringMatching(/^shop_web has written to .*\/settings.json/)]);
});
