// @slow

import { describe, expect, test } from 'vitest';
import type { ImageBehavior } from '../../test/support/control/agents.ts';
import { OperationWorld } from '../../test/support/control/operation-world.ts';
import { routed } from '../../test/support/control/route-world.ts';
import { SiteWorld } from '../../test/support/control/site-world.ts';
import { toImage, toReplicas } from '../../test/support/control/specs.ts';
import { type RequestedService, service, Labels as stackLabels } from '../../test/support/control/stack-world.ts';
import { gateOnly } from '../../test/support/skip.ts';
import { isInProgress, REDIRECT_LOOP_STATUS, type ServiceSpec, type Task } from '../model/index.ts';
import { assessCluster } from '../status/index.ts';
import {
  AvailabilityBudget,
  type AwaitedChange,
  changeProgress,
  findOperation,
  serviceRestart,
  startObstacle,
  unreadyServices,
} from './index.ts';
import { rebalanceStart } from './placement/rebalance/index.ts';
import { runToCompletion } from './runtime/steps.ts';
/** Every operation that waits for replicas, against every kind of service. */
import { putIfUnchanged } from './runtime/writes.ts';

const MONITOR_MS = 5_000;
/** This is longer than the deadline of any operation. */
const MAX_SECONDS = 1_000;

const behaviors = {
  healthy: {},
  'slow to start': { startMs: 40_000 },
  'crashing after two seconds': { exitsAfterMs: 2_000, exitCode: 1 },
  'never listening': { ports: [] },
  'one-shot': { exitsAfterMs: 1_000, completes: true },
  'exiting at intervals': { exitsAfterMs: 15_000 },
  unplaceable: {},
} satisfies Record<string, ImageBehavior>;
type Kind = keyof typeof behaviors;
const kinds = Object.keys(behaviors) as Kind[];
const BROKEN: readonly Kind[] = ['crashing after two seconds', 'never listening', 'unplaceable'];

type Result = 'succeeded' | 'failed' | 'waiting';

/** A stack whose service `app` works until `turn` is called. From then on, its new tasks are of the given kind. */
class Scene extends OperationWorld {
  readonly kind: Kind;

  constructor(kind: Kind) {
    super();
    this.kind = kind;
  }

  get app() {
    return this.named('app');
  }

  spec(image: string, options: Parameters<typeof service>[2] = {}): RequestedService {
    // A service with a route must not complete.
    return this.kind === 'one-shot' ? service('app', image, options) : routed('app', image, ['a.test/'], options);
  }

  prepare(options: Parameters<typeof service>[2] = {}): void {
    expect(this.deploy([this.spec('app:1', options)]).State).toBe('succeeded');
  }

  prepareWithData(): void {
    const Labels = {
      'ruche.volume.affinity': 'require',
      'ruche.backup.schedule': '@daily',
      'ruche.backup.restore-command': 'load',
    };
    const Mounts = [{ Type: 'volume', Source: 'shop_data', Target: '/data' } as const];
    this.prepare({ Labels, container: { Mounts }, UpdateConfig: { Order: 'stop-first' } });
  }

  turn(): void {
    for (const image of ['app:1', 'app:2']) this.agents.setBehavior(image, behaviors[this.kind]);
    if (this.kind === 'unplaceable')
      for (const { ID } of [...this.view.list('node')]) this.setAvailability(ID, 'pause');
  }

  /** Turns when a move or a restore releases the replica for the last time. */
  turnIn(phase: string): () => Result {
    for (let second = 0; this.operation.Phase !== phase; second++) {
      expect(second, this.operation.Error).toBeLessThan(60);
      this.step();
    }
    this.turn();
    return () => resultOf(this.operation.Phase, 'complete', ['failed']);
  }

  follow(kind: AwaitedChange['kind']): () => Result {
    const change = { kind, version: this.app.Version.Index };
    return () => changeProgress(this.view, this.app, change, this.now).state;
  }

  followDeployment(): () => Result {
    return () =>
      isInProgress(this.record.State) ? 'waiting' : resultOf(this.record.State, 'succeeded', [this.record.State]);
  }

  /** Stops the first replica as `docker kill` would. */
  kill(): void {
    this.agents.exit(this.assignedTask(this.app.ID), 137);
  }

  get unconverged(): string[] {
    const source = { view: () => this.view, storeNow: () => this.now, leader: () => undefined };
    const { Services } = runToCompletion(
      assessCluster(source, {
        probes: undefined,
        own: undefined,
        permissions: undefined,
        accessWarnings: [],
        standbyResponses: new Map(),
        environment: { now: this.now, sha256: String },
      }),
    );
    return Services.Unconverged.map(({ Service }) => Service.Name);
  }
}

function resultOf(state: string | undefined, success: string, failures: readonly string[]): Result {
  if (state === success) return 'succeeded';
  return failures.includes(state ?? '') ? 'failed' : 'waiting';
}

interface Operation {
  /** Starts the operation, and returns a function that reads its result. */
  start(scene: Scene): () => Result;
  /** The broken kinds for which only a person or a client's timeout ends the wait. */
  readonly waitsFor?: readonly Kind[];
  /** The result for a one-shot service, if the operation needs a task that keeps running, or compares it with one that did. */
  readonly oneShot?: Result;
}

const operations: Record<string, Operation> = {
  'a first deployment': {
    start(scene) {
      scene.turn();
      scene.start([scene.spec('app:1')], { TimeoutSeconds: 60 });
      return scene.followDeployment();
    },
  },
  'a release': {
    oneShot: 'failed',
    start(scene) {
      scene.prepare();
      scene.turn();
      scene.start([scene.spec('app:2')], { TimeoutSeconds: 60 });
      return scene.followDeployment();
    },
  },
  'an update': {
    start(scene) {
      scene.prepare();
      scene.turn();
      scene.updateService(scene.app.ID, toImage('app:2'));
      return () => resultOf(scene.app.UpdateStatus?.State, 'completed', ['paused', 'rollback_completed']);
    },
  },
  'a restart': {
    start(scene) {
      scene.prepare();
      scene.turn();
      scene.commit(serviceRestart(scene.view, scene.app, scene.context).transaction);
      return scene.follow('update');
    },
  },
  'a restart that continues after failures': {
    start(scene) {
      scene.prepare({ UpdateConfig: { FailureAction: 'continue', Order: 'stop-first' } });
      scene.turn();
      scene.commit(serviceRestart(scene.view, scene.app, scene.context).transaction);
      return scene.follow('update');
    },
  },
  scaling: {
    waitsFor: ['unplaceable'],
    start(scene) {
      scene.prepare();
      scene.turn();
      scene.updateService(scene.app.ID, toReplicas(2));
      return scene.follow('scale');
    },
  },
  rebalancing: {
    start(scene) {
      scene.prepare();
      const move = { Task: scene.assignedTask(scene.app.ID).ID, To: scene.addNode().ID };
      scene.commit(rebalanceStart(scene.view, scene.app, [move], scene.now));
      scene.turn();
      return () => resultOf(scene.app.Internal.Rebalance?.State, 'completed', ['failed', 'interrupted']);
    },
  },
  'a move': {
    start(scene) {
      scene.prepareWithData();
      scene.startMove('app');
      return scene.turnIn('starting');
    },
  },
  'a restore of files': {
    start(scene) {
      scene.prepareWithData();
      scene.startRestore(scene.snapshot('app', 'files'));
      return scene.turnIn('starting');
    },
  },
  'a restore of a dump': {
    oneShot: 'failed',
    start(scene) {
      scene.prepareWithData();
      scene.startRestore(scene.snapshot('app', 'dump'));
      return scene.turnIn('resuming');
    },
  },
  'a recovery': {
    waitsFor: BROKEN,
    start(scene) {
      scene.prepareWithData();
      scene.startClusterRestore(scene.snapshot('app', 'files'));
      scene.turn();
      return () =>
        scene.view.count('recovery') + unreadyServices(scene.view, scene.now).length === 0 ? 'succeeded' : 'waiting';
    },
  },
  'the wait for an availability budget': {
    waitsFor: BROKEN,
    oneShot: 'waiting',
    start(scene) {
      scene.prepare({
        Mode: { Replicated: { Replicas: 2 } },
        Labels: { 'ruche.max-unavailable': '1' },
        UpdateConfig: { Order: 'stop-first' },
      });
      scene.turn();
      scene.kill();
      return () =>
        AvailabilityBudget.of(scene.view, scene.app, scene.now)?.obstacle([2]) === undefined ? 'succeeded' : 'waiting';
    },
  },
};

/** Checks a success against the tasks themselves, without the code under test. */
function expectToWork(scene: Scene): void {
  const hasProvenItself = ({ Status, Internal }: Task) =>
    Status.State === 'running' ? scene.now - Internal.AppliedAt >= MONITOR_MS : Status.State === 'complete';
  const slots = Map.groupBy(scene.tasks(scene.app.ID), ({ Slot }) => Slot);
  expect(slots.size).toBe(scene.app.Spec.Mode?.Replicated?.Replicas ?? 1);
  for (const tasks of slots.values()) expect(tasks.slice(-1).map(hasProvenItself)).toEqual([true]);
  if (scene.kind !== 'one-shot') expect(scene.get('a.test/')).toMatch(/^app app:/);
}

describe.each(Object.entries(operations))('%s', (_name, { start, waitsFor = [], oneShot = 'succeeded' }) => {
  const expectedFor = (kind: Kind): Result => {
    if (kind === 'one-shot') return oneShot;
    if (!BROKEN.includes(kind)) return 'succeeded';
    return waitsFor.includes(kind) ? 'waiting' : 'failed';
  };

  test.each(kinds.map((kind) => [kind, expectedFor(kind)] as const))(
    'of a service that is %s: %s',
    (kind, expected) => {
      const scene = new Scene(kind);
      const result = start(scene);
      const seconds = expected === 'waiting' ? 120 : MAX_SECONDS;
      for (let second = 0; second < seconds && result() === 'waiting'; second++) scene.step();
      expect(result()).toBe(expected);
      if (expected === 'succeeded') expectToWork(scene);
    },
  );
});

/** A change to a service. */
interface Release {
  readonly before: ImageBehavior;
  readonly after: ImageBehavior;
  /** The service has a route unless this is set. */
  readonly isUnrouted?: true;
  /** The settings of both versions, and those that only the new one has. */
  readonly settings?: Parameters<typeof service>[2];
  readonly newSettings?: Parameters<typeof service>[2];
  /** The status that the deployment of the new version accepts. */
  readonly accepts?: number;
  /** `broken for visitors` is a release whose damage only their requests show. */
  readonly is: 'good' | 'different' | 'still broken' | 'not listening' | 'broken' | 'broken for visitors';
}

const always = (status: number): ImageBehavior => ({ respond: () => status });
const atFirst = (status: number, ms: number): ImageBehavior => ({ respond: (_, ageMs) => (ageMs < ms ? status : 200) });
const onRoot = (status: number, elsewhere = 200): ImageBehavior => ({
  respond: (path) => (path === '/' ? status : elsewhere),
});
const server = { exposes: [3306], ports: [3306] };
const worker = { ...server, ports: [] };
const PASSWORD_FILE = `alice:$2y$05$${'a'.repeat(53)}\n`;
const withPassword = { Labels: { 'ruche.http.r0.basic-auth': 'secret:shop_users' } };
const withHealthCheck = { container: { Healthcheck: { Test: ['CMD', 'true'] } } };
const publishing = (TargetPort: number) =>
  ({ isUnrouted: true, settings: { EndpointSpec: { Ports: [{ PublishedPort: 9000, TargetPort }] } } }) as const;

const releases: Record<string, Release> = {
  'always responds with 500': { before: {}, after: always(500), is: 'broken' },
  'always responds with 503': { before: {}, after: always(503), is: 'broken' },
  'responds with 503 while it starts': { before: {}, after: atFirst(503, 45_000), is: 'good' },
  'responds with 500 for a few seconds': { before: {}, after: atFirst(500, 6_000), is: 'good' },
  'responds to / with 404': { before: onRoot(404), after: onRoot(404), is: 'good' },
  'starts to redirect /': { before: {}, after: onRoot(302), is: 'good' },
  'responds to / with 404, and to its pages with 500': {
    before: onRoot(404),
    after: onRoot(404, 500),
    is: 'broken for visitors',
  },
  'was broken, and is repaired': { before: always(500), after: {}, is: 'good' },
  'was broken, and still is': { before: always(500), after: always(500), is: 'still broken' },
  'starts to respond to / with 403': { before: {}, after: onRoot(403), is: 'broken' },
  'starts to redirect in a loop': { before: {}, after: always(REDIRECT_LOOP_STATUS), is: 'broken' },
  'adds a login': { before: {}, after: always(401), is: 'different' },
  'removes its home page, and says so': { before: {}, after: onRoot(404), accepts: 404, is: 'different' },
  'accepts 404, but responds with 500': { before: {}, after: always(500), accepts: 404, is: 'broken' },
  'removes the pages of its visitors': { before: {}, after: onRoot(200, 404), is: 'good' },
  'responds to / with 404, and now to everything': {
    before: onRoot(404),
    after: always(404),
    is: 'broken for visitors',
  },
  'has a health check': { before: {}, after: {}, settings: withHealthCheck, is: 'good' },
  'has a health check, and responds with 500': {
    before: {},
    after: always(500),
    settings: withHealthCheck,
    is: 'broken',
  },
  'has a health check, and responds with 404': {
    before: {},
    after: always(404),
    settings: withHealthCheck,
    is: 'broken',
  },
  'has authentication': { before: {}, after: {}, settings: withPassword, is: 'good' },
  'has authentication, and responds with 503 while it starts': {
    before: {},
    after: atFirst(503, 45_000),
    settings: withPassword,
    is: 'good',
  },
  'has authentication, and always responds with 500': {
    before: {},
    after: always(500),
    settings: withPassword,
    is: 'broken',
  },
  'publishes port 80, and responds with 500': { before: {}, after: always(500), ...publishing(80), is: 'broken' },
  'publishes port 80, and responds with 404': { before: {}, after: always(404), ...publishing(80), is: 'broken' },
  'publishes the port of a database': { before: {}, after: always(500), ...publishing(3306), is: 'good' },
  'no longer listens on its published port': {
    before: server,
    after: { ...server, ports: [3307] },
    ...publishing(3306),
    is: 'not listening',
  },
  'changes the target of its published port': {
    before: { ports: [80] },
    after: { ports: [8080] },
    ...publishing(80),
    newSettings: publishing(8080).settings,
    is: 'good',
  },
  'changes the target of its published port, but not its own port': {
    before: { ports: [80] },
    after: { ports: [80] },
    ...publishing(80),
    newSettings: publishing(8080).settings,
    is: 'not listening',
  },
  'changes the port of its route': {
    before: { ports: [80] },
    after: { ports: [81] },
    newSettings: { Labels: { 'ruche.http.r0.port': '81' } },
    is: 'good',
  },
  'is a worker whose image exposes a port': { before: worker, after: worker, isUnrouted: true, is: 'good' },
  'changes its port': { before: server, after: { ...server, ports: [3307] }, isUnrouted: true, is: 'good' },
  'becomes a worker with another command': {
    before: server,
    after: worker,
    isUnrouted: true,
    newSettings: { container: { Args: ['work'] } },
    is: 'good',
  },
  'becomes a worker with an image that exposes nothing': {
    before: server,
    after: { ports: [] },
    isUnrouted: true,
    is: 'good',
  },
  'becomes a worker, and turns the comparison off': {
    before: server,
    after: worker,
    isUnrouted: true,
    newSettings: { Labels: { 'ruche.update.compare': 'false' } },
    is: 'good',
  },
  'stops listening': { before: server, after: worker, isUnrouted: true, is: 'not listening' },
  'is a database that crashes before it listens': {
    before: server,
    // It outlasts the monitor period, so only the closed port shows that it has not started.
    after: { ...worker, exitsAfterMs: 20_000, exitCode: 1 },
    isUnrouted: true,
    is: 'not listening',
  },
};

const WARNINGS: Partial<Record<Release['is'], string>> = {
  'still broken': 'as it did before',
  different: 'a different result',
};

/** The path `/bug` fails in every version. */
const PAGES = ['/cart', '/news', '/news'];
const FLOOD = Array<string>(20).fill('/bug');
const audiences: Record<string, { readonly before: readonly string[]; readonly during: readonly string[] }> = {
  'no visitors': { before: [], during: [] },
  visitors: { before: PAGES, during: PAGES },
  'a stranger who repeats a failing request': { before: FLOOD, during: FLOOD },
  'visitors and such a stranger': { before: [...PAGES, ...FLOOD], during: [...PAGES, ...FLOOD] },
  'visitors who leave when such a stranger comes': { before: PAGES, during: FLOOD },
};

describe.each(Object.entries(releases))('the release of a service that %s', (_name, release) => {
  const withBug = (behavior: ImageBehavior): ImageBehavior => ({
    ...behavior,
    respond: (path, ageMs) => (path === '/bug' ? 500 : (behavior.respond?.(path, ageMs) ?? 200)),
  });
  const specOf = (image: string, Order: 'start-first' | 'stop-first', settings: Release['settings']) => {
    const options = { ...settings, UpdateConfig: { Order } };
    const routeLabels = release.isUnrouted ? {} : routed('app', image, ['a.test/']).Spec?.Labels;
    return service('app', image, { ...options, Labels: { ...routeLabels, ...settings?.Labels } });
  };
  const orders = ['start-first', 'stop-first'] as const;
  const cases = orders.flatMap((order) => Object.entries(audiences).map((audience) => [order, ...audience] as const));

  test.each(cases)('%s, with %s', gateOnly, (order, _audience, { before, during }) => {
    const world = new SiteWorld();
    world.agents.setBehavior('app:1', withBug(release.before));
    world.agents.setBehavior('app:2', withBug(release.after));
    const request = {
      Secrets: [{ Name: 'shop_users', Labels: stackLabels, Data: btoa(PASSWORD_FILE) }],
      TimeoutSeconds: 60,
    };
    expect(world.deploy([specOf('app:1', order, release.settings)], request).State).toBe('succeeded');
    world.visits = before;
    world.work(10);
    world.visits = during;
    const next = specOf('app:2', order, release.newSettings ?? release.settings);
    const { State, Notes = [], Failure } = world.deploy([next], { ...request, AcceptedStatus: release.accepts ?? 0 });

    const hasVisitors = during.includes('/cart');
    const fails = release.is === 'broken for visitors' ? hasVisitors : ['broken', 'not listening'].includes(release.is);
    if (!fails) {
      expect(State, Failure?.Message).toBe('succeeded');
      const warning = WARNINGS[release.is];
      if (warning !== undefined || hasVisitors)
        expect(Notes).toEqual(warning ? [expect.stringContaining(warning)] : []);
      return;
    }
    const isHeldBack = release.is === 'broken' && order === 'start-first' && release.settings !== withHealthCheck;
    const hasServed = !isHeldBack && release.is !== 'not listening';
    expect([State, world.images.app]).toEqual(['rolled-back', 'app:1']);
    if (!hasServed && during === PAGES) expect(world.statuses.filter((status) => status !== 200)).toEqual([]);
  });
});

test.each(kinds)('the status keeps reporting a service that is %s only if it is broken', (kind) => {
  const scene = new Scene(kind);
  scene.prepare();
  scene.turn();
  scene.kill();
  scene.run(60);
  for (let second = 0; second < 45; second++) {
    scene.run(1);
    expect(scene.unconverged).toEqual(BROKEN.includes(kind) ? ['shop_app'] : []);
  }
});

test('a move says why its task is not ready while it waits', () => {
  const scene = new Scene('never listening');
  scene.prepareWithData();
  scene.startMove('app');
  scene.turnIn('starting');
  scene.work(20);
  const move = findOperation(scene.view, 'op') ?? expect.unreachable();
  expect(startObstacle(scene.view, move)).toMatch(/^shop_app: .*port/);
});

test('a restart waits for a task that is replaced just as the update completes', () => {
  const scene = new Scene('slow to start');
  scene.prepare();
  scene.commit(serviceRestart(scene.view, scene.app, scene.context).transaction);
  const result = scene.follow('update');
  scene.run(30);
  expect(scene.app.UpdateStatus?.State).toBe('completed');
  scene.turn();
  scene.kill();
  scene.run(20);
  expect(result()).toBe('waiting');
  scene.run(60);
  expect(result()).toBe('succeeded');
});

test('scaling says why it succeeds between two runs of a replica', () => {
  const scene = new Scene('exiting at intervals');
  scene.turn();
  scene.prepare();
  scene.run(45);
  for (let second = 0; second < 20 && scene.running(scene.app.ID).length > 0; second++) scene.run(1);
  const progress = changeProgress(
    scene.view,
    scene.app,
    { kind: 'scale', version: scene.app.Version.Index },
    scene.now,
  );
  expect(progress).toMatchObject({
    state: 'succeeded',
    ready: 0,
    message: expect.stringContaining('between two runs'),
  });
});

describe('a worker that exits at intervals', () => {
  const workers = (image: string) =>
    service('worker', image, {
      Mode: { Replicated: { Replicas: 4 } },
      TaskTemplate: { RestartPolicy: { Condition: 'any' } },
    });
  const web = (image: string) =>
    service('web', image, {
      Mode: { Replicated: { Replicas: 2 } },
      Labels: { 'ruche.update.canary': '1', 'ruche.update.promote': '3m' },
    });

  test.each([
    ['unchanged', 0, 'succeeded'],
    ['unchanged', 1, 'succeeded'],
    ['changed', 0, 'succeeded'],
    ['changed', 1, 'rolled-back'],
  ])('is %s and exits with %i, so a release with a canary has %s', (change, exitCode, expected) => {
    const world = new OperationWorld();
    const isChanged = change === 'changed';
    world.agents.setBehavior(isChanged ? 'worker:2' : 'worker:1', { exitsAfterMs: 8_000, exitCode });
    expect(world.deploy([web('web:1'), workers('worker:1')]).State).toBe('succeeded');
    expect(world.deploy([web('web:2'), workers(isChanged ? 'worker:2' : 'worker:1')]).State).toBe(expected);
  });
});

describe('a one-shot service that has completed', () => {
  const container = { Mounts: [{ Type: 'volume', Source: 'shop_data', Target: '/data' } as const] };
  const db = service('db', 'db:1', { container, Labels: { 'ruche.volume.affinity': 'require' } });
  const Labels = { 'ruche.placement.with': 'shop_db' };
  const seed = (image: string) => service('seed', image, { container, Labels, after: { db: 'started' } });

  function deploySeed() {
    const world = new OperationWorld();
    for (const image of ['seed:1', 'seed:2']) world.agents.setBehavior(image, behaviors['one-shot']);
    world.deploy([db, seed('seed:1')]);
    return world;
  }

  test.each<[string, (world: OperationWorld) => unknown]>([
    ['a move', (world) => world.startMove('db')],
    ['a restore', (world) => world.startRestore(world.snapshot('db', 'files'))],
    ['the restore of the cluster', (world) => world.startClusterRestore(world.snapshot('db', 'files'))],
  ])('does not run again after %s', (name, start) => {
    const world = deploySeed();
    const [runs, [before]] = [world.taskIds('seed'), world.taskIds('db')];
    start(world);
    world.work(60);
    expect(world.running(world.named('db').ID).map(({ ID }) => ID === before)).toEqual([false]);
    expect(world.taskIds('seed')).toEqual(runs);
    expect(unreadyServices(world.view, world.now)).toEqual([]);
    if (name !== 'the restore of the cluster') expect(world.operation.Phase).toBe('complete');
  });

  test.each([{ Global: {} }, { GlobalJob: {} }])(
    'with the mode %j, runs on a restored cluster only on request',
    (Mode) => {
      const world = deploySeed();
      const setup = service('setup', 'seed:1');
      world.deploy([db, { ...setup, Spec: { ...setup.Spec, Mode } }]);
      world.run(10);
      const before = world.taskIds('setup');
      const newRuns = () => world.taskIds('setup').filter((id) => !before.includes(id));
      const warnings = world.startClusterRestore(world.snapshot('db', 'files'));
      expect(warnings).toEqual([
        expect.stringContaining('ruche restart shop_setup'),
        expect.stringContaining('did not encrypt'),
      ]);
      world.work(60);
      expect(unreadyServices(world.view, world.now)).toEqual([]);
      expect(newRuns()).toEqual([]);
      world.updateService(world.named('setup').ID, (spec) => ({
        ...spec,
        TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: 1 },
      }));
      world.run(30);
      expect(newRuns()).toHaveLength(2);
    },
  );

  test('does not run again when a rollback creates it, unlike a service that was running', () => {
    const world = deploySeed();
    const worker = service('worker', 'worker:1', { TaskTemplate: { RestartPolicy: { Condition: 'none' } } });
    world.deploy([db, seed('seed:1'), worker]);
    for (const _round of ['first', 'second']) {
      world.deploy([db]);
      expect(world.startRollback().questions).toEqual([]);
      expect(world.finish().State).toBe('succeeded');
      world.run(30);
      expect([world.tasks(world.named('seed').ID), world.running(world.named('worker').ID).length]).toEqual([[], 1]);
    }
  });

  test('does not run again when an automatic rollback creates it', () => {
    const world = deploySeed();
    const asJob = service('seed', 'crash:1', { Mode: { ReplicatedJob: {} } });
    const { ID } = world.named('seed');
    expect(world.deploy([db, asJob]).State).toBe('rolled-back');
    world.run(30);
    expect(world.named('seed').ID).not.toBe(ID);
    expect(world.tasks(world.named('seed').ID)).toEqual([]);
  });

  test('makes a rollback ask if its completion is not known', () => {
    const world = deploySeed();
    world.deploy([db, seed('seed:2')]);
    world.deploy([db]);
    const { JobResults: _unknown, ...asOfVersion06 } = world.stack;
    world.commit(putIfUnchanged('stack', asOfVersion06));
    const question = { severity: 'question', code: 'job-repeated', subject: 'shop_seed' };
    expect(world.startRollback(1).questions).toContainEqual(expect.objectContaining(question));
  });

  test('is named by a restore of data from before its last run', () => {
    const world = deploySeed();
    const older = world.snapshot('db', 'files');
    world.run(10);
    world.deploy([db, seed('seed:2')]);
    world.run(10);
    const newer = world.snapshot('db', 'files');
    const advice = [expect.stringContaining('ruche restart shop_seed')];
    expect(world.startRestore(older)).toEqual(advice);
    world.work(60);
    expect(world.startRestore(newer)).toEqual([]);
    expect(world.startClusterRestore(older)).toEqual([...advice, expect.stringContaining('did not encrypt')]);
  });

  test('is not run by a restart or a rollback, but by a forced update', () => {
    const world = deploySeed();
    world.deploy([db, seed('seed:2')]);
    const runs = world.taskIds('seed');
    expect(() => serviceRestart(world.view, world.named('seed'), world.context)).toThrow('it has completed');
    expect(world.rollBack()).toMatchObject({ State: 'succeeded', Notes: [expect.stringContaining('shop_seed')] });
    world.updateService(world.named('seed').ID, (spec) => ({ ...spec, Labels: { ...spec.Labels, team: 'data' } }));
    world.changeLeader();
    world.run(30);
    expect([world.images.seed, world.taskIds('seed')]).toEqual(['seed:1', runs]);
    world.updateService(world.named('seed').ID, (spec) => ({
      ...spec,
      TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: 1 },
    }));
    world.run(30);
    expect(world.taskIds('seed')).toHaveLength(runs.length + 1);
  });

  describe.each<[string, ServiceSpec]>([
    ['the default policies', {}],
    ['no restarts', { TaskTemplate: { RestartPolicy: { Condition: 'none' } } }],
    ['one restart', { TaskTemplate: { RestartPolicy: { Condition: 'on-failure', MaxAttempts: 1 } } }],
    ['start-first updates', { UpdateConfig: { Order: 'start-first' } }],
    ['its own rollback', { UpdateConfig: { FailureAction: 'rollback' } }],
    ['two replicas', { Mode: { Replicated: { Replicas: 2 } } }],
    ['the global mode', { Mode: { Global: {} } }],
  ])('with %s', (_name, settings) => {
    const setup = (image: string) => {
      const { Spec, ...rest } = service('setup', image);
      const TaskTemplate = { ...Spec?.TaskTemplate, ...settings.TaskTemplate };
      return { ...rest, Spec: { ...Spec, ...settings, TaskTemplate } };
    };

    test('is not run by the rollback of releases that fail, but by the next one that works', () => {
      const world = new OperationWorld();
      for (const image of ['setup:1', 'setup:2']) world.agents.setBehavior(image, behaviors['one-shot']);
      const tasks = () => [...world.view.tasksOfService(world.named('setup').ID)];
      const runs = () => tasks().flatMap(({ ID, Status }) => (Status.State === 'complete' ? ID : []));
      world.deploy([setup('setup:1')]);
      const before = runs();
      for (const image of ['crash:1', 'missing:1', 'crash:1']) {
        const result = world.deploy([setup(image)]);
        expect(result).toMatchObject({ State: 'rolled-back', Notes: [expect.stringContaining('shop_setup')] });
        world.changeLeader();
        world.run(30);
        expect(runs().sort()).toEqual(before.sort());
        expect(tasks().filter(({ DesiredState }) => DesiredState !== 'shutdown')).toEqual([]);
      }
      expect(world.deploy([setup('setup:2')]).State).toBe('succeeded');
      expect(runs().filter((id) => !before.includes(id))).toHaveLength(before.length);
    });

    test.each(['failed', 'completed'])('runs a release again that has %s and was rolled back', (result) => {
      const world = new OperationWorld();
      world.agents.setBehavior('setup:1', behaviors['one-shot']);
      world.agents.setBehavior('setup:2', behaviors[result === 'failed' ? 'crashing after two seconds' : 'one-shot']);
      for (const image of ['setup:1', 'setup:2']) world.deploy([setup(image)]);
      if (result === 'completed') world.rollBack();
      const before = world.taskIds('setup');
      world.agents.setBehavior('setup:2', behaviors['one-shot']);
      expect(world.deploy([setup('setup:2')]).State).toBe('succeeded');
      expect(before).not.toEqual(expect.arrayContaining(world.taskIds('setup')));
    });

    test('is not run by a rollback after failed releases have filled its history', () => {
      const world = new OperationWorld();
      for (const image of ['setup:1', 'setup:2']) world.agents.setBehavior(image, behaviors['one-shot']);
      for (const image of ['setup:1', 'crash:1', 'crash:1', 'setup:2']) world.deploy([setup(image)]);
      const before = world.taskIds('setup');
      expect(world.rollBack().State).toBe('succeeded');
      expect(world.deploy([setup('crash:1')]).State).toBe('rolled-back');
      const added = world.tasks(world.named('setup').ID).filter(({ ID }) => !before.includes(ID));
      expect(added.map(({ Status }) => Status.State)).not.toContain('complete');
    });
  });

  test('runs again after a rollback if that version has kept running since its completion', () => {
    const world = new OperationWorld();
    world.agents.setBehavior('setup:1', behaviors['one-shot']);
    world.deploy([service('setup', 'setup:1')]);
    world.agents.setBehavior('setup:1', {});
    const { ID } = world.named('setup');
    world.updateService(ID, (spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: 1 } }));
    world.run(30);
    expect(world.deploy([service('setup', 'crash:1')]).State).toBe('rolled-back');
    expect(world.running(ID)).toHaveLength(1);
  });

  test('runs again after a rollback to a version that keeps running', () => {
    const world = new OperationWorld();
    world.agents.setBehavior('seed:2', behaviors['one-shot']);
    for (const image of ['seed:1', 'seed:2']) world.deploy([db, seed(image)]);
    world.rollBack();
    expect(world.running(world.named('seed').ID)).toHaveLength(1);
  });
});

test.each([
  ['worked', 'failed'],
  ['was already crashing', 'complete'],
])('a client that %s crashes after the restore of a dump, whose phase is then %s', (before, phase) => {
  const world = new OperationWorld();
  const Labels = { 'ruche.backup.schedule': '@daily', 'ruche.backup.restore-command': 'load' };
  const container = { Mounts: [{ Type: 'volume', Source: 'shop_data', Target: '/data' } as const] };
  world.deploy([service('db', 'db:1', { Labels, container }), service('web', 'web:1')]);
  world.agents.setBehavior('web:1', behaviors['crashing after two seconds']);
  if (before !== 'worked') world.agents.exit(world.assignedTask(world.named('web').ID), 1);
  world.startRestore(world.snapshot('db', 'dump'));
  world.work(90);
  expect(world.operation.Phase).toBe(phase);
});

describe.each(['healthy', 'started'] as const)('with the condition %s, a worker with three attempts', (condition) => {
  /** Replaces the database with one that needs 40 s to recover, and lets the worker exit from now on. */
  function reboot() {
    const world = new OperationWorld();
    const TaskTemplate = { RestartPolicy: { Condition: 'on-failure', MaxAttempts: 3 } } as const;
    world.deploy([service('db', 'db:1'), service('worker', 'worker:1', { TaskTemplate, after: { db: condition } })]);
    world.run(600);
    world.agents.setBehavior('db:1', condition === 'healthy' ? { startMs: 40_000 } : {});
    world.agents.setBehavior('worker:1', behaviors['crashing after two seconds']);
    for (const key of ['db', 'worker']) world.agents.exit(world.assignedTask(world.named(key).ID), 137);
    world.run(45);
    return { world, id: world.named('worker').ID };
  }

  test('uses none of them while its database recovers', () => {
    const { world, id } = reboot();
    world.agents.setBehavior('worker:1', {});
    world.run(30);
    expect(world.running(id)).toHaveLength(1);
    expect(world.tasks(id).filter(({ Internal }) => Internal.IsRestart)).toEqual([]);
  });

  test('still gives up if it keeps failing afterward', () => {
    const { world, id } = reboot();
    world.run(200);
    expect(world.live(id)).toEqual([]);
  });
});
