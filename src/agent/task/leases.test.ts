import { expect, test } from 'vitest';
import { AgentWorld, complete, task, template } from '../../../test/support/agent/world.ts';
import type { TaskId } from '../../model/index.ts';

const exclusive = { ...template(), ServiceLabels: { 'ruche.unreachable.action': 'stop' } };

/** Runs tasks that have leases through their label, for longer than one lease. */
async function startExclusive(...ids: string[]): Promise<AgentWorld> {
  const world = new AgentWorld();
  const tasks = ids.map((id) => task(id));
  world.manager.assignments = complete(1, tasks, [exclusive]);
  await world.start();
  await world.advance(30_000);
  expect(world.running()).toHaveLength(ids.length);
  return world;
}

async function expectKillAfter(world: AgentWorld, remainingMs: number): Promise<void> {
  await world.advance(remainingMs - 1_500);
  expect(world.running()).toHaveLength(1);
  await world.advance(2_000);
  expect(world.running()).toEqual([]);
}

test('a daemon that had a manager when it stopped starts with a full lease, however long it was away', async () => {
  const world = await startExclusive('t1');
  await world.crash();
  world.manager.goDown();
  await world.advance(120_000);
  await world.start();
  await expectKillAfter(world, 20_000);
});

test('a daemon that restarts during a partition keeps only the rest of its lease', async () => {
  const world = await startExclusive('t1');
  world.manager.goDown();
  await world.advance(8_000);
  await world.restart();
  await expectKillAfter(world, 12_000);
});

test('a daemon that loses contact while it waits to stop keeps only the rest of its lease', async () => {
  const world = await startExclusive('t1');
  world.manager.isSilent = true;
  await world.advance(2_500);
  const stopped = world.agent.stop();
  await world.advance(3_500);
  await stopped;
  await world.crash();
  await world.advance(6_000);
  await world.start();
  await expectKillAfter(world, 8_000);
});

test('a daemon that its manager lets stop starts with a full lease, however long it was away', async () => {
  const world = await startExclusive('t1');
  const stopped = world.agent.stop();
  await world.advance(120_000);
  await stopped;
  await world.crash();
  world.manager.goDown();
  await world.start();
  await expectKillAfter(world, 20_000);
});

test('a daemon gets a full lease only once, however often it restarts', async () => {
  const world = await startExclusive('t1');
  world.manager.goDown();
  for (let restarts = 0; restarts < 5; restarts++) {
    await world.restart();
    await world.advance(3_000);
  }
  await expectKillAfter(world, 5_000);
});

test('a lease that has expired while the daemon was away kills the task at once', async () => {
  const world = await startExclusive('t1');
  world.manager.goDown();
  await world.advance(8_000);
  await world.crash();
  await world.advance(60_000);
  await world.start();
  await world.advance(500);
  expect(world.running()).toEqual([]);
});

test('the stored end of a lease is cleared when a manager responds again', async () => {
  const world = await startExclusive('t1');
  world.manager.goDown();
  await world.advance(6_000);
  world.manager.isUp = true;
  await world.advance(12_000);
  await world.crash();
  await world.advance(60_000);
  await world.start();
  await world.advance(60_000);
  expect(world.running()).toHaveLength(1);
});

test('a revoked lease expires, while the others are renewed', async () => {
  const world = await startExclusive('t1', 't2');
  world.manager.revoked = ['t1' as TaskId];
  await world.advance(21_000);
  expect(world.running()).toEqual(['web.1.t2']);
});

test('a running task gains a granted lease, which its node confirms and enforces after a restart', async () => {
  const world = new AgentWorld();
  world.manager.assignments = complete(1, [task('t1')]);
  await world.start();
  await world.advance(3_000);
  world.manager.assign(complete(2, [{ ...task('t1'), LeaseGrant: 'grant1' }]));
  await world.advance(30_000);
  expect(world.manager.messagesOfKind('description').at(-1)).toMatchObject({
    description: { Internal: { LeaseGrants: ['grant1'] } },
  });
  expect(world.count('start')).toBe(1);
  world.manager.goDown();
  await world.restart();
  await expectKillAfter(world, 20_000);
});

test('a task whose grant is withdrawn keeps running without a manager', async () => {
  const world = new AgentWorld();
  world.manager.assignments = complete(1, [{ ...task('t1'), LeaseGrant: 'grant1' }]);
  await world.start();
  await world.advance(3_000);
  world.manager.assign(complete(2, [task('t1')]));
  await world.advance(1_000);
  world.manager.goDown();
  await world.advance(60_000);
  expect(world.running()).toHaveLength(1);
});
