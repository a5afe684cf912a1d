// @slow

import { expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { cluster, nodeObject, put, write } from '../../test/support/store/fixtures.ts';
import { type Service, STACK_LABEL } from '../model/index.ts';
import type { View } from '../store/index.ts';
import { findDisconnection } from './replicas/state/index.ts';
import { type Loop, MAX_OBJECTS_PER_PASS } from './runtime/loop.ts';
import { runSteps } from './runtime/steps.ts';
import { globalLoop } from './services/global/index.ts';
import { replicateLoop } from './services/replicated/index.ts';
import { updateLoop } from './services/update/index.ts';

/** Counts the full scans of a service's tasks that a change to the service triggers. */
function scansAfter(loop: Loop, mode: object, change: (service: Service) => Service): number {
  const store = cluster({
    nodes: 1,
    service: { mode },
    tasks: [{ state: 'running', node: 'node1', slot: 'Global' in mode ? 0 : 1 }],
  });
  const { view, scans } = countingView(store, 'tasksOfService', 'slotsOfService');
  const reconcile = () => expect(loop.reconcile(view, { now: 0, random: new SeededRandom(1) })).toEqual([]);
  runSteps(loop.start(view));
  reconcile();
  const [service] = store.list('service');
  const before = scans();
  if (service !== undefined) loop.mark(write(store, [put('service', change(service))]));
  reconcile();
  return scans() - before;
}

/** Wraps a view and counts the calls to the given methods. */
function countingView(
  store: View,
  ...members: readonly (keyof View)[]
): { readonly view: View; readonly scans: () => number } {
  let calls = 0;
  const view = new Proxy<View>(store, {
    get(target, name) {
      if (members.some((member) => name === member)) calls++;
      const found: unknown = Reflect.get(target, name, target);
      return typeof found === 'function' ? found.bind(target) : found;
    },
  });
  return { view, scans: () => calls };
}

const withLeaderFields = (service: Service): Service => ({
  ...service,
  Endpoint: { VirtualIPs: [] },
  Internal: { ...service.Internal, Rollout: { Version: 1, Slots: 1, Failed: [] } },
});

const rolledBack = (service: Service): Service => ({
  ...service,
  UpdateStatus: {
    State: 'rollback_started',
    StartedAt: '1970-01-01T00:00:00Z',
    Message: 'manually requested rollback',
  },
});

test.each([
  ['replicate', replicateLoop, { Replicated: { Replicas: 1 } }],
  ['global', globalLoop, { Global: {} }],
  ['update', updateLoop, { Replicated: { Replicas: 1 } }],
] as const)('the %s loop does not scan tasks when only leader-managed service fields change', (_name, loop, mode) => {
  expect(scansAfter(loop(), mode, withLeaderFields)).toBe(0);
});

test('a rollback scans the tasks, because it refills slots', () => {
  expect(scansAfter(replicateLoop(), { Replicated: { Replicas: 1 } }, rolledBack)).toBe(1);
});

test.each([
  ['replicate, idle', replicateLoop, false, 1],
  ['replicate, changing', replicateLoop, true, 1],
  ['update, idle', updateLoop, false, 0],
  ['update, changing', updateLoop, true, 0],
] as const)(
  'a new leader scans a large service incrementally and only if it changes, and adding a replica needs no scan: %s',
  (_name, create, isChanging, decided) => {
    const replicas = 9_000;
    const modeOf = (Replicas: number) => ({ Replicated: { Replicas } });
    const tasks = Array.from({ length: replicas }, (_, at) => ({
      state: 'running' as const,
      node: 'node1',
      slot: at + 1,
    }));
    const store = cluster({ nodes: 1, service: { mode: modeOf(replicas) }, tasks });
    const { view, scans } = countingView(store, 'tasksOfSlot', 'tasksOfService');
    const loop = create();
    const reconcile = () => loop.reconcile(view, { now: 0, random: new SeededRandom(1) });
    const steps = loop.start(view)?.[Symbol.iterator]();
    steps?.next();
    const [task] = store.list('task');
    if (isChanging && task !== undefined) loop.mark(write(store, [put('task', task)]));
    while (steps?.next().done === false);
    for (let before = scans(); loop.nextDeadline() === Number.NEGATIVE_INFINITY; before = scans()) {
      expect(reconcile()).toEqual([]);
      expect(scans() - before).toBeLessThan(MAX_OBJECTS_PER_PASS);
    }
    if (isChanging) expect(scans()).toBeGreaterThanOrEqual(replicas);
    else expect(scans()).toBe(0);
    const before = scans();
    const [service] = store.list('service');
    const scaledUp = service && { ...service, Spec: { ...service.Spec, Mode: modeOf(replicas + 1) } };
    if (scaledUp !== undefined)
      loop.mark(write(store, [{ kind: 'put', table: 'service', object: scaledUp, newVersion: true }]));
    expect(reconcile()).toHaveLength(decided);
    expect(scans() - before).toBe(0);
  },
);

test('scans the tasks of a changed node once, regardless of the number of global services', () => {
  const count = 20;
  const store = cluster({
    nodes: 1,
    services: Array.from({ length: count }, () => ({ mode: { Global: {} } })),
    tasks: Array.from({ length: count }, (_, at) => ({
      service: `service${at + 1}`,
      slot: 0,
      node: 'node1',
      state: 'running' as const,
    })),
  });
  const { view, scans } = countingView(store, 'tasksOfNode');
  const loop = globalLoop();
  const reconcile = () => loop.reconcile(view, { now: 0, random: new SeededRandom(1) });
  runSteps(loop.start(view));
  reconcile();
  loop.mark(write(store, [put('node', nodeObject({ labels: { zone: 'a' } }))]));
  expect(reconcile()).toEqual([]);
  expect(scans()).toBe(1);
  loop.mark(write(store, [put('node', nodeObject({ availability: 'drain' }))]));
  expect(reconcile()).toHaveLength(count);
});

test('an update examines only the services of its stack that have a task on a node without a daemon', () => {
  const count = 20;
  const store = cluster({
    nodes: 2,
    services: Array.from({ length: count }, () => ({ spec: { Labels: { [STACK_LABEL]: 'shop' } } })),
    tasks: Array.from({ length: count }, (_, at) => ({
      service: `service${at + 1}`,
      node: at + 1 === count ? 'node2' : 'node1',
      state: 'running' as const,
    })),
  });
  const { view, scans } = countingView(store, 'tasksOfService');
  const client = store.get('service', 'service1') ?? expect.unreachable();
  expect([findDisconnection(view, client), scans()]).toEqual([undefined, 0]);
  const node = store.get('node', 'node2') ?? expect.unreachable();
  write(store, [put('node', { ...node, Status: { ...node.Status, State: 'disconnected' } })]);
  expect([findDisconnection(view, client), scans()]).toEqual([expect.stringContaining('cannot reach'), 1]);
});
