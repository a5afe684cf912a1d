import { expect, test } from 'vitest';
import { job, Labels, StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import { jobVersionOf, stackRevisionId } from '../../../model/index.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { jobsToRepeat } from './jobs.ts';

const Mounts = [{ Type: 'volume', Source: 'shop_data', Target: '/data', VolumeOptions: { Labels } }] as const;
const db = service('db', 'db:1', { container: { Mounts } });
const seed = (image: string, container = {}) =>
  service('seed', image, { container, TaskTemplate: { RestartPolicy: { Condition: 'none' } } });
const outcomes = ({ stack }: StackWorld) => stack.JobResults?.map(({ Service, Outcome }) => `${Service} ${Outcome}`);

function forgetResults(world: StackWorld): void {
  const { JobResults: _forgotten, ...stack } = world.stack;
  world.apply([putIfUnchanged('stack', stack)]);
}

test('a stack stores the outcome of each job and one-shot service, with the data that it ran on', () => {
  const world = new StackWorld();
  world.deploy([db, job('migrate', 'job:1'), seed('job:1')]);
  world.deploy([db, job('migrate', 'job:bad'), seed('job:1')]);
  expect(outcomes(world)?.sort()).toEqual(['shop_migrate completed', 'shop_migrate failed', 'shop_seed completed']);
  const [record = expect.unreachable()] = world.view.list('volumeRecord');
  expect(world.stack.JobResults?.[0]?.Data).toEqual({ [record.ID]: record.Generation });
});

test('a one-shot service that completes after its deployment gets its result then', () => {
  const world = new StackWorld();
  world.agents.setBehavior('job:1', { exitsAfterMs: 60_000 });
  world.deploy([seed('job:1')]);
  expect(outcomes(world)).toBeUndefined();
  world.run(60);
  expect(outcomes(world)).toEqual(['shop_seed completed']);
});

test('a rollback does not repeat a one-shot service whose tasks have long been deleted', () => {
  const world = new StackWorld();
  world.deploy([db, seed('job:1')]);
  world.deploy([db, seed('job:2')]);
  world.deploy([db]);
  expect(world.startRollback(1).questions.filter(({ code }) => code === 'job-repeated')).toEqual([]);
  expect(world.finish().State).toBe('succeeded');
  world.run(30);
  expect(world.tasks(world.named('seed').ID)).toEqual([]);
  expect(jobsToRepeat(world.view, [world.named('db')])).toEqual(['shop_seed']);
});

test('a rollback after a rotation does not repeat a one-shot service', () => {
  const world = new StackWorld();
  const container = { Secrets: [{ SecretName: 'shop_key', File: { Name: 'key' } }] };
  const file = { Secrets: [{ Name: 'shop_key', Labels, Data: btoa('one') }] };
  world.deploy([seed('job:1', container)], file);
  world.startRotation('two');
  world.finishOperation();
  expect(world.deploy([seed('job:bad', container)], file).State).toBe('rolled-back');
  world.run(30);
  expect(world.tasks(world.named('seed').ID).filter(({ Status }) => Status.State === 'complete')).toHaveLength(1);
});

test('a stack of version 0.6 gets its results from the tasks that it still has', () => {
  const world = new StackWorld();
  world.deploy([job('migrate', 'job:1')]);
  forgetResults(world);
  world.changeLeader();
  world.run(1);
  expect(outcomes(world)).toEqual(['shop_migrate completed']);
});

test('a revision of version 0.6 still keeps its removed one-shot service from running again', () => {
  const world = new StackWorld();
  world.deploy([db, seed('job:1')]);
  world.deploy([db]);
  forgetResults(world);
  const revision = world.view.get('stackRevision', stackRevisionId('shop', 1)) ?? expect.unreachable();
  const { Content } = revision.Internal;
  const Services = Content.Services.map((each) => ({ ...each, HadCompleted: each.Spec.Name === 'shop_seed' }));
  world.apply([
    putIfUnchanged('stackRevision', {
      ...revision,
      Internal: { ...revision.Internal, Content: { ...Content, Services } },
    }),
  ]);
  expect(world.rollBack(1).State).toBe('succeeded');
  expect([world.tasks(world.named('seed').ID), outcomes(world)]).toEqual([[], ['shop_seed completed']]);
});

test('the version of a job never changes, because it is stored', () => {
  const ContainerSpec = { Image: 'app:1', Args: ['migrate'], Env: ['B=2', 'A=1'], Mounts };
  expect(jobVersionOf({ ContainerSpec }, undefined).Spec).toMatchInlineSnapshot(`"ccfbece5a733379c"`);
});
