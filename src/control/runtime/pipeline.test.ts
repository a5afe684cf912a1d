import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import { toImage, toReplicas, web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import { cluster } from '../../../test/support/store/fixtures.ts';
import { assert } from '../../base/index.ts';
import { sizeOf } from '../../store/index.ts';
import { serviceLoops } from '../loops.ts';
import type { Loop, Quarantined } from './loop.ts';
import { pipeline } from './pipeline.ts';
import { QUARANTINE_MS } from './worklist.ts';

test('a spec that is accepted between decision and commit drops what was decided on the old one', () => {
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

test('a status that arrives between decision and commit drops only what was decided on that task', () => {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(web(3));
  world.run(5);
  world.updateService(ID, toReplicas(1));
  const decided = world.decide();
  const [task] = world.tasks(ID).filter(({ Slot }) => Slot > 1);
  if (task !== undefined) world.agents.end(task, 1);
  world.apply(decided);
  expect(world.dropped).toBe(1);
  world.run(10);
  expect(world.running(ID)).toHaveLength(1);
  expect(world.tasks(ID)).toHaveLength(1);
});

test('room that a dropped placement took is given back', () => {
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

/** The first act that decides anything: steps before its last one, and changes. */
function firstAct(replicas: number) {
  const store = cluster({ nodes: [{ state: 'ready' }], service: { replicas } });
  const loop = pipeline('services', serviceLoops());
  loop.start(store);
  for (;;) {
    const act = loop.actInSteps?.(store, { now: 0, random: new SeededRandom(1) });
    assert(act !== undefined, 'a pipeline acts in steps');
    let steps = 0;
    let step = act.next();
    for (; step.done !== true; step = act.next()) steps++;
    const changes = step.value.reduce((sum, transaction) => sum + sizeOf(transaction), 0);
    if (changes > 0) return { steps, changes };
  }
}

test('an act that decides much lets others have their turn between its loops', () => {
  expect(firstAct(1)).toEqual({ steps: 0, changes: 1 });
  const { steps, changes } = firstAct(200);
  expect(changes).toBe(200);
  expect(steps).toBeGreaterThanOrEqual(3);
});

test('what was lost is due at once, without any commit', () => {
  const world = new World();
  world.addNode();
  const { ID } = world.createService(web(1));
  world.loses = () => true;
  world.act();
  world.loses = () => false;
  world.run(5);
  expect(world.running(ID)).toHaveLength(1);
});

test('a failure during a roll-out whose note is lost is noted again', () => {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(web(2));
  world.run(5);
  world.agents.behave('web:2', { endsAfterMs: 0, exitCode: 1 });
  world.updateService(ID, toImage('web:2'));
  world.loses = ({ changes }) =>
    changes.some(
      (change) => change.kind === 'put' && change.table === 'service' && change.object.UpdateStatus?.State === 'paused',
    ) && world.random.below(3) > 0;
  world.run(20);
  expect(world.service(ID).UpdateStatus?.State).toBe('paused');
  expect(world.running(ID).map(({ Slot }) => Slot)).toEqual([2]);
});

test('an object about which the log can hold nothing rests, and keeps no other from its due', () => {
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
      act: (view) => {
        const services = [...view.list('service')].filter(({ ID }) => marked.delete(ID));
        return services.map((object) => ({ preconditions: [], changes: [{ kind: 'put', table: 'service', object }] }));
      },
      nextDeadline: () => undefined,
    },
  ]);
  const reports: Quarantined[] = [];
  const at = (now: number) => ({
    now,
    random: new SeededRandom(1),
    quarantined: (report: Quarantined) => reports.push(report),
  });
  const idsAt = (now: number) =>
    loop.act(store, at(now)).flatMap(({ changes }) => changes.map((one) => one.kind === 'put' && one.object.ID));
  loop.start(store);
  const [bad] = loop.act(store, at(0));
  assert(bad !== undefined, 'both are decided about');
  loop.refuse?.(bad, new Error('too large'), at(0));
  expect(reports).toMatchObject([{ loop: 'all', key: 'bad', until: QUARANTINE_MS }]);
  marked.add('bad').add('good');
  expect(idsAt(1)).toEqual(['good']);
  expect(idsAt(QUARANTINE_MS - 1)).toEqual([]);
  expect(loop.nextDeadline()).toBe(QUARANTINE_MS);
  expect(idsAt(QUARANTINE_MS)).toEqual(['bad']);
});

test('a leadership begins in parts, with commits between them, and nothing is decided before the last', () => {
  const told: string[] = [];
  const loop = pipeline('all', [
    {
      name: 'reader',
      *start() {
        for (let step = 1; step <= 60; step++) yield told.push(`step ${step}`);
      },
      mark: () => {
        told.push('mark');
      },
      act: () => {
        told.push('act');
        return [];
      },
      nextDeadline: () => undefined,
    },
  ]);
  const store = cluster();
  loop.start(store);
  const act = () => loop.act(store, { now: 0, random: new SeededRandom(1) });
  act();
  loop.mark({ index: store.index, storeTime: 0, changes: [] });
  expect(told.at(-1)).toBe('mark');
  expect(told).not.toContain('step 60');
  for (let acts = 0; loop.nextDeadline() === Number.NEGATIVE_INFINITY && acts < 10; acts++) act();
  expect(told.filter((name) => name.startsWith('step'))).toHaveLength(60);
  expect(told.indexOf('act')).toBeGreaterThan(told.indexOf('step 60'));
});

describe('a loop that throws', () => {
  /** Two loops in a pipeline: what the first is told of and throws in, and how often the second acts. */
  function twoLoops(throwsIn: () => 'start' | 'mark' | 'act' | undefined) {
    const told: string[] = [];
    const reports: Quarantined[] = [];
    const step = (name: 'start' | 'mark' | 'act') => {
      told.push(name);
      if (throwsIn() === name) throw new Error(`it throws in ${name}`);
    };
    const first: Loop = {
      name: 'first',
      start: () => {
        step('start');
        return undefined;
      },
      mark: () => step('mark'),
      act: () => {
        step('act');
        return [];
      },
      nextDeadline: () => undefined,
    };
    const others: string[] = [];
    const second: Loop = {
      name: 'second',
      start: () => undefined,
      mark: () => undefined,
      act: () => {
        others.push('act');
        return [];
      },
      nextDeadline: () => undefined,
    };
    const loop = pipeline('both', [first, second]);
    const store = cluster();
    const act = (now: number) =>
      loop.act(store, { now, random: new SeededRandom(1), quarantined: (report) => reports.push(report) });
    const commit = { index: store.index, storeTime: 0, changes: [] };
    return { loop, store, told, others, reports, act, commit };
  }

  test.each(['start', 'mark', 'act'] as const)('in %s rests and begins anew, and the others go on', (where) => {
    let isBad = true;
    const { loop, store, told, others, reports, act, commit } = twoLoops(() => (isBad ? where : undefined));
    loop.start(store);
    loop.mark(commit);
    act(0);
    act(500);
    expect(others).toEqual(['act', 'act']);
    expect(reports).toMatchObject([{ loop: 'first', key: '*', until: 1_000 }]);
    expect(loop.nextDeadline()).toBe(1_000);
    told.length = 0;
    loop.mark(commit);
    expect(told).toEqual([]);
    isBad = false;
    act(1_000);
    expect(told).toEqual(['start', 'act']);
    expect(loop.nextDeadline()).toBeUndefined();
  });

  test('again rests longer each time', () => {
    const { loop, store, reports, act } = twoLoops(() => 'act');
    loop.start(store);
    for (let second = 0; second < 200; second++) act(second * 1_000);
    expect(reports.map(({ until }) => until / 1_000)).toEqual([1, 3, 7, 15, 31, 63, 123, 183, 243]);
  });
});
