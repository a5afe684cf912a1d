import { describe, expect, test } from 'vitest';
import {
  AgentWorld,
  complete,
  increment,
  silentLog,
  task,
  template,
  worldWith,
} from '../../test/support/agent/world.ts';
import { eachRecord } from '../../test/support/engine/log-records.ts';
import { RucheError } from '../base/index.ts';
import { engineError } from '../engine/index.ts';
import type { NetworkId, TaskId } from '../model/index.ts';
import { noNetwork } from './dependencies.ts';
import { decodeState } from './state/format.ts';

describe('process restarts', () => {
  test.each([0, 1, 2, 5, 10, 40, 55, 60, 70, 80, 90, 120, 260, 320, 1000])(
    'runs the task exactly once and stops nothing when killed %i ms after startup',
    async (ms) => {
      const world = await worldWith(['t1']);
      await world.advance(ms);
      await world.restart();
      await world.advance(10_000);
      expect([world.manager.stateOf('t1'), world.running()]).toEqual(['running', ['web.1.t1']]);
      expect(world.engine.containers()).toHaveLength(1);
      expect(world.count('stop')).toBe(0);
      const starts = world.count('start');
      await world.restart();
      await world.advance(10_000);
      expect([world.count('start'), world.running()]).toEqual([starts, ['web.1.t1']]);
    },
  );

  test.each([0, 1, 3, 8, 12, 15, 18, 25])('finishes removing a task when killed %i ms into the removal', async (ms) => {
    const world = await worldWith(['t1', 't2']);
    await world.advance(3000);
    world.manager.assign(increment(1, 2, { removedTasks: ['t1' as TaskId] }));
    await world.advance(ms);
    world.manager.assignments = complete(3, [task('t2')]);
    await world.restart();
    await world.advance(10_000);
    expect(world.engine.containers().map(({ name }) => name)).toEqual(['web.1.t2']);
  });

  test('finishes an interrupted removal even if the manager sends no complete assignment set', async () => {
    const world = await worldWith(['t1', 't2']);
    await world.advance(3000);
    world.manager.assign(increment(1, 2, { removedTasks: ['t1' as TaskId] }));
    await world.advance(1);
    world.manager.assignments = undefined;
    await world.restart();
    await world.advance(10_000);
    expect(world.engine.containers().map(({ name }) => name)).toEqual(['web.1.t2']);
    expect(world.running()).toEqual(['web.1.t2']);
  });

  test('releases the namespace of a stopped task after crashing during the release', async () => {
    const namespaces = new Set(['t1', 't2'] as TaskId[]);
    let isCrashing = true;
    const release = async (id: TaskId) => void (isCrashing || namespaces.delete(id));
    const network = { ...noNetwork, tasks: { ...noNetwork.tasks, list: async () => [...namespaces], release } };
    const world = await worldWith(['t1', 't2'], { agent: { network } });
    await world.advance(3000);
    world.engine.container('web.1.t1')?.exit(1);
    await world.advance(3000);
    await world.crash();
    isCrashing = false;
    await world.start();
    await world.advance(10_000);
    expect([world.manager.stateOf('t1'), [...namespaces]]).toEqual(['failed', ['t2']]);
  });

  test('reports the exit code and time of a container that exited while the agent was down', async () => {
    const world = await worldWith(['t1']);
    await world.advance(3000);
    await world.crash();
    await world.advance(1000);
    world.engine.container('web.1.t1')?.exit(21);
    const exitedAt = new Date(world.clock.now()).toISOString();
    await world.advance(60_000);
    await world.start();
    await world.advance(3000);
    expect(world.manager.statusOf('t1')).toMatchObject({
      State: 'failed',
      Timestamp: exitedAt,
      Err: 'task: non-zero exit (21)',
      ContainerStatus: { ExitCode: 21 },
    });
  });

  test('serves task logs after a restart before the engine has listed its containers', async () => {
    const world = await worldWith(['t1'], { behave: () => ({ exitAfterMs: 1000, output: ['last words'] }) });
    await world.advance(3000);
    await world.restart();
    const options = { follow: false, stdout: true, stderr: true };
    const records = eachRecord(world.agent.logs('t1' as TaskId, options, new AbortController().signal));
    expect((await records[Symbol.asyncIterator]().next()).value).toMatchObject({ stream: 'stdout' });
  });

  test('sends an undelivered status after a restart', async () => {
    const world = await worldWith(['t1'], { behave: () => ({ exitAfterMs: 4000, exitCode: 9 }) });
    await world.advance(2000);
    world.manager.goDown();
    await world.advance(10_000);
    await world.restart();
    world.manager.isUp = true;
    await world.advance(10_000);
    expect(world.manager.statusOf('t1')).toMatchObject({ State: 'failed', Err: 'task: non-zero exit (9)' });
  });

  test('runs its persisted tasks when no manager is reachable', async () => {
    const world = await worldWith(['t1']);
    await world.advance(50);
    world.manager.goDown();
    await world.restart();
    await world.advance(10_000);
    expect(world.running()).toEqual(['web.1.t1']);
  });

  test('leave removes all containers and clears the persisted tasks', async () => {
    const world = await worldWith(['t1', 't2']);
    await world.advance(3000);
    const leaving = world.agent.leave();
    await world.advance(5000);
    await leaving;
    expect(world.engine.containers()).toEqual([]);
    const bytes = await world.state.read();
    expect(bytes === undefined ? undefined : decodeState(bytes).record.tasks).toEqual([]);
  });

  test('never persists registry credentials and rejects a corrupt state file', async () => {
    const world = new AgentWorld();
    world.manager.assign(complete(1, [task('t1')], [{ ...template(), Credentials: { RegistryAuth: 'c2VjcmV0' } }]));
    await world.start();
    await world.advance(3000);
    const bytes = await world.state.read();
    expect(Buffer.from(bytes ?? []).includes('busybox')).toBe(true);
    expect(Buffer.from(bytes ?? []).includes('c2VjcmV0')).toBe(false);
    expect(bytes?.length).toBeGreaterThan(100);
    if (bytes === undefined) return;
    bytes[50] = (bytes[50] ?? 0) ^ 1;
    await world.state.replace([bytes]);
    await world.crash();
    await expect(world.agent.start()).rejects.toBeInstanceOf(RucheError);
  });
});

test('the warnings about the network and the cleanup of a task name its service, even after its removal', async () => {
  const warnings: string[] = [];
  const log = {
    ...silentLog,
    warn: ({ service }: Record<string, unknown>, event: string) => void warnings.push(`${service}: ${event}`),
  };
  const tasks = {
    ...noNetwork.tasks,
    prepare: async () => ({ ports: [], warning: 'no connectivity' }),
    release: () => Promise.reject(new Error('busy')),
  };
  const world = new AgentWorld({ agent: { log, network: { ...noNetwork, tasks } } });
  world.files.remove = () => Promise.reject(new Error('busy'));
  world.manager.assign(complete(1, [task('t1')]));
  await world.start();
  await world.advance(3000);
  world.manager.assign(increment(1, 2, { removedTasks: ['t1' as TaskId] }));
  await world.advance(15_000);
  expect([...new Set(warnings)].sort()).toEqual([
    'web: failed to release task network',
    'web: failed to remove task secrets and configs',
    'web: no connectivity',
  ]);
});

test('the status of a task does not quote the password of a mount that has failed', async () => {
  const world = await worldWith(['t1']);
  world.engine.failNext('start', new Error('mount //nas/x:/d, data: username=u,password=top secret: no such device'));
  await world.advance(3000);
  expect(world.manager.statusOf('t1')?.Err).toBe('mount //nas/x:/d, data: username=u,password=***: no such device');
});

describe('reboot', () => {
  test('reports tasks killed by the reboot with the reason and removes stale containers', async () => {
    const world = await worldWith(['t1', 't2']);
    await world.advance(3000);
    world.manager.assignments = complete(2, [task('t1', 'running', 'running')]);
    await world.reboot();
    await world.advance(5000);
    expect(world.manager.statusOf('t1')).toMatchObject({
      State: 'failed',
      Message: 'the host restarted',
      ContainerStatus: { ExitCode: 255 },
    });
    expect(world.engine.containers().map(({ name }) => name)).toEqual(['web.1.t1']);
  });

  test('fails a task whose container exits immediately after the restart and does not restart it again', async () => {
    const behavior: { exitAfterMs?: number; exitCode: number } = { exitCode: 3 };
    const world = new AgentWorld({ behave: () => behavior });
    world.manager.assign(complete(1, [task('t1')]));
    await world.start();
    await world.advance(3000);
    world.manager.goDown();
    behavior.exitAfterMs = 0;
    await world.reboot();
    await world.advance(20_000);
    world.manager.isUp = true;
    await world.advance(20_000);
    expect(world.count('start')).toBe(2);
    expect(world.manager.statusOf('t1')).toMatchObject({
      State: 'failed',
      Message: 'started again after the host restarted',
      Err: 'task: non-zero exit (3)',
    });
  });

  test('restarts tasks when no manager is reachable and keeps them running when one returns', async () => {
    const world = await worldWith(['t1']);
    await world.advance(3000);
    world.manager.goDown();
    await world.reboot();
    await world.advance(20_000);
    expect(world.running()).toEqual(['web.1.t1']);
    world.manager.isUp = true;
    await world.advance(20_000);
    expect(world.manager.statusOf('t1')).toMatchObject({
      State: 'running',
      Message: 'started again after the host restarted',
    });
  });
});

describe('engine outages', () => {
  test('keeps task states, reports the outage, and resumes when the engine returns', async () => {
    const world = await worldWith(['t1']);
    await world.advance(3000);
    world.engine.setAvailability('down');
    world.manager.assign(increment(1, 2, { tasks: [task('t2')] }));
    await world.advance(10_000);
    expect(world.manager.statusOf('t1')).toMatchObject({
      State: 'running',
      Err: expect.stringContaining('Is it running?'),
    });
    expect(world.manager.stateOf('t2')).toMatch(/accepted|preparing/);
    world.engine.setAvailability('up');
    await world.advance(40_000);
    expect(world.manager.statusOf('t1')?.Err).toBeUndefined();
    expect(world.running()).toEqual(['web.1.t1', 'web.1.t2']);
  });

  test('keeps the session and can open a new one while the engine is down', async () => {
    const world = await worldWith(['t1']);
    await world.advance(3000);
    world.engine.setAvailability('down');
    await world.advance(60_000);
    expect(world.manager.sessions).toBe(1);
    world.manager.goDown();
    world.manager.isUp = true;
    await world.advance(20_000);
    expect(world.manager.sessions).toBe(2);
  });

  test('detects a hung engine and later reports exits that happened during the hang', async () => {
    const world = await worldWith(['t1']);
    await world.advance(3000);
    world.engine.setAvailability('hangs');
    world.engine.container('web.1.t1')?.exit(5);
    await world.advance(150_000);
    expect(world.manager.statusOf('t1')?.State).toBe('running');
    expect(world.manager.statusOf('t1')?.Err).toContain('took longer than');
    world.engine.setAvailability('up');
    await world.advance(40_000);
    expect(world.manager.statusOf('t1')).toMatchObject({ State: 'failed', Err: 'task: non-zero exit (5)' });
  });

  test.each(['create', 'start', 'find', 'inspect'] as const)(
    'recovers from an outage during %s without duplicating the container',
    async (operation) => {
      const world = await worldWith(['t1']);
      world.engine.failNext(operation, engineError('container-name-taken', { name: 'x' }));
      world.engine.failNext(operation, engineError('container-name-taken', { name: 'x' }));
      await world.advance(60);
      world.engine.setAvailability('down');
      await world.advance(3000);
      world.engine.setAvailability('up');
      await world.advance(60_000);
      expect(world.engine.containers().length).toBeLessThanOrEqual(1);
      expect(['running', 'rejected', 'failed']).toContain(world.manager.stateOf('t1'));
    },
  );

  test('fails a task whose container was removed externally', async () => {
    const world = await worldWith(['t1']);
    await world.advance(3000);
    const id = world.engine.containers()[0]?.id;
    if (id !== undefined) void world.engine.removeContainer(id, new AbortController().signal);
    await world.advance(1000);
    expect(world.manager.statusOf('t1')).toMatchObject({ State: 'failed' });
  });
});

describe('a task that a restored cluster reassigns with a different address', () => {
  const tasksWithAddress = (address: string) => [
    { ...task('t'), NetworksAttachments: [{ Network: 'net' as NetworkId, Addresses: [address] }] },
  ];
  const restored = { ...complete(3, tasksWithAddress('10.0.1.6/24')), fence: { epoch: 2, term: 1, index: 3 } };
  const outcome = (world: AgentWorld) => [world.count('create'), world.running().length, world.manager.stateOf('t')];

  async function worldWithRunningTask(): Promise<AgentWorld> {
    const world = new AgentWorld();
    world.manager.assign(complete(9, tasksWithAddress('10.0.1.5/24')));
    await world.start();
    await world.advance(1_000);
    return world;
  }

  test('gets a new container that survives an agent restart', async () => {
    const world = await worldWithRunningTask();
    world.manager.assign(restored);
    await world.advance(15_000);
    expect(outcome(world)).toEqual([2, 1, 'running']);
    await world.restart();
    await world.advance(15_000);
    expect(outcome(world)).toEqual([2, 1, 'running']);
  });

  test('gets a new container even if the daemon restarts before the old one is removed', async () => {
    const world = await worldWithRunningTask();
    world.engine.setAvailability('down');
    world.manager.assign(restored);
    await world.advance(3_000);
    await world.restart();
    world.engine.setAvailability('up');
    await world.advance(60_000);
    expect(outcome(world)).toEqual([2, 1, 'running']);
  });
});
