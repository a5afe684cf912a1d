/**
 * Container networking on one node. This package knows nothing about engines, services or the store.
 * - `NodeNetworks` is the entry point. `NetworkReconciler` applies its `NetworkState` whenever `ReconcileLoop` runs a pass.
 * - `plan/` is pure. It turns the desired state into a plan for the kernel, and diffs that against the actual state.
 * - `kernel/`, `firewall/` and `wireguard/` read and change the host in batches, through netlink and system tools.
 * - `peers/` detects unreachable nodes without the managers, and `resets/` ends the connections to their tasks.
 * - `netd/` is a process that outlives the daemon. It runs the DNS server (`dns/`) and binds published ports (`ports/`).
 */

export { internetChecksum } from './checksum.ts';
export { DeviceLinks } from './device-links.ts';
export { hasOnlyLocalNameServers, hostNameServers } from './dns/resolv-conf.ts';
export { networkError } from './errors.ts';
export { Firewall, hasLegacyRules } from './firewall/firewall.ts';
export type { Follow } from './kernel/follow.ts';
export { followProcess } from './kernel/follow.ts';
export { HostLock } from './kernel/host-lock.ts';
export { dockerBridges, externalLinks, hostRanges, mtuAt, privateAddressFor } from './kernel/host-network.ts';
export { NetworkKernel, type RunWithInput } from './kernel/kernel.ts';
export { NetworkNamespaces } from './kernel/namespaces.ts';
export { followRules } from './kernel/nft-events.ts';
export { isHostLink, MAX_RANGES } from './kernel/ranges.ts';
export { parseJsonList } from './kernel/read-state.ts';
export { kernelSysctls } from './kernel/sysctls.ts';
export { KernelWatch } from './kernel/watch.ts';
export { NetdSupervisor } from './netd/supervisor.ts';
export { NodeBridges } from './node-bridges.ts';
export { NodeNetworks, type NodeNetworksOptions } from './node-networks.ts';
export { probeAddress } from './peers/probe.ts';
export { type AddressPool, isAddressPool } from './plan/address-pools.ts';
export { hasGatewayBridge } from './plan/bridges.ts';
export type { ContainerInterface } from './plan/build-desired-state.ts';
export { flushStaleConnections } from './plan/conntrack.ts';
export { recoverDefaultBridgeAddresses } from './plan/default-bridge.ts';
export type {
  DesiredNetwork,
  DesiredNetworks,
  DesiredService,
  PublishedPort,
} from './plan/desired-state.ts';
export {
  allocateBridge,
  chooseAddresses,
  type LocalBridge,
  type LocalEndpoint,
  overlappingRange,
} from './plan/local-networks.ts';
export { isOwnNamespace, LINK_PREFIX, sandboxName, stripPrefixLength, subnetContains } from './plan/names.ts';
export { PROBE, withoutUnreachableBackends } from './plan/peer-probes.ts';
export { type NodePlan, planNode } from './plan/plan.ts';
export { DOCKER_TABLE, DOCTOR_TABLE, tableName } from './plan/rules.ts';
export { hostAddressFor, NAME_SERVER, SUBSTITUTE_CLIENTS } from './plan/uplink.ts';
export { TUNNEL_OVERHEAD, tunnelAddress, tunnelNamespace, VXLAN6_OVERHEAD } from './plan/wireguard.ts';
export { programPortScanner } from './ports/listeners.ts';
export { ProgramPorts } from './ports/program-ports.ts';
export { RelayedPorts } from './ports/relayed-ports.ts';
export { ReconcileLoop } from './reconcile-loop.ts';
export { ConnectionResetter } from './resets/resetter.ts';
export type { RecoveredAllocations } from './task-allocations.ts';
export { canEncrypt, TunnelKeys } from './wireguard/keys.ts';
export { HostPortProber, vxlanProbeChains } from './wireguard/port-prober.ts';
