import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { clusterObject, nodeObject, put, serviceObject, taskObject } from '../../test/support/store/fixtures.ts';
import { randomCases } from '../../test/support/tier.ts';
import {
  failsReadiness,
  kindNames,
  type NodeId,
  type Service,
  type ServiceId,
  type ServiceSpec,
  type Task,
  type TaskId,
} from '../model/index.ts';
import type { Change, Entry, Precondition, Transaction } from './change.ts';
import { decodeEntry, encodeEntry } from './codec/entry.ts';
import { snapshotSlices } from './codec/snapshot.ts';
import { Store } from './store.ts';
import { idOf, templateKey } from './tables.ts';

const nodeIds = ['n1', 'n2', 'n3'];
const serviceIds = ['s1', 's2', 's3'];
const taskIds = ['t1', 't2', 't3', 't4', 't5', 't6', 't7', 't8', 't9'];
const images = ['a', 'b', 'c'];

const spec = fc.record({
  image: fc.constantFrom(...images),
  replicas: fc.nat(3),
  secret: fc.constantFrom('x', 'y'),
  label: fc.constantFrom('p', 'q'),
});

function specOf({
  image,
  replicas,
  secret,
  label,
}: {
  image: string;
  replicas: number;
  secret: string;
  label: string;
}) {
  const spec: ServiceSpec = {
    Labels: { label },
    TaskTemplate: {
      ContainerSpec: { Image: image, Secrets: [{ SecretID: secret }] },
      Networks: [{ Target: `net-${secret}` }],
    },
    Mode: { Replicated: { Replicas: replicas } },
  };
  return spec;
}

/** One write that is computed from the current store, like the writes of the API and the control loops. */
const step = fc.oneof(
  fc.record({
    kind: fc.constant('node' as const),
    id: fc.constantFrom(...nodeIds),
    hostname: fc.constantFrom('A', 'a', 'b'),
    state: fc.constantFrom('ready' as const, 'down' as const),
  }),
  fc.record({ kind: fc.constant('service' as const), id: fc.constantFrom(...serviceIds), spec, rename: fc.boolean() }),
  fc.record({
    kind: fc.constant('task' as const),
    id: fc.constantFrom(...taskIds),
    service: fc.constantFrom(...serviceIds),
    slot: fc.nat(2),
    node: fc.option(fc.constantFrom(...nodeIds), { nil: undefined }),
    after: fc.option(fc.constantFrom(...taskIds), { nil: undefined }),
    state: fc.constantFrom('pending' as const, 'running' as const, 'complete' as const),
  }),
  fc.record({
    kind: fc.constant('remove' as const),
    what: fc.oneof(
      fc.record({ table: fc.constant('node' as const), id: fc.constantFrom(...nodeIds) }),
      fc.record({ table: fc.constant('service' as const), id: fc.constantFrom(...serviceIds) }),
      fc.record({ table: fc.constant('task' as const), id: fc.constantFrom(...taskIds) }),
    ),
  }),
);

const precondition: fc.Arbitrary<Precondition> = fc.oneof(
  fc.record({
    kind: fc.constant('exists' as const),
    table: fc.constant('service' as const),
    id: fc.constantFrom(...serviceIds),
  }),
  fc.record({
    kind: fc.constant('absent' as const),
    table: fc.constant('task' as const),
    id: fc.constantFrom(...taskIds),
  }),
  fc.record({
    kind: fc.constant('nameFree' as const),
    table: fc.constant('node' as const),
    name: fc.constantFrom('a', 'B'),
  }),
);

const transaction = fc.record({
  steps: fc.array(step, { maxLength: 4 }),
  preconditions: fc.array(precondition, { maxLength: 1 }),
});
const entries = fc.array(
  fc.record({ storeTime: fc.nat(1_000), transactions: fc.array(transaction, { maxLength: 3 }) }),
  {
    maxLength: 12,
  },
);

type Step = typeof step extends fc.Arbitrary<infer S> ? S : never;

function changeOf(store: Store, one: Step): Change {
  if (one.kind === 'remove') return { kind: 'remove', ...one.what };
  if (one.kind === 'node') return put('node', nodeObject(one));
  if (one.kind === 'task') {
    const internal = one.after === undefined ? {} : { internal: { StartAfter: one.after as TaskId } };
    const node = one.node === undefined ? {} : { node: one.node };
    const { id, service, slot, state } = one;
    return put('task', taskObject(store, { id, service, slot, state, ...node, ...internal }));
  }
  const before = store.get('service', one.id);
  const created = serviceObject({ id: one.id, name: one.rename ? 'other' : one.id, spec: specOf(one.spec) });
  const object: Service = before === undefined ? created : { ...before, Spec: created.Spec, PreviousSpec: before.Spec };
  return { kind: 'put', table: 'service', object, newVersion: true };
}

/** Applies random entries to a store and calls `onEntry` after each one. */
function run(
  store: Store,
  steps: typeof entries extends fc.Arbitrary<infer E> ? E : never,
  onEntry: (entry: Entry) => void,
) {
  for (const { storeTime, transactions } of steps) {
    const built: Transaction[] = transactions.map(({ steps: transactionSteps, preconditions }) => ({
      preconditions,
      changes: transactionSteps.map((one) => changeOf(store, one)),
    }));
    const entry: Entry = { version: 1, epoch: 1, storeTime, transactions: built };
    store.apply(store.index + 1, entry);
    onEntry(entry);
  }
}

function rowsOf(store: Store) {
  return Object.fromEntries(
    kindNames.map((table) => [table, [...store.list(table)].sort((a, b) => (idOf(a) < idOf(b) ? -1 : 1))]),
  );
}

function expectEqual(store: Store, other: Store): void {
  expect(rowsOf(store)).toEqual(rowsOf(other));
  expect([store.index, store.storeTime]).toEqual([other.index, other.storeTime]);
}

function sorted(objects: Iterable<{ readonly ID: string }>): string[] {
  return [...objects].map(({ ID }) => ID).sort();
}

/** Checks that every index lookup matches a table scan. */
function expectIndexesEqualScan(store: Store): void {
  const tasks = [...store.list('task')];
  const services = [...store.list('service')];
  for (const service of serviceIds) {
    expect(sorted(store.tasksOfService(service as ServiceId))).toEqual(
      sorted(tasks.filter((t) => t.ServiceID === service)),
    );
    const count = (matches: (task: Task) => boolean) =>
      tasks.filter((t) => t.ServiceID === service && matches(t)).length;
    const isUp = ({ NodeID }: Task) => store.get('node', NodeID ?? '')?.Status.State === 'ready';
    expect(store.taskTotals(service as ServiceId)).toEqual({
      running: count((t) => t.Status.State === 'running' && isUp(t)),
      unready: count((t) => t.Status.State === 'running' && isUp(t) && failsReadiness(t.Status)),
      desiredRunning: count((t) => t.DesiredState === 'running'),
      complete: count((t) => t.Status.State === 'complete'),
    });
    for (const slot of [0, 1, 2]) {
      const scanned = tasks.filter((t) => t.ServiceID === service && t.Slot === slot);
      expect(sorted(store.tasksOfSlot(service as ServiceId, slot))).toEqual(sorted(scanned));
    }
  }
  for (const node of nodeIds)
    expect(sorted(store.tasksOfNode(node as NodeId))).toEqual(sorted(tasks.filter((t) => t.NodeID === node)));
  for (const task of taskIds)
    expect(sorted(store.find('task', 'startAfter', task as TaskId))).toEqual(
      sorted(tasks.filter((t) => t.Internal.StartAfter === task)),
    );
  for (const secret of ['x', 'y']) {
    const scanned = services.filter((s) =>
      s.Spec.TaskTemplate?.ContainerSpec?.Secrets?.some((one) => one.SecretID === secret),
    );
    expect(sorted(store.find('service', 'secret', secret))).toEqual(sorted(scanned));
    expect(sorted(store.find('service', 'network', `net-${secret}`))).toEqual(sorted(scanned));
  }
  for (const name of ['a', 'b']) {
    const scanned = [...store.list('node')].filter((n) => n.Description?.Hostname?.toLowerCase() === name);
    expect(sorted(store.byName('node', name))).toEqual(sorted(scanned));
  }
  for (const table of ['task', 'node'] as const) {
    const scanned = new Map<string, number>();
    for (const { Status } of store.list(table)) scanned.set(Status.State, (scanned.get(Status.State) ?? 0) + 1);
    const counted = [...store.states[table]].filter(([, count]) => count !== 0);
    expect(new Map(counted)).toEqual(scanned);
  }
  for (const prefix of ['', 't', 't1', 'u'])
    expect(sorted(store.byIdPrefix('task', prefix))).toEqual(sorted(tasks.filter((t) => t.ID.startsWith(prefix))));
}

function expectTemplatesEqualReferences(store: Store): void {
  const referenced = new Set<string>();
  for (const { ID, Internal } of store.list('service')) {
    referenced.add(templateKey(ID, Internal.SpecVersion));
    if (Internal.PreviousSpecVersion !== undefined) referenced.add(templateKey(ID, Internal.PreviousSpecVersion));
    expect(store.template(ID, Internal.SpecVersion)?.Spec).toEqual(store.get('service', ID)?.Spec.TaskTemplate);
  }
  for (const key of referenced) expect(store.get('template', key)).toBeDefined();
  for (const { ServiceID, Internal } of store.list('task'))
    referenced.add(templateKey(ServiceID, Internal.SpecVersion));
  for (const template of store.list('template')) expect(referenced).toContain(idOf(template));
}

test('after random entries, indexes match a table scan and only referenced templates exist', async () => {
  await fc.assert(
    fc.property(entries, (steps) => {
      const store = new Store();
      run(store, steps, () => {
        expectIndexesEqualScan(store);
        expectTemplatesEqualReferences(store);
      });
    }),
    { numRuns: randomCases(60) },
  );
});

test('applying entries directly or after encoding and decoding yields equal stores', async () => {
  await fc.assert(
    fc.property(entries, (steps) => {
      const store = new Store();
      const other = new Store();
      run(store, steps, (entry) => {
        other.apply(other.index + 1, decodeEntry(encodeEntry(entry)));
      });
      expectEqual(other, store);
    }),
    { numRuns: randomCases(60) },
  );
});

test('a store restored from a snapshot equals the original, even after further entries', async () => {
  await fc.assert(
    fc.property(entries, entries, async (before, after) => {
      const store = new Store();
      store.apply(1, {
        version: 1,
        epoch: 1,
        storeTime: 5,
        transactions: [{ preconditions: [], changes: [{ kind: 'put', table: 'cluster', object: clusterObject() }] }],
      });
      run(store, before, () => undefined);
      const state = store.capture();
      const reference = new Store();
      const chunks = async function* () {
        yield* snapshotSlices(state);
      };
      await reference.restore(chunks());
      expectEqual(reference, store);
      run(store, after, (entry) => {
        reference.apply(reference.index + 1, entry);
      });
      expectEqual(reference, store);
      expectIndexesEqualScan(reference);
      expectTemplatesEqualReferences(reference);
    }),
    { numRuns: randomCases(40) },
  );
});
