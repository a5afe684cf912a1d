import type { NetworkId, ServiceId, TaskId } from '../../../src/model/index.ts';
import type { DesiredNetwork, DesiredNetworks } from '../../../src/network/plan/desired-state.ts';

const demoId = 'demo' as NetworkId;
export const taskId = 'web1' as TaskId;
const webId = 'web' as ServiceId;

/** Returns a two-node network with one task on each node, as the first node sees it. */
export function demoNetwork(overrides: Partial<DesiredNetwork> = {}): DesiredNetwork {
  return {
    id: demoId,
    vxlanId: 4097,
    subnets: ['10.0.1.0/24'],
    mtu: 1450,
    isInternal: false,
    nodeAddresses: ['10.0.1.2/24'],
    tasks: [
      {
        id: taskId,
        namespace: 'r-web1',
        interface: 0,
        addresses: ['10.0.1.3/24'],
        hasDefaultRoute: true,
        hasDnsRoute: false,
      },
    ],
    remote: [{ addresses: ['10.0.1.4/24'], node: '192.0.2.2' }],
    services: [
      { id: webId, vips: ['10.0.1.9/24'], backends: [['10.0.1.3/24'], ['10.0.1.4/24']], balance: 'round-robin' },
    ],
    ...overrides,
  };
}

export function demoDesiredState(...networks: readonly DesiredNetwork[]): DesiredNetworks {
  return {
    owner: 'r',
    dataPath: { address: '192.0.2.1', port: 4789 },
    members: ['192.0.2.1', '192.0.2.2'],
    networks,
    defaultBridgeTasks: [],
    hostPorts: [],
  };
}
