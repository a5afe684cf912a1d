import { expect, test } from 'vitest';
import { ComposeWorld } from '../../../../../test/support/control/compose-world.ts';
import { StackWorld, service } from '../../../../../test/support/control/stack-world.ts';
import { changeProgress } from '../../../index.ts';
import { slotKeyOf } from '../../../replicas/tasks/index.ts';
import { holdCreation, holdStatus } from '../../../volumes/holds/index.ts';

/** Deploys a worker that takes 8 seconds to stop, and that depends on a database through a pooler. */
function deployWorker() {
  const world = new StackWorld();
  world.agents.setBehavior('worker:1', { stopMs: 8_000 });
  world.deploy([
    service('db', 'db:1'),
    service('pooler', 'pooler:1', { after: { db: 'started' } }),
    service('worker', 'worker:1', { after: { pooler: 'started' } }),
  ]);
  const [db, worker] = [world.assignedTask(world.named('db').ID), world.assignedTask(world.named('worker').ID)];
  const isUp = ({ ID }: typeof db) => world.view.get('task', ID)?.Status.State === 'running';
  const hold = (options: { StopsInOrder?: true }) => {
    const spec = { Slots: [db, worker].map(slotKeyOf), Reason: 'a test', ...options };
    world.apply([{ preconditions: [], changes: [holdCreation(world.view, 'test', spec, world.clock.now())] }]);
  };
  /** Runs until both tasks have stopped, and reports whether the worker was ever without its database. */
  const losesDatabase = () => {
    let hasLost = false;
    for (let step = 0; step < 120; step++) {
      world.run(0.5);
      hasLost ||= isUp(worker) && !isUp(db);
    }
    expect([isUp(db), isUp(worker)]).toEqual([false, false]);
    return hasLost;
  };
  return { world, worker, hold, losesDatabase };
}

test('the removal of a stack stops a service after its dependents', () => {
  const { world, losesDatabase } = deployWorker();
  world.submit({ kind: 'removal', stack: 'shop' });
  expect(losesDatabase()).toBe(false);
});

test('a move stops a service after its dependents, also under a new leader', () => {
  const { world, hold, losesDatabase } = deployWorker();
  hold({ StopsInOrder: true });
  world.run(1);
  world.changeLeader();
  expect(losesDatabase()).toBe(false);
  expect(holdStatus(world.view, 'test')?.stopping).toEqual([]);
});

test.each(['files', 'dump'] as const)('a restore of %s stops a service after its dependents', (kind) => {
  const world = new ComposeWorld();
  world.agents.setBehavior('worker:1', { stopMs: 8_000 });
  const labels = { 'ruche.backup.command': 'dump', 'ruche.backup.restore-command': 'load' };
  // A restore of files stops only the services that mount the volume.
  const worker = { image: 'worker:1', depends_on: ['db'], volumes: kind === 'files' ? ['data:/data:ro'] : [] };
  world.up({ db: { volumes: ['data:/data'], deploy: { labels } }, worker });
  const tasks = ['db', 'worker'].map((key) => world.assignedTask(world.named(key).ID));
  world.startRestore(world.snapshot('db', kind));
  const stages = new Set<string>();
  for (let second = 0; second < 120; second++) {
    stages.add(tasks.map(({ ID }) => (world.view.get('task', ID)?.Status.State === 'running' ? 'up' : 'down')).join());
    world.step();
  }
  expect(stages).not.toContain('down,up');
  expect([[...stages].at(-1), world.operation.Phase]).toEqual(['down,down', 'complete']);
});

test('a failover stops all services at the same time', () => {
  const { hold, losesDatabase } = deployWorker();
  hold({});
  expect(losesDatabase()).toBe(true);
});

test('scaling down succeeds only when the tasks have stopped', () => {
  const { world, worker } = deployWorker();
  world.updateService(worker.ServiceID, (spec) => ({ ...spec, Mode: { Replicated: { Replicas: 0 } } }));
  const change = { kind: 'scale', version: world.named('worker').Version.Index } as const;
  const progress = () => changeProgress(world.view, world.named('worker'), change, world.clock.now());
  world.run(4);
  expect(progress()).toMatchObject({ state: 'waiting', message: 'waiting for 1 task to stop' });
  world.run(20);
  expect(progress().state).toBe('succeeded');
});

test.each([
  ['has lost only its daemon', { HasLostDaemon: true } as const, 'failed', 'still runs on'],
  ['is down', {}, 'succeeded', 'may still run on'],
])('scaling down names a task whose node %s', (_title, cause, state, text) => {
  const { world, worker } = deployWorker();
  world.loseNode(worker.NodeID, { By: worker.NodeID, LostCount: 1, ...cause });
  world.run(30);
  world.updateService(worker.ServiceID, (spec) => ({ ...spec, Mode: { Replicated: { Replicas: 0 } } }));
  const change = { kind: 'scale', version: world.named('worker').Version.Index } as const;
  world.run(30);
  const progress = changeProgress(world.view, world.named('worker'), change, world.clock.now());
  expect(progress).toMatchObject({ state, message: expect.stringContaining(text) });
});
