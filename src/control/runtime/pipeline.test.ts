import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import { toImage, toReplicas, web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import { cluster } from '../../../test/support/store/fixtures.ts';
import { assert } from '../../base/index.ts';
import { sizeOf } from '../../store/index.ts';
import { serviceLoops } from '../loops.ts';
import type { Loop, QuarantineReport } from './loop.ts';
import { pipeline } from './pipeline.ts';
import { QUARANTINE_MS } from './worklist.ts';

test('drops decisions based on an old spec if a new spec commits first', () => {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(web(2));
  const decided = world.decide();
  world.updateService(ID, toReplicas(3));
  world.apply(decided);
  expect(world.dropped).toBe(1);
  expect(world.tasks(ID)).toEqual([]);
  world.run(5);
  expect(world.running(ID)).toHaveLength(3);
});

test('drops only the decisions about a task whose status update commits first', () => {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(web(3));
  world.run(5);
  world.updateService(ID, toReplicas(1));
  const decided = world.decide();
  const [task] = world.tasks(ID).filter(({ Slot }) => Slot > 1);
  if (task !== undefined) world.agents.exit(task, 1);
  world.apply(decided);
  expect(world.dropped).toBe(1);
  world.run(10);
  expect(world.running(ID)).toHaveLength(1);
  expect(world.tasks(ID)).toHaveLength(1);
});

test('releases the capacity reserved by a dropped assignment', () => {
  const world = new World();
  world.addNode({ cpus: 1 });
  const Resources = { Reservations: { NanoCPUs: 1e9 } };
  const first = world.createService(web(1, { Name: 'first', TaskTemplate: { Resources } }));
  const decided = world.decide();
  world.removeService(first.ID);
  world.apply(decided);
  const second = world.createService(web(1, { Name: 'second', TaskTemplate: { Resources } }));
  world.run(5);
  expect(world.running(second.ID)).toHaveLength(1);
});

/** Runs passes until one makes changes, and returns how often it yielded and how many changes it made. */
function firstPass(replicas: number) {
  const store = cluster({ nodes: [{ state: 'ready' }], service: { replicas } });
  const loop = pipeline('services', serviceLoops());
  loop.start(store);
  for (;;) {
    const pass = loop.reconcileInSteps?.(store, { now: 0, random: new SeededRandom(1) });
    assert(pass !== undefined, 'a pipeline must implement reconcileInSteps');
    let steps = 0;
    let step = pass.next();
    for (; step.done !== true; step = pass.next()) steps++;
    const changes = step.value.reduce((sum, transaction) => sum + sizeOf(transaction), 0);
    if (changes > 0) return { steps, changes };
  }
}

test('yields between loops in a pass with many changes', () => {
  expect(firstPass(1)).toEqual({ steps: 0, changes: 1 });
  const { steps, changes } = firstPass(200);
  expect(changes).toBe(200);
  expect(steps).toBeGreaterThanOrEqual(3);
});

test('retries a dropped transaction immediately, without a commit', () => {
  const world = new World();
  world.addNode();
  const { ID } = world.createService(web(1));
  world.shouldDrop = () => true;
  world.reconcile();
  world.shouldDrop = () => false;
  world.run(5);
  expect(world.running(ID)).toHaveLength(1);
});

test('records an update failure again if the write is dropped', () => {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(web(2));
  world.run(5);
  world.agents.setBehavior('web:2', { exitsAfterMs: 0, exitCode: 1 });
  world.updateService(ID, toImage('web:2'));
  world.shouldDrop = ({ changes }) =>
    changes.some(
      (change) => change.kind === 'put' && change.table === 'service' && change.object.UpdateStatus?.State === 'paused',
    ) && world.random.below(3) > 0;
  world.run(20);
  expect(world.service(ID).UpdateStatus?.State).toBe('paused');
  expect(world.running(ID).map(({ Slot }) => Slot)).toEqual([2]);
});

test('quarantines an object whose transaction the Raft log rejects, without blocking others', () => {
  const store = cluster({ services: [{ id: 'bad' }, { id: 'good' }] });
  const marked = new Set<string>();
  const loop = pipeline('all', [
    {
      name: 'writer',
      start: (view) => {
        for (const { ID } of view.list('service')) marked.add(ID);
        return undefined;
      },
      mark: ({ changes }) => {
        for (const { id, before } of changes) if (before === undefined) marked.add(id);
      },
      reconcile: (view) => {
        const services = [...view.list('service')].filter(({ ID }) => marked.delete(ID));
        return services.map((object) => ({ preconditions: [], changes: [{ kind: 'put', table: 'service', object }] }));
      },
      nextDeadline: () => undefined,
    },
  ]);
  const reports: QuarantineReport[] = [];
  const contextAt = (now: number) => ({
    now,
    random: new SeededRandom(1),
    onQuarantined: (report: QuarantineReport) => reports.push(report),
  });
  const idsAt = (now: number) =>
    loop
      .reconcile(store, contextAt(now))
      .flatMap(({ changes }) => changes.map((change) => change.kind === 'put' && change.object.ID));
  loop.start(store);
  const [bad] = loop.reconcile(store, contextAt(0));
  assert(bad !== undefined, 'the pass must return transactions');
  loop.onRejected?.(bad, new Error('too large'), contextAt(0));
  expect(reports).toMatchObject([{ loop: 'all', key: 'bad', until: QUARANTINE_MS }]);
  marked.add('bad').add('good');
  expect(idsAt(1)).toEqual(['good']);
  expect(idsAt(QUARANTINE_MS - 1)).toEqual([]);
  expect(loop.nextDeadline()).toBe(QUARANTINE_MS);
  expect(idsAt(QUARANTINE_MS)).toEqual(['bad']);
});

test('starts in steps, accepts commits between them, and reconciles only after the last step', () => {
  const calls: string[] = [];
  const loop = pipeline('all', [
    {
      name: 'reader',
      *start() {
        for (let step = 1; step <= 60; step++) yield calls.push(`step ${step}`);
      },
      mark: () => {
        calls.push('mark');
      },
      reconcile: () => {
        calls.push('reconcile');
        return [];
      },
      nextDeadline: () => undefined,
    },
  ]);
  const store = cluster();
  loop.start(store);
  const reconcile = () => loop.reconcile(store, { now: 0, random: new SeededRandom(1) });
  reconcile();
  loop.mark({ index: store.index, storeTime: 0, changes: [] });
  expect(calls.at(-1)).toBe('mark');
  expect(calls).not.toContain('step 60');
  for (let passes = 0; loop.nextDeadline() === Number.NEGATIVE_INFINITY && passes < 10; passes++) reconcile();
  expect(calls.filter((name) => name.startsWith('step'))).toHaveLength(60);
  expect(calls.indexOf('reconcile')).toBeGreaterThan(calls.indexOf('step 60'));
});

describe('a loop that throws', () => {
  /**
   * Builds a pipeline of two loops. It records the calls to the first loop, which may throw, and the passes of the
   * second.
   */
  function twoLoops(throwsIn: () => 'start' | 'mark' | 'reconcile' | undefined) {
    const calls: string[] = [];
    const reports: QuarantineReport[] = [];
    const step = (name: 'start' | 'mark' | 'reconcile') => {
      calls.push(name);
      if (throwsIn() === name) throw new Error(`failure in ${name}`);
    };
    const first: Loop = {
      name: 'first',
      start: () => {
        step('start');
        return undefined;
      },
      mark: () => step('mark'),
      reconcile: () => {
        step('reconcile');
        return [];
      },
      nextDeadline: () => undefined,
    };
    const others: string[] = [];
    const second: Loop = {
      name: 'second',
      start: () => undefined,
      mark: () => undefined,
      reconcile: () => {
        others.push('reconcile');
        return [];
      },
      nextDeadline: () => undefined,
    };
    const loop = pipeline('both', [first, second]);
    const store = cluster();
    const reconcile = (now: number) =>
      loop.reconcile(store, { now, random: new SeededRandom(1), onQuarantined: (report) => reports.push(report) });
    const commit = { index: store.index, storeTime: 0, changes: [] };
    return { loop, store, calls, others, reports, reconcile, commit };
  }

  test.each(['start', 'mark', 'reconcile'] as const)(
    'in %s is quarantined and restarted while the other loops continue',
    (where) => {
      let shouldThrow = true;
      const { loop, store, calls, others, reports, reconcile, commit } = twoLoops(() =>
        shouldThrow ? where : undefined,
      );
      loop.start(store);
      loop.mark(commit);
      reconcile(0);
      reconcile(500);
      expect(others).toEqual(['reconcile', 'reconcile']);
      expect(reports).toMatchObject([{ loop: 'first', key: '*', until: 1_000 }]);
      expect(loop.nextDeadline()).toBe(1_000);
      calls.length = 0;
      loop.mark(commit);
      expect(calls).toEqual([]);
      shouldThrow = false;
      reconcile(1_000);
      expect(calls).toEqual(['start', 'reconcile']);
      expect(loop.nextDeadline()).toBeUndefined();
    },
  );

  test('repeatedly is restarted with exponential backoff', () => {
    const { loop, store, reports, reconcile } = twoLoops(() => 'reconcile');
    loop.start(store);
    for (let second = 0; second < 200; second++) reconcile(second * 1_000);
    expect(reports.map(({ until }) => until / 1_000)).toEqual([1, 3, 7, 15, 31, 63, 123, 183, 243]);
  });
});
