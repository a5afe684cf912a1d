import type { EndpointRecord } from '../../model/index.ts';
import { buildRelayConfig, type RelayConfig } from '../ports/backends.ts';
import { buildDesiredState, type LocalNode } from './build-desired-state.ts';
import { defaultBridgeItems } from './default-bridge.ts';
import type { DefaultBridgeTask, DesiredNetworks, LocalAllocations } from './desired-state.ts';
import type { Item } from './items.ts';
import { defaultBridgeLinkName, HOST_NAMESPACE } from './names.ts';
import type { NodePlan } from './plan.ts';

/**
 * Builds the desired state for a node without nft. The node joins no overlay network, each task gets its own link to
 * the host, and netd relays the published ports.
 */
export function desiredStateWithoutNft(
  records: Iterable<EndpointRecord>,
  self: LocalNode,
  allocations: LocalAllocations,
): DesiredNetworks {
  return {
    ...buildDesiredState([], self, allocations),
    relay: buildRelayConfig(records, self.nodeId, ({ ID }) => allocations.defaultBridgeAddresses.get(ID)),
  };
}

/**
 * Plans one link to each task and nothing else. There are no firewall rules, and forwarding is off because task traffic
 * cannot be masqueraded.
 */
export function planWithoutNft({ defaultBridgeTasks }: DesiredNetworks): NodePlan {
  const sorted = defaultBridgeTasks.toSorted((a, b) => (a.id < b.id ? -1 : 1));
  return new Map([
    [HOST_NAMESPACE, sorted.flatMap((task) => [...defaultBridgeItems(task).host, ...isolationSysctls(task)])],
    ...sorted.map((task) => [task.namespace, defaultBridgeItems(task).task] as const),
  ]);
}

/** Returns the sysctls that provide some of the isolation that firewall rules provide on other nodes. */
function isolationSysctls({ id }: DefaultBridgeTask): readonly Item[] {
  const device = defaultBridgeLinkName(id);
  return [
    // With IPv6 enabled, a task could advertise itself as the host's router.
    { kind: 'setting', name: `ipv6/conf/${device}/disable_ipv6`, value: '1' },
    // Disable forwarding on this link even if the host forwards on other interfaces.
    { kind: 'setting', name: `ipv4/conf/${device}/forwarding`, value: '0' },
    { kind: 'setting', name: `ipv4/conf/${device}/rp_filter`, value: '1' },
  ];
}

/** Returns every port that netd relays. A host-mode port takes precedence over the same ingress port. */
export function relayWithHostPorts({ relay, hostPorts }: DesiredNetworks): RelayConfig | undefined {
  if (relay === undefined) return undefined;
  const ports = { ...relay.ports };
  for (const { protocol, published, hostAddress, address: host, target: port } of hostPorts) {
    const suffix = hostAddress === undefined ? '' : `@${hostAddress}`;
    ports[`${protocol}/${published}${suffix}`] = { local: [{ host, port }], remote: [] };
  }
  return { ...relay, ports };
}
