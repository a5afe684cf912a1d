import { describe, expect, test } from 'vitest';
import { globalWeb, toImage, toReplicas, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { acceptServiceSpec, type ServiceSpec, type Task } from '../../../model/index.ts';
import { payloadCreation, payloadRemoval, serviceUpdate } from '../writes/index.ts';
import { canaryPromotion } from './index.ts';

type Labels = Readonly<Record<string, string>>;

/** A service with `web:1` on three nodes. */
function running(replicas: number, labels: Labels = {}, overrides: Partial<ServiceSpec> = {}) {
  const world = new World();
  world.addNodes(3);
  const { ID } = world.createService(
    web(replicas, { Labels: { 'ruche.update.canary': '1', ...labels }, ...overrides }),
  );
  world.run(10);
  const imageOf = (task: Task) => world.view.template(ID, task.Internal.SpecVersion)?.Spec.ContainerSpec?.Image;
  return {
    world,
    ID,
    taskWith: (image: string) => world.running(ID).find((task) => imageOf(task) === image) as Task,
    /** Counts the running tasks by image. */
    images: () =>
      Object.fromEntries(Array.from(Map.groupBy(world.running(ID), imageOf), ([image, { length }]) => [image, length])),
    status: () => world.service(ID).UpdateStatus,
    promote: () => world.apply([canaryPromotion(world.service(ID))]),
    update(change: (spec: ServiceSpec) => ServiceSpec, seconds = 60) {
      world.updateService(ID, change);
      world.run(seconds);
    },
  };
}

test('updates only the canary, waits, and continues after the promotion', () => {
  const { world, images, status, promote, update } = running(4);
  update(toImage('web:2'), 3_600);
  expect(images()).toEqual({ 'web:1': 3, 'web:2': 1 });
  expect(status()).toMatchObject({
    State: 'updating',
    Message: 'the canary is waiting for: ruche rollout promote web',
  });
  world.changeLeader();
  world.run(60);
  expect(images()).toEqual({ 'web:1': 3, 'web:2': 1 });
  promote();
  world.run(60);
  expect(images()).toEqual({ 'web:2': 4 });
  expect(status()?.State).toBe('completed');
  expect(promote).toThrow(/has no canary.*docker service rollback web/);
});

test('advises no rollback for a service that has never been updated', () => {
  expect(running(4).promote).toThrow(/has no canary$/);
});

test('rounds a percentage up, and ignores a parallelism of 0', () => {
  const { images, update } = running(10, { 'ruche.update.canary': '25%' }, { UpdateConfig: { Parallelism: 0 } });
  update(toImage('web:2'));
  expect(images()).toEqual({ 'web:1': 7, 'web:2': 3 });
});

describe('a stable replica', () => {
  test.each(['3', '100%'])('stays beside a canary of %s', (size) => {
    const { images, update } = running(3, { 'ruche.update.canary': size });
    update(toImage('web:2'));
    expect(images()).toEqual({ 'web:1': 1, 'web:2': 2 });
    for (const replicas of [2, 1]) {
      update(toReplicas(replicas));
      expect(images()).toEqual({ 'web:1': 1, 'web:2': 1 });
    }
  });

  test.each(['web:1', 'web:2'])('is added to a single replica until the decision for %s', (chosen) => {
    const { world, ID, images, promote, taskWith } = running(1);
    world.agents.setBehavior('web:1', { startMs: 10_000 });
    world.updateService(ID, toImage('web:2'));
    for (let second = 0; second < 30; second++) {
      world.run(1);
      expect(images()['web:1']).toBeGreaterThan(0);
      if (second % 7 === 0) world.changeLeader();
    }
    expect(images()).toEqual({ 'web:1': 1, 'web:2': 1 });
    const remaining = taskWith(chosen);
    if (chosen === 'web:2') promote();
    else world.rollBackService(ID);
    world.run(30);
    expect(world.live(ID)).toEqual([remaining]);
    expect(world.service(ID).UpdateStatus?.State).toMatch(/completed/);
  });
});

describe('during the wait', () => {
  function waiting(labels: Labels = {}) {
    const scenario = running(4, labels);
    scenario.update(toImage('web:2'));
    return scenario;
  }

  test('each replica keeps its version when it crashes or moves', () => {
    const { world, images, taskWith } = waiting();
    world.agents.exit(taskWith('web:1'), 1);
    world.agents.exit(taskWith('web:2'), 1);
    world.run(30);
    const [first, second] = world.view.list('node');
    for (const node of [first, second]) if (node !== undefined) world.setAvailability(node.ID, 'drain');
    world.run(30);
    expect(images()).toEqual({ 'web:1': 3, 'web:2': 1 });
  });

  test('scaling adds and removes stable replicas, and keeps the way back', () => {
    const { world, ID, images, status, update } = waiting();
    update(toReplicas(7));
    expect(images()).toEqual({ 'web:1': 6, 'web:2': 1 });
    update(toReplicas(2));
    expect(images()).toEqual({ 'web:1': 1, 'web:2': 1 });
    expect(status()?.Message).toContain('the canary is waiting');
    world.rollBackService(ID);
    world.run(60);
    expect(images()).toEqual({ 'web:1': 4 });
  });

  test('scaling does not let a percentage take over stable replicas', () => {
    const { images, update } = waiting({ 'ruche.update.canary': '50%' });
    update(toReplicas(12));
    update((spec) => ({ ...spec, Labels: { ...spec.Labels, team: 'shop' } }));
    expect(images()).toEqual({ 'web:1': 10, 'web:2': 2 });
    update(toReplicas(2));
    expect(images()).toEqual({ 'web:1': 1, 'web:2': 1 });
  });

  test('scaling to zero and back does not promote it', () => {
    const { images, update } = waiting({ 'ruche.update.promote': '5m' });
    update(toReplicas(0), 600);
    update(toReplicas(3));
    expect(images()).toEqual({ 'web:1': 2, 'web:2': 1 });
  });

  test('another version replaces the canary, and a rollback skips both', () => {
    const { world, ID, images, update } = waiting();
    update(toImage('web:3'));
    expect(images()).toEqual({ 'web:1': 3, 'web:3': 1 });
    const stable = world.running(ID).filter(({ Slot }) => Slot > 1);
    world.rollBackService(ID);
    world.run(60);
    expect(images()).toEqual({ 'web:1': 4 });
    expect(world.running(ID)).toEqual(expect.arrayContaining(stable));
  });

  test('deploying the stable version again ends it', () => {
    const { images, status, update } = waiting();
    update(toImage('web:1'));
    expect(images()).toEqual({ 'web:1': 4 });
    expect(status()?.State).toBe('completed');
  });

  test('a larger canary takes effect', () => {
    const { images, update } = waiting();
    update((spec) => ({ ...spec, Labels: { 'ruche.update.canary': '50%' } }));
    expect(images()).toEqual({ 'web:1': 2, 'web:2': 2 });
  });

  test('a failure starts the time until the automatic promotion again', () => {
    const { world, images, taskWith } = waiting({ 'ruche.update.promote': '5m' });
    world.run(200);
    world.agents.exit(taskWith('web:2'), 1);
    world.run(290);
    expect(images()).toEqual({ 'web:1': 3, 'web:2': 1 });
    world.run(60);
    expect(images()).toEqual({ 'web:2': 4 });
  });
});

test('stable replicas keep their own constraints', () => {
  const { world, ID, images, update } = running(6);
  const Placement = { Constraints: ['node.hostname==host1'] };
  update((spec) => ({ ...spec, TaskTemplate: { ContainerSpec: { Image: 'web:2' }, Placement } }));
  const before = world.running(ID);
  for (const { ID: nodeId } of world.view.list('node'))
    world.changeNode(nodeId, (node) => ({ ...node, Spec: { ...node.Spec, Labels: { changed: 'yes' } } }));
  world.run(60);
  expect(images()).toEqual({ 'web:1': 5, 'web:2': 1 });
  expect(world.running(ID)).toEqual(before);
});

test.each([
  ['pause', 'paused', { 'web:1': 3 }],
  ['rollback', 'rollback_completed', { 'web:1': 4 }],
  ['continue', 'updating', { 'web:1': 3 }],
] as const)('a canary that cannot start is never promoted, with the failure action %s', (action, state, expected) => {
  const UpdateConfig = { FailureAction: action };
  const scenario = running(4, { 'ruche.update.promote': '10s' }, { UpdateConfig });
  const { world, images, status, promote, update, taskWith } = scenario;
  world.agents.setBehavior('web:2', { missing: true });
  update(toImage('web:2'), 120);
  world.agents.exit(taskWith('web:1'), 1);
  world.run(30);
  expect(status()?.State).toBe(state);
  expect(images()).toEqual(expected);
  if (state === 'paused') expect(promote).toThrow('has failed');
});

test('scaling after a promotion does not start another canary', () => {
  const { images, promote, update, world } = running(6, {}, { UpdateConfig: { Parallelism: 1, Delay: 10e9 } });
  update(toImage('web:2'));
  promote();
  world.run(5);
  update(toReplicas(7), 300);
  expect(images()).toEqual({ 'web:2': 7 });
});

describe('writes', () => {
  const contextOf = (world: World) => ({ now: world.clock.now(), random: world.random });
  const Labels = { 'ruche.update.canary': '1' };

  test.each<[string, ServiceSpec]>([
    ['only a replicated service', globalWeb({ Labels })],
    [
      'fixed host port',
      web(2, { Labels, EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 80, PublishMode: 'host' }] } }),
    ],
    [
      'local volume',
      web(2, {
        Labels,
        TaskTemplate: { ContainerSpec: { Image: 'db', Mounts: [{ Type: 'volume', Source: 'data', Target: '/d' }] } },
      }),
    ],
    ['ruche.update.canary', web(2, { Labels: { 'ruche.update.promote': '1m' } })],
    ['must be', web(2, { Labels: { 'ruche.update.canary': '0' } })],
    ['must be', web(2, { Labels: { 'ruche.update.canary': '101%' } })],
  ])('reject a spec with the message %j', (message, spec) => {
    expect(() => acceptServiceSpec(spec)).toThrow(message);
  });

  test('reject a canary that changes the published ports', () => {
    const { world, ID } = running(2);
    const spec = {
      ...world.service(ID).Spec,
      EndpointSpec: { Ports: [{ TargetPort: 80, PublishMode: 'host' as const }] },
    };
    const request = { spec, credentials: undefined, permissions: undefined };
    expect(() => serviceUpdate(world.view, world.service(ID), request, contextOf(world))).toThrow('published ports');
  });

  test('keep a secret that only the stable version uses', () => {
    const { world, promote, update } = running(2);
    const spec = { Name: 'key', Data: 'a2V5' };
    const { id, transaction } = payloadCreation(world.view, 'secret', spec, contextOf(world));
    world.apply([transaction]);
    const Secrets = [{ SecretID: id, SecretName: 'key', File: { Name: 'key' } }];
    update((service) => ({ ...service, TaskTemplate: { ContainerSpec: { Image: 'web:1', Secrets } } }));
    promote();
    world.run(60);
    update(toImage('web:2'));
    expect(() => payloadRemoval(world.view, 'secret', world.view.get('secret', id) as never)).toThrow('in use');
  });
});
