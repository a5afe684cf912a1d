import { describe, expect, test } from 'vitest';
import { AgentWorld, complete, task, template, worldWith } from '../../../test/support/agent/world.ts';
import { type ContainerInspect, engineError } from '../../engine/index.ts';
import type { TaskId } from '../../model/index.ts';
import { nodeError } from '../../node/index.ts';
import { portsMadeWith } from '../container/host-ports.ts';
import { noNetwork, type TaskNetwork, type TaskPlace } from '../dependencies.ts';

const networkWith = (tasks: Partial<TaskNetwork>) => ({ ...noNetwork, tasks: { ...noNetwork.tasks, ...tasks } });

test('a namespace whose making was given up is taken away once it is made', async () => {
  const made = Promise.withResolvers<TaskPlace>();
  const calls: string[] = [];
  const world = await worldWith(['a'], {
    agent: {
      network: networkWith({
        prepare: async (taskId) => {
          calls.push(`prepare ${taskId}`);
          const place = await made.promise;
          calls.push('made');
          return place;
        },
        release: async (taskId) => {
          calls.push(`release ${taskId}`);
        },
      }),
    },
  });
  await world.pass(1_000);
  expect(calls).toEqual(['prepare a']);
  world.manager.assign(complete(2, [task('a', 'shutdown')]));
  await world.pass(1_000);
  expect(world.manager.stateOf('a')).toBe('shutdown');
  expect(calls).toEqual(['prepare a']);
  made.resolve({ path: '/run/netns/a', ports: [] });
  await world.pass(1_000);
  expect(calls.slice(0, 3)).toEqual(['prepare a', 'made', 'release a']);
  await world.agent.stop();
});

test('a preparation that waits for what will not come ends when its task is not wanted, and its namespace goes', async () => {
  const there = new Set<string>();
  const network = networkWith({
    prepare: (taskId, _networks, _ports, signal) => {
      there.add(taskId);
      return new Promise((_, reject) => {
        signal.addEventListener('abort', () => reject(signal.reason), { once: true });
      });
    },
    release: async (taskId) => {
      there.delete(taskId);
    },
  });
  const world = await worldWith(['a'], { agent: { network } });
  await world.pass(1_000);
  expect([...there]).toEqual(['a']);
  world.manager.assign(complete(2, [task('a', 'remove')]));
  await world.pass(1_000);
  expect([...there]).toEqual([]);
  await world.agent.stop();
});

test('a container that was started runs on though the engine refuses to show it at first', async () => {
  const world = await worldWith(['a']);
  world.engine.failNext('inspect', engineError('engine-said-failed', { text: 'layer not known' }));
  await world.pass(500);
  expect(world.manager.statusOf('a')).toMatchObject({
    State: 'starting',
    Err: expect.stringContaining('layer not known (will try again)'),
  });
  await world.pass(1_000);
  expect(world.manager.stateOf('a')).toBe('running');
  expect([world.count('start'), world.count('stop')]).toEqual([1, 0]);
  await world.agent.stop();
});

test('a removal asks the engine for a stop and a removal and nothing else, and waits for no manager', async () => {
  const world = await worldWith(['a']);
  await world.pass(3_000);
  world.engine.calls.length = 0;
  world.manager.assign(complete(2, [task('a', 'remove')]));
  await world.pass(1_000);
  expect(world.engine.calls.map(({ operation }) => operation)).toEqual(['stop', 'remove']);
  expect(world.engine.containers()).toEqual([]);
  expect(world.manager.stateOf('a')).toBe('shutdown');
  world.manager.assign(complete(3, []));
  await world.pass(1_000);
  expect(world.agent.statuses().size).toBe(0);
  expect(world.engine.calls).toHaveLength(2);
  await world.agent.stop();
});

test('a namespace whose release is under way is not released a second time', async () => {
  const released = Promise.withResolvers<void>();
  let releases = 0;
  const network = networkWith({
    prepare: async () => ({ path: '/run/netns/a', ports: [] }),
    release: () => {
      releases += 1;
      return released.promise;
    },
  });
  const world = await worldWith(['a'], { agent: { network } });
  await world.pass(3_000);
  world.manager.assign(complete(2, [task('a', 'remove')]));
  await world.pass(1_000);
  expect(releases).toBe(1);
  released.resolve();
  world.manager.assign(complete(3, []));
  await world.pass(1_000);
  expect(world.agent.statuses().size).toBe(0);
  await world.agent.stop();
});

describe('networks that an earlier process left', () => {
  /** A node whose namespaces outlive its agent. */
  function kept(...left: string[]) {
    const there = new Set(left);
    const network = networkWith({
      prepare: async (taskId) => {
        there.add(taskId);
        return { path: `/run/netns/${taskId}`, ports: [] };
      },
      release: async (taskId) => {
        there.delete(taskId);
      },
      list: async () => [...there] as TaskId[],
    });
    return { there, network };
  }

  test('of tasks that nobody knows go at the start, those of others stay', async () => {
    const { there, network } = kept();
    const world = await worldWith(['a', 'b'], { agent: { network } });
    await world.pass(3_000);
    await world.crash();
    there.add('forgotten');
    world.manager.isUp = false;
    await world.start();
    await world.pass(3_000);
    expect([...there]).toEqual(['a', 'b']);
    await world.agent.stop();
  });

  test('stay as long as nobody has told what this node should run', async () => {
    const { there, network } = kept('a', 'x');
    const world = new AgentWorld({ agent: { network } });
    world.manager.isUp = false;
    await world.start();
    await world.pass(3_000);
    expect([...there]).toEqual(['a', 'x']);
    world.manager.isUp = true;
    world.manager.assign(complete(1, [task('a')]));
    await world.pass(30_000);
    expect([...there]).toEqual(['a']);
    expect(world.running()).toEqual(['web.1.a']);
    await world.agent.stop();
  });
});

test('a task on the network of its machine has no namespace of its own', async () => {
  const prepared: string[] = [];
  const network = networkWith({
    prepare: async (taskId: TaskId) => {
      prepared.push(taskId);
      return { path: '/run/netns/a', ports: [] };
    },
    release: async () => undefined,
  });
  const world = new AgentWorld({ agent: { network } });
  world.manager.assign(complete(1, [task('a')], [template({}, { Networks: [{ Target: 'host' }] })]));
  await world.start();
  await world.pass(3_000);
  expect(world.manager.stateOf('a')).toBe('running');
  expect(prepared).toEqual([]);
  await world.agent.stop();
});

test('a container is told which ports of its node lead to it, also those that the node chose', async () => {
  const asked: unknown[] = [];
  const network = networkWith({
    prepare: async (_taskId, _networks, ports) => {
      asked.push(...ports);
      return { path: '/run/netns/a', ports: ports.map((port) => ({ ...port, PublishedPort: 40_000 })) };
    },
    release: async () => undefined,
  });
  const port = { Protocol: 'tcp', TargetPort: 80, PublishMode: 'host' } as const;
  const world = new AgentWorld({ agent: { network } });
  world.manager.assign(complete(1, [task('a')], [{ ...template(), EndpointSpec: { Ports: [port] } }]));
  await world.start();
  await world.pass(3_000);
  expect(asked).toEqual([port]);
  const [container] = world.engine.containers();
  expect(container?.create.HostConfig?.PortBindings).toEqual({ '80/tcp': [{ HostPort: '40000' }] });
  await world.agent.stop();
});

test('a task whose link fails says why, and its container is started once there is one', async () => {
  let isBroken = true;
  const link = async () => {
    if (isBroken) throw nodeError('network-program-failed', { command: 'nft', why: 'not found' });
  };
  const network = networkWith({
    prepare: async () => ({ path: '/run/netns/a', ports: [], linked: link() }),
    release: async () => undefined,
  });
  const world = await worldWith(['a'], { agent: { network } });
  await world.pass(5_000);
  expect(world.manager.statusOf('a')).toMatchObject({ State: 'starting', Err: expect.stringContaining('not found') });
  expect(world.count('start')).toBe(0);
  isBroken = false;
  await world.pass(10_000);
  expect([world.manager.stateOf('a'), world.count('start')]).toEqual(['running', 1]);
  await world.agent.stop();
});

test('a container that only lists show is stopped all the same', async () => {
  const world = await worldWith(['a']);
  for (let time = 0; time < 1_000; time++)
    world.engine.failNext('inspect', engineError('engine-said-failed', { text: 'layer not known' }));
  await world.pass(35_000);
  expect(world.manager.stateOf('a')).toBe('running');
  world.manager.assign(complete(2, [task('a', 'shutdown')]));
  await world.pass(45_000);
  expect([world.manager.stateOf('a'), world.count('stop')]).toEqual(['shutdown', 1]);
  await world.agent.stop();
});

test('ports that the node leads to a container beside its engine are known by the engine’s list alone', async () => {
  const ports = [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 40_123, PublishMode: 'host' }] as const;
  const network = networkWith({ prepare: async () => ({ ports }), release: async () => undefined });
  const world = await worldWith(['a'], { agent: { network } });
  await world.pass(1_000);
  const asListed = world.engine
    .containers()
    .map(({ create: { Labels } }) => ({ Config: { Labels } }) as ContainerInspect);
  expect(asListed.map(portsMadeWith)).toEqual([ports]);
  await world.agent.stop();
});
