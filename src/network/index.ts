/**
 * Networks of tasks. `plan` is pure: what a node knows of its networks in, what its kernel is to hold out, and the difference between that and
 * what it holds. `kernel` reads and changes it by the system's own programs, in batches, as `NodeNetworks` asks. `keeper` is a process that
 * outlives the daemon, for what tasks need at any time: `names` runs in it. Also what a machine has and reaches by itself, which no network of
 * a cluster may overlap. Knows nothing of engines, services or stores.
 */

export { DeviceLinks } from './device-links.ts';
export { answersEcho } from './doctor/echo.ts';
export { examineNetworks, type NetworkFinding } from './doctor/examine.ts';
export { examineRuleKinds } from './doctor/rule-kinds.ts';
export { tproxyProbe } from './doctor/tproxy-probe.ts';
export { Firewall } from './firewall/firewall.ts';
export { NodeKeeper } from './keeper/node-keeper.ts';
export { followProgram } from './kernel/follow.ts';
export { type KernelOptions, NetworkKernel, type RunOnText } from './kernel/kernel.ts';
export { listed } from './kernel/listing.ts';
export { MachineHold } from './kernel/machine-hold.ts';
export { kernelSwitches } from './kernel/switches.ts';
export { type Follow, KernelWatch } from './kernel/watch.ts';
export { machineNameServers } from './names/machine-servers.ts';
export { NetworkNamespaces, type RunProgram } from './namespace/namespace.ts';
export { NodeBridges } from './node-bridges.ts';
export { NodeNetworks } from './node-networks.ts';
export type { NodeNetworksOptions } from './node-networks-options.ts';
export { aloneTasks } from './plan/alone.ts';
export { endedConnections } from './plan/ended-connections.ts';
export type { ContainerPlace } from './plan/knowledge.ts';
export type {
  KnownNetwork,
  KnownNetworks,
  KnownService,
  LocalTask,
  OwnTasks,
  PublishedPort,
  RemoteEndpoint,
} from './plan/known.ts';
export { sandboxOf } from './plan/names.ts';
export { type NodePlan, planNode } from './plan/plan.ts';
export { tunnelAddress } from './plan/tunnels.ts';
export { NAME_SERVER } from './plan/uplink.ts';
export { RelayedPorts } from './ports/relayed-ports.ts';
export { machineRanges } from './ranges/machine.ts';
export { mtuAt } from './ranges/path-mtu.ts';
export type { LeftTasks } from './tasks-of-node.ts';
export { canEncrypt } from './tunnels/can-encrypt.ts';
export { TunnelKeys } from './tunnels/tunnel-keys.ts';
