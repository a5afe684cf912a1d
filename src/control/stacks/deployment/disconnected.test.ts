import { expect, test } from 'vitest';
import { database, MemberWorld } from '../../../../test/support/control/member-world.ts';
import { StackWorld, service } from '../../../../test/support/control/stack-world.ts';

const release = (version: number) => [database(1), service('web', `web:${version}`)];

test("a release keeps the old tasks while the primary's node is disconnected", () => {
  const world = new MemberWorld(1, release(1));
  world.setState(world.nodeOf(1), 'disconnected');
  world.start(release(2));
  world.run(10);
  expect(world.images.web).toBe('web:1');
  world.setState(world.nodeOf(1), 'ready');
  expect([world.finish().State, world.images.web]).toEqual(['succeeded', 'web:2']);
});

test('a release does not succeed if the node of the only database task disconnects meanwhile', () => {
  const world = new StackWorld();
  world.deploy([service('db', 'db:1'), service('web', 'web:1')]);
  world.start([service('db', 'db:1'), service('web', 'web:2')]);
  world.run(1);
  const nodes = world.live(world.named('db').ID).flatMap(({ NodeID }) => NodeID ?? []);
  for (const node of nodes) world.setState(node, 'disconnected');
  world.run(30);
  expect(world.record.EndedAt).toBeUndefined();
  for (const node of nodes) world.setState(node, 'ready');
  expect(world.finish().State).toBe('succeeded');
});

test("a release does not wait for a standby's node", () => {
  const world = new MemberWorld(1, release(1));
  world.setState(world.nodeOf(3), 'disconnected');
  world.start(release(2));
  world.run(10);
  expect(world.images.web).toBe('web:2');
});
