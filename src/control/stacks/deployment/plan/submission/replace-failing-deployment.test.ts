// @slow

import { expect, test } from 'vitest';
import { job, StackWorld, service } from '../../../../../../test/support/control/stack-world.ts';
import { manualChanges } from '../effects/change-effects.ts';

const web = (image: string) => service('web', image);
const BUSY = 'still in progress';

/** Returns a cluster that runs revision 1. The image `stuck:1` never becomes ready. */
function deployed(services = [web('web:1')]) {
  const world = new StackWorld();
  world.agents.setBehavior('stuck:1', { startMs: 3_600_000 });
  world.deploy(services);
  return world;
}

test.each([
  ['web:2', 'succeeded', 'web:2'],
  ['crash:1', 'rolled-back', 'web:1'],
])('a release of %s replaces a stalled deployment, and ends as %s with %s', (image, State, running) => {
  const world = deployed();
  world.start([web('stuck:1')]);
  world.run(10);
  expect(() => world.start([web(image)])).toThrow(BUSY);
  world.run(40);
  expect(manualChanges(world.view, world.stack)).toEqual([]);
  const { warnings } = world.start([web(image)]);
  expect(warnings.map(({ message }) => message).join()).toContain('this replaces revision 2');
  world.changeLeader();
  expect([world.finish(), world.images.web]).toMatchObject([{ Number: 3, State }, running]);
  expect(world.stack.History[1]).toMatchObject({ State: 'failed', Failure: { Service: 'shop_web' } });
});

test('a release replaces a first deployment as soon as its task has crashed', () => {
  const world = new StackWorld();
  world.start([web('crash:1')]);
  world.run(4);
  expect(world.record.State).toBe('deploying');
  expect(world.deploy([web('web:1')])).toMatchObject({ Number: 2, State: 'succeeded' });
});

test('a release replaces a rollback', () => {
  const world = deployed();
  world.start([web('stuck:1')]);
  world.run(10);
  world.cancel();
  expect(world.deploy([web('web:2')])).toMatchObject({ State: 'succeeded', RollbackTo: 1 });
});

test('a partial deployment must include the services that the failing one changes', () => {
  const world = deployed([web('web:1'), service('api', 'api:1')]);
  world.start([web('stuck:1'), service('api', 'api:1')]);
  world.run(60);
  expect(() => world.start([service('api', 'api:2')], { Partial: true })).toThrow(BUSY);
  expect(world.deploy([web('web:2')], { Partial: true }).State).toBe('succeeded');
});

test('a deployment is not replaced while its job runs', () => {
  const world = deployed();
  world.start([job('migrate', 'endless:1'), web('stuck:1')]);
  world.run(60);
  expect(() => world.start([web('web:2')])).toThrow(BUSY);
});

test('the replacement does not return to an old image after the replaced one has opened the data', () => {
  const Mounts = [{ Type: 'volume', Source: 'shop_data', Target: '/data' }] as const;
  const db = (image: string) => service('db', image, { container: { Mounts } });
  const world = deployed([db('db:1'), web('web:1')]);
  world.start([db('db:2'), web('stuck:1')]);
  world.run(60);
  expect(world.deploy([db('missing:1'), web('web:1')])).toMatchObject({
    State: 'failed',
    Notes: [expect.stringContaining('has already run'), expect.stringContaining('Deploy a fix')],
  });
});
