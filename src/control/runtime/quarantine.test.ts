import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import { type ClusterInput, cluster } from '../../../test/support/store/fixtures.ts';
import { AssertionFailed } from '../../base/index.ts';
import { type NodeId, RUN_LEASE_MS } from '../../model/index.ts';
import type { Changed, Transaction, View } from '../../store/index.ts';
import { serviceLoops } from '../loops.ts';
import { allocateLoop } from '../network/allocator/index.ts';
import { affinityLoop } from '../placement/affinity/index.ts';
import { VIOLATION_GRACE_MS } from '../placement/affinity/loop.ts';
import { isolationLoop, stuckTaskLoop } from '../placement/conditions/index.ts';
import { STUCK_TASK_MS } from '../placement/conditions/stuck-tasks.ts';
import { enforceLoop } from '../placement/enforcer/index.ts';
import { rebalanceLoop } from '../placement/rebalance/index.ts';
import { withPlan } from '../placement/rebalance/writes.ts';
import { scheduleLoop } from '../placement/scheduler/index.ts';
import { orphanLoop } from '../replicas/orphan/index.ts';
import { restartLoop } from '../replicas/restart/index.ts';
import { cronLoop } from '../services/cron/index.ts';
import { globalLoop } from '../services/global/index.ts';
import { globalJobLoop, replicatedJobLoop } from '../services/jobs/index.ts';
import { reapLoop } from '../services/reaper/index.ts';
import { replicateLoop } from '../services/replicated/index.ts';
import { updateLoop } from '../services/update/index.ts';
import { runExpiryLoop } from '../stacks/run/index.ts';
import { holdCreation, holdLoop } from '../volumes/holds/index.ts';
import { volumeRecordLoop } from '../volumes/records/index.ts';
import type { Loop, QuarantineReport } from './loop.ts';
import { runSteps } from './steps.ts';
import { QUARANTINE_MS } from './worklist.ts';
import { putIfUnchanged } from './writes.ts';

const DAY = 24 * 3_600_000;
const NOW = 2 * DAY;

/** A store in which the loop has work to do for two objects. */
interface Case {
  readonly loop: () => Loop;
  readonly input: ClusterInput;
  readonly bad: string;
  /** A service whose template also fails to load, for loops that get the object without a lookup. */
  readonly badService?: string;
  /** A string that appears in the decision about the healthy object. */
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

const onNode = (state: 'ready' | 'down', overrides: object): ClusterInput => ({
  storeTime: NOW,
  nodes: [
    { id: 'bad', state, ...overrides },
    { id: 'good', state, ...overrides },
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
  restart: {
    loop: () => restartLoop(() => false),
    input: twoTasks({ state: 'failed', node: 'node1' }),
    bad: 'bad',
    good: 'good',
  },
  replicate: { loop: replicateLoop, input: twoServices(), bad: 'bad', good: 'good' },
  global: { loop: globalLoop, input: twoServices({ Global: {} }), bad: 'bad', good: 'good' },
  job: { loop: replicatedJobLoop, input: twoServices({ ReplicatedJob: {} }), bad: 'bad', good: 'good' },
  'global-job': { loop: globalJobLoop, input: twoServices({ GlobalJob: {} }), bad: 'bad', good: 'good' },
  cron: {
    loop: cronLoop,
    input: {
      storeTime: NOW,
      services: ['bad', 'good'].map((id) => ({
        id,
        name: id,
        mode: { ReplicatedJob: {} },
        spec: { Labels: { 'ruche.cron.schedule': '@daily' } },
        internal: { Cron: { NextAt: NOW, Runs: [], Totals: {} } },
      })),
    },
    bad: 'bad',
    good: 'good',
  },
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

/** Returns a view in which reading one object throws, which simulates any failed assertion about it. */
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

/** Runs several passes without applying their transactions. */
function runPasses(loop: Loop, view: View, now: number) {
  const reports: QuarantineReport[] = [];
  const decided: Transaction[] = [];
  const context = {
    now,
    random: new SeededRandom(1),
    onQuarantined: (report: QuarantineReport) => reports.push(report),
  };
  for (let pass = 0; pass < 5; pass++) decided.push(...loop.reconcile(view, context));
  return {
    reports,
    decided: JSON.stringify(decided, (_key, value) => (typeof value === 'bigint' ? `${value}` : value)),
  };
}

test('the cases cover every service loop', () => {
  expect(Object.keys(cases).sort()).toEqual(
    serviceLoops()
      .map(({ name }) => name)
      // The eviction pause loop has no per-object decisions.
      .filter((name) => name !== 'eviction-pause')
      // This loop needs a feature level, so it has its own test below.
      .filter((name) => name !== 'volume-records')
      // These loops do not act in their first pass, so they have their own tests below.
      .filter((name) => !['stuck-tasks', 'isolation', 'affinity', 'rebalance', 'holds'].includes(name))
      .sort(),
  );
});

/** Returns every node, service and task in the store as a change. */
function allAsChanges(view: View): readonly Changed[] {
  const tables = ['node', 'service', 'task'] as const;
  // Each object belongs to the table that it was listed from.
  return tables.flatMap((table) =>
    [...view.list(table)].map((after) => ({ table, id: after.ID, after }) as unknown as Changed),
  );
}

const startModes: ReadonlyArray<readonly [string, (loop: Loop, view: View) => void]> = [
  ['a new leader', (loop, view) => runSteps(loop.start(view))],
  [
    'commits',
    (loop, view) => {
      runSteps(loop.start(cluster({ storeTime: NOW })));
      loop.mark({ index: view.index, storeTime: view.storeTime, changes: allAsChanges(view) });
    },
  ],
];

test('the allocator keeps allocating while one address owner cannot be read', () => {
  const input = twoTasks({ state: 'new' }, [{ id: 'node' }]);
  const testCase: Case = { loop: allocateLoop, input, bad: 'node', good: 'good' };
  const store = cluster(testCase.input);
  const loop = testCase.loop();
  runSteps(loop.start(store));
  const { reports, decided } = runPasses(loop, broken(store, testCase), NOW);
  expect(reports).toMatchObject([{ loop: 'allocate', key: 'node', until: NOW + QUARANTINE_MS }]);
  expect(decided).toContain('"good"');
  expect(loop.nextDeadline()).toBe(NOW + QUARANTINE_MS);
  expect(runPasses(loop, broken(store, testCase), NOW + QUARANTINE_MS - 1).reports).toEqual([]);
  expect(runPasses(loop, store, NOW + QUARANTINE_MS).reports).toEqual([]);
  expect(loop.nextDeadline()).toBeUndefined();
});

const volumeCase: Case = {
  loop: volumeRecordLoop,
  input: {
    nodes: 1,
    storeTime: NOW,
    services: ['bad', 'good'].map((id) => ({
      id,
      name: id,
      spec: { TaskTemplate: { ContainerSpec: { Mounts: [{ Type: 'volume', Source: 'data', Target: '/data' }] } } },
    })),
    tasks: ['bad', 'good'].map((service) => ({ service, slot: 1, state: 'running', node: 'node1' })),
  },
  bad: 'bad',
  good: 'good',
};

test('volumes are still adopted while one service cannot be read', () => {
  const store = cluster(volumeCase.input);
  const loop = volumeRecordLoop();
  runSteps(loop.start(store));
  const { reports, decided } = runPasses(loop, broken(store, volumeCase), NOW);
  expect(reports).toContainEqual(expect.objectContaining({ loop: 'volume-records', key: 'bad#1' }));
  expect(decided).toContain('"good"');
});

test('stuck tasks are still moved while one of them cannot be read', () => {
  const description = { Internal: { DiskPressure: { Path: '/', Resource: 'space' as const } } };
  const input = twoTasks({ state: 'preparing', node: 'node1' }, [{ description }, {}]);
  const view = broken(cluster(input), { loop: stuckTaskLoop, input, bad: 'bad', good: 'good' });
  const loop = stuckTaskLoop();
  runSteps(loop.start(view));
  expect(runPasses(loop, view, NOW).reports).toMatchObject([{ loop: 'stuck-tasks', key: 'bad' }]);
  expect(runPasses(loop, view, NOW + STUCK_TASK_MS).decided).toContain('"good"');
});

test('the isolation loop quarantines only the node that cannot be read', () => {
  const description = { Internal: { UnreachablePeers: { Nodes: ['a', 'b'], ReachesNone: true } } };
  const input = onNode('ready', { description });
  const view = broken(cluster(input), { loop: isolationLoop, input, bad: 'bad', good: 'good' });
  const loop = isolationLoop();
  runSteps(loop.start(view));
  expect(runPasses(loop, view, NOW).reports).toMatchObject([{ loop: 'isolation', key: 'bad' }]);
});

test('tasks that violate an affinity rule are still moved while one service cannot be read', () => {
  const spec = { Labels: { 'ruche.placement.apart': 'db' } };
  const input: ClusterInput = {
    nodes: 2,
    storeTime: NOW,
    services: [
      { id: 'bad', name: 'bad', spec: { Labels: { 'ruche.placement.apart': 'missing' } } },
      { id: 'good', name: 'good', spec },
      { id: 'db', name: 'db' },
    ],
    tasks: ['good', 'db'].map((service) => ({ service, slot: 1, state: 'running', node: 'node1' })),
  };
  const view = broken(cluster(input), { loop: affinityLoop, input, bad: 'bad', good: 'good' });
  const loop = affinityLoop();
  runSteps(loop.start(view));
  expect(runPasses(loop, view, NOW).reports).toMatchObject([{ loop: 'affinity', key: 'bad' }]);
  expect(runPasses(loop, view, NOW + VIOLATION_GRACE_MS).decided).toContain('"shutdown"');
});

test('a service is still rebalanced while the tasks of another cannot be read', () => {
  const input: ClusterInput = {
    nodes: 2,
    storeTime: NOW,
    services: ['bad', 'good'].map((id) => ({ id, name: id })),
    tasks: ['bad', 'good'].map((service) => ({ service, slot: 1, state: 'running', node: 'node1' })),
  };
  const store = cluster(input);
  const plans = Array.from(store.list('service'), (service) => {
    const moves = Array.from(store.tasksOfService(service.ID), ({ ID }) => ({ Task: ID, To: 'node2' as NodeId }));
    return withPlan(service, moves, NOW);
  });
  store.apply(store.index + 1, { version: 1, epoch: 1, storeTime: NOW, transactions: plans });
  const view = broken(store, { loop: rebalanceLoop, input, bad: 'bad', good: 'good' });
  const loop = rebalanceLoop();
  runSteps(loop.start(view));
  const { reports, decided } = runPasses(loop, view, NOW);
  expect(reports).toMatchObject([{ loop: 'rebalance', key: 'bad' }]);
  expect(decided).toContain('"MoveTo":"node2"');
});

test('a one-off task still expires while another one cannot be read', () => {
  const input = twoServices({ ReplicatedJob: {} });
  const store = cluster(input);
  const loop = runExpiryLoop();
  const runs = Array.from(store.list('service'), (service) => {
    const Run = { Origin: { ID: service.ID, Name: 'web', Labels: {} }, ExpiresAt: NOW };
    return putIfUnchanged('service', { ...service, Internal: { ...service.Internal, Run } });
  });
  store.apply(store.index + 1, { version: 1, epoch: 1, storeTime: NOW, transactions: runs });
  const view = broken(store, { loop: runExpiryLoop, input, bad: 'bad', good: 'good' });
  runSteps(loop.start(view));
  expect(runPasses(loop, view, NOW).reports).toMatchObject([{ loop: 'run-expiry', key: 'bad' }]);
  expect(runPasses(loop, view, NOW + RUN_LEASE_MS).decided).toContain('"good"');
});

test('a held slot is still stopped while the service of another cannot be read', () => {
  const tasks = ['bad', 'good'].map((service) => ({ service, slot: 1, state: 'running', node: 'node1' }) as const);
  const input = { ...twoServices(), tasks };
  const store = cluster(input);
  const hold = holdCreation(store, 'test', { Slots: ['bad#1', 'good#1'], Reason: 'a test' }, NOW);
  store.apply(store.index + 1, {
    version: 1,
    epoch: 1,
    storeTime: NOW,
    transactions: [{ preconditions: [], changes: [hold] }],
  });
  const view = broken(store, { loop: holdLoop, input, bad: 'bad', good: 'good' });
  const loop = holdLoop();
  runSteps(loop.start(view));
  const { reports, decided } = runPasses(loop, view, NOW);
  expect(reports).toMatchObject([{ loop: 'holds', key: 'bad#1' }]);
  expect(decided).toContain('"shutdown"');
});

describe.each(startModes)('an object that fails an assertion, discovered by %s', (_by, start) => {
  test.each(Object.entries(cases))(
    'is quarantined and reported without blocking other objects: %s',
    (name, testCase) => {
      const { bad, good } = testCase;
      const store = cluster(testCase.input);
      const loop = testCase.loop();
      expect(loop.name).toBe(name);
      start(loop, broken(store, testCase));
      const first = runPasses(loop, broken(store, testCase), NOW);
      expect(first.reports).toMatchObject([{ loop: name, error: { params: { id: bad } }, until: NOW + QUARANTINE_MS }]);
      expect(first.decided).toContain(`"${good}"`);
      expect(loop.nextDeadline()).toBe(NOW + QUARANTINE_MS);
      // The object is skipped until the quarantine ends, and is then retried normally.
      expect(runPasses(loop, broken(store, testCase), NOW + QUARANTINE_MS - 1).reports).toEqual([]);
      const recovered = runPasses(loop, store, NOW + QUARANTINE_MS);
      expect(recovered.reports).toEqual([]);
      expect(recovered.decided).toContain(`"${bad}"`);
    },
  );
});
