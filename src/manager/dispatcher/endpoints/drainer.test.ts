import { expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import { MemoryLog, settle } from '../../../../test/support/replication/fixtures.ts';
import { cluster, put, write } from '../../../../test/support/store/fixtures.ts';
import type { NetworkId, Node, NodeId, Task } from '../../../model/index.ts';
import { storeError } from '../../../store/index.ts';
import { HOST_UNREACHABLE } from '../liveness/node-states.ts';
import { EndpointDrainer } from './drainer.ts';

const demo = 'demo' as NetworkId;

/**
 * Sets up three nodes on one network. Manager m1 owns the sessions of two nodes, and m2 owns the third. Tasks `a` and
 * `b` run on node1. Any further nodes are on no network.
 */
function setup(nodes = 3) {
  const clock = new ManualClock();
  const store = cluster({
    nodes,
    service: {},
    tasks: [
      { id: 'a', node: 'node1', state: 'running' },
      { id: 'b', node: 'node1', state: 'running' },
    ],
  });
  const updateNode = (id: string, overrides: Partial<Node['Internal']>, State: Node['Status']['State'] = 'ready') => {
    const node = store.get('node', id);
    if (node === undefined) throw new Error('node not found');
    const { SessionOwner: _, ...Internal } = node.Internal;
    const Attachments = [{ Network: demo, Addresses: [] }];
    write(store, [
      put('node', { ...node, Status: { ...node.Status, State }, Internal: { ...Internal, Attachments, ...overrides } }),
    ]);
  };
  const updateTask = (id: string, overrides: Partial<Task>) => {
    const task = store.get('task', id);
    if (task !== undefined) write(store, [put('task', { ...task, ...overrides })]);
  };
  for (const id of ['a', 'b']) updateTask(id, { NetworksAttachments: [{ Network: demo, Addresses: ['10.0.1.3/24'] }] });
  const initialOwners: Readonly<Record<string, NodeId>> = { node1: m1, node2: m1, node3: m2 };
  for (const [id, SessionOwner] of Object.entries(initialOwners)) updateNode(id, { SessionOwner });

  /** The index up to which each node has applied its updates. */
  const applied = new Map(Object.keys(initialOwners).map((id) => [id, store.index]));
  /** What a node's session reports as `silentSince`. By default, the node has been silent for a long time. */
  const silentSince = new Map<string, number | undefined>();
  const log = new MemoryLog();
  const notified: string[] = [];
  const queries: string[] = [];
  const sessionOf = (id: string) => ({
    nodeId: id as NodeId,
    sentIndex: store.index,
    silentSince: silentSince.has(id) ? silentSince.get(id) : Number.NEGATIVE_INFINITY,
    hasConfirmed: (index: number) => (applied.get(id) ?? 0) >= Math.min(index, store.index),
  });
  const owners = new Map(Object.entries(initialOwners));
  // Only node1 is on the networks other than `demo` and `remote`, and only node3 is on `remote`.
  const isSubscribed = (id: string, network: string) =>
    network === demo || id === (network === 'remote' ? 'node3' : 'node1');
  const reachable = new Set([m1, m2]);
  let listed: readonly NodeId[] = [m1, m2];
  const managers = new Map<NodeId, EndpointDrainer>();
  for (const nodeId of [m1, m2]) {
    const drainer = new EndpointDrainer({
      ...{ nodeId, view: store, clock, log, uptimeNow: () => clock.now() },
      sessionOf: (id) => (owners.get(id) === nodeId ? sessionOf(id) : undefined),
      subscribers: (network) =>
        [...owners].flatMap(([id, owner]) => (owner === nodeId && isSubscribed(id, network) ? [sessionOf(id)] : [])),
      managers: () => listed.map((id) => ({ nodeId: id, address: '' })),
      queryManager: async (manager, networksChange) => {
        queries.push(`${nodeId} queries ${manager}`);
        const other = managers.get(manager);
        if (other === undefined || !reachable.has(manager)) throw storeError('no-leader');
        return other.waitForAcks(networksChange);
      },
      notifyDrained: (id, tasks) => notified.push(`${id}: ${tasks.join(' ')}`),
    });
    managers.set(nodeId, drainer);
    drainer.start();
  }
  store.onCommit(({ changes }) => {
    for (const [nodeId, drainer] of managers) {
      for (const changed of changes) {
        if (changed.table === 'node') drainer.onNodeChanged(changed.before, changed.after);
        if (changed.table === 'task' && owners.get(changed.after?.NodeID ?? '') === nodeId)
          drainer.onTaskChanged(changed);
      }
      drainer.onCommit();
    }
  });
  /** Makes these nodes acknowledge all current changes. */
  const acknowledge = async (...ids: readonly string[]) => {
    for (const id of ids) {
      applied.set(id, store.index);
      managers.get(owners.get(id) ?? m1)?.onApplied(sessionOf(id));
    }
    await settle();
  };
  const advance = async (ms: number) => {
    clock.advance(ms);
    await settle();
  };
  /** Replaces the list of managers. Managers that are not listed become unreachable. */
  const setManagers = (...ids: readonly NodeId[]) => {
    listed = ids;
    reachable.clear();
    for (const id of ids) reachable.add(id);
    managers.get(m1)?.onManagersChanged();
  };
  return {
    clock,
    log,
    silentSince,
    setManagers,
    store,
    change: updateTask,
    updateNode,
    acknowledge,
    advance,
    notified,
    queries,
    managers,
    owners,
    reachable,
  };
}

const m1 = 'm1' as NodeId;
const m2 = 'm2' as NodeId;

test('drains tasks once the nodes of all managers acknowledge, with one query per manager', async () => {
  const { change, acknowledge, notified, queries } = setup();
  change('a', { DesiredState: 'shutdown' });
  change('b', { DesiredState: 'remove' });
  await acknowledge('node1', 'node2');
  expect(notified).toEqual([]);
  await acknowledge('node3');
  expect(notified).toEqual(['node1: a b']);
  expect(queries).toEqual(['m1 queries m2']);
});

test('drains a task that is not running immediately and ignores a task without networks', async () => {
  const { change, acknowledge, notified, queries } = setup();
  change('a', { Status: { Timestamp: '2026-01-01T00:00:00Z', State: 'starting', Message: '' } });
  change('b', { NetworksAttachments: [] });
  change('a', { DesiredState: 'shutdown' });
  change('b', { DesiredState: 'shutdown' });
  await acknowledge();
  expect([notified, queries]).toEqual([['node1: a'], []]);
});

test('drains a task that the leader rejects, but not one that has already exited', async () => {
  const { change, acknowledge, notified } = setup();
  change('b', { Status: { Timestamp: '2026-01-01T00:00:00Z', State: 'failed', Message: '' } });
  change('b', { DesiredState: 'shutdown' });
  const Status = { Timestamp: '2026-01-01T00:00:00Z', State: 'rejected', Message: '' } as const;
  change('a', { DesiredState: 'shutdown', Status });
  await acknowledge('node1', 'node2');
  expect(notified).toEqual([]);
  await acknowledge('node3');
  expect(notified).toEqual(['node1: a']);
});

test('waits only once for an unresponsive node, until it acknowledges again', async () => {
  const { change, acknowledge, advance, notified } = setup();
  change('a', { DesiredState: 'shutdown' });
  await acknowledge('node1', 'node2');
  await advance(9_999);
  expect(notified).toEqual([]);
  await advance(1);
  expect(notified).toEqual(['node1: a']);
  change('b', { DesiredState: 'shutdown' });
  await acknowledge('node1', 'node2');
  expect(notified).toEqual(['node1: a', 'node1: b']);
  await acknowledge('node3');
  change('a', { DesiredState: 'running' });
  change('a', { DesiredState: 'shutdown' });
  await acknowledge('node1', 'node2');
  expect(notified).toHaveLength(2);
  await acknowledge('node3');
  expect(notified).toHaveLength(3);
});

test('waits for a node that is moving to another manager', async () => {
  const { change, acknowledge, owners, managers, updateNode, notified } = setup();
  owners.delete('node3');
  managers.get(m2)?.onSessionClosed('node3' as NodeId);
  change('a', { DesiredState: 'shutdown' });
  await acknowledge('node1', 'node2');
  expect(notified).toEqual([]);
  updateNode('node3', {}, 'unknown');
  await acknowledge('node1', 'node2');
  expect(notified).toEqual([]);
  owners.set('node3', m1);
  managers.get(m1)?.onSessionOpened('node3' as NodeId);
  updateNode('node3', { SessionOwner: m1 });
  await acknowledge('node1', 'node2');
  expect(notified).toEqual([]);
  await acknowledge('node3');
  expect(notified).toEqual(['node1: a']);
});

test('queries a manager once more, however many nodes move to it during a query', async () => {
  const { change, acknowledge, owners, updateNode, notified, queries } = setup();
  change('a', { DesiredState: 'shutdown' });
  await acknowledge();
  await acknowledge('node1', 'node2');
  for (const id of ['node1', 'node2']) {
    owners.set(id, m2);
    updateNode(id, { SessionOwner: m2 });
  }
  expect(queries).toEqual(['m1 queries m2']);
  await acknowledge('node3');
  expect(queries).toEqual(['m1 queries m2', 'm1 queries m2']);
  expect(notified).toEqual(['node1: a']);
});

test('does not wait for a manager that already timed out', async () => {
  const { change, acknowledge, advance, reachable, notified } = setup();
  reachable.delete(m2);
  change('a', { DesiredState: 'shutdown' });
  await acknowledge('node1', 'node2');
  await advance(11_999);
  expect(notified).toEqual([]);
  await advance(1);
  expect(notified).toEqual(['node1: a']);
  change('b', { DesiredState: 'shutdown' });
  await acknowledge('node1', 'node2');
  expect(notified).toEqual(['node1: a', 'node1: b']);
});

// Regression test for simulator seed 3121 with three managers. A recovered manager was still considered unresponsive,
// so the next drain did not wait for it.
test('waits for a recovered manager again, starting with the next drain', async () => {
  const { change, acknowledge, advance, queries, reachable, notified } = setup();
  reachable.delete(m2);
  change('a', { DesiredState: 'shutdown' });
  await acknowledge('node1', 'node2');
  await advance(12_000);
  expect(notified).toEqual(['node1: a']);
  await advance(60_000);
  reachable.add(m2);
  await advance(5_000);
  queries.length = 0;
  await advance(60_000);
  expect(queries).toEqual([]);
  change('b', { DesiredState: 'shutdown' });
  await acknowledge('node1', 'node2');
  expect(notified).toEqual(['node1: a']);
  await acknowledge('node3');
  expect(notified).toEqual(['node1: a', 'node1: b']);
});

test.each(['before', 'after'])(
  'waits for the nodes of a manager that is demoted %s a drain starts, but not for the manager',
  async (when) => {
    const { change, acknowledge, owners, setManagers, managers, updateNode, notified } = setup();
    if (when === 'before') setManagers(m1);
    change('a', { DesiredState: 'shutdown' });
    await acknowledge('node1', 'node2');
    if (when === 'after') setManagers(m1);
    updateNode('node3', { SessionOwner: m2 });
    await acknowledge();
    expect(notified).toEqual([]);
    owners.set('node3', m1);
    managers.get(m1)?.onSessionOpened('node3' as NodeId);
    updateNode('node3', { SessionOwner: m1 });
    await acknowledge();
    expect(notified).toEqual([]);
    await acknowledge('node3');
    expect(notified).toEqual(['node1: a']);
  },
);

test('queries a session owner as soon as it is listed as a manager', async () => {
  const { change, acknowledge, setManagers, notified } = setup();
  setManagers(m1);
  change('a', { DesiredState: 'shutdown' });
  await acknowledge('node1', 'node2');
  setManagers(m1, m2);
  await acknowledge();
  expect(notified).toEqual([]);
  await acknowledge('node3');
  expect(notified).toEqual(['node1: a']);
});

test('repeats the drain notification for a new session', async () => {
  const { change, acknowledge, managers, notified } = setup();
  change('a', { DesiredState: 'shutdown' });
  await acknowledge('node1', 'node2', 'node3');
  managers.get(m1)?.onSessionOpened('node1' as NodeId);
  await acknowledge();
  expect(notified).toEqual(['node1: a', 'node1: a']);
});

test.each(['before', 'after'])(
  'waits for the nodes of a manager that fails %s a drain starts, but not for the manager',
  async (when) => {
    const { change, acknowledge, owners, managers, reachable, updateNode, notified } = setup();
    reachable.delete(m2);
    if (when === 'before') updateNode('node3', {}, 'unknown');
    change('a', { DesiredState: 'shutdown' });
    await acknowledge('node1', 'node2');
    if (when === 'after') updateNode('node3', {}, 'unknown');
    await acknowledge();
    expect(notified).toEqual([]);
    owners.set('node3', m1);
    managers.get(m1)?.onSessionOpened('node3' as NodeId);
    updateNode('node3', { SessionOwner: m1 });
    await acknowledge('node1', 'node2');
    expect(notified).toEqual([]);
    await acknowledge('node3');
    expect(notified).toEqual(['node1: a']);
  },
);

test.each([{ State: 'down' }, { State: 'unknown', Message: HOST_UNREACHABLE }] as const)(
  'stops waiting for a node without a manager once its status is %o',
  async (Status) => {
    const { store, change, acknowledge, owners, updateNode, notified } = setup();
    owners.delete('node3');
    updateNode('node3', {}, 'unknown');
    change('a', { DesiredState: 'shutdown' });
    await acknowledge('node1', 'node2');
    expect(notified).toEqual([]);
    write(store, [put('node', { ...(store.get('node', 'node3') ?? expect.unreachable()), Status })]);
    expect(notified).toEqual(['node1: a']);
  },
);

test('waits once for a node without a manager, however long ago it lost its manager', async () => {
  const { change, acknowledge, advance, owners, updateNode, notified } = setup();
  owners.delete('node3');
  updateNode('node3', {}, 'unknown');
  await advance(20_000);
  change('a', { DesiredState: 'shutdown' });
  await acknowledge('node1', 'node2');
  expect(notified).toEqual([]);
  await advance(12_000);
  change('b', { DesiredState: 'shutdown' });
  await acknowledge('node1', 'node2');
  expect(notified).toEqual(['node1: a', 'node1: b']);
});

test('gives a node the whole timeout after its manager has failed, and again after it has found a new one', async () => {
  const { change, acknowledge, advance, owners, managers, reachable, updateNode, notified } = setup();
  reachable.delete(m2);
  change('a', { DesiredState: 'shutdown' });
  await acknowledge('node1', 'node2');
  await advance(4_000);
  updateNode('node3', {}, 'unknown');
  await advance(11_000);
  owners.set('node3', m1);
  managers.get(m1)?.onSessionOpened('node3' as NodeId);
  updateNode('node3', { SessionOwner: m1 });
  await advance(9_000);
  expect(notified).toEqual([]);
  await acknowledge('node3');
  expect(notified).toEqual(['node1: a']);
});

test('does not restart the timeout for a node whose own daemon has stopped', async () => {
  const { change, acknowledge, advance, updateNode, notified } = setup();
  change('a', { DesiredState: 'shutdown' });
  await acknowledge('node1', 'node2');
  await advance(4_000);
  updateNode('node3', {}, 'disconnected');
  await advance(8_000);
  expect(notified).toEqual(['node1: a']);
});

test.each([
  [3, 30],
  [500, 30],
  [1_500, 55],
])('ends a drain among %d nodes after %d seconds, however often a node changes its manager', async (nodes, limit) => {
  const { change, acknowledge, advance, reachable, updateNode, notified } = setup(nodes);
  reachable.delete(m2);
  change('a', { DesiredState: 'shutdown' });
  await acknowledge('node1', 'node2');
  for (let seconds = 0; seconds < limit; seconds += 5) {
    expect(notified).toEqual([]);
    updateNode('node3', {}, 'unknown');
    updateNode('node3', { SessionOwner: m2 });
    await advance(5_000);
  }
  expect(notified).toEqual(['node1: a']);
});

test('waits beyond the timeout for a manager whose node is still making progress', async () => {
  const { change, acknowledge, advance, clock, log, silentSince, notified } = setup();
  change('a', { DesiredState: 'shutdown' });
  await acknowledge('node1', 'node2');
  for (let seconds = 0; seconds < 24; seconds++) {
    silentSince.set('node3', clock.now());
    await advance(1_000);
  }
  expect(notified).toEqual([]);
  await acknowledge('node3');
  expect([notified, log.events]).toEqual([['node1: a'], []]);
});

test('ends the wait for a manager that fails after it has responded to a probe', async () => {
  const { change, acknowledge, advance, reachable, silentSince, notified } = setup();
  silentSince.set('node3', undefined);
  change('a', { DesiredState: 'shutdown' });
  await acknowledge('node1', 'node2');
  await advance(4_000);
  reachable.delete(m2);
  await advance(11_999);
  expect(notified).toEqual([]);
  await advance(1);
  expect(notified).toEqual(['node1: a']);
});

test('waits for a node without a manager while the nodes of other networks keep reconnecting', async () => {
  const { change, acknowledge, advance, owners, updateNode, log, notified } = setup();
  for (const id of ['node2', 'node3']) owners.delete(id);
  updateNode('node2', { Attachments: [] }, 'unknown');
  updateNode('node3', {}, 'unknown');
  change('a', { DesiredState: 'shutdown' });
  await acknowledge('node1');
  await advance(10_000);
  owners.set('node2', m1);
  updateNode('node2', { Attachments: [], SessionOwner: m1 });
  await advance(11_000);
  expect(notified).toEqual([]);
  owners.set('node3', m1);
  updateNode('node3', { SessionOwner: m1 });
  await acknowledge('node1', 'node2', 'node3');
  expect([notified, log.events]).toEqual([['node1: a'], []]);
});

test('repeats a query only when the last node without a manager has found one', async () => {
  const { change, acknowledge, owners, updateNode, notified, queries } = setup();
  owners.delete('node3');
  for (const id of ['node2', 'node3']) updateNode(id, {}, 'unknown');
  change('a', { DesiredState: 'shutdown' });
  await acknowledge('node1', 'node2');
  for (const id of ['node2', 'node3']) {
    expect(queries).toEqual([]);
    owners.set(id, m2);
    updateNode(id, { SessionOwner: m2 });
    await acknowledge(id);
  }
  await acknowledge('node1');
  expect([queries, notified]).toEqual([['m1 queries m2'], ['node1: a']]);
});

const onNetwork = (id: string) => ({ NetworksAttachments: [{ Network: id as NetworkId, Addresses: [] }] });

test('does not make a task wait for the nodes of a task on another network that stops at the same time', async () => {
  const { change, acknowledge, notified } = setup();
  change('b', onNetwork('other'));
  change('a', { DesiredState: 'shutdown' });
  change('b', { DesiredState: 'shutdown' });
  await acknowledge('node1');
  expect(notified).toEqual(['node1: b']);
});

test('stays below the limit of concurrent queries while tasks keep stopping, and drains all of them', async () => {
  const { store, acknowledge, advance, notified, queries } = setup();
  const template = { ...(store.get('task', 'a') ?? expect.unreachable()), ...onNetwork('remote') };
  const ids = Array.from({ length: 900 }, (_, index) => `task${index}` as Task['ID']);
  for (const ID of ids) {
    write(store, [put('task', { ...template, ID })]);
    write(store, [put('task', { ...template, ID, DesiredState: 'shutdown' })]);
    await advance(10);
  }
  await advance(200);
  expect(notified).toEqual([]);
  expect(queries.length).toBeLessThan(150);
  await acknowledge('node3');
  expect(notified.flatMap((line) => line.split(' ').slice(1)).sort()).toEqual(ids.toSorted());
});
