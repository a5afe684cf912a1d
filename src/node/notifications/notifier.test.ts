// @slow
// The jobs run in real runners, against the real status of a cluster whose control loops run too.
import { expect, test } from 'vitest';
import { StackWorld, service } from '../../../test/support/control/stack-world.ts';
import { MemoryLog, settle } from '../../../test/support/replication/fixtures.ts';
import { type ManagerPort, readFindings, type SwarmControl } from '../../api/index.ts';
import { clusterStatus } from '../../api/v1/status/routes.ts';
import { MAX_EVENTS, MAX_OPEN_PROBLEMS } from '../../control/cluster/notifications/check-job.ts';
import { deliveryJob, destinationWrite, type Findings, problemCheckJob } from '../../control/index.ts';
import { JobRunner } from '../../manager/job-runner.ts';
import { type Destination, type Notification, Permissions, type ServiceSpec, STACK_LABEL } from '../../model/index.ts';
import { nextTurn } from '../../replication/index.ts';
import type { Transaction } from '../../store/index.ts';

/** Each destination's URL is its name. */
class NotifyingWorld extends StackWorld {
  readonly received: Array<{ url: string; notification: Notification | undefined }> = [];
  readonly behaviors = new Map<string, 'fails' | 'hangs'>();
  /** Replaces what the cluster itself finds. */
  findings: Findings | undefined;
  #runners: JobRunner[] = [];
  // The status uses no other methods.
  readonly #manager = {
    view: () => this.view,
    leader: () => undefined,
    storeNow: () => this.clock.now(),
  } as ManagerPort;

  constructor() {
    super();
    this.store.onCommit((commit) => {
      for (const runner of this.#runners) runner.onCommit(commit);
    });
    this.electLeader();
  }

  /** Replaces the jobs with ones that remember nothing. */
  electLeader(): void {
    for (const runner of this.#runners) runner.stop();
    const swarm = { manager: () => this.#manager } as SwarmControl;
    const check = problemCheckJob(async () => this.findings ?? readFindings({ swarm }));
    const delivery = deliveryJob(async ({ url, notification }) => {
      if (this.behaviors.get(url) === 'fails') throw new Error('it is broken');
      if (this.behaviors.get(url) === 'hangs') await new Promise(() => undefined);
      this.received.push({ url, notification });
    });
    const submit = async (transaction: Transaction) => {
      const entry = { version: 1, epoch: 1, storeTime: this.clock.now(), transactions: [transaction] } as const;
      return this.store.apply(this.store.index + 1, entry).outcomes[0] ?? expect.unreachable('no outcome');
    };
    const { clock, random, store: view } = this;
    const ports = { clock, random, view, nextTurn, log: new MemoryLog(), proposer: { submit } };
    const leader = { caughtUp: async () => undefined, storeNow: () => clock.now() };
    this.#runners = [check, delivery].map((job) => new JobRunner({ ...ports, ...leader, job }));
    for (const runner of this.#runners) runner.start();
  }

  setDestination(Name: string, spec: Partial<Destination['Spec']> = {}): void {
    const Spec = { Name, Format: 'json', Stacks: [], ...spec } as const;
    this.apply([destinationWrite(this.view, { Spec, Url: Name, mayReplace: true }, this.clock.now())]);
  }

  async pass(seconds: number): Promise<void> {
    for (let elapsed = 0; elapsed < seconds; elapsed += 5) {
      await settle();
      this.run(5);
    }
    await settle();
  }

  status(permissions?: Permissions) {
    return clusterStatus(this.#manager, true, new AbortController().signal, {
      own: undefined,
      permissions,
      standbyResponses: new Map(),
    });
  }

  /** Returns the events of each notification that a destination has received. */
  messages(name = 'ops'): string[][] {
    return this.received
      .filter(({ url }) => url === name)
      .map(({ notification }) => notification?.Events.map(({ Type, Message }) => `${Type}: ${Message}`) ?? []);
  }

  find(...keys: readonly string[]): void {
    this.findings = { problems: keys.map((Key) => ({ Key, Message: Key })), failures: [] };
  }
}

function setUp(): NotifyingWorld {
  const world = new NotifyingWorld();
  world.setDestination('ops');
  return world;
}

const spec = (Name: string, Image: string, rest: ServiceSpec = {}): ServiceSpec => ({
  Name,
  ...rest,
  TaskTemplate: { ContainerSpec: { Image }, ...rest.TaskTemplate },
});

test('a node failure that affects 50 services sends one message, and its end another, across leaders', async () => {
  const world = setUp();
  world.setDestination('dead');
  world.behaviors.set('dead', 'hangs');
  const { ID } = world.addNode();
  const TaskTemplate = { Placement: { Constraints: [`node.id==${ID}`] } };
  for (let index = 0; index < 50; index++) world.createService(spec(`web${index}`, 'web:1', { TaskTemplate }));
  await world.pass(10);
  world.loseNode(ID);
  await world.pass(45);
  expect(world.messages()).toHaveLength(1);
  const [started = []] = world.messages();
  expect(started).toHaveLength(51);
  expect(started.slice(0, 2)).toEqual([
    expect.stringMatching(/^problem-started: node \S+ is down$/),
    expect.stringContaining('problem-started: service web0 (0/1 tasks): no suitable node'),
  ]);

  world.apply([{ preconditions: [], changes: [{ kind: 'remove', table: 'destination', id: 'destination:dead' }] }]);
  world.electLeader();
  await world.pass(45);
  expect(world.messages()).toHaveLength(1);
  world.setState(ID, 'ready');
  world.electLeader();
  await world.pass(60);
  expect(world.messages()).toEqual([started, started.map((line) => line.replace('started', 'ended'))]);
});

test('a short problem is not sent, and a flapping one is sent once', async () => {
  const world = setUp();
  for (const [keys, seconds] of [
    [['short'], 20],
    [[], 40],
    [['flap'], 40],
    [[], 20],
    [['flap'], 10],
    [[], 20],
  ] as const) {
    world.find(...keys);
    await world.pass(seconds);
  }
  expect(world.messages()).toEqual([['problem-started: flap']]);
});

test('problems that keep starting delay a message only for a bounded time, and do not cause a flood', async () => {
  const world = setUp();
  const keys: string[] = [];
  while (keys.length < 50) {
    keys.push(`p${keys.length}`);
    world.find(...keys);
    await world.pass(5);
  }
  expect(world.messages()).toHaveLength(2);
});

test('a slow start is not a problem, and a crash loop is one despite its changing state', async () => {
  const world = setUp();
  world.createService(spec('slow', 'slow:1'));
  world.createService(spec('crash', 'crash:1'));
  await world.pass(150);
  expect(world.messages()).toEqual([[expect.stringMatching(/^problem-started: service crash \(0\/1 tasks\)/)]]);
});

test('a failing destination appears in the status, and later gets everything that it has missed, in order', async () => {
  const world = setUp();
  world.behaviors.set('ops', 'fails');
  for (const keys of [['a'], [], ['b']]) {
    world.find(...keys);
    await world.pass(40);
  }
  expect(await world.status()).toMatchObject({
    Health: 'degraded',
    Warnings: [{ Message: 'notifications to ops are failing, because it is broken: see "ruche notify ls"' }],
  });
  const ofOneStack = await world.status(new Permissions([{ Role: 'operator', Stack: 'shop' }]));
  expect(ofOneStack).toMatchObject({ Health: 'healthy', Warnings: [] });
  world.behaviors.clear();
  world.electLeader();
  await world.pass(5);
  expect(world.messages()).toEqual([['problem-started: a'], ['problem-ended: a', 'problem-started: b']]);
  expect((await world.status()).Health).toBe('healthy');
});

test('a heartbeat is sent at its interval without writes, and other destinations hear of its failure', async () => {
  const world = setUp();
  world.setDestination('monitor', { Format: 'heartbeat', IntervalMs: 20_000 });
  await world.pass(5);
  const { index } = world.store;
  await world.pass(45);
  expect(world.messages('monitor')).toHaveLength(3);
  expect(world.store.index).toBe(index);
  world.behaviors.set('monitor', 'fails');
  await world.pass(80);
  expect(world.messages()).toEqual([[expect.stringContaining('heartbeats to monitor are failing')]]);
});

test('a stack filter hides nodes and other stacks, and a narrower filter ends no problem', async () => {
  const world = setUp();
  world.setDestination('shop', { Stacks: ['shop'] });
  for (const stack of ['shop', 'blog'])
    world.createService(spec(`${stack}_web`, 'missing:1', { Labels: { [STACK_LABEL]: stack } }));
  world.loseNode(world.addNode().ID);
  await world.pass(50);
  expect(world.messages('shop')).toEqual([[expect.stringContaining('service shop_web')]]);
  world.setDestination('ops', { Stacks: ['blog'] });
  await world.pass(50);
  expect(world.messages().map((events) => events.length)).toEqual([3]);
});

test('a failed deployment is sent once, but not to a destination that is added later', async () => {
  const world = setUp();
  world.deploy([service('web', 'web:1')]);
  const Source = { Commit: 'a'.repeat(40), Branch: 'main', Subject: 'Break it' };
  world.deploy([service('web', 'crash:1', { UpdateConfig: { FailureAction: 'rollback' } })], { Source });
  world.run(1);
  world.setDestination('late');
  await world.pass(10);
  world.electLeader();
  await world.pass(10);
  expect(world.received).toHaveLength(1);
  expect(world.messages()).toEqual([
    [
      expect.stringMatching(
        /^deployment-failed: revision 2 of stack shop from commit a{7} \(main\) "Break it" failed, and was rolled back: shop_web: /,
      ),
    ],
  ]);
});

test('the automatic rollback of a service is a failed deployment, and a manual one is not', async () => {
  const world = setUp();
  const UpdateConfig = { FailureAction: 'rollback' } as const;
  const { ID } = world.createService(spec('web', 'web:1', { UpdateConfig }));
  await world.pass(10);
  world.updateService(ID, () => spec('web', 'web:2', { UpdateConfig }));
  await world.pass(20);
  world.rollBackService(ID);
  await world.pass(20);
  expect(world.messages()).toEqual([]);
  world.updateService(ID, () => spec('web', 'missing:1', { UpdateConfig }));
  await world.pass(60);
  expect(world.messages()).toEqual([[expect.stringContaining('deployment-failed: the update of service web failed')]]);
});

test('the problems of stacks are bounded and the rest is counted, but they cannot hide a node failure', async () => {
  const world = setUp();
  const long = 'x'.repeat(10_000);
  const flood = Array.from({ length: MAX_OPEN_PROBLEMS + 7 }, (_, index) => ({
    Key: `${index}${long}`,
    Message: long,
    Stack: long,
  }));
  world.findings = { problems: flood, failures: [] };
  await world.pass(80);
  expect(world.received).toHaveLength(1);
  const { Events = [], OmittedEvents } = world.received[0]?.notification ?? {};
  expect([Events.length, OmittedEvents]).toEqual([MAX_EVENTS, MAX_OPEN_PROBLEMS + 1 - MAX_EVENTS]);
  expect(Events[0]?.Message).toBe('7 further problems are not reported one by one');
  expect(JSON.stringify(Events[1]).length).toBeLessThan(1_000);
  world.findings = { problems: [{ Key: 'node', Message: 'node' }, ...flood], failures: [] };
  await world.pass(40);
  expect(world.messages().slice(1)).toEqual([['problem-started: node']]);
});

test.each([
  [
    'the health check failed once, most recently with exit code 1: PW hunter2\nhunter2',
    'the health check failed once, most recently with exit code 1',
  ],
  [
    'the health check failed 3 times in a row, most recently: Health check exceeded timeout (1s): hunter2',
    'the health check failed 3 times in a row, most recently: Health check exceeded timeout (1s)',
  ],
  ['the backup command exited with code 2: hunter2', 'the backup command exited with code 2'],
  ['cannot reach https://app:hunter2@db/x', 'cannot reach https://***@db/x'],
  ['mount data: username=u,password=hunter2,ro', 'mount data: username=u,password=***,ro'],
])('a message has neither the output of a container nor a password: %j', async (Err, expected) => {
  const world = setUp();
  const { ID } = world.createService(spec('web', 'web:1', { TaskTemplate: { RestartPolicy: { Condition: 'none' } } }));
  await world.pass(10);
  const changes = world
    .running(ID)
    .map((task) => ({ ...task, Status: { ...task.Status, State: 'failed', Err } as const }))
    .map((object) => ({ kind: 'put', table: 'task', object }) as const);
  world.apply([{ preconditions: [], changes }]);
  await world.pass(45);
  expect(world.messages()).toEqual([[`problem-started: service web (0/1 tasks): ${expected}`]]);
});
