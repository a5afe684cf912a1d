import { describe, expect, test } from 'vitest';
import { toReplicas } from '../../../../../test/support/control/specs.ts';
import { job, Labels, StackWorld, service } from '../../../../../test/support/control/stack-world.ts';
import { payloadOf, type StackRequest } from '../../../../model/index.ts';
import { recordCopy } from '../../../cluster/image-catalog/index.ts';
import { runSteps } from '../../../runtime/steps.ts';
import { payloadCreation, payloadRemoval, serviceCreation } from '../../../services/writes/index.ts';
import { stackLoop } from '../rollout/loop.ts';

const container = { Secrets: [{ SecretName: 'shop_key', File: { Name: 'key' } }] };
const web = (image = 'web:1') => service('web', image, { container });
const secret = (value: string): StackRequest => ({ Secrets: [{ Name: 'shop_key', Labels, Data: btoa(value) }] });
const names = (world: StackWorld, table: 'secret' | 'network') =>
  Array.from(world.view.list(table), ({ Spec }) => Spec.Name).sort();
const contextOf = (world: StackWorld) => ({ now: world.clock.now(), random: world.random });

function mountedValue(world: StackWorld): string {
  const [reference] = world.named('web').Spec.TaskTemplate?.ContainerSpec?.Secrets ?? [];
  return atob(payloadOf(world.view.get('secret', reference?.SecretID ?? '') ?? expect.unreachable()).Data);
}

function createSecret(world: StackWorld, value: string): string {
  const spec = { Name: 'shop_key', Labels, Data: btoa(value) };
  const { id, transaction } = payloadCreation(world.view, 'secret', spec, contextOf(world));
  world.apply([transaction]);
  return id;
}

describe('secrets', () => {
  test('get a new version when their content changes, and a rollback mounts the old one if it is told to', () => {
    const world = new StackWorld();
    world.deploy([web(), service('other', 'web:1')], secret('one'));
    world.deploy([web(), service('other', 'web:1')], secret('two'));
    expect([names(world, 'secret'), mountedValue(world)]).toEqual([['shop_key', 'shop_key.v2'], 'two']);
    expect([world.taskIds('web').length, world.taskIds('other').length]).toEqual([2, 1]);
    const record = world.rollBack(undefined, ['secret:shop_key']);
    expect(record).toMatchObject({ Number: 3, Origin: 'rollback', CopyOf: 1, State: 'succeeded' });
    expect(mountedValue(world)).toBe('one');
  });

  test('go with the last of ten revisions that needs them, and the running revision is always kept', () => {
    const world = new StackWorld();
    world.deploy([web()], secret('first'));
    world.deploy([web()], secret('good'));
    for (let attempt = 0; attempt < 10; attempt++) world.deploy([web('missing:1')], secret('bad'));
    expect(world.stack.History.map((record) => record.Number)).toEqual([2, 4, 5, 6, 7, 8, 9, 10, 11, 12]);
    expect(world.view.count('stackRevision')).toBe(10);
    expect([names(world, 'secret'), mountedValue(world)]).toEqual([['shop_key.v2', 'shop_key.v3'], 'good']);
  });

  test('make a rollback fail before it starts if they were removed manually', () => {
    const world = new StackWorld();
    world.deploy([web()], secret('one'));
    world.deploy([web()], secret('two'));
    const old = world.view.byName('secret', 'shop_key')[0] ?? expect.unreachable();
    world.apply([payloadRemoval(world.view, 'secret', old)]);
    expect(() => world.rollBack()).toThrow('the secret shop_key of revision 1 has been removed');
  });

  test('are named by their version in the certificate of a route', () => {
    const world = new StackWorld();
    world.createNetwork({ Name: 'ingress', Ingress: true });
    const route = { 'ruche.http.host': 'example.com', 'ruche.http.port': '80', 'ruche.http.tls': 'secret:shop_key' };
    for (const value of ['one', 'two']) world.deploy([service('web', 'web:1', { Labels: route })], secret(value));
    expect(world.named('web').Spec.Labels?.['ruche.http.tls']).toBe('secret:shop_key.v2');
  });

  test('that are external must exist, and survive the removal of the stack', () => {
    const world = new StackWorld();
    expect(() => world.start([web()])).toThrow('service shop_web: the external secret shop_key does not exist');
    createSecret(world, 'mine');
    world.deploy([web()]);
    world.remove();
    expect(names(world, 'secret')).toEqual(['shop_key']);
  });
});

describe('networks', () => {
  const on = (Target: string) => [service('web', 'web:1', { TaskTemplate: { Networks: [{ Target }] } })];
  const network = (Name: string, rest = {}) => ({ Networks: [{ Name, Labels, ...rest }] });

  test('that left the file are removed, and a rollback creates them again', () => {
    const world = new StackWorld();
    world.deploy(on('shop_a'), network('shop_a'));
    world.deploy(on('shop_b'), network('shop_b'));
    expect(names(world, 'network')).toEqual(['shop_b']);
    expect(world.rollBack().State).toBe('succeeded');
    expect(names(world, 'network')).toEqual(['shop_a']);
  });

  test('cannot be changed or taken over', () => {
    const world = new StackWorld();
    world.createNetwork({ Name: 'shop_other' });
    world.deploy(on('shop_a'), network('shop_a'));
    expect(() => world.start(on('shop_a'), network('shop_a', { Internal: true }))).toThrow('other settings');
    expect(() => world.start(on('shop_other'), network('shop_other'))).toThrow('outside this stack');
  });
});

describe('adoption', () => {
  const digest = `sha256:${'a'.repeat(64)}`;
  const resolved = `web:1@${digest}`;

  /** Creates the objects as `docker stack deploy` does. */
  function dockerStack(): StackWorld {
    const world = new StackWorld();
    const Secrets = container.Secrets.map((reference) => ({ ...reference, SecretID: createSecret(world, 'one') }));
    const TaskTemplate = { Placement: { Platforms: [{ OS: 'linux' }] } };
    const spec = service('web', resolved, { container: { Secrets }, TaskTemplate }).Spec ?? {};
    const request = { spec, credentials: undefined, permissions: undefined };
    world.apply([serviceCreation(world.view, request, contextOf(world)).transaction]);
    world.run(10);
    return world;
  }

  test('keeps the tasks and the secrets of an unchanged file', () => {
    const world = dockerStack();
    const before = world.named('web');
    world.deploy([web()], secret('one'), { 'web:1': digest });
    expect(world.named('web')).toBe(before);
    expect(names(world, 'secret')).toEqual(['shop_key']);
    expect(world.stack.History.map(({ Origin }) => Origin)).toEqual(['adopted', 'deploy']);
  });

  test('gives the first deployment something to return to', () => {
    const world = dockerStack();
    expect(world.deploy([web('missing:1')], secret('two')).State).toBe('rolled-back');
    expect([world.images.web, mountedValue(world)]).toEqual([resolved, 'one']);
  });

  test('records a manual change, so that a failure returns to what was running', () => {
    const world = new StackWorld();
    world.deploy([service('web', 'web:1')]);
    world.updateService(world.named('web').ID, toReplicas(3));
    expect(world.deploy([service('web', 'missing:1')])).toMatchObject({ Number: 3, RollbackTo: 2 });
    expect(world.running(world.named('web').ID)).toHaveLength(3);
  });

  test('keeps the tasks of a service without a pin when an update fails beside them', () => {
    const world = new StackWorld();
    const startFirst = { UpdateConfig: { Order: 'start-first' } } as const;
    const { ID } = world.createService(service('web', 'web:1', startFirst).Spec ?? {});
    world.run(10);
    const tasks = world.running(ID);
    expect(world.deploy([service('web', 'missing:1', startFirst)]).State).toBe('rolled-back');
    expect(world.running(ID)).toEqual(tasks);
  });

  test.each([
    ['a failure', 0],
    ['a manual rollback', 1],
    ['a manual rollback after a second upload', 2],
  ])('does not run an upload with the privileges of a revision without a pin after %s', (_what, finished) => {
    const world = new StackWorld();
    const uploadId = (digit: number) => `sha256:${String(digit).repeat(64)}`;
    const deployUpload = (digit: number) =>
      world.start([service('web', 'web:1')], {}, { 'web:1': { Source: 'cluster', Images: [{ ID: uploadId(digit) }] } });
    const privileged = { 'ruche.api.role': 'viewer' };
    world.createService(service('web', 'web:1', { Labels: privileged }).Spec ?? {});
    world.run(10);
    for (let digit = 1; digit <= finished; digit++) {
      deployUpload(digit);
      expect(world.finish().State).toBe('succeeded');
    }
    if (finished > 0) world.startRollback(1);
    else {
      deployUpload(1);
      world.run(1);
      expect(JSON.stringify(world.named('web').Internal.Image)).toContain(uploadId(1));
      world.cancel();
    }
    world.run(10);
    const { Spec, Internal } = world.named('web');
    expect(Spec.Labels).toMatchObject(privileged);
    for (const digit of [1, 2]) expect(JSON.stringify(Internal.Image ?? {})).not.toContain(uploadId(digit));
  });

  test('never enables a container label that an older version had ignored', () => {
    const world = new StackWorld();
    const planted = { container: { Labels: { 'ruche.container.privileged': 'true' } } };
    world.createService(service('web', 'web:1', planted).Spec ?? {});
    world.run(10);
    const enabled = () => world.named('web').Spec.TaskTemplate?.ContainerSpec?.EnabledLabels;
    expect([world.deploy([service('web', 'missing:1')]).State, enabled()]).toEqual(['rolled-back', undefined]);
    world.deploy([service('web', 'web:2')]);
    expect([world.rollBack(1).State, enabled()]).toEqual(['succeeded', undefined]);
  });
});

describe('removal', () => {
  const Mounts = [{ Type: 'volume', Source: 'shop_data', Target: '/data' }] as const;
  const db = (key: string, Constraints: string[] = []) =>
    service(key, 'db:1', {
      container: { Mounts },
      Labels: { 'ruche.volume.affinity': 'require' },
      TaskTemplate: { Placement: { Constraints } },
    });

  test('leaves nothing of a stack without volumes', () => {
    const world = new StackWorld();
    const Networks = [
      { Name: 'shop_a', Labels },
      { Name: 'shop_b', Labels },
    ];
    for (const value of ['one', 'two']) world.deploy([web()], { ...secret(value), Networks });
    world.remove();
    const tables = ['stack', 'stackRevision', 'service', 'task', 'secret', 'network'] as const;
    expect(tables.filter((table) => world.view.count(table) > 0)).toEqual([]);
  });

  test.each([
    ['ruche stack rm', (world: StackWorld) => world.remove()],
    ['docker stack rm', (world: StackWorld) => world.removeService(world.named('db').ID)],
  ])('with %s keeps the volumes on their node, even for a renamed service', (_command, remove) => {
    for (const hostname of ['host1', 'host2', 'host3']) {
      const world = new StackWorld();
      world.deploy([db('db', [`node.hostname==${hostname}`])]);
      const { NodeID } = world.assignedTask(world.named('db').ID);
      remove(world);
      world.run(30);
      expect(world.deploy([db('postgres')])).not.toHaveProperty('RollbackTo');
      expect(world.assignedTask(world.named('postgres').ID).NodeID).toBe(NodeID);
    }
  });
});

test('a manual rollback does not run jobs, and says so', () => {
  const world = new StackWorld();
  const app = (version: number) => [
    job('migrate', `job:${version}`),
    service('web', `web:${version}`, { after: { migrate: 'completed' } }),
  ];
  for (const version of [1, 2]) world.deploy(app(version));
  const tasks = world.taskIds('migrate');
  expect(world.rollBack()).toMatchObject({ State: 'succeeded', Notes: [expect.stringContaining('shop_migrate')] });
  expect([world.images, world.taskIds('migrate')]).toEqual([{ migrate: 'job:1', web: 'web:1' }, tasks]);
});

const published = { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] } };

test.each([
  ['no services', [], 'has no services'],
  ['another stack', [{ Spec: { Name: 'blog_web' } }], 'needs the label'],
  ['a name twice', [service('a', 'web:1'), service('A', 'web:1')], 'listed twice'],
  ['an invalid spec', [service('a', 'NOT VALID')], 'service shop_a: '],
  ['a cycle', [service('a', 'web:1', { after: { a: 'started' } })], 'earlier service'],
  ['an endless wait', [service('a', 'web:1'), service('b', 'web:1', { after: { a: 'completed' } })], 'not a job'],
  ['a port twice', [service('old', 'web:1'), ...['a', 'b'].map((key) => service(key, 'web:1', published))], 'in use'],
])('rejects a request with %s before anything changes', (_title, services, message) => {
  const world = new StackWorld();
  world.createNetwork({ Name: 'ingress', Ingress: true });
  world.deploy([service('old', 'web:1', published)]);
  const { index } = world.view;
  expect(() => world.start(services, secret('unused'))).toThrow(message);
  expect(world.view.index).toBe(index);
});

test('quarantines a stack whose revision cannot be read, and tries again later', () => {
  const world = new StackWorld();
  world.start([service('web', 'web:1')]);
  world.apply([{ preconditions: [], changes: [{ kind: 'remove', table: 'stackRevision', id: 'stack:shop:1' }] }]);
  const loop = stackLoop(() => expect.unreachable());
  runSteps(loop.start(world.view));
  const keys: string[] = [];
  expect(loop.reconcile(world.view, { ...contextOf(world), onQuarantined: ({ key }) => keys.push(key) })).toEqual([]);
  expect(keys).toEqual(['stack:shop']);
  expect(loop.nextDeadline()).toBeGreaterThan(world.clock.now());
});

test.each<[string, (world: StackWorld) => unknown]>([
  ['nothing else', () => undefined],
  ['a failed release', (world) => world.deploy([service('web', 'crash:1')])],
  ['the same release', (world) => world.deploy([service('web', 'web:2')])],
  ['a release and its rollback', (world) => [world.deploy([service('web', 'web:3')]), world.rollBack()]],
])('a manual rollback returns to the previous release after scaling and %s', (_name, proceed) => {
  const world = new StackWorld();
  for (const image of ['web:1', 'web:2']) world.deploy([service('web', image)]);
  world.updateService(world.named('web').ID, toReplicas(2));
  world.run(10);
  proceed(world);
  expect([world.rollBack().CopyOf, world.images.web]).toEqual([1, 'web:1']);
});

test.each([
  ['keeps a service running that was scaled to zero before the release', 1, 1],
  ['stops a service that the earlier release had deployed without replicas', 0, 0],
])('a manual rollback %s', (_name, Replicas, expected) => {
  const world = new StackWorld();
  world.deploy([service('web', 'web:1', { Mode: { Replicated: { Replicas } } })]);
  world.updateService(world.named('web').ID, toReplicas(0));
  world.run(10);
  world.deploy([service('web', 'web:2', { Mode: { Replicated: { Replicas: 1 } } })]);
  world.rollBack();
  expect(world.named('web').Spec).toMatchObject({
    Mode: { Replicated: { Replicas: expected } },
    TaskTemplate: { ContainerSpec: { Image: expect.stringContaining('web:1') } },
  });
});

test('a manual rollback undoes a release that has changed only the number of replicas', () => {
  const world = new StackWorld();
  for (const image of ['web:1', 'web:2']) world.deploy([service('web', image)]);
  world.deploy([service('web', 'web:2', { Mode: { Replicated: { Replicas: 2 } } })]);
  world.updateService(world.named('web').ID, toReplicas(3));
  world.run(10);
  expect(world.rollBack().CopyOf).toBe(2);
});

test('a rollback is refused if no manager has its image, unless a service runs that image', () => {
  const world = new StackWorld();
  const [old, shared, current] = ['1', '2', '3'].map((digit) => `sha256:${digit.repeat(64)}`) as [
    string,
    string,
    string,
  ];
  for (const image of [old, shared, current]) world.deploy([service('web', image), service('worker', shared)]);
  const [node = expect.unreachable()] = world.view.list('node');
  const report = { kind: 'failed', reason: 'no node has it' } as const;
  for (const id of [old, shared])
    world.apply([recordCopy(world.view, id, node.ID, report, world.clock.now()) ?? expect.unreachable()]);

  expect(() => world.startRollback(1)).toThrow(`no available manager has the image ${old} of shop_web`);
  expect(world.rollBack(2).State).toBe('succeeded');
});
