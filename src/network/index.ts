/**
 * Container networking on one node. This package knows nothing about engines, services or the store.
 * - `NodeNetworks` is the entry point. `NetworkReconciler` applies its `NetworkState` whenever `ReconcileLoop` runs a pass.
 * - `plan/` is pure. It turns the desired state into a plan for the kernel, and diffs that against the actual state.
 * - `kernel/`, `firewall/` and `wireguard/` read and change the host with system tools, in batches.
 * - `netd/` is a process that outlives the daemon. It runs the DNS server (`dns/`) and binds published ports (`ports/`).
 */

export { DeviceLinks } from './device-links.ts';
export { machineNameServers } from './dns/resolv-conf.ts';
export { networkError } from './errors.ts';
export { Firewall } from './firewall/firewall.ts';
export { followProgram } from './kernel/follow.ts';
export { MachineHold } from './kernel/host-lock.ts';
export { machineRanges, mtuAt } from './kernel/host-network.ts';
export { type KernelOptions, NetworkKernel, type RunOnText } from './kernel/kernel.ts';
export { NetworkNamespaces, type RunProgram } from './kernel/namespaces.ts';
export { listed } from './kernel/read-state.ts';
export { kernelSwitches } from './kernel/sysctls.ts';
export { type Follow, KernelWatch } from './kernel/watch.ts';
export { NodeKeeper } from './netd/supervisor.ts';
export { NodeBridges } from './node-bridges.ts';
export type { NodeNetworksOptions } from './node-networks.ts';
export { NodeNetworks } from './node-networks.ts';
export type { ContainerPlace } from './plan/build-desired-state.ts';
export { endedConnections } from './plan/conntrack.ts';
export { aloneTasks } from './plan/default-bridge.ts';
export type {
  KnownNetwork,
  KnownNetworks,
  KnownService,
  LocalTask,
  OwnTasks,
  PublishedPort,
  RemoteEndpoint,
} from './plan/desired-state.ts';
export { LINK_PREFIX, sandboxOf } from './plan/names.ts';
export { type NodePlan, planNode } from './plan/plan.ts';
export { DOCTOR_TABLE, tableOf } from './plan/rules.ts';
export { NAME_SERVER } from './plan/uplink.ts';
export { TUNNEL_OVERHEAD, tunnelAddress, tunnelsOf } from './plan/wireguard.ts';
export { RelayedPorts } from './ports/relayed-ports.ts';
export type { LeftTasks } from './task-allocations.ts';
export { canEncrypt, TunnelKeys } from './wireguard/keys.ts';
