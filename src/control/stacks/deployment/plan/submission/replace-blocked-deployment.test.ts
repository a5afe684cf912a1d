// @slow

import { expect, test } from 'vitest';
import { database, MemberWorld } from '../../../../../../test/support/control/member-world.ts';
import { service } from '../../../../../../test/support/control/stack-world.ts';

const web = (image: string) => service('web', image, { after: { db: 'healthy' } });

/** Returns a cluster in which revision 2 waits for a member that is down. */
function blocked(webImage = 'web:1') {
  const world = new MemberWorld(1, [database(1), web('web:1')]);
  const node = world.nodeOf(3);
  world.loseNode(node);
  world.run(30);
  const members = world.taskIds('db');
  const { warnings } = world.start([database(2), web(webImage)]);
  world.run(10);
  return { world, node, members, warnings };
}

test('a release replaces a deployment that only waits for a budget, and the update finishes later', () => {
  const { world, node, members } = blocked();
  expect(
    world
      .start([database(2), web('web:2')])
      .warnings.map(({ message }) => message)
      .join(),
  ).toContain('this ends revision 2');
  world.changeLeader();
  world.run(20);
  expect(world.record).toMatchObject({
    State: 'succeeded',
    Notes: [expect.stringMatching(/shop_db .* still runs an earlier version.* which is down/)],
  });
  expect(world.stack.History[1]).toMatchObject({ State: 'failed', EndedAt: expect.anything() });
  expect([world.images.web, world.taskIds('db')]).toEqual(['web:2', members]);

  world.agents.powerOn(node);
  world.setState(node, 'ready');
  world.run(90);
  expect([world.images.db, world.db.UpdateStatus?.State]).toEqual(['db:2', 'completed']);
});

test('a bad release rolls back without the waiting update', () => {
  const { world, members } = blocked();
  expect(world.deploy([database(2), web('crash:1')]).State).toBe('rolled-back');
  expect([world.images, world.taskIds('db')]).toEqual([{ db: 'db:2', web: 'web:1' }, members]);
});

test('a release can be rolled back manually while the update waits', () => {
  const { world } = blocked();
  world.deploy([database(2), web('web:2')]);
  expect([world.rollBack().State, world.images]).toEqual(['succeeded', { db: 'db:2', web: 'web:1' }]);
});

test('repeating a blocked deployment does not make it succeed', () => {
  const { world } = blocked();
  const repeat = () => world.deploy([database(2), web('web:1')], { TimeoutSeconds: 30 }).Failure?.Message;
  expect([repeat(), repeat()]).toEqual(Array(2).fill(expect.stringContaining('the update waits')));
});

test('a deployment that has more to write is not replaced, and its plan explains how to avoid the wait', () => {
  const { world, warnings } = blocked('web:2');
  expect(warnings.map(({ message }) => message).join()).toMatch(
    /will wait, because shop_db.3 .* "ruche deploy --detach db"/,
  );
  expect(() => world.start([database(2), web('web:2')])).toThrow('still in progress');
});

test('a change that replaces no member succeeds while one is down', () => {
  const { world, members } = blocked();
  expect(world.deploy([database(1), web('web:2')]).State).toBe('succeeded');
  expect(world.deploy([database(1, { team: 'data' }), web('web:2')])).toMatchObject({
    State: 'succeeded',
    Notes: [expect.stringMatching(/^Warning: shop_db is not ready: shop_db.3 .* which is down/)],
  });
  expect(world.taskIds('db')).toEqual(members);
});
