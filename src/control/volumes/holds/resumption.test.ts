// @slow

import { expect, test } from 'vitest';
import { OperationWorld } from '../../../../test/support/control/operation-world.ts';
import { toReplicas } from '../../../../test/support/control/specs.ts';
import { service } from '../../../../test/support/control/stack-world.ts';
import { hasOperationEnded } from '../../../model/index.ts';
import { findOperation } from '../../index.ts';

const DATABASE = { 'ruche.database.server': 'MySQL 8.4', 'ruche.database.directory': '/data' };
const CRASH = { exitsAfterMs: 500, exitCode: 1 };

/** Runs a server and a worker that share a volume, so that a restore starts them together. */
function start(serverLabels: Record<string, string>, after: Record<string, 'started' | 'healthy'>): OperationWorld {
  const world = new OperationWorld();
  const Labels = { 'ruche.volume.affinity': 'require', 'ruche.backup.schedule': '@daily' };
  const container = { Mounts: [{ Type: 'volume', Source: 'shop_data', Target: '/data' } as const] };
  const services = [
    service('db', 'db:1', { Labels: { ...Labels, ...serverLabels }, container }),
    service('worker', 'worker:1', { Labels: { ...Labels, 'ruche.placement.with': 'db' }, container, after }),
  ];
  expect(world.deploy(services).State).toBe('succeeded');
  return world;
}

/** Restores the volume. The worker crashes for the first `crashSeconds`. */
function restore(world: OperationWorld, crashSeconds: number) {
  const snapshot = world.snapshot('worker', 'files');
  world.agents.setBehavior('worker:1', CRASH);
  world.startRestore(snapshot);
  for (let second = 0; second < 300; second++) {
    if (second === crashSeconds) world.agents.setBehavior('worker:1', {});
    world.step();
    if (hasOperationEnded(findOperation(world.view, 'op') ?? expect.unreachable())) break;
  }
  return world.operation;
}

test.each([
  ['a recognized database', DATABASE, {}],
  ['a dependency', {}, { db: 'healthy' }],
] as const)('a restore counts the exits of a service only once %s is up', (_name, labels, after) => {
  const restoreWithSlowServer = (crashSeconds: number) => {
    const world = start(labels, after);
    world.agents.setBehavior('db:1', { startMs: 60_000 });
    return restore(world, crashSeconds);
  };
  expect(restoreWithSlowServer(60).Phase).toBe('complete');
  expect(restoreWithSlowServer(Number.POSITIVE_INFINITY).Error).toContain('shop_worker fails there');
});

test('a restore fails with the name of a database that crashes', () => {
  const world = start(DATABASE, { db: 'started' });
  world.agents.setBehavior('db:1', { exitsAfterMs: 0, exitCode: 1 });
  expect(restore(world, Number.POSITIVE_INFINITY).Error).toContain('shop_db fails there');
});

test('a restore does not wait for a service whose database is scaled to zero', () => {
  const world = start(DATABASE, { db: 'started' });
  world.updateService(world.named('db').ID, toReplicas(0));
  world.work(10);
  expect(restore(world, Number.POSITIVE_INFINITY).Phase).toBe('complete');
});
