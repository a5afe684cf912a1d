// @slow

import { assert, describe, expect, test } from 'vitest';
import { toReplicas } from '../../../../../test/support/control/specs.ts';
import { job, StackWorld, service } from '../../../../../test/support/control/stack-world.ts';
import { pinOf, type ServiceSpec } from '../../../../model/index.ts';
import { failureLogJob } from './failure-log.ts';
import { withProgressTime } from './progress.ts';

const replicas = (Replicas: number) => ({ Mode: { Replicated: { Replicas } } });
const port = (PublishedPort: number) => ({ EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort }] } });
const nightly = { Labels: { 'ruche.cron.schedule': '0 3 * * *' } };
const volume = { container: { Mounts: [{ Type: 'volume', Source: 'shop_data', Target: '/data' }] } } as const;

function shop({ db = 'db:1', migrate = 'job:1', web = 'web:1' } = {}) {
  return [
    service('db', db, volume),
    job('migrate', migrate, { after: { db: 'healthy' } }),
    service('web', web, { ...replicas(2), after: { migrate: 'completed' }, UpdateConfig: { Order: 'start-first' } }),
  ];
}

function deployedShop(): StackWorld {
  const world = new StackWorld();
  expect(world.deploy(shop()).State).toBe('succeeded');
  world.transcript();
  return world;
}

const runs = (world: StackWorld) => world.transcript().filter((event) => /migrate.* created/.test(event)).length;

describe('the order', () => {
  test('starts each service when its dependencies are met, and independent ones together', () => {
    const world = new StackWorld();
    world.start([...shop(), service('cache', 'cache:1')]);
    world.run(0.2);
    expect(Object.keys(world.images)).toEqual(['cache', 'db']);
    expect(world.stack.Deployment.Services.map(({ WaitsFor }) => WaitsFor)).toEqual([
      undefined,
      ['shop_db'],
      ['shop_migrate'],
      undefined,
    ]);
    world.run(3);
    expect(Object.keys(world.images)).toEqual(['cache', 'db', 'migrate']);
    expect(world.finish()).toMatchObject({ Number: 1, State: 'succeeded', User: 'alice' });
    expect(world.running(world.named('web').ID)).toHaveLength(2);
    expect(world.stack.Current).toBe(1);
  });

  test('writes nothing for an unchanged stack, and has no timer afterward', () => {
    const world = deployedShop();
    world.updateService(world.named('web').ID, (spec) => ({
      ...spec,
      TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: 1 },
    }));
    world.run(60);
    const { stack } = world;
    expect(world.start(shop())).toMatchObject({ revision: 1 });
    expect(world.stack).toBe(stack);
    expect(world.nextDeadline()).toBeUndefined();
  });

  test('runs a job again when a service that waits for it gets new tasks, but not when that service is scaled', () => {
    const world = deployedShop();
    world.deploy(shop({ web: 'web:2' }));
    expect(runs(world)).toBe(1);
    const [db, migrate, web] = shop({ web: 'web:2' });
    world.deploy([db ?? {}, migrate ?? {}, { ...web, Spec: { ...web?.Spec, ...replicas(3) } }]);
    expect([world.record.Number, runs(world)]).toEqual([3, 0]);
  });

  test('restarts a dependent service that asks for it', () => {
    const world = new StackWorld();
    const app = { ...service('app', 'app:1'), DependsOn: [{ Service: 'shop_db', Restart: true }] };
    world.deploy([service('db', 'db:1'), app]);
    expect(world.deploy([service('db', 'db:2'), app]).State).toBe('succeeded');
    expect(world.taskIds('app')).toHaveLength(2);
  });

  test('removes a service that left the file only after the others run', () => {
    const world = new StackWorld();
    world.deploy([service('old', 'web:1')]);
    world.start([service('new', 'slow:1')]);
    world.run(50);
    expect(Object.keys(world.images)).toEqual(['new', 'old']);
    expect(world.finish().State).toBe('succeeded');
    expect([...world.view.list('task')]).toHaveLength(1);
  });

  test('replaces a service whose mode changes, after its tasks have stopped', () => {
    const world = new StackWorld();
    world.deploy([service('agent', 'web:1')]);
    world.transcript();
    expect(world.deploy([service('agent', 'web:1', { Mode: { Global: {} } })]).State).toBe('succeeded');
    const events = world.transcript();
    const stoppedAt = events.findIndex((event) => /agent\.1\.a shutdown/.test(event));
    expect(stoppedAt).toBeGreaterThan(0);
    expect(events.findIndex((event) => event.includes('created'))).toBeGreaterThan(stoppedAt);
    expect(world.running(world.named('agent').ID)).toHaveLength(3);
  });

  test('moves a port between two services, and back in a rollback', () => {
    const world = new StackWorld();
    world.createNetwork({ Name: 'ingress', Ingress: true });
    world.deploy([service('a', 'web:1'), service('b', 'web:1', port(8080))]);
    expect(world.deploy([service('a', 'web:1', port(8080)), service('b', 'web:1')]).State).toBe('succeeded');
    const failing = [service('a', 'web:1'), service('b', 'web:1'), service('c', 'crash:1', port(8080))];
    expect(world.deploy(failing)).toMatchObject({ State: 'rolled-back', Failure: { Service: 'shop_c' } });
    expect(world.named('a').Endpoint?.Ports).toMatchObject([{ PublishedPort: 8080 }]);
  });

  test('deploys more services than fit in one transaction', () => {
    const world = new StackWorld();
    const services = Array.from({ length: 210 }, (_, index) => service(`s${index}`, 'web:1', replicas(0)));
    world.shouldReject = ({ changes }) => changes.length > 200;
    expect(world.deploy(services).State).toBe('succeeded');
    expect(world.view.count('service')).toBe(210);
  });

  test('runs a job once although the leader changes and writes are dropped', () => {
    const world = deployedShop();
    let writes = 0;
    world.shouldDrop = ({ changes }) => changes[0]?.table === 'stack' && writes++ % 2 === 0;
    world.start(shop({ migrate: 'job:2', web: 'web:2' }));
    expect(world.finish(() => world.changeLeader()).State).toBe('succeeded');
    expect(runs(world)).toBe(1);
  });

  test('refuses a second deployment', () => {
    const world = new StackWorld();
    world.start(shop());
    expect(() => world.start(shop())).toThrow('revision 1 of stack shop is still in progress');
  });
});

test('the progress starts with the replicas of the autoscaler, and with no task for a scheduled job', () => {
  const world = new StackWorld();
  const Labels = { 'ruche.autoscale.min': '2', 'ruche.autoscale.max': '6', 'ruche.autoscale.cpu': '70' };
  const TaskTemplate = { Resources: { Reservations: { NanoCPUs: 1e8 } } };
  world.start([job('report', 'job:1', nightly), service('web', 'web:1', { Labels, TaskTemplate })]);
  expect(world.stack.Deployment.Services).toMatchObject([
    { Name: 'shop_report', Desired: 0 },
    { Name: 'shop_web', Desired: 2 },
  ]);
});

test('the note of a rollback does not name a scheduled job, which no deployment has run', () => {
  const world = new StackWorld();
  const app = (image: string, web: string) => [...shop({ migrate: image, web }), job('report', image, nightly)];
  const Notes = [expect.stringMatching(/the work of shop_migrate\. /)];
  world.deploy(app('job:1', 'web:1'));
  expect(world.deploy(app('job:2', 'crash:1'))).toMatchObject({ State: 'rolled-back', Notes });
  world.deploy(app('job:2', 'web:2'));
  expect(world.rollBack()).toMatchObject({ State: 'succeeded', Notes });
});

describe('a failure', () => {
  test('of a job leaves the old version serving, and restores the job without running it', () => {
    const world = deployedShop();
    const tasks = world.taskIds('web');
    const record = world.deploy(shop({ migrate: 'job:bad', web: 'web:2' }));
    expect(record).toMatchObject({ State: 'rolled-back', RollbackTo: 1, Failure: { Service: 'shop_migrate' } });
    expect(record.Notes).toEqual([expect.stringContaining('does not run jobs')]);
    world.run(60);
    expect(world.view.get('task', record.Failure?.TaskID ?? '')?.Status.State).toBe('failed');
    expect([world.taskIds('web'), world.images.migrate, runs(world)]).toEqual([tasks, 'job:1', 1]);
    expect(world.start(shop()).transaction).toBeUndefined();
  });

  test.each([
    ['replicated', { ReplicatedJob: {} }],
    ['global', { GlobalJob: {} }],
  ])('of a %s job that is retried forever ends its run', (_mode, Mode) => {
    const world = new StackWorld();
    world.deploy([service('migrate', 'job:1', { Mode })]);
    expect(world.deploy([service('migrate', 'job:bad', { Mode })]).State).toBe('rolled-back');
    world.transcript();
    world.run(60);
    expect(runs(world)).toBe(0);
  });

  test.each(['pause', 'continue', 'rollback'] as const)(
    'of one image returns all services, with the failure action %s',
    (FailureAction) => {
      const world = new StackWorld();
      const web = (image: string) =>
        service('web', image, { after: { api: 'healthy' }, UpdateConfig: { FailureAction } });
      world.deploy([service('api', 'api:1'), web('web:1'), service('gone', 'web:1')]);
      const record = world.deploy([service('api', 'api:2'), web('missing:1'), service('new', 'web:1')]);
      expect(record).toMatchObject({
        State: 'rolled-back',
        Failure: { Service: 'shop_web', TaskID: expect.any(String) },
      });
      expect(world.images).toEqual({ api: 'api:1', web: 'web:1', gone: 'web:1' });
      expect(world.running(world.named('web').ID)).toHaveLength(1);
    },
  );

  test('names the lost node of a job that is not retried', () => {
    const world = deployedShop();
    world.start(shop({ migrate: 'job:2' }));
    world.run(2);
    const [task] = world.running(world.named('migrate').ID);
    const node = world.node(task?.NodeID ?? expect.unreachable('the job is not running'));
    world.loseNode(node.ID);
    world.run(1);
    expect(world.record.Failure).toMatchObject({
      Service: 'shop_migrate',
      Message: `node ${node.Description?.Hostname} became unavailable before the task ended`,
    });
  });

  test('of a first deployment leaves its services, and the same file fails again', () => {
    const world = new StackWorld();
    const broken = shop({ migrate: 'job:bad' });
    expect(world.deploy(broken).State).toBe('failed');
    expect(Object.keys(world.images)).toEqual(['db', 'migrate']);
    expect([world.deploy(broken).State, runs(world)]).toEqual(['failed', 2]);
    expect(world.deploy(shop())).toMatchObject({ Number: 3, State: 'succeeded' });
  });

  test('is reported for a new service that crashes soon after each start', () => {
    expect(new StackWorld().deploy([service('web', 'crash:1')]).Failure?.Service).toBe('shop_web');
  });

  test('follows a deadline without progress, and names what the service waits for', () => {
    const world = new StackWorld();
    world.deploy([service('web', 'web:1')]);
    const TaskTemplate = { Placement: { Constraints: ['node.labels.gpu==yes'] } };
    const record = world.deploy([service('web', 'web:2', { TaskTemplate })], { TimeoutSeconds: 20 });
    expect(record.State).toBe('rolled-back');
    expect(record.Failure?.Message).toMatch(/^no progress for 20 s: no suitable node/);
  });

  test("of a task that fails its image's health check explains how to turn that off", () => {
    const world = new StackWorld();
    world.start([service('worker', 'slow:1')], { TimeoutSeconds: 20 });
    world.run(5);
    const task = world.assignedTask(world.named('worker').ID);
    const object = { ...task, Status: { ...task.Status, Reason: 'health-check-failed' as const } };
    world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'task', object }] }]);
    expect(world.finish().Notes).toContainEqual(expect.stringContaining('healthcheck: {disable: true}'));
  });

  test('of a task whose health check is overdue does not wait for the timeout', () => {
    const world = new StackWorld();
    world.deploy([service('web', 'web:1')]);
    world.start([service('web', 'slow:1')]);
    world.run(15);
    const task = [...world.store.tasksOfService(world.named('web').ID)].findLast(
      ({ Status }) => Status.State !== 'shutdown',
    );
    assert(task !== undefined);
    const Status = { ...task.Status, Reason: 'health-check-overdue' as const, Message: 'the check cannot run' };
    world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'task', object: { ...task, Status } }] }]);
    expect(world.finish()).toMatchObject({
      State: 'rolled-back',
      Failure: { Message: expect.stringMatching(/^the check cannot run/) },
    });
  });

  test('does not follow from a rollout that is slow but steady', () => {
    const world = new StackWorld();
    world.deploy([service('web', 'web:1', replicas(4))]);
    expect(world.deploy([service('web', 'slow:1', replicas(4))], { TimeoutSeconds: 70 }).State).toBe('succeeded');
  });

  test('of an optional job is only a note', () => {
    const web = {
      ...service('web', 'web:1'),
      DependsOn: [{ Service: 'shop_seed', Condition: 'completed', Optional: true } as const],
    };
    const record = new StackWorld().deploy([job('seed', 'job:bad'), web]);
    expect(record).toMatchObject({ State: 'succeeded', Notes: [expect.stringContaining('shop_seed failed')] });
  });

  test('does not return a database to an older image once the new one has changed its data', () => {
    const world = deployedShop();
    const record = world.deploy(shop({ db: 'db:2', migrate: 'job:bad' }));
    expect(record).toMatchObject({
      State: 'failed',
      Notes: [expect.stringContaining('has changed volume'), expect.stringContaining('ruche rollback shop 1')],
    });
    expect(world.images.db).toBe('db:2');
    // The next failure must not do what this one refused.
    expect([world.deploy(shop({ db: 'db:2', migrate: 'job:bad' })).State, world.images.db]).toEqual(['failed', 'db:2']);
    expect(world.rollBack()).toMatchObject({ State: 'succeeded', CopyOf: 1 });
    expect(world.images).toEqual({ db: 'db:1', migrate: 'job:1', web: 'web:1' });
  });

  test('returns a database whose new image never ran', () => {
    const world = deployedShop();
    expect([world.deploy(shop({ db: 'missing:1' })).State, world.images.db]).toEqual(['rolled-back', 'db:1']);
  });

  test('of the rollback is reported, and the other services are still restored', () => {
    const world = new StackWorld();
    world.deploy([service('api', 'api:1'), service('web', 'web:1')]);
    world.agents.setBehavior('api:1', { missing: true });
    const record = world.deploy([service('api', 'api:2'), service('web', 'crash:1', { after: { api: 'healthy' } })]);
    expect(record).toMatchObject({ State: 'rollback-failed', Failure: { Service: 'shop_web' } });
    expect(record.Notes).toEqual([expect.stringMatching(/^The rollback failed: shop_api/)]);
    expect(world.running(world.named('web').ID)).toHaveLength(1);
  });

  test('follows when the Raft log rejects the services', () => {
    const world = new StackWorld();
    world.shouldReject = ({ changes }) => changes.some(({ table }) => table === 'service');
    expect(world.deploy([service('web', 'web:1')]).Failure?.Message).toContain('cannot store the services');
  });

  test('restores the image that a tag stood for', () => {
    const world = new StackWorld();
    const [first, second] = [`sha256:${'1'.repeat(64)}`, `sha256:${'2'.repeat(64)}`];
    const web = service('web', 'web:1');
    const pin = () => pinOf(world.named('web').Internal.Image);
    world.deploy([web], {}, { 'web:1': first });
    world.deploy([web, job('test', 'job:bad', { after: { web: 'healthy' } })], {}, { 'web:1': second });
    expect([world.record.State, pin()]).toMatchObject(['rolled-back', { Digest: first }]);
    world.deploy([web], {}, { 'web:1': second });
    expect(pin()).toMatchObject({ Digest: second });
    world.rollBack();
    expect(pin()).toMatchObject({ Digest: first });
  });
});

describe('other users', () => {
  test('can cancel a deployment, which rolls it back', () => {
    const world = deployedShop();
    world.start(shop({ web: 'slow:1' }));
    world.run(20);
    world.cancel();
    expect(world.finish()).toMatchObject({ State: 'rolled-back', Failure: { Message: 'it was canceled by bob' } });
    expect(() => world.cancel()).toThrow('has already ended');
  });

  test.each([
    ['a waiting service', 'web', toReplicas(5)],
    ['a written service', 'db', (spec: ServiceSpec) => ({ ...spec, Labels: { ...spec.Labels, a: 'b' } })],
  ])('stop a deployment without a rollback when they change %s', (_title, key, change) => {
    const world = deployedShop();
    world.start(shop({ migrate: 'job:2', web: 'web:2' }));
    world.run(1);
    world.updateService(world.named(key).ID, change);
    const { Spec } = world.named(key);
    expect(world.finish()).toMatchObject({ State: 'failed', Failure: { Service: `shop_${key}` } });
    expect(world.named(key).Spec).toEqual(Spec);
  });

  test('do not get their removed services back', () => {
    const world = deployedShop();
    world.start(shop({ web: 'slow:1' }));
    world.run(20);
    for (const key of ['db', 'migrate', 'web']) world.removeService(world.named(key).ID);
    expect([world.finish().State, world.images]).toEqual(['failed', {}]);
  });
});

test('a suspension stops the deadline, which starts again afterward', () => {
  const running = { Phase: 'rollout', Services: [], TimeoutMs: 1_000, ProgressAt: 0 } as const;
  const suspended = withProgressTime(running, { hasProgressed: false, isSuspended: true }, 500);
  expect(suspended.ProgressAt).toBeUndefined();
  expect(withProgressTime(suspended, { hasProgressed: false, isSuspended: false }, 9_000).ProgressAt).toBe(9_000);
  expect(withProgressTime(running, { hasProgressed: false, isSuspended: false }, 9_000).ProgressAt).toBe(0);
});

test('reads the log of a job that is still running at the timeout', () => {
  const world = deployedShop();
  world.start([...shop(), job('seed', 'endless:1')], { TimeoutSeconds: 20 });
  while (world.record.Failure === undefined) world.run(0.5);
  world.run(2);
  expect(world.record.Failure?.Message).toBe('no progress for 20 s: the job is still running');
  const task = failureLogJob(() => expect.unreachable()).input(world.view, world.stack.ID);
  expect(task?.ServiceID).toBe(world.named('seed').ID);
});

test.each([
  [
    'with a published port',
    { EndpointSpec: { Ports: [{ TargetPort: 80, PublishMode: 'host' }] } } as const,
    'the new tasks are already serving; checking that they keep running',
  ],
  ['without visitors', {}, 'the new tasks are ready; checking that they keep running'],
])('announces the monitor period of a service %s only when all replicas are updated', (_name, spec, message) => {
  const world = new StackWorld();
  world.deploy([service('web', 'web:1', { ...replicas(3), ...spec })]);
  world.start([service('web', 'web:2', { ...replicas(3), ...spec })]);
  const entry = () => world.stack.Deployment.Services[0];
  while (entry()?.State !== 'done' && entry()?.Message !== message) world.run(0.1);
  expect(entry()).toMatchObject({ State: 'rolling', Ready: 3, Message: message });
  expect(world.finish().State).toBe('succeeded');
});

test('keeps a failed task until its log is stored, and stores the log without control characters', () => {
  const world = deployedShop();
  const logs = failureLogJob(() => expect.unreachable());
  world.start([...shop(), job('seed', 'job:bad')]);
  while (world.record.Failure === undefined) world.run(0.5);
  world.run(2);
  expect(logs.input(world.view, world.stack.ID)?.ServiceID).toBe(world.named('seed').ID);
  const outcome = { kind: 'succeeded', result: ['\x1b[31mno table\x1b[0m\x07!\n'] } as const;
  const context = { now: world.clock.now(), random: world.random };
  world.apply([logs.record(world.view, world.stack.ID, outcome, context) ?? expect.unreachable()]);
  world.run(1);
  expect(world.images.seed).toBeUndefined();
  expect(world.finish().State).toBe('rolled-back');
  expect(world.stack.Deployment.FailureLog).toEqual({ State: 'read', Lines: ['no table !'] });
});

describe('a service that fails while a migration runs', () => {
  function failDuringMigration(durationMs: number) {
    const world = new StackWorld();
    const cache = service('cache', 'cache:1', { TaskTemplate: { RestartPolicy: { Condition: 'none' } } });
    world.deploy([...shop(), cache]);
    world.agents.setBehavior('job:long', { exitsAfterMs: durationMs });
    world.start([...shop({ migrate: 'job:long', web: 'web:2' }), cache], { TimeoutSeconds: 120 });
    world.run(5);
    const [migration = expect.unreachable()] = world.running(world.named('migrate').ID);
    world.agents.exit(world.assignedTask(world.named('cache').ID), 1);
    world.run(10);
    expect(world.record.State).toBe('deploying');
    const images = new Set<string | undefined>();
    const { Failure } = world.finish(() => images.add(world.images.web));
    expect([Failure?.Service, [...images]]).toEqual(['shop_cache', ['web:1']]);
    return world.view.get('task', migration.ID)?.Status.State;
  }

  test('fails the release only when the migration has finished, and nothing else starts', () => {
    expect(failDuringMigration(60_000)).toBe('complete');
  });

  test('waits no longer than the timeout of the deployment', () => {
    expect(failDuringMigration(3_600_000)).not.toBe('complete');
  });
});
