/**
 * One node of a swarm: its membership (`lifecycle`), certificates and peer connections (`identity`), backups, image distribution, and the
 * container runtime (`runtime`). The daemon passes in the configuration, logger, clocks and randomness; see `context.ts`.
 */

export type { ServiceTraffic } from '../ingress/index.ts';
export { isAddressPool } from '../network/index.ts';
export { hostInterfaces, isAddress, isAddressOrPort, splitAddress, splitAddressOrPort } from './address.ts';
export {
  type BackupSummary,
  backupPort,
  clusterRestorePort,
  readBackup,
  restoreBackup,
  restoredAddresses,
} from './backup/backup.ts';
export { engineCheck, startsCheck } from './conditions/checks.ts';
export { ConditionMonitor } from './conditions/monitor.ts';
export { type NodeConfig, type NodeEnvironment, SHARE_OF_DISK } from './context.ts';
export { nodeError } from './errors.ts';
export { CertificateRenewer } from './identity/certificate-renewer.ts';
export { rootAuthorizer } from './identity/peer-authorization.ts';
export { openPeers } from './identity/peers.ts';
export type { MemberReport } from './lifecycle/active-member.ts';
export { AgentTransport } from './lifecycle/agent-transport.ts';
export { serveAncestryProof, withAncestryProof } from './lifecycle/ancestry.ts';
export { awaitHandover, readHandover } from './lifecycle/handover.ts';
export { joinAt } from './lifecycle/join.ts';
export { KnownManagers } from './lifecycle/known-managers.ts';
export { rucheVersion } from './lifecycle/node-description.ts';
export { requireSameEngine, requireSupportedLevel } from './lifecycle/preflight.ts';
export { RoleReconciler, type RoleReconcilerOptions, type RunningComponent } from './lifecycle/role-reconciler.ts';
export { isManagerNow } from './lifecycle/role-requests.ts';
export { SwarmNode } from './lifecycle/swarm-node.ts';
export { type NodeVolumes, openNodeVolumes, openVolumePool } from './node-volumes.ts';
export { createNotifier } from './notifications/notifier.ts';
export { ContainerApiSocket } from './runtime/api-socket/api-socket.ts';
export { localContainers } from './runtime/container-ports.ts';
export { openDocker } from './runtime/docker/docker.ts';
export { containerPids, tryRemoveContainerCgroups } from './runtime/embedded/container-cgroups.ts';
export { openEmbedded, stopEmbeddedContainers } from './runtime/embedded/embedded.ts';
export { locateHostPath } from './runtime/host-paths.ts';
export { acmePort, prepareIngressForShutdown, stopIngressProxy } from './runtime/ingress.ts';
export type { NodeEngine } from './runtime/node-engine.ts';
export { forwardingMarkerPath } from './runtime/node-networks.ts';
export { ownerName } from './runtime/owner-name.ts';
export { SpaceRequests } from './space-requests.ts';
export { ensureDirectory, lockState } from './state-lock.ts';
export type { TaskReading, UsageReading } from './usage/sampler.ts';
