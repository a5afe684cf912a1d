import { expect, test } from 'vitest';
import type { NetworkId, NodeId, ServiceId } from '../../model/index.ts';
import type { DesiredNetwork } from '../plan/desired-state.ts';
import { LostTaskResets } from './lost-tasks.ts';
import type { ClosedConnection, ResetTarget } from './resetter.ts';

const PEER = 'peer' as NodeId;
const TASK = '10.0.1.12';

/** Returns a network with a task on `PEER` in the given state, and a serving task on another node. */
function networks(state: 'serving' | 'withdrawn' | 'removed' | 'reassigned'): readonly DesiredNetwork[] {
  const other = { addresses: ['10.0.1.13/24'], node: '192.0.2.3', gateway: ['10.0.1.3/24'], nodeId: 'other' as NodeId };
  const node = { addresses: ['10.0.1.2/24'], node: '192.0.2.2', nodeId: PEER };
  const host = state === 'reassigned' ? other : { ...node, gateway: node.addresses };
  const task = { ...host, addresses: [`${TASK}/24`] };
  const backends = state === 'serving' ? [task.addresses, other.addresses] : [other.addresses];
  const network: DesiredNetwork = {
    id: 'demo' as NetworkId,
    vxlanId: 4097,
    subnets: ['10.0.1.0/24'],
    mtu: 1450,
    isInternal: false,
    nodeAddresses: ['10.0.1.1/24'],
    tasks: [],
    remote: state === 'removed' ? [other] : [node, task, other],
    services: [{ id: 'db' as ServiceId, vips: [], balance: 'round-robin', backends }],
  };
  return [network];
}

async function setUp(state: Parameters<typeof networks>[0]) {
  const local: string[] = [];
  const remote: string[] = [];
  const resetter = {
    resetBalanced: async () => [],
    async resetDirect({ addresses }: ResetTarget) {
      local.push(...addresses);
      const client = { address: '10.0.1.11', port: 40_000 };
      return addresses.map((address) => ({ namespace: 'task', local: client, remote: { address, port: 80 } }));
    },
    async resetRemoteEnds(closed: readonly ClosedConnection[]) {
      remote.push(...closed.map((connection) => connection.remote.address));
    },
  };
  const resets = new LostTaskResets({ resetter, log: { warn: () => undefined } });
  await resets.setNetworks(networks(state));
  let failures = 0;
  /** Fails further probes, and returns the addresses that they have reset. */
  const fail = async (count: number) => {
    for (let probe = 0; probe < count; probe++) await resets.onFailure(PEER, ++failures);
    return local.splice(0);
  };
  return { resets, local, remote, fail };
}

test.each([
  ['serving', 3],
  ['withdrawn', 2],
] as const)('resets the connections to a %s task after %i failed probes', async (state, failures) => {
  const { fail } = await setUp(state);
  expect([await fail(failures - 1), await fail(1)]).toEqual([[], [TASK]]);
});

test('resets nothing while the node responds, whatever the managers decide', async () => {
  const { resets, local, fail } = await setUp('serving');
  await fail(2);
  await resets.onResponse(PEER);
  await resets.setNetworks(networks('withdrawn'));
  await resets.setNetworks(networks('removed'));
  expect(local).toEqual([]);
});

test('stops after three passes, and starts again when the task leaves the load balancer', async () => {
  const { resets, fail } = await setUp('serving');
  expect(await fail(100)).toHaveLength(3);
  await resets.setNetworks(networks('withdrawn'));
  expect(await fail(100)).toHaveLength(3);
});

test.each([
  ['resets the connections to a task that is removed', 'removed', [TASK]],
  ['spares an address that goes to another task', 'reassigned', []],
] as const)('%s after one failed probe', async (_, state, expected) => {
  const { resets, local, fail } = await setUp('serving');
  await fail(1);
  await resets.setNetworks(networks(state));
  expect(local).toEqual(expected);
});

test('resets the remote ends once when the node returns, also during a pass', async () => {
  const { resets, remote } = await setUp('serving');
  await Promise.all([resets.onFailure(PEER, 3), resets.onFailure(PEER, 4), resets.onResponse(PEER)]);
  await resets.onResponse(PEER);
  expect(remote).toEqual([TASK]);
});
