import { describe, expect, test, vi } from 'vitest';
import { AgentWorld, complete, task, template, worldWith } from '../../../test/support/agent/world.ts';
import { type ContainerInspect, engineError } from '../../engine/index.ts';
import type { TaskId } from '../../model/index.ts';
import { nodeError } from '../../node/index.ts';
import { configuredPorts } from '../container/host-ports.ts';
import { noNetwork, type TaskNetwork, type TaskSandbox } from '../dependencies.ts';

const networkWith = (tasks: Partial<TaskNetwork>) => ({ ...noNetwork, tasks: { ...noNetwork.tasks, ...tasks } });

test('releases a namespace whose preparation was canceled once the preparation finishes', async () => {
  const prepared = Promise.withResolvers<TaskSandbox>();
  const calls: string[] = [];
  const world = await worldWith(['a'], {
    agent: {
      network: networkWith({
        prepare: async (taskId) => {
          calls.push(`prepare ${taskId}`);
          const sandbox = await prepared.promise;
          calls.push('prepared');
          return sandbox;
        },
        release: async (taskId) => {
          calls.push(`release ${taskId}`);
        },
      }),
    },
  });
  await world.advance(1_000);
  expect(calls).toEqual(['prepare a']);
  world.manager.assign(complete(2, [task('a', 'shutdown')]));
  await world.advance(1_000);
  expect(world.manager.stateOf('a')).toBe('shutdown');
  expect(calls).toEqual(['prepare a']);
  prepared.resolve({ path: '/run/netns/a', ports: [] });
  await world.advance(1_000);
  expect(calls.slice(0, 3)).toEqual(['prepare a', 'prepared', 'release a']);
  await world.agent.stop();
});

test('cancels a stuck preparation and releases its namespace when the task is removed', async () => {
  const namespaces = new Set<string>();
  const network = networkWith({
    prepare: (taskId, _networks, _ports, signal) => {
      namespaces.add(taskId);
      return new Promise((_, reject) => {
        signal.addEventListener('abort', () => reject(signal.reason), { once: true });
      });
    },
    release: async (taskId) => {
      namespaces.delete(taskId);
    },
  });
  const world = await worldWith(['a'], { agent: { network } });
  await world.advance(1_000);
  expect([...namespaces]).toEqual(['a']);
  world.manager.assign(complete(2, [task('a', 'remove')]));
  await world.advance(1_000);
  expect([...namespaces]).toEqual([]);
  await world.agent.stop();
});

test('creates no container while a stand-in has its volume, even if the task does not require that data', async () => {
  const stopped = Promise.withResolvers<void>();
  const stopStandIns = vi.fn(() => stopped.promise);
  const world = new AgentWorld({ agent: { stopStandIns } });
  const Mounts = [{ Type: 'volume', Source: 'data', Target: '/data' }] as const;
  world.manager.assign(complete(1, [task('a')], [template({ Mounts })]));
  await world.start();
  await world.advance(1_000);
  expect([world.manager.stateOf('a'), stopStandIns.mock.calls]).toEqual(['preparing', [['data']]]);
  stopped.resolve();
  await world.advance(1_000);
  expect(world.manager.stateOf('a')).toBe('running');
  await world.agent.stop();
});

test('a task waits for the disks of the host paths that it writes to, even without a record', async () => {
  let isMounted = false;
  const findUnmountedDisk = vi.fn(async (path: string) => (isMounted || path === '/srv/a' ? undefined : '/mnt'));
  const world = new AgentWorld({ agent: { findUnmountedDisk } });
  const DriverConfig = { Options: { type: 'none', o: 'bind', device: '/mnt/b' } };
  const Mounts = [
    { Type: 'bind', Source: '/srv/a', Target: '/a' },
    { Type: 'bind', Source: '/mnt/settings', Target: '/settings', ReadOnly: true },
    { Type: 'bind', Source: '/var/log', Target: '/logs' },
    { Type: 'volume', Source: 'b', Target: '/b', VolumeOptions: { DriverConfig } },
  ] as const;
  world.manager.assign(complete(1, [task('a')], [template({ Mounts })]));
  await world.start();
  await world.advance(1_000);
  expect(world.manager.statusOf('a')).toMatchObject({
    State: 'preparing',
    Err: expect.stringContaining('/mnt/b is empty'),
  });
  isMounted = true;
  await world.advance(60_000);
  expect(world.manager.stateOf('a')).toBe('running');
  expect(new Set(findUnmountedDisk.mock.calls.map(([path]) => path))).toEqual(new Set(['/srv/a', '/mnt/b']));
  await world.agent.stop();
});

test('keeps a started container running when the first inspect fails', async () => {
  const world = await worldWith(['a']);
  world.engine.failNext('inspect', engineError('engine-returned-failed', { text: 'layer not known' }));
  await world.advance(500);
  expect(world.manager.statusOf('a')).toMatchObject({
    State: 'starting',
    Err: expect.stringContaining('layer not known (will try again)'),
  });
  await world.advance(1_000);
  expect(world.manager.stateOf('a')).toBe('running');
  expect([world.count('start'), world.count('stop')]).toEqual([1, 0]);
  await world.agent.stop();
});

test('removing a task only calls stop and remove on the engine, without waiting for a manager', async () => {
  const world = await worldWith(['a']);
  await world.advance(3_000);
  world.engine.calls.length = 0;
  world.manager.assign(complete(2, [task('a', 'remove')]));
  await world.advance(1_000);
  expect(world.engine.calls.map(({ operation }) => operation)).toEqual(['stop', 'remove']);
  expect(world.engine.containers()).toEqual([]);
  expect(world.manager.stateOf('a')).toBe('shutdown');
  world.manager.assign(complete(3, []));
  await world.advance(1_000);
  expect(world.agent.statuses().size).toBe(0);
  expect(world.engine.calls).toHaveLength(2);
  await world.agent.stop();
});

test('does not release a namespace again while a release is in flight', async () => {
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
  await world.advance(3_000);
  world.manager.assign(complete(2, [task('a', 'remove')]));
  await world.advance(1_000);
  expect(releases).toBe(1);
  released.resolve();
  world.manager.assign(complete(3, []));
  await world.advance(1_000);
  expect(world.agent.statuses().size).toBe(0);
  await world.agent.stop();
});

describe('networks left by a previous agent process', () => {
  /** Creates a fake network whose namespaces survive an agent restart. */
  function persistentNetwork(...existing: string[]) {
    const namespaces = new Set(existing);
    const network = networkWith({
      prepare: async (taskId) => {
        namespaces.add(taskId);
        return { path: `/run/netns/${taskId}`, ports: [] };
      },
      release: async (taskId) => {
        namespaces.delete(taskId);
      },
      list: async () => [...namespaces] as TaskId[],
    });
    return { namespaces, network };
  }

  test('removes only the namespaces of unknown tasks at startup', async () => {
    const { namespaces, network } = persistentNetwork();
    const world = await worldWith(['a', 'b'], { agent: { network } });
    await world.advance(3_000);
    await world.crash();
    namespaces.add('forgotten');
    world.manager.isUp = false;
    await world.start();
    await world.advance(3_000);
    expect([...namespaces]).toEqual(['a', 'b']);
    await world.agent.stop();
  });

  test('keeps all namespaces until the node has received its assignments', async () => {
    const { namespaces, network } = persistentNetwork('a', 'x');
    const world = new AgentWorld({ agent: { network } });
    world.manager.isUp = false;
    await world.start();
    await world.advance(3_000);
    expect([...namespaces]).toEqual(['a', 'x']);
    world.manager.isUp = true;
    world.manager.assign(complete(1, [task('a')]));
    await world.advance(30_000);
    expect([...namespaces]).toEqual(['a']);
    expect(world.running()).toEqual(['web.1.a']);
    await world.agent.stop();
  });
});

test('does not create a namespace for a task on the host network', async () => {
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
  await world.advance(3_000);
  expect(world.manager.stateOf('a')).toBe('running');
  expect(prepared).toEqual([]);
  await world.agent.stop();
});

test('creates the container with its host ports, including dynamically allocated ones', async () => {
  const requested: unknown[] = [];
  const network = networkWith({
    prepare: async (_taskId, _networks, ports) => {
      requested.push(...ports);
      return { path: '/run/netns/a', ports: ports.map((port) => ({ ...port, PublishedPort: 40_000 })) };
    },
    release: async () => undefined,
  });
  const port = { Protocol: 'tcp', TargetPort: 80, PublishMode: 'host' } as const;
  const world = new AgentWorld({ agent: { network } });
  world.manager.assign(complete(1, [task('a')], [{ ...template(), EndpointSpec: { Ports: [port] } }]));
  await world.start();
  await world.advance(3_000);
  expect(requested).toEqual([port]);
  const [container] = world.engine.containers();
  expect(container?.create.HostConfig?.PortBindings).toEqual({ '80/tcp': [{ HostPort: '40000' }] });
  await world.agent.stop();
});

test('reports a link failure and starts the container once the link succeeds', async () => {
  let isBroken = true;
  const link = async () => {
    if (isBroken) throw nodeError('network-command-failed', { command: 'nft', reason: 'not found' });
  };
  const network = networkWith({
    prepare: async () => ({ path: '/run/netns/a', ports: [], linked: link() }),
    release: async () => undefined,
  });
  const world = await worldWith(['a'], { agent: { network } });
  await world.advance(5_000);
  expect(world.manager.statusOf('a')).toMatchObject({ State: 'starting', Err: expect.stringContaining('not found') });
  expect(world.count('start')).toBe(0);
  isBroken = false;
  await world.advance(10_000);
  expect([world.manager.stateOf('a'), world.count('start')]).toEqual(['running', 1]);
  await world.agent.stop();
});

test('stops a container that can be listed but not inspected', async () => {
  const world = await worldWith(['a']);
  for (let attempt = 0; attempt < 1_000; attempt++)
    world.engine.failNext('inspect', engineError('engine-returned-failed', { text: 'layer not known' }));
  await world.advance(35_000);
  expect(world.manager.stateOf('a')).toBe('running');
  world.manager.assign(complete(2, [task('a', 'shutdown')]));
  await world.advance(45_000);
  expect([world.manager.stateOf('a'), world.count('stop')]).toEqual(['shutdown', 1]);
  await world.agent.stop();
});

test('recovers the host ports of a container in an engine-owned namespace from its labels', async () => {
  const ports = [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 40_123, PublishMode: 'host' }] as const;
  const network = networkWith({ prepare: async () => ({ ports }), release: async () => undefined });
  const world = await worldWith(['a'], { agent: { network } });
  await world.advance(1_000);
  const asListed = world.engine
    .containers()
    .map(({ create: { Labels } }) => ({ Config: { Labels } }) as ContainerInspect);
  expect(asListed.map(configuredPorts)).toEqual([ports]);
  await world.agent.stop();
});
