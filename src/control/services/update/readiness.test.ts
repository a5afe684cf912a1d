import { expect, test } from 'vitest';
import { seconds, toImage, toReplicas, web } from '../../../../test/support/control/specs.ts';
import { StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import { World } from '../../../../test/support/control/world.ts';
import type { ServiceSpec, Task } from '../../../model/index.ts';

function running(replicas: number, overrides: Partial<ServiceSpec> = {}) {
  const world = new World();
  world.addNodes(3);
  const { ID } = world.createService(web(replicas, overrides));
  world.run(10);
  const newTask = () => world.running(ID).find(({ Internal }) => Internal.ByUpdate) as Task;
  return { world, ID, newTask, status: () => world.service(ID).UpdateStatus };
}

test.each([false, true])('a loss of readiness within the monitor period fails the update (new leader: %s)', (isNew) => {
  const { world, ID, newTask, status } = running(2, { UpdateConfig: { Parallelism: 1, Monitor: seconds(20) } });
  world.updateService(ID, toImage('web:2'));
  world.run(10);
  const task = newTask();
  world.agents.setReady(task, false);
  world.agents.setReady(task, true);
  if (isNew) world.changeLeader();
  world.run(60);
  expect(status()).toMatchObject({
    State: 'paused',
    Message: `update paused because task ${task.ID} failed its readiness probe`,
  });
});

test('a loss of readiness after the monitor period does not fail the update', () => {
  const { world, ID, newTask, status } = running(2, { UpdateConfig: { Parallelism: 1, Delay: seconds(30) } });
  world.updateService(ID, toImage('web:2'));
  world.run(20);
  world.agents.setReady(newTask(), false);
  world.run(120);
  expect(status()?.State).toBe('completed');
});

test('an update whose task never becomes ready is rolled back after the start period, and keeps the old task', () => {
  const { world, ID, status } = running(1, { UpdateConfig: { Order: 'start-first', FailureAction: 'rollback' } });
  const [old] = world.running(ID);
  world.agents.setBehavior('web:2', { startMs: 1e9 });
  const Labels = { 'ruche.probe.readiness': 'tcp://:80' };
  const ContainerSpec = { Image: 'web:2', Labels, EnabledLabels: Object.keys(Labels) };
  world.updateService(ID, (spec) => ({ ...spec, TaskTemplate: { ContainerSpec } }));
  world.run(590);
  expect(status()?.State).toBe('updating');
  world.run(30);
  expect(status()?.State).toBe('rollback_completed');
  expect(world.running(ID).map((task) => task.ID)).toEqual([old?.ID]);
});

test('a canary is not promoted while it is not ready, and its wait then starts again', () => {
  const Labels = { 'ruche.update.canary': '1', 'ruche.update.promote': '1m' };
  const { world, ID, newTask } = running(3, { Labels });
  world.updateService(ID, toImage('web:2'));
  world.run(30);
  world.agents.setReady(newTask(), false);
  world.run(300);
  world.agents.setReady(newTask(), true);
  world.run(55);
  expect(world.service(ID).Internal.Canary).toBeDefined();
  world.run(10);
  expect(world.service(ID).Internal.Canary).toBeUndefined();
});

test('a canary is not promoted while its node cannot run its probe, and its wait then starts again', () => {
  const Labels = { 'ruche.update.canary': '1', 'ruche.update.promote': '1m' };
  const { world, ID, newTask } = running(3, { Labels });
  world.updateService(ID, toImage('web:2'));
  world.run(30);
  world.agents.reportReadiness(newTask(), { State: 'passing', Message: 'the probe helper failed', CannotRun: true });
  world.run(300);
  world.agents.setReady(newTask(), true);
  world.run(55);
  expect(world.service(ID).Internal.Canary).toBeDefined();
  world.run(10);
  expect(world.service(ID).Internal.Canary).toBeUndefined();
});

test.each([0, 1, 2])('scaling down removes the task that is not ready (%i)', (index) => {
  const { world, ID } = running(3);
  const unready = world.running(ID)[index] as Task;
  world.agents.setReady(unready, false);
  world.updateService(ID, toReplicas(2));
  world.run(10);
  expect(world.running(ID).map((task) => task.ID)).not.toContain(unready.ID);
});

test('a drain keeps the old task until its replacement is ready', () => {
  const { world, ID } = running(1, { UpdateConfig: { Order: 'start-first' } });
  const old = world.assignedTask(ID);
  world.agents.setBehavior('web:1', { startMs: 1e9 });
  world.setAvailability(old.NodeID, 'drain');
  world.run(10);
  const replacement = world.live(ID).find((task) => task.ID !== old.ID) as Task;
  world.agents.setReady(replacement, false);
  world.run(10);
  expect(world.view.get('task', old.ID)?.Status.Err).toContain('not ready: HTTP status 503');
  world.agents.setReady(replacement, true);
  world.run(10);
  expect(world.running(ID).map((task) => task.ID)).toEqual([replacement.ID]);
});

test('a deployment holds back a service until the service that it needs is ready', () => {
  const world = new StackWorld();
  const shop = (version: number) => [
    service('db', 'db:1'),
    service('web', `web:${version}`, { after: { db: 'healthy' } }),
  ];
  world.deploy(shop(1));
  const db = world.assignedTask(world.named('db').ID);
  world.agents.setReady(db, false);
  world.start(shop(2));
  world.run(30);
  expect(world.images.web).toBe('web:1');
  expect(JSON.stringify(world.stack.Deployment.Services)).toContain('not ready: HTTP status 503');
  world.agents.setReady(db, true);
  expect(world.finish().State).toBe('succeeded');
});
