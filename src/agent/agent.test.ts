import { describe, expect, test } from 'vitest';
import {
  AgentWorld,
  complete,
  fence,
  IMAGE,
  increment,
  NODE,
  task,
  template,
  worldWith,
} from '../../test/support/agent/world.ts';
import { eachRecord } from '../../test/support/engine/log-records.ts';
import { type NetworkId, STACK_LABEL, type TaskId } from '../model/index.ts';
import { type DataPlane, noNetwork } from './dependencies.ts';

describe('task lifecycle', () => {
  test('runs an assigned task in a named and labeled container and reports its status', async () => {
    const world = await worldWith(['t1']);
    await world.advance(3000);
    expect(world.manager.statesOf('t1').at(-1)).toBe('running');
    expect(world.running()).toEqual(['web.1.t1']);
    expect(world.engine.containers()[0]?.create.Labels).toMatchObject({
      'com.docker.swarm.task': '',
      'com.docker.swarm.task.id': 't1',
      'com.docker.swarm.node.id': NODE,
      'com.docker.swarm.service.name': 'web',
    });
    expect(world.manager.statusOf('t1')?.ContainerStatus?.PID).toBeGreaterThan(0);
    expect(world.manager.messagesOfKind('applied')).toHaveLength(1);
  });

  test('reports the exit code and keeps the container until the task is removed', async () => {
    const world = await worldWith(['t1'], { behave: () => ({ exitAfterMs: 5000, exitCode: 3 }) });
    await world.advance(20_000);
    expect(world.manager.statusOf('t1')).toMatchObject({
      State: 'failed',
      Err: 'task: non-zero exit (3)',
      ContainerStatus: { ExitCode: 3 },
    });
    expect(world.engine.containers()).toHaveLength(1);
    world.manager.assign(increment(1, 2, { removedTasks: ['t1' as TaskId] }));
    await world.advance(1000);
    expect(world.engine.containers()).toEqual([]);
    expect(world.agent.statuses().size).toBe(0);
  });

  test('honors the stop grace period of the spec', async () => {
    const world = new AgentWorld({ behave: () => ({ ignoresStopSignal: true }) });
    world.manager.assign(complete(1, [task('t1')], [template({ StopGracePeriod: 3_900_000_000 })]));
    await world.start();
    await world.advance(3000);
    world.manager.assign(increment(1, 2, { tasks: [task('t1', 'shutdown')] }));
    await world.advance(2900);
    expect(world.running()).toEqual(['web.1.t1']);
    await world.advance(200);
    expect(world.manager.statusOf('t1')).toMatchObject({ State: 'shutdown', ContainerStatus: { ExitCode: 137 } });
  });

  test.each([
    ['ignores its stop signal', { ignoresStopSignal: true }, 2, 'killed'],
    ['exits in time with the code of a kill', { stopMs: 100, stopExitCode: 137 }, 2, undefined],
    ['has no grace period', { ignoresStopSignal: true }, 0, undefined],
  ])(
    'reports a kill only if the grace period has run out: the container %s',
    async (_name, behavior, seconds, reason) => {
      const world = new AgentWorld({ behave: () => behavior });
      const spec = template({ StopGracePeriod: seconds * 1e9 });
      world.manager.assign(complete(1, [task('t1'), task('t2')], [spec]));
      await world.start();
      await world.advance(3000);
      world.manager.assign(increment(1, 2, { tasks: [task('t1', 'shutdown'), task('t2', 'remove')] }));
      await world.advance(3000);
      const statuses = ['t1', 't2'].map((id) => world.manager.statusOf(id));
      expect(statuses.map((status) => [status?.State, status?.Reason])).toEqual(Array(2).fill(['shutdown', reason]));
    },
  );

  test('does not delay other stops for containers that use their full grace period', async () => {
    const names = Array.from({ length: 20 }, (_, index) => `t${index}`);
    const options = { behave: () => ({ ignoresStopSignal: true }), engine: { startParallelism: 2 } };
    const world = await worldWith(names, options);
    await world.advance(10_000);
    expect(world.running()).toHaveLength(20);
    world.manager.assign(increment(1, 2, { tasks: names.map((name) => task(name, 'shutdown')) }));
    await world.advance(9_000);
    expect(world.running()).toHaveLength(20);
    await world.advance(3_000);
    expect(world.running()).toEqual([]);
  });

  test('does not let starts that hang keep other tasks from starting', async () => {
    const world = await worldWith(['t1', 't2', 't3'], { engine: { startParallelism: 2, times: { start: 25_000 } } });
    await world.advance(37_000);
    expect(world.running()).toHaveLength(3);
  });

  test("limits concurrent starts to the engine's parallelism and does not queue stops behind starts", async () => {
    const options = { engine: { startParallelism: 2, times: { start: 1000, create: 10 } } };
    const world = await worldWith(['t1', 't2', 't3', 't4', 't5', 't6'], options);
    await world.advance(1500);
    expect(world.running()).toHaveLength(2);
    world.manager.assign(increment(1, 2, { tasks: [task('t1', 'shutdown'), task('t2', 'shutdown')] }));
    await world.advance(200);
    expect(world.running()).toEqual([]);
    await world.advance(5000);
    expect(world.running()).toHaveLength(4);
  });
});

describe('tasks that cannot run', () => {
  test('rejects a task with an unknown image and names the image', async () => {
    const world = new AgentWorld();
    world.manager.assign(complete(1, [task('t1')], [template({ Image: 'nosuch:1' })]));
    await world.start();
    await world.advance(3000);
    expect(world.manager.statusOf('t1')).toMatchObject({
      State: 'rejected',
      Message: 'preparing',
      ContainerStatus: { ContainerID: '' },
    });
    expect(world.manager.statusOf('t1')?.Err).toMatch(/^No such image: nosuch:1/);
  });

  test("fails the task with the engine's error when the container does not start", async () => {
    const world = await worldWith(['t1'], {
      behave: () => ({ startError: 'OCI runtime create failed: no such file' }),
    });
    await world.advance(3000);
    expect(world.manager.statusOf('t1')).toMatchObject({
      State: 'failed',
      Message: 'starting',
      Err: 'OCI runtime create failed: no such file',
    });
  });

  test.each([
    [{ Type: 'bind', Source: 'x', Target: '/y' }, 'invalid bind mount source, must be an absolute path: x'],
    [{ Type: 'bind', Source: '/x', Target: 'y' }, 'invalid mount target, must be an absolute path: y'],
    [{ Type: 'volume', Source: '/x', Target: '/y' }, 'invalid volume mount source, must not be an absolute path: /x'],
    [{ Type: 'tmpfs', Source: 'x', Target: '/y' }, 'invalid tmpfs source, source must be empty'],
    [
      { Type: 'bind', Source: '/gone', Target: '/y' },
      'invalid mount config for type "bind": bind source path does not exist: /gone',
    ],
  ] as const)("rejects the mount %o with Docker Swarm's message", async (mount, error) => {
    const world = new AgentWorld({ agent: { hostPathExists: () => Promise.resolve(false) } });
    world.manager.assign(complete(1, [task('t1')], [template({ Mounts: [mount] })]));
    await world.start();
    await world.advance(3000);
    expect(world.manager.statusOf('t1')).toMatchObject({ State: 'rejected', Err: error });
  });

  test("rejects a task whose volume another stack has created during the container's creation", async () => {
    const world = new AgentWorld();
    const createContainer = world.engine.createContainer.bind(world.engine);
    world.engine.createContainer = (...args) => {
      world.engine.volumes.set('shop_data', { driver: 'local', options: {}, labels: { [STACK_LABEL]: 'bank' } });
      return createContainer(...args);
    };
    const VolumeOptions = { Labels: { [STACK_LABEL]: 'shop' } };
    const Mounts = [{ Type: 'volume', Source: 'shop_data', Target: '/data', VolumeOptions }] as const;
    world.manager.assign(complete(1, [task('t1')], [template({ Mounts: [...Mounts] })]));
    await world.start();
    await world.advance(3000);
    expect(world.manager.statusOf('t1')).toMatchObject({
      State: 'rejected',
      Err: expect.stringContaining('another stack'),
    });
    expect(world.engine.containers()).toEqual([]);
  });
});

describe('assignments', () => {
  test('stops no task for stale, repeated or out-of-sequence assignments', async () => {
    const world = new AgentWorld();
    world.manager.assign({ ...complete(5, [task('t1')]), fence: fence(5, { term: 3 }) });
    await world.start();
    await world.advance(3000);
    world.manager.assign({ ...increment(5, 4, { removedTasks: ['t1' as TaskId] }), fence: fence(9, { term: 2 }) });
    await world.advance(1000);
    world.manager.assign({ ...complete(9, []), fence: fence(9, { term: 2 }) });
    world.manager.assignments = undefined;
    await world.advance(10_000);
    expect(world.running()).toEqual(['web.1.t1']);
    world.manager.assign({ ...increment(7, 8, { removedTasks: ['t1' as TaskId] }), fence: fence(8, { term: 4 }) });
    world.manager.assign({ ...increment(8, 9, { removedTasks: ['t1' as TaskId] }), fence: fence(9, { term: 4 }) });
    await world.advance(1000);
    expect(world.running()).toEqual(['web.1.t1']);
    expect(world.manager.messagesOfKind('needComplete')).toHaveLength(1);
  });

  test('runs a task once when it is assigned twice', async () => {
    const world = await worldWith(['t1']);
    world.manager.assign(complete(1, [task('t1')]));
    world.manager.assign(complete(2, [task('t1')]));
    await world.advance(5000);
    expect([world.count('create'), world.running().length]).toEqual([1, 1]);
  });

  test('ignores a desired state that moves backward', async () => {
    const world = await worldWith(['t1']);
    await world.advance(3000);
    world.manager.assign(increment(1, 2, { tasks: [task('t1', 'shutdown')] }));
    world.manager.assign(increment(2, 3, { tasks: [task('t1', 'running')] }));
    await world.advance(3000);
    expect([world.manager.stateOf('t1'), world.running()]).toEqual(['shutdown', []]);
  });

  test('persists a task before acknowledging it or running its container', async () => {
    const world = new AgentWorld();
    let isFull = true;
    const { state } = world;
    const replace = state.replace;
    state.replace = (bytes) => (isFull ? Promise.reject(new Error('disk full')) : replace(bytes));
    world.manager.assign(complete(1, [task('t1')]));
    await world.start();
    await world.advance(3000);
    expect(world.running()).toEqual([]);
    expect(world.manager.statusOf('t1')).toMatchObject({
      State: 'preparing',
      Err: expect.stringContaining('disk full'),
    });
    expect(world.manager.messagesOfKind('applied')).toEqual([]);
    isFull = false;
    await world.advance(5000);
    expect(world.running()).toHaveLength(1);
    expect(world.manager.messagesOfKind('applied')).toEqual([{ kind: 'applied', sessionId: 's1', fence: fence(1) }]);
  });
});

describe('networks', () => {
  const NetworksAttachments = [{ Network: 'demo' as NetworkId, Addresses: ['10.0.1.3/24'] }];

  const idleDataPlane: DataPlane = {
    update: () => undefined,
    applied: () => Promise.resolve(),
    leave: () => Promise.resolve(),
    close: () => undefined,
  };

  test('acknowledges assignments only after their networks are in the kernel', async () => {
    const { promise, resolve } = Promise.withResolvers<void>();
    const network = { ...noNetwork, dataPlane: { ...idleDataPlane, applied: () => promise } };
    const world = await worldWith(['t1'], { agent: { network } });
    await world.advance(1000);
    expect(world.manager.messagesOfKind('applied')).toEqual([]);
    resolve();
    await world.advance(1000);
    expect(world.manager.messagesOfKind('applied')).toHaveLength(1);
  });

  test('keeps a task running until its endpoint is drained, unless the node has no data plane', async () => {
    for (const dataPlane of [idleDataPlane, undefined]) {
      const network = { ...noNetwork, dataPlane };
      const world = new AgentWorld({ agent: { network } });
      const balanced = { ...task('t1'), NetworksAttachments };
      world.manager.assign(complete(1, [balanced]));
      await world.start();
      await world.advance(3000);
      world.manager.assign(increment(1, 2, { tasks: [{ ...balanced, DesiredState: 'shutdown' }] }));
      await world.advance(1000);
      expect(world.running()).toHaveLength(dataPlane === undefined ? 0 : 1);
      world.manager.confirmDrain('t1');
      await world.advance(1000);
      expect(world.running()).toEqual([]);
    }
  });

  test.each(['the manager closes the session', 'the drain times out'])(
    'a leaving agent keeps its tasks running until %s',
    async (outcome) => {
      const world = await worldWith(['t1']);
      await world.advance(3000);
      world.manager.acknowledges = false;
      const left = world.agent.leave();
      await world.advance(2000);
      expect(world.manager.messagesOfKind('leaving')).toHaveLength(1);
      expect(world.running()).toHaveLength(1);
      if (outcome === 'the drain times out') await world.advance(3000);
      else world.manager.goDown();
      await world.advance(2000);
      expect(world.running()).toEqual([]);
      await left;
    },
  );
});

describe('sessions', () => {
  test('opens a new session after losing one and resends unacknowledged statuses', async () => {
    const world = await worldWith(['t1']);
    world.manager.acknowledges = false;
    await world.advance(3000);
    world.manager.goDown();
    await world.advance(5000);
    world.manager.acknowledges = true;
    world.manager.statuses.length = 0;
    world.manager.isUp = true;
    await world.advance(10_000);
    expect(world.manager.sessions).toBe(2);
    expect(world.manager.stateOf('t1')).toBe('running');
    expect(world.manager.messagesOfKind('openSession').at(-1)).toMatchObject({ appliedFence: fence(1) });
  });

  test('sends heartbeats at the period that the manager sets', async () => {
    const world = await worldWith([]);
    await world.advance(15_500);
    expect(world.manager.messagesOfKind('heartbeat').length).toBe(4);
  });

  test('sends a changed description at the next poll, or immediately on checkDescription', async () => {
    const world = await worldWith([]);
    await world.advance(100);
    world.engine.description = { Hostname: 'renamed' };
    await world.advance(21_000);
    const descriptionMessage = (Hostname: string) => ({
      kind: 'description',
      sessionId: 's1',
      description: { Hostname },
    });
    expect(world.manager.messagesOfKind('description')).toEqual([descriptionMessage('renamed')]);
    world.engine.description = { Hostname: 'again' };
    world.agent.checkDescription();
    await world.advance(100);
    expect(world.manager.messagesOfKind('description')).toEqual([
      descriptionMessage('renamed'),
      descriptionMessage('again'),
    ]);
  });

  test('does not open another session after the node is removed', async () => {
    let reason = '';
    const world = await worldWith([], {
      agent: {
        onRemoved: (removalReason: string) => {
          reason = removalReason;
        },
      },
    });
    await world.advance(100);
    world.manager.remove();
    await world.advance(60_000);
    expect([world.manager.sessions, reason]).toEqual([1, 'node was removed']);
  });
});

describe('images', () => {
  test('tasks of the same image share one pull', async () => {
    const world = new AgentWorld();
    world.engine.registryImages.add('fresh:1');
    const tasks = ['t1', 't2', 't3'].map((id) => task(id));
    world.manager.assign(complete(1, tasks, [template({ Image: 'fresh:1' })]));
    await world.start();
    await world.advance(3000);
    expect([world.count('pull'), world.running().length]).toEqual([1, 3]);
  });

  test('does not wait for a registry if the image was built on the node', async () => {
    const world = new AgentWorld();
    world.engine.registry = 'hangs';
    world.manager.assign(complete(1, [task('t1')]));
    await world.start();
    await world.advance(400);
    expect(world.running()).toHaveLength(1);
    world.manager.assign(increment(1, 2, { tasks: [task('t2')] }));
    await world.advance(50);
    expect(world.running()).toHaveLength(2);
  });

  test('a task waits for the pin, says so, and never uses the local image of its tag', async () => {
    const world = new AgentWorld();
    world.engine.registry = 'down';
    const Digest = `sha256:${'1'.repeat(64)}`;
    world.manager.assign(complete(1, [task('t1')], [{ ...template(), Image: { State: 'resolving', Request: 'r1' } }]));
    await world.start();
    await world.advance(3000);
    expect(world.running()).toEqual([]);
    expect(world.manager.statusOf('t1')?.Err).toContain(`waiting for the managers to resolve ${IMAGE}`);
    const Image = { State: 'pinned', Pin: { Source: 'registry', Digest } } as const;
    world.manager.assign(increment(1, 2, { templates: [{ ...template(), Image }] }));
    await world.advance(3000);
    expect(world.manager.statusOf('t1')).toMatchObject({ State: 'rejected', Err: expect.stringContaining(Digest) });
  });

  test("creates the container from the pinned image of the node's architecture", async () => {
    const world = new AgentWorld();
    const [foreign, own] = [`sha256:${'1'.repeat(64)}`, `sha256:${'2'.repeat(64)}`];
    world.engine.addImage(own);
    const Images = [
      { ID: foreign, Architecture: 'arm64' },
      { ID: own, Architecture: 'amd64' },
    ];
    const Image = { State: 'pinned', Pin: { Source: 'cluster', Images } } as const;
    world.manager.assign(complete(1, [task('t1')], [{ ...template({ Image: 'built:1' }), Image }]));
    await world.start();
    await world.advance(3000);
    expect([world.count('pull'), world.running().length]).toEqual([0, 1]);
  });

  test('does not let the engine take a short name for the start of an image ID', async () => {
    const world = new AgentWorld();
    world.manager.assign(complete(1, [task('t1')], [template({ Image: 'db' })]));
    await world.start();
    await world.advance(3000);
    expect(world.manager.statusOf('t1')?.Err).toContain('No such image: db:latest');
  });

  test('skips the pull for a local image that is pinned by digest, or when local images are preferred', async () => {
    for (const [image, prefersLocalImages] of [
      [`${IMAGE}@sha256:${'0'.repeat(64)}`, false],
      [IMAGE, true],
    ] as const) {
      const world = new AgentWorld({ agent: { prefersLocalImages } });
      world.engine.addImage(image, { fromRegistry: true });
      world.manager.assign(complete(1, [task('t1')], [template({ Image: image })]));
      await world.start();
      await world.advance(3000);
      expect([world.count('pull'), world.running().length]).toEqual([0, 1]);
    }
  });
});

test('serves the logs of a task after its container has exited', async () => {
  const world = await worldWith(['t1'], { behave: () => ({ output: ['hello'], exitAfterMs: 10 }) });
  await world.advance(3000);
  const lines: string[] = [];
  const options = { stdout: true, stderr: true, follow: false };
  for await (const record of eachRecord(world.agent.logs('t1' as TaskId, options, new AbortController().signal)))
    lines.push(new TextDecoder().decode(record.bytes));
  expect(lines).toEqual(['hello\n']);
});

test('ends a followed log if the task has finished without a container', async () => {
  const world = new AgentWorld();
  world.manager.assign(complete(1, [task('t1')], [template({ Image: 'nosuch:1' })]));
  await world.start();
  const options = { stdout: true, stderr: true, follow: true };
  const batches = Array.fromAsync(world.agent.logs('t1' as TaskId, options, new AbortController().signal));
  await world.advance(3000);
  expect(await batches).toEqual([]);
});

test('starts tasks from each chunk of a complete set and stops none before the last chunk', async () => {
  const world = await worldWith(['t1', 't2']);
  await world.advance(3000);
  const chunk = (number: number, isLast: boolean, ids: readonly string[]) => ({
    ...complete(
      2,
      ids.map((id) => task(id)),
    ),
    chunk: { number, isLast },
  });
  world.manager.assign(chunk(1, false, ['t3']));
  await world.advance(3000);
  expect(world.running()).toEqual(['web.1.t1', 'web.1.t2', 'web.1.t3']);
  expect(world.manager.messagesOfKind('applied')).toHaveLength(1);
  // An agent that restarts between chunks keeps the tasks that it received, but its applied fence does not advance.
  world.manager.assignments = undefined;
  await world.restart();
  await world.advance(3000);
  expect(world.manager.messagesOfKind('openSession').at(-1)).toMatchObject({ appliedFence: fence(1) });
  world.manager.assign(chunk(1, false, ['t3']));
  world.manager.assign(chunk(2, true, ['t2']));
  await world.advance(3000);
  expect(world.running()).toEqual(['web.1.t2', 'web.1.t3']);
  expect(world.manager.messagesOfKind('applied').at(-1)).toMatchObject({ fence: fence(2) });
});

test('requests the complete set when earlier chunks were lost', async () => {
  const world = await worldWith(['t1']);
  await world.advance(3000);
  world.manager.assign({ ...complete(2, []), chunk: { number: 2, isLast: true } });
  await world.advance(100);
  expect(world.manager.messagesOfKind('needComplete')).toHaveLength(1);
  expect(world.running()).toEqual(['web.1.t1']);
});

test('shares image lookups between tasks that are assigned together', async () => {
  const ids = Array.from({ length: 200 }, (_, at) => `t${at}`);
  const world = await worldWith(ids, { agent: { prefersLocalImages: true } });
  await world.advance(30_000);
  expect(world.running()).toHaveLength(200);
  expect(world.count('find')).toBeLessThan(50);
});
