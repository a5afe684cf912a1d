import { describe, expect, test } from 'vitest';
import { stackOf } from '../../../../../../test/support/compose-model.ts';
import { ComposeWorld } from '../../../../../../test/support/control/compose-world.ts';
import { FailoverWorld } from '../../../../../../test/support/control/failover-world.ts';
import { StackWorld } from '../../../../../../test/support/control/stack-world.ts';
import { stackRequestOf } from '../../../../../compose/index.ts';
import {
  drainPolicy,
  isExclusive,
  mayReplaceTogether,
  OVERLAP_LABEL,
  type ServiceSpec,
  updatePolicy,
} from '../../../../../model/index.ts';
import { hasLease } from '../../../../replicas/tasks/index.ts';

const startFirst = { update_config: { order: 'start-first' } };

const withImage = (Image: string) => (spec: ServiceSpec) => ({
  ...spec,
  TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: { ...spec.TaskTemplate?.ContainerSpec, Image } },
});

function requestOf(app: object) {
  const file = JSON.stringify({ services: { app }, volumes: { data: {} } });
  const { Services = [], ...rest } = stackRequestOf(stackOf({ files: { 'compose.yaml': file } }));
  return [Services, rest] as const;
}

/** Returns a request that does not say which of its settings are defaults. It gets the specs that version 0.6 stored. */
function oldRequestOf(app: object): ReturnType<typeof requestOf> {
  const [services, rest] = requestOf(app);
  const written = services.map(({ DefaultOrders: _orders, HasDefaultParallelism: _parallelism, ...others }) => others);
  return [written, rest] as const;
}

/** Runs a change to its end, and returns the largest number of tasks that ran at once. */
function mostTasksDuring(world: StackWorld, change: () => void): number {
  change();
  let most = 0;
  for (let step = 0; step < 240; step++) {
    world.run(0.25);
    most = Math.max(most, world.running(world.named('app').ID).length);
  }
  return most;
}

describe('a service without a written order', () => {
  function running(options: object, ports: number[], request = requestOf) {
    const world = new StackWorld();
    world.createNetwork({ Name: 'ingress', Ingress: true });
    for (const image of ['app:1', 'app:2']) world.agents.setBehavior(image, { ports });
    world.deploy(...request({ image: 'app:1', ...options }));
    return world;
  }

  const cases: Array<[string, object, number[], number]> = [
    ['a scheduler', {}, [], 1],
    ['a scheduler with expose', { expose: [9000] }, [], 1],
    ['a server without an entry point', {}, [9000], 2],
    ['a service with a published port', { ports: ['8080:80'] }, [], 2],
    ['a scheduler with start-first', { deploy: startFirst }, [], 2],
  ];

  test.each(cases)('the release of %s', (_name, options, ports, most) => {
    const world = running(options, ports);
    expect(mostTasksDuring(world, () => world.start(...requestOf({ image: 'app:2', ...options })))).toBe(most);
    expect(world.record.State).toBe('succeeded');
  });

  test.each(cases)('the drain of %s', (_name, options, ports, most) => {
    const world = running(options, ports);
    const nodeOfTask = () => world.running(world.named('app').ID)[0]?.NodeID ?? expect.unreachable('no task');
    const drained = nodeOfTask();
    expect(mostTasksDuring(world, () => world.setAvailability(drained, 'drain'))).toBe(most);
    expect(nodeOfTask()).not.toBe(drained);
  });

  test('a scheduler also stops first if its node needs no download', () => {
    const world = running({}, []);
    const next = requestOf({ image: 'app:1', environment: { MODE: 'new' } });
    expect(mostTasksDuring(world, () => world.start(...next))).toBe(1);
  });

  test('two replicas start first', () => {
    const world = running({ scale: 2 }, []);
    expect(mostTasksDuring(world, () => world.start(...requestOf({ image: 'app:2', scale: 2 })))).toBeGreaterThan(2);
  });

  test('a service of version 0.6 stays as it is, and stops first from its next change', () => {
    const world = running({}, [], oldRequestOf);
    const { Spec } = world.named('app');
    world.deploy(...requestOf({ image: 'app:1' }));
    expect(world.named('app').Spec).toEqual(Spec);
    expect(mostTasksDuring(world, () => world.start(...requestOf({ image: 'app:2' })))).toBe(1);
  });
});

describe('the strategy of an update', () => {
  test.each<[string, object, boolean]>([
    ['three replicas', { replicas: 3 }, true],
    ['a written order', { replicas: 3, ...startFirst }, true],
    ['a global service', { mode: 'global' }, true],
    ['two replicas', { replicas: 2 }, false],
    ['a written parallelism', { replicas: 3, update_config: { parallelism: 1 } }, false],
    ['a delay', { replicas: 3, update_config: { delay: '5s' } }, false],
    ['stop-first', { replicas: 3, update_config: { order: 'stop-first' } }, false],
  ])('with %s', (_name, deploy, isTogether) => {
    const world = new StackWorld();
    world.deploy(...requestOf({ image: 'app:1', deploy }));
    expect(mayReplaceTogether(world.named('app').Spec)).toBe(isTogether);
  });

  test('a service of version 0.6 stays as it is until its next change', () => {
    const world = new StackWorld();
    const deploy = (image: string) => world.deploy(...requestOf({ image, scale: 3 }));
    world.deploy(...oldRequestOf({ image: 'app:1', scale: 3 }));
    const { Spec } = world.named('app');
    deploy('app:1');
    expect(world.named('app').Spec).toEqual(Spec);
    deploy('app:2');
    expect(mayReplaceTogether(world.named('app').Spec)).toBe(true);
  });
});

describe('start-first with data', () => {
  const withData = (image: string, deploy: object = {}, labels = {}) => ({
    image,
    volumes: ['data:/data'],
    deploy: { ...deploy, labels: { 'ruche.volume.standby': '10s', ...labels } },
  });

  function cluster(): StackWorld {
    const world = new StackWorld();
    for (let count = 0; count < 3; count++) world.addNode({ role: 'manager' });
    return world;
  }

  const accepted = { [OVERLAP_LABEL]: 'always' };

  test('both tasks run on one node and have a lease, and a drain stops first', () => {
    const world = cluster();
    world.deploy(...requestOf(withData('app:1', startFirst, accepted)));
    const { ID, Spec } = world.named('app');
    expect([isExclusive(Spec.Labels), updatePolicy(Spec).order, drainPolicy(Spec).order]).toEqual([
      true,
      'start-first',
      'stop-first',
    ]);
    expect(mostTasksDuring(world, () => world.updateService(ID, withImage('app:2')))).toBe(2);
    expect(world.named('app').UpdateStatus?.State).toBe('completed');
    expect(new Set(world.tasks(ID).map(({ NodeID }) => NodeID)).size).toBe(1);
    expect(world.tasks(ID).map((task) => hasLease(world.view, task))).toEqual([true, true]);
  });

  test('a release that crashes leaves the old task running', () => {
    const world = cluster();
    world.deploy(...requestOf(withData('app:1', startFirst, accepted)));
    const [old] = world.taskIds('app');
    world.agents.setBehavior('app:2', { exitsAfterMs: 0, exitCode: 1 });
    world.updateService(world.named('app').ID, withImage('app:2'));
    world.run(60);
    expect(world.running(world.named('app').ID).map(({ ID }) => ID)).toEqual([old]);
  });

  test.each([0, 5])('the standby takes over with one task if the node dies %i s into an overlap', (seconds) => {
    const world = new FailoverWorld();
    world.updateService(world.named('db').ID, (spec) => ({
      ...withImage('slow:1')(spec),
      Labels: { ...spec.Labels, [OVERLAP_LABEL]: 'always' },
      UpdateConfig: { Parallelism: 1, Order: 'start-first' },
    }));
    world.run(seconds);
    world.losePrimary();
    world.work(150);
    expect(world.volume.NodeID).toBe(world.standby);
    expect(world.live(world.named('db').ID).map(({ NodeID, Status }) => [NodeID, Status.State])).toEqual([
      [world.standby, 'running'],
    ]);
  });

  test.each([{}, { 'ruche.volume.standby': 'off' }])(
    'the default is stop-first, and the key needs the label: %j',
    (labels) => {
      const world = cluster();
      world.deploy(...requestOf(withData('app:1', {}, labels)));
      expect(mostTasksDuring(world, () => world.updateService(world.named('app').ID, withImage('app:2')))).toBe(1);
      const release = () => world.deploy(...requestOf(withData('app:3', startFirst, labels)));
      expect(release).toThrow(/two tasks would write to \/data at once.*ruche.update.overlap: always/);
    },
  );

  test('a service that already starts first needs no label, even when it gets a standby', () => {
    const world = cluster();
    const plain = { 'ruche.volume.standby': 'off' };
    world.deploy(...requestOf(withData('app:1', startFirst, { ...plain, ...accepted })));
    expect(world.deploy(...requestOf(withData('app:1', startFirst, plain))).State).toBe('succeeded');
    expect(() => world.start(...requestOf(withData('app:2', startFirst)))).not.toThrow();
  });

  test('a client that does not say which orders are defaults is told that the service stops first', () => {
    const { notes } = cluster().start(...oldRequestOf(withData('app:1', startFirst)));
    expect(notes.map(({ message }) => message).join()).toContain('although the order is start-first');
  });

  test.each(['update_config', 'rollback_config'])('%s is refused for a database, even with the label', (key) => {
    const world = new ComposeWorld({ db: { database: 'PostgreSQL', dataDirectory: '/data' } });
    const db = { volumes: ['data:/data'], deploy: { [key]: { order: 'start-first' }, labels: accepted } };
    expect(() => world.up({ db })).toThrow('two PostgreSQL servers would open /data');
  });
});
