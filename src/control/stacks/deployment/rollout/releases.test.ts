// @slow

import { describe, expect, test } from 'vitest';
import { RouteWorld, routed } from '../../../../../test/support/control/route-world.ts';
import {
  job,
  Labels,
  placeholder,
  type RequestedService,
  service,
} from '../../../../../test/support/control/stack-world.ts';
import { rolloutPolicy } from '../../../services/update/replace-slot.ts';

const web = (version: number, options: Parameters<typeof service>[2] = {}) => service('web', `web:${version}`, options);
const mail = service('mail', 'mail:1');
const SHORT = { TimeoutSeconds: 15 };
const WARNED = { State: 'succeeded', Notes: [expect.stringContaining('shop_mail is not ready')] };

function released(...releases: RequestedService[][]): RouteWorld {
  const world = new RouteWorld();
  for (const services of releases) expect(world.deploy(services).State).toBe('succeeded');
  return world;
}

function crashMail(world: RouteWorld, exitsAfterMs = 1_000): void {
  world.agents.setBehavior('mail:1', { exitsAfterMs, exitCode: 1 });
  for (const task of world.running(world.named('mail').ID)) world.agents.exit(task, 1);
}

describe('a routed service', () => {
  const site = (image: string, options: Parameters<typeof service>[2] = {}) =>
    routed('web', image, ['a.test/'], options);

  test.each(['none', 'on-failure'] as const)('must not exit with 0 under the restart condition %s', (Condition) => {
    const exiting = site('daemon:1', { TaskTemplate: { RestartPolicy: { Condition } } });
    const [first, second] = [released(), released([site('web:1')])];
    for (const { agents } of [first, second]) agents.setBehavior('daemon:1', { exitsAfterMs: 0 });
    const Failure = { Message: 'the container exited with code 0' };
    expect(first.deploy([exiting])).toMatchObject({ State: 'failed', Failure });
    second.watch('a.test/');
    expect(second.deploy([exiting])).toMatchObject({ State: 'rolled-back', Failure });
    expect(second.responses('a.test/')).toEqual(['web web:1']);
  });

  test('rolls itself back in the order of its updates', () => {
    const UpdateConfig = { Order: 'start-first', Parallelism: 1, FailureAction: 'rollback', Monitor: 30e9 } as const;
    const options = {
      UpdateConfig,
      Mode: { Replicated: { Replicas: 2 } },
      TaskTemplate: { RestartPolicy: { Delay: 90e9 } },
    };
    const world = released([site('web:1', options)]);
    world.agents.setBehavior('web:1', { startMs: 10_000 });
    world.start([site('web:2', options)]);
    world.run(15);
    world.watch('a.test/');
    for (const task of world.running(world.named('web').ID).slice(1)) world.agents.exit(task, 1);
    world.run(1);
    expect(rolloutPolicy(world.named('web')).order).toBe('start-first');
    expect(world.finish().State).toBe('rolled-back');
    expect(world.responses('a.test/')).not.toContain('503');
  });
});

describe('an unchanged service', () => {
  test.each(['any', 'none'] as const)('that was failing only warns, with the restart condition %s', (Condition) => {
    const worker = service('mail', 'mail:1', { TaskTemplate: { RestartPolicy: { Condition } } });
    const after = { mail: 'healthy' } as const;
    const world = released([worker, web(1, { after })]);
    crashMail(world);
    world.run(10);
    expect(
      world
        .start([worker, web(2, { after })])
        .warnings.map(({ message }) => message)
        .join(),
    ).toContain('shop_mail: it is unchanged');
    expect(world.finish()).toMatchObject(WARNED);
    expect(world.deploy([worker, service('web', 'crash:1')]).State).toBe('rolled-back');
    expect(world.rollBack()).toMatchObject({ State: 'succeeded', CopyOf: 1 });
  });

  test('that is between two crashes does not fail a long release', () => {
    const world = released([mail, web(1)]);
    crashMail(world, 10_000);
    world.run(29);
    expect(world.deploy([mail, service('web', 'slow:1')]).State).toBe('succeeded');
  });

  test('fails the release that breaks it', () => {
    const world = released([mail, web(1)]);
    world.start([mail, web(2)]);
    world.run(2);
    crashMail(world);
    expect(world.finish()).toMatchObject({ State: 'rolled-back', Failure: { Service: 'shop_mail' } });
  });

  test.each(['crashes', 'is unready'])('brings back a removed service without which it %s', (symptom) => {
    const world = released([mail, web(1)]);
    const { ID } = world.named('web');
    world.start([mail]);
    while (world.tasks(ID).length > 0) world.run(1);
    world.run(2);
    if (symptom === 'crashes') crashMail(world);
    else world.agents.setReady(world.assignedTask(world.named('mail').ID), false);
    world.run(60);
    expect(world.record).toMatchObject({ State: 'rolled-back', Failure: { Service: 'shop_mail' } });
    expect(world.images.web).toBe('web:1');
  });

  test.each(['before', 'during'])('only warns if it loses a node %s the release', (moment) => {
    const TaskTemplate = { Placement: { MaxReplicas: 1 } };
    const spread = service('mail', 'mail:1', { Mode: { Replicated: { Replicas: 3 } }, TaskTemplate });
    const world = released([spread, web(1)]);
    if (moment === 'during') world.start([spread, web(2)], SHORT);
    world.loseNode(world.assignedTask(world.named('mail').ID).NodeID);
    world.run(2);
    if (moment === 'before') world.start([spread, web(2)], SHORT);
    expect(world.finish()).toMatchObject(WARNED);
  });

  test('whose route was dead fails only a deployment that changes nothing', () => {
    const world = released([routed('mail', 'only:80', ['a.test/']), web(1)]);
    const dead = routed('mail', 'only:80', ['a.test/:81']);
    world.updateService(world.named('mail').ID, (spec) => ({ ...spec, Labels: { ...dead.Spec?.Labels } }));
    world.run(10);
    expect(world.deploy([dead, web(2)])).toMatchObject(WARNED);
    expect(world.deploy([dead, web(2)]).Failure?.Service).toBe('shop_mail');
  });

  test('that has never worked fails each attempt', () => {
    const world = released();
    for (const version of [1, 2]) expect(world.deploy([service('mail', 'crash:1'), web(version)]).State).toBe('failed');
  });
});

describe('a manual rollback', () => {
  test('goes further back when it is repeated, and skips the revisions that it has left', () => {
    const world = released([web(1)], [web(2)], [web(3)]);
    world.rollBack();
    world.deploy([web(4)]);
    for (const image of ['web:2', 'web:1']) {
      world.rollBack();
      expect(world.images).toEqual({ web: image });
    }
    expect(() => world.rollBack()).toThrow('no earlier revision');
    expect(world.rollBack(3).State).toBe('succeeded');
  });

  test('undoes the last release, and not what "ruche run" has set up since', () => {
    const tools = [placeholder('cli'), placeholder('seed')];
    const world = released([web(1)], [web(2)], [web(2), placeholder('cli')], [web(2), ...tools], [web(3), ...tools]);
    for (const image of ['web:2', 'web:1']) {
      world.rollBack();
      expect(world.images.web).toBe(image);
    }
    const direct = released([web(1)], [web(2)], [web(2), ...tools]);
    expect(direct.rollBack()).toMatchObject({ State: 'succeeded', CopyOf: 1 });
  });

  test('restores all services although one fails, is not undone, and can be tried again', () => {
    const shop = (version: number) => [
      service('mail', `mail:${version}`, { UpdateConfig: { FailureAction: 'rollback' } }),
      web(version, { after: { mail: 'healthy' } }),
    ];
    const world = released(shop(1), shop(2));
    world.agents.setBehavior('mail:1', { missing: true });
    for (let attempt = 0; attempt < 2; attempt++) {
      expect(world.rollBack()).toMatchObject({ State: 'failed', CopyOf: 1 });
      expect(world.images).toEqual({ mail: 'mail:1', web: 'web:1' });
    }
    world.deploy([mail, service('web', 'crash:1')]);
    expect(world.images).toEqual({ mail: 'mail:1', web: 'web:1' });
  });
});

describe('a partial deployment', () => {
  test('keeps the other services with their networks, secrets and jobs, and can be rolled back', () => {
    const container = { Secrets: [{ SecretName: 'shop_key', File: { Name: 'key' } }] };
    const secret = (text: string) => ({ Secrets: [{ Name: 'shop_key', Labels, Data: btoa(text) }] });
    const TaskTemplate = { Networks: [{ Target: 'shop_net' }] };
    const world = released();
    world.deploy(
      [job('seed', 'job:1'), service('mail', 'mail:1', { container, TaskTemplate }), web(1, { container })],
      {
        ...secret('old'),
        Networks: [{ Name: 'shop_net', Driver: 'overlay', Labels }],
      },
    );
    const others = () => ['seed', 'mail'].map((key) => [world.named(key).Version, world.taskIds(key)]);
    const before = others();
    const start = () => world.start([web(2, { container })], { ...secret('new'), Partial: true });
    start();
    expect([world.finish().State, world.images.web]).toEqual(['succeeded', 'web:2']);
    expect(start().transaction).toBeUndefined();
    expect([world.rollBack().State, world.images.web]).toEqual(['succeeded', 'web:1']);
    expect(others()).toEqual(before);
  });

  test('does not run a failed job that it leaves out', () => {
    const world = released();
    world.deploy([job('mail', 'job:bad'), web(1)]);
    const tasks = world.taskIds('mail');
    expect(world.deploy([web(2)], { Partial: true })).toMatchObject(WARNED);
    expect(world.taskIds('mail')).toEqual(tasks);
  });
});

test('a stop-first update waits for the whole grace period of the old task', () => {
  const world = released([web(1, { container: { StopGracePeriod: 300e9 } })]);
  world.agents.setBehavior('web:1', { stopMs: 290_000 });
  world.start([web(2)]);
  const running = () => world.tasks(world.named('web').ID).filter(({ Status }) => Status.State === 'running');
  expect(world.finish(() => expect(running().length).toBeLessThan(2)).State).toBe('succeeded');
});

describe('the deadline', () => {
  const container = { StopGracePeriod: 60e9 };

  test.each([
    ['an update', web(2, { Labels: { 'ruche.update.deadline': '15s' } })],
    ['a change of the mode', web(2, { Mode: { Global: {} } })],
    ['a removal', mail],
  ])('does not count the grace period of an old task in %s', (_name, next) => {
    const world = released([web(1, { container })]);
    world.agents.setBehavior('web:1', { stopMs: 45_000 });
    world.agents.setBehavior('web:2', { startMs: 10_000 });
    const { State, Notes } = world.deploy([next], SHORT);
    expect([State, Notes]).toEqual(['succeeded', undefined]);
  });

  test('does not count the longer drain of a very large cluster', () => {
    const world = released([web(1)]);
    world.addNodes(2_500);
    world.agents.setBehavior('web:1', { stopMs: 55_000 });
    const { State, Notes } = world.deploy([web(2)], SHORT);
    expect([State, Notes]).toEqual(['succeeded', undefined]);
  });

  test('ends the wait for a task that outlasts its grace period', () => {
    const world = released([web(1, { container })]);
    world.agents.setBehavior('web:1', { stopMs: 3_600_000 });
    world.start([web(2, { Mode: { Global: {} } })], SHORT);
    world.run(90);
    expect(world.record.Failure?.Message).toContain('no progress');
  });

  test('is not extended by the default start period of a probe', () => {
    const probed = { container: { Labels: { 'ruche.probe.readiness': 'tcp://:80' } } };
    expect(released([web(1)]).deploy([service('web', 'slow:1', probed)], SHORT).State).toBe('rolled-back');
  });

  test('of a routed update follows a longer timeout', () => {
    const world = released([routed('web', 'web:1', ['a.test/'])]);
    world.agents.setBehavior('web:2', { startMs: 610_000 });
    world.start([routed('web', 'web:2', ['a.test/'])], { TimeoutSeconds: 900 });
    world.run(605);
    expect(world.finish().State).toBe('succeeded');
  });
});
