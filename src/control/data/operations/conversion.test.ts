import { expect, test } from 'vitest';
import { operationJob } from '../../../../test/support/control/operation-job.ts';
import { job, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import { isAwaitedReplacement, type OperationPhase, type ServiceId } from '../../../model/index.ts';
import { withConversion } from '../../stacks/deployment/rollout/volume-conversions.ts';
import { runCreation } from '../../stacks/run/index.ts';
import { findVolumeRecord, listOperations, volumeCheckJob, volumeReset } from '../../volumes/records/index.ts';
import { operationCreation, planMove } from './index.ts';

const SNAPSHOTS = { 'ruche.volume.snapshots': '24h' };
const PLAIN = { 'ruche.volume.affinity': 'require' };
const TaskTemplate = {
  ContainerSpec: { Image: 'web:1', Mounts: [{ Type: 'volume' as const, Source: 'data', Target: '/data' }] },
};

function start(labels: Record<string, string> = PLAIN) {
  const world = new World();
  const node = world.addNode();
  world.createNetwork({ Name: 'ingress', Ingress: true });
  const db = world.createService(web(1, { Name: 'db', Labels: labels, TaskTemplate })).ID;
  world.run(10);
  const relabel = (Labels: Record<string, string>, id = db) => {
    world.updateService(id, (spec) => ({ ...spec, Labels }));
    world.run(3);
  };
  const begin = () => relabel(SNAPSHOTS);
  const operations = () => listOperations(world.view).sort((a, b) => a.Version.Index - b.Version.Index);
  const stored = () => operations().at(-1) ?? expect.unreachable();
  const check = () => {
    const outcome = { kind: 'succeeded', result: [{ isPooled: true }] } as const;
    const checks = volumeCheckJob({ check: () => expect.unreachable(), supersede: () => expect.unreachable() });
    const write = checks.record(world.view, node.ID, outcome, { now: world.clock.now(), random: world.random });
    world.apply([write ?? expect.unreachable()]);
  };
  const readiness = () => {
    const settled = { state: 'settled', ready: 1, desired: 1, scanned: 0 } as const;
    return withConversion(world.view, world.service(db), settled, 0);
  };
  const record = (outcome: Parameters<typeof operationJob.record>[2]) => {
    const write = operationJob.record(world.view, stored().ID, outcome, {
      now: world.clock.now(),
      random: world.random,
    });
    if (write !== undefined) world.apply([write]);
  };
  const reach = (phase: OperationPhase) => {
    for (let seconds = 0; stored().Status.Phase !== phase; seconds++) {
      expect(seconds, JSON.stringify(stored().Status)).toBeLessThan(100);
      world.run(1);
      const isDue = (operationJob.dueAt(world.view, stored().ID, undefined) ?? Infinity) <= world.clock.now();
      if (isDue) record({ kind: 'succeeded', result: {} });
    }
  };
  const fail = () => record({ kind: 'failed', error: new Error('the disk is full'), failures: 1 });
  const succeed = () => record({ kind: 'succeeded', result: {} });
  const data = () => findVolumeRecord(world.view, node.ID, 'data');
  return { world, node, db, relabel, operations, check, readiness, begin, stored, reach, fail, succeed, data };
}

test('stops every user only after the copy, and records where the data is', () => {
  const { world, db, relabel, operations, check, readiness, stored, begin, reach, data } = start();
  const sharer = world.createService(web(1, { Name: 'sharer', TaskTemplate })).ID;
  const running = () => world.running(db).length + world.running(sharer).length;
  world.run(10);
  const before = data();
  expect(operations()).toEqual([]);
  begin();
  world.run(10);
  expect(running()).toBe(2);
  expect(readiness()).toMatchObject({ state: 'pending', suspendsDeadline: true });
  reach('finishing');
  expect(running()).toBe(0);
  reach('complete');
  expect(running()).toBe(2);
  expect(data()).toMatchObject({ ID: before?.ID, Generation: 2, IsPooled: true, Claims: before?.Claims });
  expect(readiness().state).toBe('settled');

  // The volume leaves the pool only when none of its writers has snapshots.
  check();
  relabel(SNAPSHOTS, sharer);
  relabel(PLAIN);
  expect(operations()).toHaveLength(1);
  relabel(PLAIN, sharer);
  expect(stored().Spec.Volumes).toEqual([{ Volume: { Name: 'data', Labels: {} } }]);
});

test('requests wait while a conversion stops a service with a route', () => {
  const route = { 'ruche.http.host': 'shop.test', 'ruche.http.port': '80' };
  const { world, db, relabel, reach } = start({ ...PLAIN, ...route });
  relabel({ ...SNAPSHOTS, ...route });
  reach('finishing');
  expect([...world.view.tasksOfService(db)].filter(isAwaitedReplacement)).toHaveLength(1);
});

test('one conversion has all due volumes of the services that it stops', () => {
  const { world, db, operations, stored, reach } = start();
  const Mounts = ['data', 'logs'].map((Source) => ({ Type: 'volume' as const, Source, Target: `/${Source}` }));
  const template = { ContainerSpec: { Image: 'web:1', Mounts } };
  const sharer = world.createService(web(1, { Name: 'sharer', Labels: PLAIN, TaskTemplate: template })).ID;
  world.run(10);
  for (const id of [db, sharer]) world.updateService(id, (spec) => ({ ...spec, Labels: SNAPSHOTS }));
  world.run(3);
  reach('complete');
  world.run(10);
  expect(operations()).toHaveLength(1);
  expect(stored().Spec.Volumes.map(({ Volume }) => Volume.Name)).toEqual(['data', 'logs']);
});

test.each(['staging', 'finishing'] as const)('a failure while %s leaves the old data in use', (phase) => {
  const { world, db, begin, stored, reach, fail, data, readiness } = start();
  begin();
  reach(phase);
  fail();
  world.run(20);
  expect(stored().Status).toMatchObject({ Phase: 'failed', NeedsCleanup: true });
  expect(world.running(db)).toHaveLength(1);
  expect(data()?.IsPooled).toBeUndefined();
  expect(readiness()).toMatchObject({ state: 'failed', message: expect.stringContaining('the disk is full') });
  begin();
  expect(stored().Status.Phase).toBe('staging');
});

test('keeps the tasks stopped while the outcome of the swap is unknown', () => {
  const { world, db, begin, reach, fail } = start();
  begin();
  reach('swapping');
  fail();
  world.run(20);
  expect(world.running(db)).toEqual([]);
  reach('complete');
});

test('waits with the service running while a job uses the data', () => {
  const { world, db, begin, stored, reach, succeed, readiness } = start();
  world.agents.setBehavior('job:1', { exitsAfterMs: 30_000 });
  const ContainerSpec = { ...TaskTemplate.ContainerSpec, Image: 'job:1' };
  world.createService({ ...job(1, 1), Name: 'migrate', TaskTemplate: { ContainerSpec } });
  world.run(1);
  begin();
  succeed();
  world.run(10);
  expect(stored().Status.Phase).toBe('staging');
  expect(operationJob.dueAt(world.view, stored().ID, undefined)).toBeUndefined();
  expect(world.running(db)).toHaveLength(1);
  expect(readiness().message).toMatch(/until task \w+ ends/);
  expect(readiness()).not.toHaveProperty('suspendsDeadline');
  reach('complete');
});

test('a service with snapshots gets new and moved volumes in the pool', () => {
  const { world, db, stored } = start(SNAPSHOTS);
  expect(world.running(db)[0]?.Internal.Volumes).toMatchObject([{ IsPooled: true, IsRequired: true }]);
  const target = world.addNode();
  const plan = planMove(world.view, { service: world.service(db), slot: 1, target });
  world.apply([operationCreation(world.view, 'move', plan, world.clock.now())]);
  expect(stored().Spec.Volumes).toMatchObject([{ Volume: { IsPooled: true } }]);
});

test('a reset volume stays in the pool without a conversion', () => {
  const { world, data, operations } = start(SNAPSHOTS);
  const lost = data() ?? expect.unreachable();
  const context = { now: world.clock.now(), random: world.random };
  world.apply([volumeReset(world.view, lost, world.view.get('node', lost.NodeID), context)]);
  world.run(20);
  expect(data()).toMatchObject({ Replaces: lost.ID, State: 'marked', IsPooled: true });
  expect(operations()).toEqual([]);
});

test('a one-off task waits until the swap is over', () => {
  const { world, db, begin, reach } = start();
  begin();
  reach('swapping');
  const context = { now: world.clock.now(), random: world.random };
  const request = { command: ['migrate'], env: [], hasTerminal: false, hasInput: false };
  const { id, transaction } = runCreation(world.view, world.service(db), request, context);
  world.apply([transaction]);
  world.run(3);
  expect(world.tasks(id as ServiceId).map(({ NodeID }) => NodeID)).toEqual([undefined]);
  reach('starting');
  world.run(3);
  expect(world.tasks(id as ServiceId).map(({ NodeID }) => NodeID)).toEqual([expect.any(String)]);
});
