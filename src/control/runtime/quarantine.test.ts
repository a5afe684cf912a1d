import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import { type ClusterInput, cluster } from '../../../test/support/store/fixtures.ts';
import { AssertionFailed } from '../../base/index.ts';
import type { Changed, Transaction, View } from '../../store/index.ts';
import { allocateLoop } from '../allocator/index.ts';
import { enforceLoop } from '../enforcer/index.ts';
import { globalLoop } from '../global/index.ts';
import { globalJobLoop, replicatedJobLoop } from '../jobs/index.ts';
import { serviceLoops } from '../loops.ts';
import { orphanLoop } from '../orphan/index.ts';
import { reapLoop } from '../reaper/index.ts';
import { replicateLoop } from '../replicated/index.ts';
import { restartLoop } from '../restart/index.ts';
import { scheduleLoop } from '../scheduler/index.ts';
import { updateLoop } from '../update/index.ts';
import type { Loop, Quarantined } from './loop.ts';
import { takeAll } from './steps.ts';
import { QUARANTINE_MS } from './worklist.ts';

const DAY = 24 * 3_600_000;
const NOW = 2 * DAY;

/** A store in which the loop has to do something about each of two objects. */
interface Case {
  readonly loop: () => Loop;
  readonly input: ClusterInput;
  readonly bad: string;
  /** The service whose template can't be read either, where an object is known without asking for it. */
  readonly badService?: string;
  /** What stands in the decision about the other one. */
  readonly good: string;
}

const twoServices = (mode?: object): ClusterInput => ({
  nodes: 1,
  storeTime: NOW,
  services: [
    { id: 'bad', name: 'bad', ...(mode === undefined ? {} : { mode }) },
    { id: 'good', name: 'good', ...(mode === undefined ? {} : { mode }) },
  ],
});

const twoTasks = (task: object, nodes: ClusterInput['nodes'] = 1): ClusterInput => ({
  nodes,
  storeTime: NOW,
  services: [
    { id: 'one', name: 'one' },
    { id: 'two', name: 'two' },
  ],
  tasks: [
    { id: 'bad', service: 'one', slot: 1, ...task },
    { id: 'good', service: 'two', slot: 1, ...task },
  ],
});

const onNode = (state: 'ready' | 'down', more: object): ClusterInput => ({
  storeTime: NOW,
  nodes: [
    { id: 'bad', state, ...more },
    { id: 'good', state, ...more },
  ],
  services: [
    { id: 'one', name: 'one', spec: { TaskTemplate: { Placement: { Constraints: ['node.labels.disk==ssd'] } } } },
  ],
  tasks: [
    { id: 'on bad', service: 'one', slot: 1, node: 'bad', state: 'running' },
    { id: 'on good', service: 'one', slot: 2, node: 'good', state: 'running' },
  ],
});

const cases: Readonly<Record<string, Case>> = {
  enforce: { loop: enforceLoop, input: onNode('ready', {}), bad: 'bad', good: 'on good' },
  orphan: { loop: orphanLoop, input: onNode('down', { internal: { DownSince: 0 } }), bad: 'bad', good: 'on good' },
  restart: { loop: restartLoop, input: twoTasks({ state: 'failed', node: 'node1' }), bad: 'bad', good: 'good' },
  replicate: { loop: replicateLoop, input: twoServices(), bad: 'bad', good: 'good' },
  global: { loop: globalLoop, input: twoServices({ Global: {} }), bad: 'bad', good: 'good' },
  job: { loop: replicatedJobLoop, input: twoServices({ ReplicatedJob: {} }), bad: 'bad', good: 'good' },
  'global-job': { loop: globalJobLoop, input: twoServices({ GlobalJob: {} }), bad: 'bad', good: 'good' },
  update: {
    loop: updateLoop,
    input: {
      ...twoServices(),
      tasks: [
        { service: 'bad', slot: 1, state: 'running', node: 'node1', internal: { SpecVersion: 0 } },
        { service: 'good', slot: 1, state: 'running', node: 'node1', internal: { SpecVersion: 0 } },
      ],
    },
    bad: 'bad',
    good: 'good',
  },
  allocate: { loop: allocateLoop, input: twoTasks({ state: 'new' }), bad: 'bad', good: 'good' },
  schedule: {
    loop: scheduleLoop,
    input: twoTasks({ state: 'pending' }),
    bad: 'bad',
    badService: 'one',
    good: 'good',
  },
  reap: { loop: reapLoop, input: twoTasks({ state: 'shutdown', desired: 'remove' }), bad: 'bad', good: 'good' },
};

/** The view with one object that nobody can read: as good as any assertion about it that fails. */
function broken(view: View, { bad, badService }: Case): View {
  return new Proxy(view, {
    get(target, name) {
      const member: unknown = Reflect.get(target, name, target);
      if (typeof member !== 'function') return member;
      return (...args: readonly unknown[]) => {
        const isBad = (name === 'get' && args[1] === bad) || (name === 'template' && args[0] === badService);
        if (isBad) throw new AssertionFailed('this object is broken', { id: bad });
        return member.apply(target, args);
      };
    },
  });
}

/** What the loop decides until it rests, with none of it applied. */
function acts(loop: Loop, view: View, now: number) {
  const reports: Quarantined[] = [];
  const decided: Transaction[] = [];
  const context = { now, random: new SeededRandom(1), quarantined: (report: Quarantined) => reports.push(report) };
  for (let act = 0; act < 5; act++) decided.push(...loop.act(view, context));
  return {
    reports,
    decided: JSON.stringify(decided, (_key, value) => (typeof value === 'bigint' ? `${value}` : value)),
  };
}

test('each loop of a leader is tried below', () => {
  expect(Object.keys(cases).sort()).toEqual(
    serviceLoops()
      .map(({ name }) => name)
      // It decides about all nodes together.
      .filter((name) => name !== 'brake')
      .sort(),
  );
});

/** All that a store holds, as if it had just been written. */
function written(view: View): readonly Changed[] {
  const tables = ['node', 'service', 'task'] as const;
  // Each object is of the table that it is listed from.
  return tables.flatMap((table) =>
    [...view.list(table)].map((after) => ({ table, id: after.ID, after }) as unknown as Changed),
  );
}

const begins: ReadonlyArray<readonly [string, (loop: Loop, view: View) => void]> = [
  ['a new leader', (loop, view) => takeAll(loop.start(view))],
  [
    'commits',
    (loop, view) => {
      takeAll(loop.start(cluster({ storeTime: NOW })));
      loop.mark({ index: view.index, storeTime: view.storeTime, changes: written(view) });
    },
  ],
];

test('the allocator gives what it has while it can not read what somebody holds', () => {
  const input = twoTasks({ state: 'new' }, [{ id: 'node' }]);
  const tried: Case = { loop: allocateLoop, input, bad: 'node', good: 'good' };
  const store = cluster(tried.input);
  const loop = tried.loop();
  takeAll(loop.start(store));
  const { reports, decided } = acts(loop, broken(store, tried), NOW);
  expect(reports).toMatchObject([{ loop: 'allocate', key: 'node', until: NOW + QUARANTINE_MS }]);
  expect(decided).toContain('"good"');
  expect(loop.nextDeadline()).toBe(NOW + QUARANTINE_MS);
  expect(acts(loop, broken(store, tried), NOW + QUARANTINE_MS - 1).reports).toEqual([]);
  expect(acts(loop, store, NOW + QUARANTINE_MS).reports).toEqual([]);
  expect(loop.nextDeadline()).toBeUndefined();
});

describe.each(begins)('an object about which an assertion fails, found by %s', (_by, begin) => {
  test.each(Object.entries(cases))('rests, is reported, and keeps no other from its due: %s', (name, tried) => {
    const { bad, good } = tried;
    const store = cluster(tried.input);
    const loop = tried.loop();
    expect(loop.name).toBe(name);
    begin(loop, broken(store, tried));
    const first = acts(loop, broken(store, tried), NOW);
    expect(first.reports).toMatchObject([{ loop: name, error: { params: { id: bad } }, until: NOW + QUARANTINE_MS }]);
    expect(first.decided).toContain(`"${good}"`);
    expect(loop.nextDeadline()).toBe(NOW + QUARANTINE_MS);
    // Before its time nobody looks at it again; then it is tried as any other.
    expect(acts(loop, broken(store, tried), NOW + QUARANTINE_MS - 1).reports).toEqual([]);
    const mended = acts(loop, store, NOW + QUARANTINE_MS);
    expect(mended.reports).toEqual([]);
    expect(mended.decided).toContain(`"${bad}"`);
  });
});
