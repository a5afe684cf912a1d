import { describe, expect, test } from 'vitest';
import { noOperationIo } from '../../../../test/support/control/operation-job.ts';
import { globalWeb, job as jobSpec, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { baseError } from '../../../base/index.ts';
import {
  DEFAULT_RETENTION,
  hasOperationEnded,
  type Mount,
  type Node,
  nameOf,
  type ServiceSpec,
  STACK_LABEL,
} from '../../../model/index.ts';
import type { Transaction } from '../../../store/index.ts';
import { findOperation } from '../../volumes/records/index.ts';
import { repositoryUpdate } from '../backups/index.ts';
import {
  operationCancellation,
  operationCreation,
  planMove,
  planRestore,
  replicasWithDataOn,
  templatesOfMove,
  type VolumeOperationIo,
  volumeOperationJob,
} from './index.ts';

const volume = (Source: string, ReadOnly = false): Mount => ({
  Type: 'volume',
  Source,
  Target: `/${Source}`,
  ReadOnly,
});

function stateful(Name: string, Mounts = [volume('data')], rest: Partial<ServiceSpec> = {}, replicas = 1): ServiceSpec {
  return web(replicas, {
    Name,
    ...rest,
    TaskTemplate: { ContainerSpec: { Image: 'web:1', Mounts }, ...rest.TaskTemplate },
  });
}

const lostConnection = () => baseError('deadline-exceeded', { what: 'the transfer', timeoutMs: 1 });

/**
 * Starts the services on one node, and then adds a second node. The data is a number of rows on each node. A running task of the first
 * service commits a row each second, and the fake I/O copies the number.
 */
function start(...specs: ServiceSpec[]) {
  const world = new World();
  const source = world.addNode();
  const [db = expect.unreachable(), ...others] = specs.map((spec) => world.createService(spec).ID);
  world.run(10);
  const target = world.addNode();
  const now = () => world.clock.now();
  const apply = (transaction: Transaction | undefined) => world.apply(transaction === undefined ? [] : [transaction]);

  const rows = new Map([[source.ID, 0]]);
  const data = { committed: 0, staged: undefined as number | undefined };
  const poweredOff = new Set<string>();
  const reach = (...nodes: Node[]) => {
    if (nodes.some(({ ID }) => poweredOff.has(ID))) throw lostConnection();
  };
  const io: VolumeOperationIo = {
    ...noOperationIo,
    async copy() {
      reach(source, target);
      data.staged = rows.get(source.ID);
      return { TotalBytes: 1 };
    },
    async finish() {
      reach(source, target);
      expect(world.tasks(db).filter(({ Status }) => Status.State === 'running')).toEqual([]);
      data.staged = rows.get(source.ID);
      return { Receipts: ['1-1'] };
    },
    async swap() {
      reach(target);
      if (data.staged !== undefined) rows.set(target.ID, data.staged);
      data.staged = undefined;
      return { KeptVolumes: [] };
    },
    async discard() {
      reach(target);
      data.staged = undefined;
    },
  };
  const job = volumeOperationJob(io);

  const plan = (slot?: number, to = target) =>
    planMove(world.view, { service: world.service(db), slot, target: world.node(to.ID) });
  const begin = () => apply(operationCreation(world.view, 'm', plan(), now()));
  const stored = () => findOperation(world.view, 'm') ?? expect.unreachable();
  const passSecond = () => {
    world.run(1);
    for (const { NodeID } of world.running(db)) {
      if (NodeID === undefined || poweredOff.has(NodeID)) continue;
      expect(rows.get(NodeID), 'the task has all committed rows').toBe(data.committed);
      rows.set(NodeID, ++data.committed);
    }
  };
  let failures = 0;
  /** Does what the job runner does, once. A leader that crashes loses the outcome. */
  const attempt = async (storesOutcome = true) => {
    const input = job.input(world.view, 'm');
    if (input === undefined || (job.dueAt(world.view, 'm', undefined) ?? Infinity) > now()) return;
    const outcome = await job.perform(input, new AbortController().signal).then(
      (result) => ({ kind: 'succeeded', result }) as const,
      (error: Error) => {
        if (error.name === 'AssertionError') throw error;
        return { kind: 'failed', error, failures: ++failures } as const;
      },
    );
    if (storesOutcome) apply(job.record(world.view, 'm', outcome, { now: now(), random: world.random }));
  };
  const runUntil = async (isDone: () => boolean) => {
    for (let seconds = 0; !isDone(); seconds++) {
      expect(seconds).toBeLessThan(1_000);
      passSecond();
      await attempt();
    }
  };
  const runFor = (seconds: number) => {
    const end = now() + seconds * 1_000;
    return runUntil(() => now() >= end);
  };
  const reachPhase = (phase: string) => runUntil(() => stored().Status.Phase === phase);
  const finish = async () => {
    await runUntil(() => hasOperationEnded(stored()));
    await runFor(20);
  };
  const powerOff = ({ ID }: Node) => {
    poweredOff.add(ID);
    world.agents.powerOff(ID);
  };
  const powerOn = ({ ID }: Node) => {
    poweredOff.delete(ID);
    world.agents.powerOn(ID);
    world.setState(ID, 'ready');
  };
  const nodesOf = (id = db) => world.running(id).map(({ NodeID }) => NodeID);
  return {
    ...{ world, source, target, db, others, io, data, now, apply, plan, begin, stored },
    ...{ attempt, runFor, reachPhase, finish, powerOff, powerOn, nodesOf },
  };
}

const phases = ['staging', 'stopping', 'finishing', 'swapping', 'starting'] as const;

describe.each(phases)('a move that is %s', (phase) => {
  async function reach() {
    const context = start(stateful('db'));
    context.begin();
    await context.reachPhase(phase);
    return context;
  }

  async function expectSettled({ world, source, target, data, stored, finish, nodesOf }: ReturnType<typeof start>) {
    await finish();
    const { Phase } = stored().Status;
    expect(nodesOf()).toEqual([Phase === 'complete' ? target.ID : source.ID]);
    expect([world.view.count('volumeHold'), data.staged]).toEqual([0, undefined]);
    return Phase;
  }

  test.each(['before', 'after'])('finishes if the leader crashes %s the I/O', async (when) => {
    const context = await reach();
    if (when === 'after') await context.attempt(false);
    context.world.changeLeader();
    context.world.setState(context.target.ID, 'unknown');
    await context.runFor(2);
    context.world.setState(context.target.ID, 'ready');
    expect(await expectSettled(context)).toBe('complete');
  });

  test.each([
    ['source', 'before'],
    ['source', 'after'],
    ['target', 'before'],
    ['target', 'after'],
  ] as const)('loses no row if the %s crashes %s the I/O', async (role, when) => {
    const context = await reach();
    const node = context[role];
    if (when === 'after') await context.attempt(false);
    context.powerOff(node);
    await context.runFor(1);
    context.world.setState(node.ID, 'down');
    await context.runFor(30);
    context.powerOn(node);
    const isPastNode = phase === 'starting' || (phase === 'swapping' && role === 'source');
    expect(await expectSettled(context)).toBe(isPastNode ? 'complete' : 'failed');
  });

  test(phase === 'starting' ? 'cannot be canceled' : 'returns to the source if it is canceled', async () => {
    const context = await reach();
    const cancel = () =>
      context.apply(
        operationCancellation(context.world.view, context.stored(), false, {
          now: context.now(),
          random: context.world.random,
        }),
      );
    if (phase === 'starting') return expect(cancel).toThrow('already starting');
    await context.attempt(false);
    cancel();
    expect(await expectSettled(context)).toBe('failed');
  });
});

describe('a move', () => {
  test('ties the replica to the target, even for a service that is scaled to zero', async () => {
    const { world, db, target, begin, finish, stored, nodesOf } = start(stateful('db'));
    world.updateService(db, () => stateful('db', undefined, {}, 0));
    world.run(60);
    begin();
    await finish();
    expect(stored().Status.Phase).toBe('complete');
    world.updateService(db, () => stateful('db'));
    world.run(10);
    expect(nodesOf()).toEqual([target.ID]);
  });

  test('takes a waiting replica off a drained node', async () => {
    const Labels = { 'ruche.volume.affinity': 'require' };
    const { world, source, target, begin, finish, nodesOf } = start(stateful('db', undefined, { Labels }));
    world.setAvailability(source.ID, 'drain');
    world.run(30);
    expect(replicasWithDataOn(world.view, source)).toMatchObject([{ slot: 1, volumes: ['data'] }]);
    begin();
    await finish();
    expect([nodesOf(), replicasWithDataOn(world.view, source)]).toEqual([[target.ID], []]);
  });

  test('takes along the services that write or read its volumes, and their other volumes', async () => {
    const { world, source, target, others, plan, begin, finish, nodesOf } = start(
      stateful('db'),
      stateful('worker', [volume('data'), volume('queue'), volume('seed', true)]),
      stateful('reader', [volume('queue', true)]),
      stateful('unrelated', [volume('other'), volume('seed', true)]),
    );
    world.addNodes(3);
    expect(plan().spec.Volumes.map(({ Volume }) => Volume.Name)).toEqual(['data', 'queue', 'seed']);
    begin();
    await finish();
    expect(others.flatMap((id) => nodesOf(id))).toEqual([target.ID, target.ID, source.ID]);
  });

  type Change = (context: ReturnType<typeof start>) => unknown;
  const changes: Record<string, Change> = {
    'the service gets another volume': ({ world, db }) =>
      world.updateService(db, () => stateful('db', [volume('data'), volume('new')])),
    'another service starts to use the volume': ({ world }) => world.createService(stateful('late')),
    'the target is drained': ({ world, target }) => world.setAvailability(target.ID, 'drain'),
    'the target is removed': ({ world, target }) => world.removeNode(target.ID),
  };
  describe.each(['staging', 'swapping'])('while %s', (phase) => {
    test.each(Object.entries(changes))('returns to the source if %s', async (_what, change) => {
      const context = start(stateful('db'));
      context.begin();
      await context.reachPhase(phase);
      change(context);
      context.world.run(5);
      await context.finish();
      expect(context.stored().Status.Error).toContain('the data stays on host1');
      expect(context.nodesOf()).toEqual([context.source.ID]);
    });
  });

  test('returns to the source if a job uses the volume after the verification', async () => {
    const { world, source, begin, reachPhase, finish, stored, nodesOf } = start(stateful('db'));
    const pinned = (ForceUpdate: number): ServiceSpec => {
      const ContainerSpec = { Image: 'import:1', Mounts: [volume('data')] };
      const Labels = { 'ruche.volume.nodes': 'host1' };
      return jobSpec(1, 1, { Name: 'import', Labels, TaskTemplate: { ContainerSpec, ForceUpdate } });
    };
    world.agents.setBehavior('import:1', { exitsAfterMs: 1_000, exitCode: 0 });
    const { ID } = world.createService(pinned(0));
    world.run(10);
    begin();
    await reachPhase('swapping');
    world.updateService(ID, () => pinned(1));
    world.run(10);
    await finish();
    expect([stored().Status.Error, nodesOf()]).toEqual([
      expect.stringContaining('the job import has run'),
      [source.ID],
    ]);
  });

  test.each([
    ['staging', 4, 'complete'],
    ['staging', 5, 'failed'],
    ['finishing', 1, 'complete'],
    ['finishing', 2, 'failed'],
  ])('that loses its connection while %s for %i attempts is %s', async (phase, attempts, expected) => {
    const { target, begin, reachPhase, attempt, powerOff, powerOn, finish, stored } = start(stateful('db'));
    begin();
    await reachPhase(phase);
    powerOff(target);
    for (let count = 0; count < attempts; count++) await attempt();
    expect(stored().Status.Error).toContain('the transfer took longer');
    powerOn(target);
    await finish();
    expect(stored().Status.Phase).toBe(expected);
  });

  test('returns to the source if the copy cannot be verified', async () => {
    const { io, source, begin, finish, stored, nodesOf } = start(stateful('db'));
    io.finish = () => Promise.reject(new Error('the copy differs'));
    begin();
    await finish();
    expect([stored().Status.Error, nodesOf()]).toEqual(['the copy differs; the data stays on host1', [source.ID]]);
  });

  test('does not report success if the task fails on the target, and allows the way back', async () => {
    const { world, source, begin, reachPhase, finish, stored, plan, now } = start(stateful('db'));
    begin();
    await reachPhase('swapping');
    world.agents.setBehavior('web:1', { missing: true });
    await finish();
    expect(stored().Status.Error).toMatch(
      /^the data is now on host2, but db fails there .* ruche volume move db.1 host1$/,
    );
    expect(() => operationCreation(world.view, 'back', plan(1, source), now())).not.toThrow();
  });

  test.each([
    ['prefer', 'returns to the source'],
    ['require', 'waits'],
  ])('with the affinity %s, %s if the target stays down before the task has run there', async (affinity) => {
    const context = start(stateful('db', undefined, { Labels: { 'ruche.volume.affinity': affinity } }));
    const { world, source, target, nodesOf } = context;
    world.addNodes(3);
    context.begin();
    await context.reachPhase('starting');
    context.powerOff(target);
    await context.runFor(1);
    world.setState(target.ID, 'down');
    await context.runFor(120);
    expect(nodesOf()).toEqual(affinity === 'prefer' ? [source.ID] : []);
    context.powerOn(target);
    await context.finish();
    expect(nodesOf()).toEqual([affinity === 'prefer' ? source.ID : target.ID]);
  });

  test('excludes another move and a restore of the same data', () => {
    const { world, source, plan, begin, apply, now } = start(stateful('db'));
    const settings = { Spec: { Location: '/backups', Retention: DEFAULT_RETENTION }, Credentials: { Password: 'x' } };
    apply(repositoryUpdate(world.view, settings, now()));
    begin();
    expect(() => operationCreation(world.view, 'n', plan(1, world.addNode()), now())).toThrow('move m is changing');
    const snapshot = {
      ...({ ID: 'abc', Time: '', Kind: 'files', ClusterID: '', NodeID: source.ID, Hostname: '' } as const),
      ...{ Service: 'db', Slot: 1, Volume: 'data', Path: '/data.tar', SizeBytes: 1 },
    };
    const planned = planRestore(world.view, { snapshots: [snapshot], node: undefined, name: undefined });
    expect(() => operationCreation(world.view, 'r', planned, now())).toThrow('ruche volume move --cancel m');
  });
});

describe('the plan of a move', () => {
  const bound = { ...volume('data'), VolumeOptions: { DriverConfig: { Options: { o: 'bind', device: '/srv' } } } };
  const constrained = { TaskTemplate: { Placement: { Constraints: ['node.hostname==host1'] } } };
  test.each([
    ['no named local volume', [stateful('db', [volume('data', true)])]],
    ['is a global service', [globalWeb(stateful('db'))]],
    ['name one, such as db.1', [stateful('db', [volume('data-{{.Task.Slot}}')], {}, 2)]],
    ['different names on each node', [stateful('db', [volume('data-{{.Node.Hostname}}')])]],
    ['has driver options', [stateful('db', [bound])]],
    ['affinity=none', [stateful('db', undefined, { Labels: { 'ruche.volume.affinity': 'none' } })]],
    ['node.hostname==host1 is not satisfied', [stateful('db'), stateful('worker', undefined, constrained)]],
    ['agent also writes', [stateful('db'), globalWeb(stateful('agent'))]],
  ])('is refused with "%s"', (message, specs) => {
    expect(start(...specs).begin).toThrow(message);
  });

  test('is refused if the replicas fit on the target only one at a time', () => {
    const large = { TaskTemplate: { Resources: { Reservations: { MemoryBytes: 2 ** 30 } } } };
    const { world, plan } = start(stateful('db', undefined, large), stateful('worker', undefined, large));
    const small = world.addNode({ memoryMiB: 1_500 });
    expect(plan(undefined, small).rejection).toContain(
      `cannot run on ${nameOf('node', small)} (1 GiB of memory requested`,
    );
    expect(plan().rejection).toBeUndefined();
  });

  test("is refused if the target has another replica's data under the same name", () => {
    const { world, db, plan } = start(stateful('db'));
    world.updateService(db, () => stateful('db', undefined, {}, 2));
    world.run(10);
    expect(plan(1).rejection).toContain('db.2 has its own data in volume data on host2');
  });

  test.each([
    ['first', (owner: ServiceSpec, guest: ServiceSpec) => [owner, guest]],
    ['last', (owner: ServiceSpec, guest: ServiceSpec) => [guest, owner]],
  ])('keeps the label of the stack that owns a volume, if its service comes %s', (_order, arrange) => {
    const Labels = { [STACK_LABEL]: 'shop' };
    const owner = stateful('shop_db', [{ ...volume('shop_data'), VolumeOptions: { Labels } }]);
    const { plan } = start(...arrange(owner, stateful('guest', [volume('shop_data')])));
    expect(plan().spec.Volumes).toEqual([{ Volume: { Name: 'shop_data', Labels } }]);
  });

  test('needs the images of the services that have tasks', () => {
    const { world, plan, others } = start(stateful('db'), stateful('idle'), stateful('worker'));
    world.updateService(others[0] ?? expect.unreachable(), () => stateful('idle', undefined, {}, 0));
    world.run(60);
    const names = templatesOfMove(world.view, { Spec: plan().spec }).map(({ ServiceName }) => ServiceName);
    expect(names.sort()).toEqual(['db', 'worker']);
  });

  test('warns about a bind mount', () => {
    const { plan } = start(stateful('db', [volume('data'), { Type: 'bind', Source: '/srv', Target: '/srv' }]));
    expect(plan().warnings.map(({ message }) => message)).toEqual([
      'db.1 also writes to /srv, and bind mounts are not copied',
    ]);
  });
});
