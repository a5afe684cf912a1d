import { describe, expect, test } from 'vitest';
import { settledWorld } from '../../../../test/support/control/settled.ts';
import { seconds, toImage, toImageWith, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { assert } from '../../../base/index.ts';
import type { UpdateConfig } from '../../../model/index.ts';

describe('update states and messages', () => {
  /** Updates a service with two replicas and returns its `UpdateStatus` states and messages in order. */
  const states = (
    config: UpdateConfig,
    RollbackConfig: UpdateConfig,
    failing: readonly string[],
  ): readonly string[] => {
    const world = new World();
    world.addNodes(2);
    const { ID } = world.createService(web(2, { UpdateConfig: config, RollbackConfig }));
    world.run(10);
    for (const image of failing) world.agents.setBehavior(image, { exitsAfterMs: 0, exitCode: 1 });
    world.transcript();
    world.updateService(ID, toImage('web:2'));
    world.run(60);
    return world
      .transcript()
      .filter((line) => /: /.test(line))
      .map((line) => line.replace(/^\S+ /, '').replace(/ web\.\d\.\w$/, ' TASK'));
  };
  const failure = 'due to failure or early termination of task TASK';
  const one = { Parallelism: 1 } as const;

  test.each([
    ['no failures', one, one, [], ['updating: update in progress', 'completed: update completed']],
    ['pause', one, one, ['web:2'], ['updating: update in progress', `paused: update paused ${failure}`]],
    [
      'continue',
      { ...one, FailureAction: 'continue' },
      one,
      ['web:2'],
      ['updating: update in progress', 'completed: update completed'],
    ],
    [
      'rollback',
      { ...one, FailureAction: 'rollback' },
      one,
      ['web:2'],
      [
        'updating: update in progress',
        `rollback_started: update rolled back ${failure}`,
        'rollback_completed: rollback completed',
      ],
    ],
    [
      'rollback to a failing image with action pause',
      { ...one, FailureAction: 'rollback' },
      { ...one, FailureAction: 'pause' },
      ['web:2', 'web:1'],
      [
        'updating: update in progress',
        `rollback_started: update rolled back ${failure}`,
        `rollback_paused: update paused ${failure}`,
      ],
    ],
    [
      'rollback to a failing image with action rollback',
      { ...one, FailureAction: 'rollback' },
      { ...one, FailureAction: 'rollback' },
      ['web:2', 'web:1'],
      [
        'updating: update in progress',
        `rollback_started: update rolled back ${failure}`,
        `rollback_paused: rollback paused ${failure}`,
      ],
    ],
    [
      'rollback to a failing image with action continue',
      { ...one, FailureAction: 'rollback' },
      { ...one, FailureAction: 'continue' },
      ['web:2', 'web:1'],
      [
        'updating: update in progress',
        `rollback_started: update rolled back ${failure}`,
        'rollback_completed: rollback completed',
      ],
    ],
  ] as const)('%s', (_case, config, rollback, failing, expected) => {
    expect(states(config, rollback, failing)).toEqual(expected);
  });

  test('a rollback uses the rollback config instead of the update config', () => {
    const { world, ID } = settledWorld(4);
    world.updateService(ID, (spec) => ({
      ...toImage('web:2')(spec),
      UpdateConfig: { Parallelism: 4 },
      RollbackConfig: { Parallelism: 1, Delay: seconds(3), Monitor: seconds(2) },
    }));
    world.run(20);
    world.updateService(ID, (spec) => ({ ...toImage('web:3')(spec) }));
    world.run(20);
    world.transcript();
    world.rollBackService(ID);
    world.run(60);
    const lines = world.transcript().filter((line) => /created|rollback/.test(line));
    expect(lines.map((line) => line.replace(/\.[a-z] /, ' '))).toEqual([
      '50 rollback_started: manually requested rollback',
      '50 web.1 created, desired ready',
      '54.5 web.2 created, desired ready',
      '59 web.3 created, desired ready',
      '63.5 web.4 created, desired ready',
      '69 rollback_completed: rollback completed',
    ]);
  });

  test('counts a failure that follows a leader change during the monitor period', () => {
    const { world, ID } = settledWorld(1);
    world.agents.setBehavior('web:2', { exitsAfterMs: 4_000, exitCode: 1 });
    world.updateService(ID, toImage('web:2'));
    world.run(4);
    world.changeLeader();
    world.run(20);
    expect(world.service(ID).UpdateStatus).toMatchObject({
      State: 'paused',
      Message: expect.stringMatching(/update paused/),
    });
    expect(world.service(ID).Internal.Rollout?.Failed).toHaveLength(1);
  });

  test('pauses with an explanation if there is no previous spec to roll back to', () => {
    const { world, ID } = settledWorld(1);
    world.agents.setBehavior('web:2', { exitsAfterMs: 0, exitCode: 1 });
    world.updateService(ID, toImageWith('web:2', { Parallelism: 1, FailureAction: 'rollback' }));
    const { PreviousSpec: _removed, ...service } = world.service(ID);
    world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'service', object: service }] }]);
    world.run(20);
    expect(world.service(ID).UpdateStatus?.Message).toMatch(
      /^update paused .*; there is no previous spec to roll back to$/,
    );
  });
});

test('continues with the replacement of a new task whose node is lost', () => {
  const { world, ID } = settledWorld(2);
  world.agents.setBehavior('web:2', { prepareMs: 3_000 });
  world.updateService(ID, toImage('web:2'));
  world.run(2);
  const newTask = world
    .live(ID)
    .find(({ DesiredState, Status }) => DesiredState === 'running' && Status.State !== 'running');
  assert(newTask?.NodeID !== undefined, 'the new task must still be preparing');
  world.agents.powerOff(newTask.NodeID);
  world.setState(newTask.NodeID, 'down');
  world.run(60);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
  const version = world.service(ID).Internal.SpecVersion;
  expect(world.live(ID).map((task) => [task.Slot, task.Status.State, task.Internal.SpecVersion])).toEqual([
    [1, 'running', version],
    [2, 'running', version],
  ]);
});

test('moves on to the next slot if a new task on a lost node is not restarted', () => {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(web(2, { TaskTemplate: { RestartPolicy: { Condition: 'none' } } }));
  world.run(10);
  world.agents.setBehavior('web:2', { prepareMs: 3_000 });
  world.updateService(ID, toImage('web:2'));
  world.run(2);
  const newTask = world.live(ID).find(({ Slot }) => Slot === 1);
  assert(newTask?.NodeID !== undefined && newTask.Status.State !== 'running', 'the new task must still be preparing');
  world.agents.powerOff(newTask.NodeID);
  world.setState(newTask.NodeID, 'down');
  world.run(60);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
  expect(world.running(ID).map(({ Slot }) => Slot)).toEqual([2]);
});
