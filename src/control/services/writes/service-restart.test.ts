import { describe, expect, test } from 'vitest';
import { job, StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import { changeProgress } from '../../index.ts';
import { serviceRestart } from './service-restart.ts';

const web = (image: string) =>
  service('web', image, { Labels: { 'ruche.update.canary': '1' }, Mode: { Replicated: { Replicas: 3 } } });

function restart(world: StackWorld, key: string): void {
  const context = { now: world.clock.now(), random: world.random };
  world.apply([serviceRestart(world.view, world.named(key), context).transaction]);
}

test('replaces all tasks without a canary, keeps the pin, and leaves nothing to deploy', () => {
  const world = new StackWorld();
  world.deploy([web('web:1')]);
  const { Image } = world.named('web').Internal;
  const before = world.taskIds('web');
  restart(world, 'web');
  expect(world.named('web').Internal.Image).toEqual({ ...Image, State: 'pinned' });
  world.run(60);
  expect(world.named('web').UpdateStatus?.State).toBe('completed');
  expect(world.taskIds('web').filter((id) => !before.includes(id))).toHaveLength(3);
  expect(world.start([web('web:1')]).transaction).toBeUndefined();
});

test('neither runs a job again nor promotes a canary', () => {
  const world = new StackWorld();
  world.deploy([web('web:1'), job('migrate', 'job:1')]);
  expect(() => restart(world, 'migrate')).toThrow('it is a job');
  world.start([web('web:2')]);
  world.run(20);
  expect(() => restart(world, 'web')).toThrow('it has a canary');
});

test('does not spread an update that has failed', () => {
  const world = new StackWorld();
  world.deploy([service('web', 'web:1', { Mode: { Replicated: { Replicas: 3 } } })]);
  world.agents.setBehavior('web:1', { missing: true });
  restart(world, 'web');
  world.run(60);
  expect(() => restart(world, 'web')).toThrow('would spread a failed update');
});

test.each([
  ['a job', job('seed', 'job:1')],
  [
    'a service that has completed',
    service('seed', 'job:1', { TaskTemplate: { RestartPolicy: { Condition: 'none' } } }),
  ],
])('repeats %s on request, and succeeds only when it has completed again', (_title, seed) => {
  const world = new StackWorld();
  world.deploy([seed]);
  const context = { now: world.clock.now(), random: world.random };
  world.apply([serviceRestart(world.view, world.named('seed'), context, { repeats: true }).transaction]);
  const change = { kind: 'repeat', version: world.named('seed').Version.Index } as const;
  const progress = () => changeProgress(world.view, world.named('seed'), change, world.clock.now()).state;
  const completions = () => world.tasks(world.named('seed').ID).filter(({ Status }) => Status.State === 'complete');
  for (let step = 0; step < 300 && progress() === 'waiting'; step++) world.run(0.1);
  expect([progress(), completions().length]).toEqual(['succeeded', 2]);
  expect(world.start([seed]).transaction).toBeUndefined();
});

test('the repeat of a service fails if its task fails after the monitor period', () => {
  const world = new StackWorld();
  world.deploy([service('seed', 'job:1', { TaskTemplate: { RestartPolicy: { Condition: 'none' } } })]);
  world.agents.setBehavior('job:1', { exitsAfterMs: 20_000, exitCode: 1 });
  const context = { now: world.clock.now(), random: world.random };
  world.apply([serviceRestart(world.view, world.named('seed'), context, { repeats: true }).transaction]);
  const change = { kind: 'repeat', version: world.named('seed').Version.Index } as const;
  const progress = () => changeProgress(world.view, world.named('seed'), change, world.clock.now()).state;
  world.run(15);
  expect(progress()).toBe('waiting');
  world.run(15);
  expect(progress()).toBe('failed');
});

describe('the restart of a service whose last task has failed', () => {
  const once = service('seed', 'job:1', { TaskTemplate: { RestartPolicy: { Condition: 'none' } } });

  function restartAndFollow(world: StackWorld) {
    const context = { now: world.clock.now(), random: world.random };
    world.apply([serviceRestart(world.view, world.named('seed'), context, { repeats: true }).transaction]);
    const change = { kind: 'update', version: world.named('seed').Version.Index } as const;
    return () => changeProgress(world.view, world.named('seed'), change, world.clock.now());
  }

  test.each([
    [0, 'succeeded'],
    [1, 'failed'],
  ])('waits for the exit code %i if an earlier task has completed', (exitCode, state) => {
    const world = new StackWorld();
    world.agents.setBehavior('job:1', { exitsAfterMs: 1_000, exitCode: 0 });
    world.deploy([once]);
    world.agents.setBehavior('job:1', { exitsAfterMs: 20_000, exitCode: 1 });
    restartAndFollow(world);
    world.run(30);

    world.agents.setBehavior('job:1', { exitsAfterMs: 20_000, exitCode });
    const progress = restartAndFollow(world);
    world.run(15);
    expect(progress().state).toBe('waiting');
    world.run(15);
    expect(progress().state).toBe(state);
  });

  test('succeeds like that of a server if none has completed', () => {
    const world = new StackWorld();
    world.agents.setBehavior('job:1', { exitsAfterMs: 20_000, exitCode: 1 });
    world.deploy([once]);
    world.run(30);

    world.agents.setBehavior('job:1', {});
    const afterCrash = restartAndFollow(world);
    world.run(15);
    expect(afterCrash()).toEqual({ state: 'succeeded', ready: 1, desired: 1 });
    const whileRunning = restartAndFollow(world);
    world.run(15);
    expect(whileRunning()).toEqual({ state: 'succeeded', ready: 1, desired: 1 });
  });
});
