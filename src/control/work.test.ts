import { expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { cluster, nodeObject, put, write } from '../../test/support/store/fixtures.ts';
import type { Service } from '../model/index.ts';
import type { View } from '../store/index.ts';
import { globalLoop } from './global/index.ts';
import { replicateLoop } from './replicated/index.ts';
import { type Loop, MAX_OBJECTS_PER_ACT } from './runtime/loop.ts';
import { takeAll } from './runtime/steps.ts';
import { updateLoop } from './update/index.ts';

/** How often all tasks of a service are asked for in what follows a change of the service. */
function walksAfter(loop: Loop, mode: object, change: (service: Service) => Service): number {
  const store = cluster({
    nodes: 1,
    service: { mode },
    tasks: [{ state: 'running', node: 'node1', slot: 'Global' in mode ? 0 : 1 }],
  });
  const { view, walks } = counting(store, 'tasksOfService', 'slotsOfService');
  const act = () => expect(loop.act(view, { now: 0, random: new SeededRandom(1) })).toEqual([]);
  takeAll(loop.start(view));
  act();
  const [service] = store.list('service');
  const before = walks();
  if (service !== undefined) loop.mark(write(store, [put('service', change(service))]));
  act();
  return walks() - before;
}

/** The view, and how often some members of it were called. */
function counting(
  store: View,
  ...members: readonly (keyof View)[]
): { readonly view: View; readonly walks: () => number } {
  let calls = 0;
  const view = new Proxy<View>(store, {
    get(target, name) {
      if (members.some((member) => name === member)) calls++;
      const found: unknown = Reflect.get(target, name, target);
      return typeof found === 'function' ? found.bind(target) : found;
    },
  });
  return { view, walks: () => calls };
}

const noted = (service: Service): Service => ({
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
] as const)('what the leader notes on a service has its tasks walked by no loop: %s', (_name, loop, mode) => {
  expect(walksAfter(loop(), mode, noted)).toBe(0);
});

test('a roll-back has them walked, since it fills slots again', () => {
  expect(walksAfter(replicateLoop(), { Replicated: { Replicas: 1 } }, rolledBack)).toBe(1);
});

test.each([
  ['replicate, at rest', replicateLoop, false, 1],
  ['replicate, changing', replicateLoop, true, 1],
  ['update, at rest', updateLoop, false, 0],
  ['update, changing', updateLoop, true, 0],
] as const)('a new leader looks at a large service part by part if it changes, and nobody does for one more replica: %s', (_name, create, isChanging, decided) => {
  const replicas = 9_000;
  const modeOf = (Replicas: number) => ({ Replicated: { Replicas } });
  const tasks = Array.from({ length: replicas }, (_, at) => ({
    state: 'running' as const,
    node: 'node1',
    slot: at + 1,
  }));
  const store = cluster({ nodes: 1, service: { mode: modeOf(replicas) }, tasks });
  const { view, walks } = counting(store, 'tasksOfSlot', 'tasksOfService');
  const loop = create();
  const act = () => loop.act(view, { now: 0, random: new SeededRandom(1) });
  const steps = loop.start(view)?.[Symbol.iterator]();
  steps?.next();
  const [task] = store.list('task');
  if (isChanging && task !== undefined) loop.mark(write(store, [put('task', task)]));
  while (steps?.next().done === false);
  for (let before = walks(); loop.nextDeadline() === Number.NEGATIVE_INFINITY; before = walks()) {
    expect(act()).toEqual([]);
    expect(walks() - before).toBeLessThan(MAX_OBJECTS_PER_ACT);
  }
  if (isChanging) expect(walks()).toBeGreaterThanOrEqual(replicas);
  else expect(walks()).toBe(0);
  const before = walks();
  const [service] = store.list('service');
  const more = service && { ...service, Spec: { ...service.Spec, Mode: modeOf(replicas + 1) } };
  if (more !== undefined) loop.mark(write(store, [{ kind: 'put', table: 'service', object: more, newVersion: true }]));
  expect(act()).toHaveLength(decided);
  expect(walks() - before).toBe(0);
});

test('a node that changed has its tasks walked once, however many global services there are', () => {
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
  const { view, walks } = counting(store, 'tasksOfNode');
  const loop = globalLoop();
  const act = () => loop.act(view, { now: 0, random: new SeededRandom(1) });
  takeAll(loop.start(view));
  act();
  loop.mark(write(store, [put('node', nodeObject({ labels: { zone: 'a' } }))]));
  expect(act()).toEqual([]);
  expect(walks()).toBe(1);
  loop.mark(write(store, [put('node', nodeObject({ availability: 'drain' }))]));
  expect(act()).toHaveLength(count);
});
