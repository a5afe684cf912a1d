/**
 * The domain language: every object of Swarm mode in the shape in which the Docker Engine API shows it.
 * - One schema per object (`*Schema`) is its only definition; types derive from it.
 * - Stored objects carry what only the server may know under `Internal`; `present` is the only way out to a client.
 * - A missing field and a zero differ; defaults are read through accessors only.
 * - Pure: no clock, no randomness, no I/O.
 */
export {
  backupRequestSchema,
  type Cluster,
  type ClusterInternal,
  DEFAULT_DATA_PATH_PORT,
  type FormerManager,
  type FormerRoot,
  type RestingVxlanIds,
  type RootRotation,
  type SwarmInitRequest,
  type SwarmJoinRequest,
  type SwarmSpec,
  type SwarmUnlockRequest,
  swarmInitRequestSchema,
  swarmJoinRequestSchema,
  swarmSpecSchema,
  swarmUnlockRequestSchema,
} from './cluster/cluster.ts';
export { featureLevels, levelRefusal, rucheVersionOf } from './cluster/feature-level.ts';
export { presentSwarm } from './cluster/kind.ts';
export {
  brakeHoldMs,
  certificateExpiryMs,
  checkClusterLabels,
  clusterLabels,
  defaultSwarmSpec,
  entriesForSlowFollowers,
  heartbeatPeriodMs,
  oldSnapshots,
  snapshotInterval,
  taskHistoryLimit,
} from './cluster/settings.ts';
export { acceptSwarmSpec, canonicalSwarmSpec, checkInitRequest, initialSwarmSpec } from './cluster/validate.ts';
export {
  acceptConfigSpec,
  type Config,
  type ConfigSpec,
  canonicalConfigSpec,
  configSpecSchema,
} from './config/config.ts';
export { containerCreateSchema, execCreateSchema } from './container/create.ts';
export { formatDuration, msOf, nanosecondsOf, parseDuration } from './duration.ts';
export { modelError } from './errors.ts';
export { TemplateBudget } from './go-template/budget.ts';
export { type ExtraFunctions, expandTemplate, type TemplateContext } from './go-template/expand.ts';
export {
  type ClusterId,
  type ConfigId,
  type ContainerId,
  isId,
  type NetworkId,
  type NodeId,
  newId,
  type SecretId,
  type ServiceId,
  type TaskId,
  type VolumeId,
} from './ids.ts';
export type { Shown } from './json/api-form.ts';
export { equalCanonical } from './json/canonical.ts';
export { type Nonconformity, nonconformity } from './json/conform.ts';
export { decodeJson } from './json/decode.ts';
export type { Integer } from './json/schema.ts';
export { encodeJson, type Json, type JsonSource, parseJson } from './json/syntax.ts';
export { findViolation } from './json/validate.ts';
export type { IndexKeys, Kind } from './kind.ts';
export { type IndexName, type KindName, type KindObjects, kindNames, kinds, nameOf, present } from './kinds.ts';
export type { InternalMeta, Meta, ObjectVersion, Timestamp } from './meta.ts';
export { checkDnsName, checkSecretName, nameKey, nearestName, randomName, taskDisplayName } from './names.ts';
export {
  askedByNode,
  type Family,
  formatAddress,
  formatIpv4,
  formatPrefix,
  hasOwnNameServer,
  type IpAddress,
  isCidr,
  isLoopbackAddress,
  overlaps,
  type Prefix,
  parseAddress,
  parsePrefix,
  peerOf,
  prefixContains,
  sizeOf,
} from './network/address.ts';
export { macOf } from './network/mac.ts';
export {
  isTunnelPublicKey,
  type Network,
  type NetworkAttachment,
  type NetworkInternal,
  type NetworkSettings,
  type NetworkSpec,
  networkCreateSchema,
  type RestingAddress,
  type TunnelKey,
} from './network/network.ts';
export {
  type NetworkFact,
  type NetworkFacts,
  type NodeDriver,
  type NodeEnd,
  type NodeInNetwork,
  networkFactKey,
  type PublishedPortFact,
  type ServiceInNetwork,
  type TaskInNetwork,
  USUAL_DATA_PATH_MTU,
} from './network/network-record.ts';
export {
  ADDRESS_REST_MS,
  chosenVxlanIds,
  FIRST_VXLAN_ID,
  isClusterWide,
  isEncrypted,
  isPredefinedNetwork,
  LAST_VXLAN_ID,
  LOCAL_BRIDGE_ID,
  MTU_OPTION,
  MTUS,
  predefinedNetworks,
  restsUntil,
  usesIngress,
  VXLAN_OPTION,
} from './network/rules.ts';
export {
  acceptNetworkSpec,
  canonicalNetworkSpec,
  checkPossible,
  chosenSubnets,
  segmentsOf,
} from './network/validate.ts';
export { type Constraint, matchesConstraints, parseConstraints } from './node/constraint.ts';
export { genericResourceEnv, parseGenericResources } from './node/generic-resources.ts';
export {
  type DataPath,
  type Node,
  type NodeAttachment,
  type NodeCertificate,
  type NodeDescription,
  type NodeInternal,
  type NodeRange,
  type NodeRole,
  type NodeSpec,
  type NodeState,
  type NodeStatus,
  nodeDescriptionSchema,
  nodeSpecSchema,
  type RucheVersion,
} from './node/node.ts';
export { acceptNodeSpec, canonicalNodeSpec } from './node/validate.ts';
export { checkOnlyLabels, type Payload, type PayloadKind, payloadOf } from './secret/payload.ts';
export {
  acceptSecretSpec,
  canonicalSecretSpec,
  type Secret,
  type SecretSpec,
  secretSpecSchema,
} from './secret/secret.ts';
export { canonicalServiceSpec } from './service/canonical.ts';
export type {
  ContainerSpec,
  GenericResource,
  Healthcheck,
  Mount,
  ResourceRequirements,
  RestartPolicy,
} from './service/container-spec.ts';
export { mayTaskStay, type TemplateDifference, templateDifference } from './service/dirty.ts';
export {
  type Balance,
  balances,
  type LabelRule,
  type LabelType,
  type MeshMode,
  meshModes,
  parseMeshModes,
  serviceLabels,
} from './service/labels.ts';
export { cleanPath, type PayloadFile, payloadFiles } from './service/payload-files.ts';
export {
  balanceOf,
  type DrainRules,
  desiredReplicas,
  drainPolicy,
  limits,
  maxConcurrent,
  maxReplicasPerNode,
  meshModeOf,
  type Reservations,
  type ResourceLimits,
  type RestartRules,
  type RolloutRules,
  reservations,
  restartPolicy,
  rollbackPolicy,
  type ServiceModeKind,
  serviceModeKind,
  stopGraceMs,
  taskNetworks,
  taskSpecOf,
  unreachableTimeoutMs,
  updateDeadlineMs,
  updatePolicy,
  withDefaults,
} from './service/policies.ts';
export { checkPortConflicts, type PortHolder, portKey } from './service/ports.ts';
export {
  checkReferencesExist,
  checkUnused,
  configReferences,
  type Reference,
  secretReferences,
} from './service/references.ts';
export type {
  Endpoint,
  PullCredentials,
  Rollout,
  Service,
  ServiceInternal,
  UpdateState,
  UpdateStatus,
} from './service/service.ts';
export { isJob, withNextRun } from './service/service.ts';
export {
  type EndpointSpec,
  type NetworkAttachmentConfig,
  type Placement,
  type PortConfig,
  portConfigSchema,
  type ServiceMode,
  type ServiceSpec,
  serviceSpecSchema,
  type TaskSpec,
  type UpdateConfig,
} from './service/service-spec.ts';
export { expandContainer } from './service/template-check.ts';
export { unbuiltField } from './service/unsupported.ts';
export { acceptServiceSpec, checkServiceSpec, isImageName } from './service/validate.ts';
export { compareStates, type DesiredState, isTerminal, type TaskState, taskStateOrder } from './task/states.ts';
export {
  type ContainerStatus,
  NO_SERVICE,
  NODE_ID_LABEL,
  observedAt,
  runningSince,
  SERVICE_ID_LABEL,
  SERVICE_NAME_LABEL,
  TASK_ID_LABEL,
  TASK_LABEL,
  TASK_NAME_LABEL,
  type Task,
  type TaskAttachment,
  type TaskInternal,
  type TaskStatus,
  taskIdOf,
} from './task/task.ts';
export type { TaskTemplate } from './task-template/task-template.ts';
export { INGRESS } from './task-template/task-template.ts';
export {
  compareTimestamps,
  instantOf,
  parseTimestamp,
  parseUnixNanos,
  parseUntilFilter,
  timestamp,
  timestampOfNanoseconds,
  zeroTimestamp,
} from './timestamp.ts';
export {
  type ClusterVolumeSpec,
  canonicalVolumeSpec,
  clusterVolumeSpecSchema,
  type PublishState,
  type Volume,
  volumeCreateSchema,
} from './volume/volume.ts';
