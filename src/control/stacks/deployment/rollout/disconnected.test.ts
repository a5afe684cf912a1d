// @slow

import { describe, expect, test } from 'vitest';
import { database, MemberWorld } from '../../../../../test/support/control/member-world.ts';
import { Labels, StackWorld, service } from '../../../../../test/support/control/stack-world.ts';
import type { NodeId } from '../../../../model/index.ts';
import { budgetOverride, updateObstacle } from '../../../services/update/index.ts';
import { serviceRestart, serviceUpdate } from '../../../services/writes/index.ts';

const contextOf = ({ clock, random }: StackWorld) => ({ now: clock.now(), random });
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

describe.each(['start-first', 'stop-first'] as const)('with a database on a node that is down, and %s', (Order) => {
  const options = { Networks: [{ Name: 'shop_default', Driver: 'overlay', Labels }], TimeoutSeconds: 120 };

  function setUp() {
    const world = new StackWorld();
    const [dbNode, webNode] = Array.from(world.view.list('node'), ({ ID }) => ID) as [NodeId, NodeId];
    const on = (id: NodeId) => ({
      Networks: [{ Target: 'shop_default' }],
      Placement: { Constraints: [`node.id==${id}`] },
    });
    const services = (image: string) => [
      service('db', 'db:1', { TaskTemplate: on(dbNode), Labels: { 'ruche.unreachable.timeout': '1h' } }),
      service('web', image, {
        TaskTemplate: on(webNode),
        Mode: { Replicated: { Replicas: 2 } },
        UpdateConfig: { Order, Parallelism: 1 },
      }),
    ];
    world.deploy(services('web:1'), options);
    const before = world.taskIds('web');
    const oldTasks = () => world.live(world.named('web').ID).filter(({ ID }) => before.includes(ID));
    return { world, dbNode, webNode, oldTasks, start: (image: string) => world.start(services(image), options) };
  }

  test('a release fails without replacing a task, if only the daemon is gone', () => {
    const { world, dbNode, oldTasks, start } = setUp();
    world.setState(dbNode, 'down');
    start('web:2');
    expect(world.finish()).toMatchObject({
      State: 'rolled-back',
      Failure: { Message: expect.stringContaining('start the daemon') },
    });
    expect(oldTasks()).toHaveLength(2);
  });

  test('an update that has started keeps its remaining old tasks until the daemon returns', () => {
    const { world, dbNode, oldTasks, start } = setUp();
    start('slow:1');
    world.run(5);
    world.setState(dbNode, 'down');
    world.run(90);
    expect(oldTasks()).toHaveLength(Order === 'start-first' ? 2 : 1);
    world.setState(dbNode, 'ready');
    expect(world.finish().State).toBe('succeeded');
  });

  test('a restart keeps the old tasks until the daemon returns, and reports the cause', () => {
    const { world, dbNode, oldTasks } = setUp();
    world.setState(dbNode, 'down');
    world.apply([serviceRestart(world.view, world.named('web'), contextOf(world)).transaction]);
    world.run(60);
    expect(oldTasks()).toHaveLength(2);
    expect(updateObstacle(world.named('web'))).toContain('new tasks cannot reach shop_db');
    world.setState(dbNode, 'ready');
    world.run(60);
    expect(world.named('web').UpdateStatus).toMatchObject({ State: 'completed', Message: 'update completed' });
  });

  test('an update of one service warns that it waits, and can be forced', () => {
    const { world, dbNode, oldTasks } = setUp();
    world.setState(dbNode, 'down');
    const web = world.named('web');
    const spec = { ...web.Spec, TaskTemplate: { ...web.Spec.TaskTemplate, ForceUpdate: 1 } };
    const { transaction, warnings } = serviceUpdate(
      world.view,
      web,
      { spec, credentials: undefined, permissions: undefined },
      contextOf(world),
    );
    expect(warnings.map(({ code }) => code)).toContain('update-waits');
    world.apply([transaction]);
    world.run(30);
    expect(oldTasks()).toHaveLength(2);
    world.apply([budgetOverride(world.view, world.named('web'), contextOf(world))]);
    world.run(60);
    expect(oldTasks()).toHaveLength(0);
  });

  test('a release proceeds if the host is dead', () => {
    const { world, dbNode, webNode, start } = setUp();
    world.loseNode(dbNode);
    world.changeNode(webNode, (node) => {
      const Internal = { ...node.Description?.Internal, UnreachablePeers: { Nodes: [dbNode], ReachesNone: false } };
      return { ...node, Description: { ...node.Description, Internal } };
    });
    start('web:2');
    expect(world.finish().State).toBe('succeeded');
  });
});
