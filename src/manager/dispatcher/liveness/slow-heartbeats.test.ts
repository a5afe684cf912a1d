import { expect, test } from 'vitest';
import { description, node, setUp } from '../../../../test/support/manager/dispatcher.ts';
import { settle } from '../../../../test/support/replication/fixtures.ts';
import {
  cluster,
  clusterObject,
  type NodeInput,
  put,
  serviceObject,
  taskObject,
  write,
} from '../../../../test/support/store/fixtures.ts';
import { featureLevels, type ServiceSpec, workerHeartbeatPeriodMs } from '../../../model/index.ts';
import type { Store } from '../../../store/index.ts';

const repeat = (length: number, input: NodeInput = {}) => Array.from({ length }, () => input);

const WITH_LEASE: ServiceSpec = { Labels: { 'ruche.unreachable.action': 'stop' } };
const WITH_PRIMARY_PROBE: ServiceSpec = {
  TaskTemplate: {
    ContainerSpec: {
      Image: 'db',
      Labels: { 'ruche.probe.primary': 'tcp://:1' },
      EnabledLabels: ['ruche.probe.primary'],
    },
  },
};
const WITH_FAILOVER = [
  ['a lease', WITH_LEASE],
  ['a primary probe', WITH_PRIMARY_PROBE],
] as const;

function runOnNode2(store: Store, spec: ServiceSpec): void {
  write(store, [put('service', serviceObject({ spec }))]);
  write(store, [put('task', taskObject(store, { node: 'node2', state: 'running' }))]);
}

function configure(store: Store, periodMs: number): void {
  const object = clusterObject({ Dispatcher: { HeartbeatPeriod: periodMs * 1_000_000 } });
  write(store, [put('cluster', object)]);
}

/** Starts a dispatcher in a cluster whose workers have a period of 3 s. Its first node is a manager. */
function setUpLarge() {
  const world = setUp({ nodes: [{ role: 'manager' }, ...repeat(2)] }, 1_000);
  configure(world.store, 1_000);
  const current = { ...description, Internal: { Ruche: { Version: '0.6.0', ...featureLevels } } };
  return { ...world, join: (nodeId: string, to = world.dispatcher) => world.join(nodeId, to, current) };
}

test.each([
  { live: 1_000, down: 0, settingMs: 1_000, periodMs: 1_000 },
  { live: 2_345, down: 0, settingMs: 1_000, periodMs: 2_300 },
  { live: 2_345, down: 0, settingMs: 0, periodMs: 2_300 },
  { live: 6_000, down: 0, settingMs: 1_000, periodMs: 5_000 },
  { live: 10, down: 2_000, settingMs: 1_000, periodMs: 1_000 },
  { live: 2_345, down: 0, settingMs: 999, periodMs: 999 },
  { live: 2_345, down: 0, settingMs: 20_000, periodMs: 20_000 },
])('the setting $settingMs gives $live live and $down down nodes a period of $periodMs ms', (input) => {
  const store = cluster({ nodes: [...repeat(input.live), ...repeat(input.down, { state: 'down' })] });
  configure(store, input.settingMs);
  expect(workerHeartbeatPeriodMs(store)).toBe(input.periodMs);
});

test.each(WITH_FAILOVER)(
  'detects the failure of a manager or a node with %s in 3 s, and that of a worker in three of its periods',
  async (_name, spec) => {
    const { store, clock, join } = setUpLarge();
    const ids = ['node1', 'node2', 'node3'];
    const agents = [await join('node1'), await join('node2'), await join('node3')];
    runOnNode2(store, spec);
    for (const agent of agents) {
      const heartbeat = { kind: 'heartbeat', sessionId: agent.joinedSessionId } as const;
      // The first heartbeat still has the deadline of the period that the session began with.
      agent.send(heartbeat);
      agent.send(heartbeat);
    }
    const statesAfter = async (delayMs: number) => {
      await settle();
      clock.advance(delayMs);
      await settle();
      return ids.map((id) => node(store, id).Status.State);
    };
    expect(await statesAfter(3_000)).toEqual(['down', 'down', 'ready']);
    expect(await statesAfter(5_999)).toEqual(['down', 'down', 'ready']);
    expect(await statesAfter(1)).toEqual(['down', 'down', 'down']);
  },
);

test("follows a service's label and the end of a task without a new session", async () => {
  const { store, join } = setUpLarge();
  runOnNode2(store, {});
  const agent = await join('node2');
  const isSlowed = async () => {
    agent.send({ kind: 'heartbeat', sessionId: agent.joinedSessionId });
    await settle();
    const reply = agent.received.findLast((message) => message.kind === 'heartbeatAck');
    return Number(reply?.heartbeatPeriodMs) > 1_000;
  };
  expect(await isSlowed()).toBe(true);
  write(store, [put('service', serviceObject({ spec: WITH_LEASE }))]);
  expect(await isSlowed()).toBe(false);
  write(store, [put('task', taskObject(store, { node: 'node2', state: 'failed' }))]);
  expect(await isSlowed()).toBe(true);
});

test('does not announce a shorter setting that lengthens the period beyond the deadline of a session', async () => {
  const { store, join } = setUpLarge();
  configure(store, 1_200);
  const [manager, worker] = [await join('node1'), await join('node2')];
  configure(store, 1_000);
  await settle();
  expect(manager.take()).toContain('heartbeatAck');
  expect(worker.take()).not.toContain('heartbeatAck');
});

test.each([
  { worker: 'an ordinary worker', spec: {}, graceMs: 18_000 },
  { worker: 'a worker with a primary probe', spec: WITH_PRIMARY_PROBE, graceMs: 15_000 },
])('gives $worker that has lost its manager $graceMs ms to find another', async ({ spec, graceMs }) => {
  const { store, clock, join, startDispatcher, reachable } = setUpLarge();
  runOnNode2(store, spec);
  const other = startDispatcher('other');
  await join('node2', other);
  other.stop('the manager has failed');
  reachable.delete('other');
  const stateAfter = async (delayMs: number) => {
    clock.advance(delayMs);
    await settle();
    return node(store, 'node2').Status.State;
  };
  expect(await stateAfter(1_000)).toBe('unknown');
  expect(await stateAfter(graceMs - 1_000)).toBe('unknown');
  expect(await stateAfter(1_000)).toBe('down');
});
