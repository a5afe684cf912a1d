import { expect, test } from 'vitest';
import { OperationWorld } from '../../../../../test/support/control/operation-world.ts';
import { job, service } from '../../../../../test/support/control/stack-world.ts';
import { RucheError } from '../../../../base/index.ts';
import { hasOperationEnded } from '../../../../model/index.ts';
import { operationCancellation } from '../../../data/operations/index.ts';
import { listOperations, requireNoOperation } from '../../../volumes/records/index.ts';
import { busyStack } from '../revisions/errors.ts';
import { cancelDeployment } from './fail-deployment.ts';

const Mounts = [{ Type: 'volume', Source: 'shop_data', Target: '/data' }] as const;
const db = service('db', 'db:1', { Labels: { 'ruche.backup.restore-command': 'load' }, container: { Mounts } });

function refusalOf(request: () => unknown): RucheError | undefined {
  try {
    request();
    return undefined;
  } catch (error) {
    if (error instanceof RucheError) return error;
    throw error;
  }
}

const offersCancellation = ({ remedies }: RucheError) => remedies.some(({ Kind }) => Kind.startsWith('cancel-'));

test.each(['files', 'dump'] as const)('an error offers to cancel a restore of %s only while that works', (kind) => {
  const world = new OperationWorld();
  world.deploy([db]);
  const { NodeID } = world.assignedTask(world.named('db').ID);
  world.startRestore(world.snapshot('db', kind));
  const offers = new Set<boolean>();
  for (; ; world.step()) {
    const [operation = expect.unreachable()] = listOperations(world.view);
    if (hasOperationEnded(operation)) break;
    const conflict = refusalOf(() => requireNoOperation(world.view, NodeID, 'shop_data'));
    if (conflict === undefined) continue;
    const refusal = refusalOf(() => operationCancellation(world.view, operation, false, world.context));
    expect(offersCancellation(conflict), operation.Status.Phase).toBe(refusal === undefined);
    expect(conflict.message.includes('--cancel')).toBe(refusal === undefined);
    offers.add(refusal === undefined);
  }
  expect(offers).toEqual(new Set([true, false]));
});

test('an error offers to cancel a deployment only while that works', () => {
  const world = new OperationWorld();
  world.deploy([db, service('web', 'web:1'), service('old', 'old:1')]);
  const dump = world.snapshot('db', 'dump');
  world.start([db, service('web', 'web:2'), job('migrate', 'job:1')]);
  const offers = new Set<boolean>();
  world.finish(() => {
    if (world.stack.Deployment.Phase === 'ended') return;
    const refusal = refusalOf(() => cancelDeployment(world.view, world.stack, undefined, world.now));
    const ofRestore = refusalOf(() => world.startRestore(dump)) ?? expect.unreachable();
    for (const error of [busyStack(world.view, world.stack), ofRestore])
      expect(offersCancellation(error)).toBe(refusal === undefined);
    offers.add(refusal === undefined);
  });
  expect(offers).toEqual(new Set([true, false]));
});
