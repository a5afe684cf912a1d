/**
 * Networks of tasks. `plan` is pure: what a node knows of its networks in, what its kernel is to hold out, and the difference between that and
 * what it holds. `kernel` reads and changes it by the system's own programs, in batches, as `NodeNetworks` asks. `keeper` is a process that
 * outlives the daemon, for what tasks need at any time: `names` runs in it. Also what a machine has and reaches by itself, which no network of
 * a cluster may overlap. Knows nothing of engines, services or stores.
 */

export { DeviceLinks } from './device-links.ts';
export { machineNameServers } from './dns/resolv-conf.ts';
export { networkError } from './errors.ts';
export { Firewall } from './firewall/firewall.ts';
export { followProgram } from './kernel/follow.ts';
export { MachineHold } from './kernel/host-lock.ts';
export { machineRanges } from './kernel/host-network.ts';
export { listed } from './kernel/ip-json.ts';
export { type KernelOptions, NetworkKernel, type RunOnText } from './kernel/kernel.ts';
export { NetworkNamespaces, type RunProgram } from './kernel/namespaces.ts';
export { mtuAt } from './kernel/path-mtu.ts';
export { kernelSwitches } from './kernel/sysctls.ts';
export { type Follow, KernelWatch } from './kernel/watch.ts';
export { NodeKeeper } from './netd/supervisor.ts';
export { NodeBridges } from './node-bridges.ts';
export { NodeNetworks } from './node-networks.ts';
export type { NodeNetworksOptions } from './node-networks-options.ts';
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
export { TunnelKeys } from './wireguard/keys.ts';
export { canEncrypt } from './wireguard/probe.ts';
