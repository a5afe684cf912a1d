import { expect, test } from 'vitest';
import { job, seconds, toImage, toReplicas, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { type ServiceSpec, timestamp, type UpdateConfig } from '../../../model/index.ts';
import { updateSpec } from './spec-change.ts';

/** Runs one replica of `web:1`. Images whose name starts with `bad` crash after three seconds. */
function setup(config: UpdateConfig = {}) {
  const world = new World();
  world.addNodes(2);
  for (const image of ['bad:1', 'bad:2']) world.agents.setBehavior(image, { exitsAfterMs: 3_000, exitCode: 1 });
  const { ID } = world.createService(web(1, { UpdateConfig: { Parallelism: 1, Monitor: seconds(10), ...config } }));
  world.run(10);
  return { world, ID };
}

const describeSpec = (spec: ServiceSpec | undefined) =>
  spec && `${spec.TaskTemplate?.ContainerSpec?.Image} x${spec.Mode?.Replicated?.Replicas}`;

/** A step is an image to deploy, a number of seconds to wait, `again`, `scale` or `rollback`. */
type Step = string | number;

function run(steps: readonly Step[], config?: UpdateConfig) {
  const { world, ID } = setup(config);
  for (const step of steps) {
    if (typeof step === 'number') world.run(step);
    else if (step === 'rollback') world.rollBackService(ID);
    else if (step === 'again') world.updateService(ID, (spec) => structuredClone(spec));
    else world.updateService(ID, step === 'scale' ? toReplicas(2) : toImage(step));
  }
  return world.service(ID);
}

test.each<readonly [string, readonly Step[], string | undefined]>([
  ['a completed update is saved', ['web:2', 30, 'web:3'], 'web:2 x1'],
  ['a paused update is not saved', ['bad:1', 30, 'web:3'], 'web:1 x1'],
  ['an update that is still monitored is not saved', ['web:2', 5, 'web:3'], 'web:1 x1'],
  ['an update that has not started is not saved', ['web:2', 'web:3'], 'web:1 x1'],
  ['a change that needs no rollout is saved', ['web:2', 30, 'scale', 'web:3'], 'web:2 x2'],
  ['an unchanged deploy saves nothing', ['again'], undefined],
  ['an unchanged deploy keeps the previous spec', ['web:2', 30, 'again', 30, 'again'], 'web:1 x1'],
  ['a completed update is saved after an unchanged deploy', ['web:2', 30, 'again', 1, 'web:3'], 'web:2 x1'],
  ['an update completes despite an unchanged deploy', ['web:2', 5, 'again', 30, 'web:3'], 'web:2 x1'],
  ['an unchanged deploy does not finish a failed update', ['bad:1', 30, 'again', 30, 'again', 'web:3'], 'web:1 x1'],
  ['a manual rollback saves even a failed spec, so that it can be undone', ['bad:1', 30, 'rollback'], 'bad:1 x1'],
  ['an update during a rollback discards the failed spec', ['bad:1', 30, 'rollback', 1, 'web:3'], 'web:1 x1'],
  [
    'an undone rollback does not save the failed spec',
    ['bad:1', 30, 'rollback', 1, 'rollback', 1, 'web:3'],
    'web:1 x1',
  ],
])('PreviousSpec: %s', (_rule, steps, expected) => {
  expect(describeSpec(run(steps).PreviousSpec)).toBe(expected);
});

test('saves an update that passed its monitor period and only waits for its last delay', () => {
  const config = { Monitor: seconds(2), Delay: seconds(30) };
  expect(run(['web:2', 10], config).UpdateStatus?.State).toBe('updating');
  expect(describeSpec(run(['web:2', 10, 'web:3'], config).PreviousSpec)).toBe('web:2 x1');
});

test.each<readonly [string, readonly Step[]]>([
  ['two bad updates in a row', ['bad:1', 1, 'bad:2', 60]],
  ['a bad update that is deployed again while it is monitored', ['bad:1', 3, 'again', 60]],
  ['a bad update during an automatic rollback', ['bad:1', 7, 'bad:2', 60]],
])('an automatic rollback returns to the spec that worked after %s', (_case, steps) => {
  const { Spec, UpdateStatus } = run(steps, { FailureAction: 'rollback' });
  expect([describeSpec(Spec), UpdateStatus?.State]).toEqual(['web:1 x1', 'rollback_completed']);
});

test('an unchanged deploy resumes a paused update', () => {
  const { world, ID } = setup({ Delay: seconds(5) });
  world.updateService(ID, toReplicas(3));
  world.run(10);
  world.updateService(ID, toImage('bad:1'));
  world.run(30);
  expect(world.service(ID).UpdateStatus?.State).toBe('paused');
  world.agents.setBehavior('bad:1', {});
  world.updateService(ID, (spec) => spec);
  world.run(60);
  expect(world.service(ID).UpdateStatus?.State).toBe('completed');
  world.updateService(ID, toImage('web:3'));
  expect(describeSpec(world.service(ID).PreviousSpec)).toBe('bad:1 x3');
});

test('the registry credentials stay with the spec that a rollback returns to', () => {
  const { world, ID } = setup();
  for (const image of ['web:2', 'bad:1', 'bad:2']) {
    const service = world.service(ID);
    const update = { spec: toImage(image)(service.Spec), credentials: { RegistryAuth: image } };
    world.apply([{ preconditions: [], changes: [updateSpec(world.view, service, update, timestamp(0))] }]);
    world.run(30);
  }
  world.rollBackService(ID);
  expect(world.service(ID).Internal.Credentials).toEqual({ RegistryAuth: 'web:2' });
});

test('an unchanged deploy runs a job again and keeps its previous spec', () => {
  const world = new World();
  const { ID } = world.createService(job(1, 1));
  world.updateService(ID, toImage('web:2'));
  world.updateService(ID, (spec) => spec);
  const { JobStatus, PreviousSpec } = world.service(ID);
  expect([JobStatus?.JobIteration.Index, PreviousSpec?.TaskTemplate?.ContainerSpec?.Image]).toEqual([2, 'web:1']);
});
