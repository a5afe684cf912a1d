// @slow

import { describe, expect, test } from 'vitest';
import { job, type RequestedService, StackWorld, service } from '../../../../../test/support/control/stack-world.ts';
import type { Node } from '../../../../model/index.ts';
import { recordCopy } from '../../../cluster/image-catalog/index.ts';
import { SECOND_COPY_MESSAGE, SECOND_COPY_WAIT_MS } from '../../../replicas/tasks/index.ts';
import { preparationJob } from '../../../services/images/index.ts';

const NEW = `sha256:${'b'.repeat(64)}`;
const startFirst = {
  Mode: { Replicated: { Replicas: 3 } },
  UpdateConfig: { Parallelism: 1, Order: 'start-first' },
} as const;
const withPort = { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] } };

/** Starts the release of an image that only the first of two managers has. */
function release(before: RequestedService[], after: RequestedService[], fetchMs?: number) {
  const world = new StackWorld();
  const [first, second] = [world.addNode({ role: 'manager' }), world.addNode({ role: 'manager' })];
  const ManagerStatus = { Reachability: 'reachable', Addr: '' } as const;
  for (const { ID } of [first, second]) world.changeNode(ID, (node) => ({ ...node, ManagerStatus }));
  const copyTo = ({ ID }: Node) => {
    const report = { kind: 'stored', image: { ID: NEW, Platform: 'linux/amd64', SizeBytes: 1 } } as const;
    world.apply([recordCopy(world.view, NEW, ID, report, world.clock.now()) ?? expect.unreachable()]);
  };
  world.createNetwork({ Name: 'ingress', Ingress: true });
  world.deploy(before);
  const old = [...world.view.list('task')].map(({ ID }) => ID);
  const stopped = () => old.filter((id) => world.view.get('task', id)?.DesiredState !== 'running');
  if (fetchMs !== undefined) world.agents.setBehavior('web:2', { fetchMs });
  copyTo(first);
  world.start(after, {}, { 'web:2': { Source: 'cluster', Images: [{ ID: NEW }] } });
  const loseSecond = () =>
    world.changeNode(second.ID, (node) => ({ ...node, ManagerStatus: { Reachability: 'unreachable', Addr: '' } }));
  return { world, stopped, copyToSecond: () => copyTo(second), loseSecond };
}

describe('a start-first update', () => {
  const update = () => release([service('web', 'web:1', startFirst)], [service('web', 'web:2', startFirst)]);

  test('starts one new task, and stops none until the second copy, also across a change of the leader', () => {
    const { world, stopped, copyToSecond } = update();
    world.run(10);
    world.changeLeader();
    world.run(10);
    expect([world.running(world.named('web').ID).length, stopped()]).toEqual([4, []]);
    copyToSecond();
    world.run(0.1);
    expect(stopped()).toHaveLength(1);
    expect(world.finish().State).toBe('succeeded');
  });

  test('continues when no other manager is available', () => {
    const { world, stopped, loseSecond } = update();
    world.run(10);
    loseSecond();
    world.run(0.1);
    expect(stopped()).toHaveLength(1);
  });

  test('continues when the copy takes too long', () => {
    const { world, stopped } = update();
    world.run(SECOND_COPY_WAIT_MS / 1000 - 1);
    expect(stopped()).toEqual([]);
    world.run(1.1);
    expect(stopped()).toHaveLength(1);
  });
});

test('the preparation of a task that stops first ends only with the second copy', () => {
  const { world, copyToSecond } = release([service('web', 'web:1')], [service('web', 'web:2')], 600_000);
  world.run(5);
  const noIo = () => expect.unreachable();
  const preparation = preparationJob(noIo, noIo);
  const [key = ''] = preparation.keys(world.view);
  const record = (now: number) =>
    preparation.record(world.view, key, { kind: 'succeeded', result: {} }, { now, random: world.random });
  const now = world.clock.now();
  const deadline = preparation.dueAt(world.view, key, now) ?? 0;
  expect([deadline - now, record(now)]).toEqual([SECOND_COPY_WAIT_MS - 5_000, undefined]);
  expect(record(deadline)).toBeDefined();
  const input = preparation.input(world.view, key);
  copyToSecond();
  expect(preparation.input(world.view, key)).not.toEqual(input);
  expect(record(now)).toBeDefined();
});

test.each([
  ['a new service', service('web', 'web:2')],
  ['a job', job('web', 'web:2')],
])('%s runs at once, but the deployment neither ends nor removes a service before the second copy', (_name, added) => {
  const { world, stopped, copyToSecond } = release([service('old', 'web:1')], [added]);
  world.agents.setBehavior('web:2', added.Spec?.Mode === undefined ? {} : { exitsAfterMs: 1_000 });
  world.run(20);
  const progress = world.stack.Deployment.Services.find(({ Name }) => Name === 'shop_web');
  expect([progress?.Ready, progress?.Message, stopped()]).toEqual([1, SECOND_COPY_MESSAGE, []]);
  copyToSecond();
  expect(world.finish().State).toBe('succeeded');
});

test('a service keeps its port until the image of its successor has a second copy', () => {
  const services = { before: [service('old', 'web:1', withPort)], after: [service('web', 'web:2', withPort)] };
  const { world, stopped, copyToSecond } = release(services.before, services.after);
  world.run(20);
  expect(stopped()).toEqual([]);
  copyToSecond();
  expect(world.finish().State).toBe('succeeded');
});
