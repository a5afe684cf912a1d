import { expect, test } from 'vitest';
import type { ImageBehavior } from '../../../../test/support/control/agents.ts';
import { globalJob, globalWeb, job, seconds, toImage, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import type { Placement, RestartPolicy, ServiceSpec, UpdateConfig } from '../../../model/index.ts';

const crashing: ImageBehavior = { exitsAfterMs: 8_000, exitCode: 1 };

/** Creates a service on three nodes, of which one is in zone `a` and two are in zone `b`. */
function start(spec: ServiceSpec, behavior: ImageBehavior = {}) {
  const world = new World();
  for (const zone of ['a', 'b', 'b']) world.addNode({ labels: { zone } });
  world.agents.setBehavior('web:1', behavior);
  const { ID } = world.createService(spec);
  world.run(5);
  return { world, ID };
}

test.each<readonly [string, ServiceSpec, running: number, tasks: number]>([
  ['Replicated.Replicas', web(5), 5, 5],
  ['Global', globalWeb(), 3, 3],
  ['ReplicatedJob.MaxConcurrent and TotalCompletions', job(4, 2), 2, 4],
  ['GlobalJob', globalJob(), 3, 3],
])('Mode.%s takes effect', (_field, spec, running, tasks) => {
  const isJob = spec.Mode?.ReplicatedJob !== undefined || spec.Mode?.GlobalJob !== undefined;
  const { world, ID } = start(spec, isJob ? { exitsAfterMs: 8_000, exitCode: 0 } : {});
  expect(world.running(ID)).toHaveLength(running);
  world.run(60);
  expect(world.tasks(ID).map(({ Status }) => Status.State)).toEqual(Array(tasks).fill(isJob ? 'complete' : 'running'));
});

test.each<readonly [string, Placement, zones: string]>([
  ['Constraints', { Constraints: ['node.labels.zone==a'] }, 'aaaaaa'],
  ['Preferences', { Preferences: [{ Spread: { SpreadDescriptor: 'node.labels.zone' } }] }, 'aaabbb'],
  ['MaxReplicas', { MaxReplicas: 1 }, 'abb'],
  ['Platforms.OS', { Platforms: [{ OS: 'windows' }] }, ''],
  ['Platforms.Architecture', { Platforms: [{ Architecture: 'arm64' }] }, ''],
])('Placement.%s takes effect', (_field, Placement, expected) => {
  const zones = (spec: ServiceSpec) => {
    const { world, ID } = start(spec);
    const labels = world.running(ID).map(({ NodeID = '' }) => world.view.get('node', NodeID)?.Spec.Labels ?? {});
    return labels.flatMap(Object.values).sort().join('');
  };
  expect([zones(web(6)), zones(web(6, { TaskTemplate: { Placement } }))]).toEqual(['aabbbb', expected]);
});

test.each<readonly [string, RestartPolicy, exitCode: number, tasks: number]>([
  ['Condition any', { Condition: 'any' }, 0, 3],
  ['Condition on-failure, after a success,', { Condition: 'on-failure' }, 0, 1],
  ['Condition on-failure, after a failure,', { Condition: 'on-failure' }, 1, 3],
  ['Condition none', { Condition: 'none' }, 1, 1],
  ['Delay', { Delay: seconds(60) }, 1, 2],
  ['MaxAttempts', { MaxAttempts: 1 }, 1, 2],
  ['Window', { MaxAttempts: 1, Window: seconds(2) }, 1, 3],
])('RestartPolicy.%s takes effect', (_field, RestartPolicy, exitCode, tasks) => {
  const { world } = start(web(1, { TaskTemplate: { RestartPolicy } }), { ...crashing, exitCode });
  world.run(25);
  // The history does not show every attempt, because `MaxAttempts` also limits it.
  expect(world.transcript().filter((line) => line.includes('created'))).toHaveLength(tasks);
});

/** Rolls three replicas out to `web:2`, by an update or by a rollback, and observes the service after some seconds. */
function rollOut(
  block: 'UpdateConfig' | 'RollbackConfig',
  config: UpdateConfig,
  after: number,
  behavior: ImageBehavior,
) {
  const spec = web(3, { [block]: { Parallelism: 1, ...config } });
  const { world, ID } = start(block === 'UpdateConfig' ? spec : toImage('web:2')(spec));
  if (block === 'RollbackConfig') {
    world.updateService(ID, toImage('web:1'));
    world.run(30);
  }
  world.agents.setBehavior('web:2', behavior);
  if (block === 'UpdateConfig') world.updateService(ID, toImage('web:2'));
  else world.rollBackService(ID);
  world.run(after);
  const { Internal, UpdateStatus } = world.service(ID);
  const updated = world.live(ID).filter((task) => task.Internal.SpecVersion === Internal.SpecVersion).length;
  return { updated, live: world.live(ID).length, isPaused: UpdateStatus?.State.endsWith('paused') };
}

const missing: ImageBehavior = { missing: true };

for (const block of ['UpdateConfig', 'RollbackConfig'] as const)
  test.each<readonly [string, UpdateConfig, after: number, ImageBehavior, expected: object]>([
    ['Parallelism', { Parallelism: 2 }, 0, {}, { updated: 2 }],
    ['Delay', { Delay: seconds(20) }, 30, {}, { updated: 2 }],
    ['Order', { Order: 'start-first' }, 0, {}, { live: 4 }],
    ['Monitor', { Monitor: seconds(20) }, 30, crashing, { isPaused: true }],
    ['FailureAction', { FailureAction: 'continue' }, 30, missing, { updated: 3, isPaused: false }],
    ['MaxFailureRatio', { MaxFailureRatio: 0.5 }, 30, missing, { updated: 2, isPaused: true }],
  ])(`${block}.%s takes effect`, (_field, config, after, behavior, expected) => {
    expect(rollOut(block, {}, after, behavior)).not.toMatchObject(expected);
    expect(rollOut(block, config, after, behavior)).toMatchObject(expected);
  });
