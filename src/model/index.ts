/**
 * The data model: every Swarm mode object, in the shape that the Docker Engine API uses.
 * - Each object is defined by one schema (`*Schema`), from which its type is derived.
 * - Stored objects keep server-only fields under `Internal`. Objects reach clients only through `present`.
 * - A missing field differs from a zero value. Defaults are only read through accessors.
 * - The package is pure: it uses no clock, randomness or I/O.
 */

export { formatGrants, formatScope } from './access/format-scope.ts';
export {
  type Author,
  type Grant,
  grantSchema,
  isPrivilege,
  type Privilege,
  type Role,
  roles,
  STACK_LABEL,
  STACK_NAME,
} from './access/grant.ts';
export {
  type Credential,
  DEFAULT_HTTPS_PORT,
  HTTPS_ENDPOINT_ID,
  type HttpsEndpoint,
  type SsoProvider,
  type User,
} from './access/kinds.ts';
export { Permissions } from './access/permissions.ts';
export { markPortClaims, yieldsPorts } from './access/port-claims.ts';
export { isConfined, narrowGrants, type TokenScope, tokenScopeSchema } from './access/token-scope.ts';
export {
  audienceOf,
  claimText,
  describeJob,
  findMismatch,
  findTrustProblem,
  GITHUB_ISSUER,
  type TokenClaims,
  type TrustRule,
  trustWarnings,
  userIdOfAudience,
} from './access/trust.ts';
export { claimingStack, markVolumeClaims, VOLUME_CLAIM_LABEL } from './access/volume-claims.ts';
export { areOfOneBackup, backupTimeOf, describeSpread, matchOlderBackup } from './backup/common-instant.ts';
export {
  archivedMounts,
  DUMP_ONLY_LABEL,
  describeDumpChoice,
  hasInheritedDump,
  hasUnconfirmedDump,
  isImplausiblySmall,
  isPlainVolume,
  MIN_COMPARED_VOLUME_BYTES,
  mountsWithoutBackup,
  replicatesItself,
} from './backup/coverage.ts';
export {
  type DatabaseFunction,
  DUMP_LABEL,
  type DumpOrigin,
  databaseCommand,
  dumpCommandOf,
  hasDump,
  loadCommandOf,
} from './backup/dump-commands.ts';
export {
  BACKUP_REPOSITORY_ID,
  type BackupRecord,
  type BackupRepository,
  type BackupSnapshot,
  backupRecordId,
  CLUSTER_BACKUP,
  DEFAULT_RETENTION,
  END_OF_TIME,
  hasFilesBeforeUpgrade,
  isDatedInFuture,
  isInHistory,
  type RepositoryCredentials,
  type RepositoryDamage,
  type Retention,
  type SavedSnapshot,
  type SnapshotKind,
  shortImageId,
  type VerificationRequest,
} from './backup/kinds.ts';
export { type BackupLocation, parseBackupLocation } from './backup/location.ts';
export {
  CLUSTER_RESTORE_ID,
  type ClusterRestore,
  isRehearsal,
  type LostVolume,
  type Recovery,
} from './backup/recovery.ts';
export type { InheritedAccess } from './cluster/cluster.ts';
export {
  backupRequestSchema,
  type Cluster,
  type ClusterInternal,
  clockOffsetMs,
  DEFAULT_ADDRESS_POOL,
  DEFAULT_DATA_PATH_PORT,
  type FormerManager,
  newLogKey,
  type RootRotation,
  type SwarmInitRequest,
  type SwarmJoinRequest,
  type SwarmSpec,
  type SwarmUnlockRequest,
  swarmInitRequestSchema,
  swarmJoinRequestSchema,
  swarmSpecSchema,
  swarmUnlockRequestSchema,
  type VxlanIdCooldown,
} from './cluster/cluster.ts';
export {
  isClusterEncrypted,
  isEncrypted,
  JOIN_PROBE_NAMES,
  type PortProbe,
  type PortProbeResult,
  type PortProber,
  pathMtuOf,
  probedMtuProblem,
  tunnelPorts,
  UNENCRYPTED_BACKUP_WARNING,
  WIREGUARD_MISSING,
  withProbedMtu,
} from './cluster/encryption.ts';
export {
  type Feature,
  type FeatureLevel,
  featureLevels,
  HOLD_LABEL,
  hasFeatureLevel,
  isFeatureLevelHeld,
  LEVEL_0_6,
  LEVEL_0_7,
  type RucheVersion,
  releaseOfLevel,
} from './cluster/feature-level.ts';
export { HEAP_FULL_PERCENT, HEAP_PROBLEM_PERCENT } from './cluster/heap.ts';
export { MAX_AUTOMATIC_HEARTBEAT_MS, workerHeartbeatPeriodMs } from './cluster/heartbeat.ts';
export { presentSwarm } from './cluster/kind.ts';
export {
  certificateExpiryMs,
  DEFAULT_SNAPSHOT_INTERVAL,
  defaultSwarmSpec,
  entriesForSlowFollowers,
  evictionPauseMs,
  heartbeatPeriodMs,
  oldSnapshots,
  snapshotInterval,
  taskHistoryLimit,
} from './cluster/settings.ts';
export {
  acceptSwarmSpec,
  canonicalSwarmSpec,
  checkForceNewClusterRequest,
  checkInitRequest,
  initialSwarmSpec,
} from './cluster/validate.ts';
export { advise, type Explanation, joinAdvice, orRun, remediesOf, toMessage } from './commands/advise.ts';
export { cancellationOfDeployment, cancellationOfOperation } from './commands/cancellations.ts';
export { COMMAND, commandLine } from './commands/names.ts';
export { type Remedy, remedySchema } from './commands/remedy.ts';
export { commandOf, quoteCommand } from './commands/render.ts';
export {
  acceptConfigSpec,
  type Config,
  type ConfigSpec,
  canonicalConfigSpec,
  configSpecSchema,
} from './config/config.ts';
export { containerCreateSchema, execCreateSchema, hostConfigSchema, networkConnectSchema } from './container/create.ts';
export { formatDuration, msToNanos, nanosToMs, parseDuration } from './duration.ts';
export { modelError } from './errors.ts';
export { TemplateBudget } from './go-template/budget.ts';
export { expandFields, expandTemplate, type TemplateContext } from './go-template/expand.ts';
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
export {
  CREDENTIAL_HELPER_NAME,
  type ImageDescription,
  type ImageUpload,
  imageUploadId,
  type RegistryAccount,
  type RegistryLogin,
  type ReplicatedImage,
  registryCredentialsOf,
  registryLoginId,
} from './image-catalog/kinds.ts';
export { containerImageIds, localImageIds, transferableImageIds } from './image-catalog/local-images.ts';
export {
  parseRegistryHost,
  registryOfImage,
  registryServerAddress,
} from './image-catalog/names.ts';
export {
  ACME_ACCOUNT_ID,
  type AcmeAccount,
  type CertificateFailure,
  type CertificateUpdate,
  certificateFailureId,
  certificateId,
  type DnsProvider,
  type ExternalAccount,
  type HostCertificate,
  INGRESS_CA_ID,
  type ServedCertificate,
} from './ingress/certificate.ts';
export {
  DNS_PORT,
  dnsZoneOf,
  isInZone,
  nameServerHost,
  PUBLIC_ADDRESS_LABEL,
  publicAddressesOf,
  withNameServers,
  ZONE_TTL_SECONDS,
  ZONE_WITHDRAWAL_MS,
  zoneMembers,
  zoneReportOf,
} from './ingress/dns-zone.ts';
export { candidateNodes, checkFloatingAddress, MAX_CANDIDATES } from './ingress/floating-address.ts';
export { isRouteHost, parseRouteHost } from './ingress/host-name.ts';
export {
  accessLogType,
  type CertificateSource,
  dnsZoneType,
  errorPageType,
  exactHostListType,
  floatingAddressType,
  isPrivateName,
  MAX_ROUTE_HOSTS,
  MAX_ROUTE_TIMEOUT_MS,
  PAGE_PLACEHOLDER,
  publicAddressesType,
  secretNameOf,
} from './ingress/label-types.ts';
export { LETS_ENCRYPT_DIRECTORY } from './ingress/labels.ts';
export {
  describeMissingAuth,
  findAuthRoute,
  MAX_RESPONSE_HEADER_BYTES,
  type RateLimit,
  ratePeriods,
} from './ingress/option-types.ts';
export {
  type BasicAuthUser,
  MAX_USERS_PER_FILE,
  type PasswordFile,
  parsePasswordFile,
} from './ingress/password-file.ts';
export { type ProbeOrigin, probeOrigins } from './ingress/probe-origins.ts';
export { MAX_CHAIN_CERTIFICATES, MAX_HASHES_PER_STACK, MAX_PROXY_LOAD_MS, ProxyLoad } from './ingress/proxy-load.ts';
export {
  type FloatingReport,
  MAX_BUSY_TASKS,
  MAX_FAILING,
  MAX_OMISSIONS,
  MAX_OMITTED_ROUTES,
  MAX_PROXY_MESSAGE,
  MAX_REJECTED_CERTIFICATES,
  MAX_ZONE_ADDRESSES,
  type OmittedRoutes,
  type ProxyReport,
  type ZoneReport,
} from './ingress/proxy-report.ts';
export {
  exceedsErrorShare,
  FAILING_ROUTE_SHARE,
  isClientFault,
  isUnavailableStatus,
  MIN_ERRORS,
  type RequestCounts,
} from './ingress/request-outcomes.ts';
export {
  RESPONSE_TIME_BOUNDS_MS,
  RESPONSE_TIME_BUCKETS,
  responseTimeBucket,
  responseTimeQuantile,
} from './ingress/response-times.ts';
export {
  followWithinRoute,
  formatRouteRequest,
  MAX_OTHER_PATHS,
  type RouteRequest,
  routeRequestOf,
  taskPathOf,
  urlOfRouteRequest,
} from './ingress/route-request.ts';
export {
  claimsConflict,
  claimsOfHost,
  DEFAULT_ROUTE_WAIT_MS,
  type HostClaim,
  type HttpRoute,
  hasHttpRoutes,
  hostClaims,
  httpRoutes,
  isValidRoute,
  LAST_TASK_ASSETS_MS,
  MAX_ROUTES_PER_SERVICE,
  passwordSecretNames,
  REQUEST_FINISH_MS,
  routeSecretNames,
  routesOfHost,
} from './ingress/routes.ts';
export {
  allowedRanges,
  type CheckedPort,
  checkedPortOf,
  claimedRoutes,
  filterRouteAddresses,
  hasRouteAddress,
  isSingleAddress,
  matchRoute,
  type RouteAddress,
  type RouteTarget,
  type RouteTransfer,
  routeAddresses,
  routeAddressKey,
  routeTarget,
  servedRoutes,
} from './ingress/serving.ts';
export {
  ACME_CHALLENGE_PATH,
  type DnsChallenge,
  type DnsZone,
  type FloatingCandidate,
  HEALTH_PATH,
  isIngressNode,
  type ProxySettings,
  proxySettings,
  proxySettingsKey,
  ROUTED_INGRESS_ADDRESSES,
  ROUTED_INGRESS_PREFIX_LENGTH,
  type ZoneNode,
} from './ingress/settings.ts';
export type { ApiObject } from './json/api-form.ts';
export { equalCanonical } from './json/canonical.ts';
export { findTypeMismatch } from './json/conform.ts';
export { decodeJson } from './json/decode.ts';
export type { Integer } from './json/schema.ts';
export { isSet } from './json/schema.ts';
export { encodeJson, type Json, parseJson } from './json/syntax.ts';
export { findViolation } from './json/validate.ts';
export type { IndexKeys, Kind } from './kind.ts';
export { type IndexName, type KindName, type KindObjects, kindNames, kinds, nameOf, present } from './kinds.ts';
export {
  checkLabelIsKnown,
  checkLabels,
  findMisspelledLabel,
  labelPrivileges,
  resemblesRuche,
} from './labels/check.ts';
export {
  acceptContainerLabels,
  classifyContainerLabels,
  containerLabelValue,
  enabledLabels,
  publishAddressesOf,
} from './labels/container.ts';
export { ENCRYPTION_LABEL, ENCRYPTION_UNAVAILABLE_LABEL } from './labels/encryption-labels.ts';
export { type ContainerCommand, HOOK_LABELS } from './labels/lifecycle-labels.ts';
export { MAX_PIDS } from './labels/limit-labels.ts';
export { findLabel, isReservedLabel, labelInGroup, labelValue, parseLabel } from './labels/lookup.ts';
export {
  CDI_KIND,
  CDI_NAME,
  formatGpuRequest,
  isDevicePath,
  parseDeviceCgroupRule,
  parseSize,
} from './labels/option-types.ts';
export type { ProbeTarget } from './labels/probe-labels.ts';
export { PROJECT_DIRECTORIES_LABEL, type ProjectDirectory, UNTRACKED_FILES_LABEL } from './labels/project-labels.ts';
export { labelRegistry } from './labels/registry.ts';
export type { LabelRule } from './labels/rule.ts';
export { OFF } from './labels/rule.ts';
export { type BalancingAlgorithm, balancingAlgorithms, type MeshMode, meshModes } from './labels/value-types.ts';
export type { InternalMeta, Meta, Timestamp } from './meta.ts';
export {
  checkDnsName,
  checkSecretName,
  editDistance,
  nameKey,
  nearestName,
  randomName,
  taskDisplayName,
} from './names.ts';
export {
  type Family,
  formatAddress,
  formatIpv4,
  formatPrefix,
  hasNameServerInSubnets,
  isCidr,
  isHostLocalAddress,
  isLoopbackAddress,
  overlaps,
  type Prefix,
  parseAddress,
  parsePrefix,
  prefixContains,
  prefixOf,
  prefixSize,
  rateLimitKey,
  upstreamNameServers,
} from './network/address.ts';
export { findNetworkConflict, type NetworkClaim } from './network/claim.ts';
export { type AddressPools, freeSubnet } from './network/free-subnet.ts';
export { deriveMac } from './network/mac.ts';
export {
  type AddressCooldown,
  isTunnelPublicKey,
  type Network,
  type NetworkAttachment,
  type NetworkSettings,
  type NetworkSpec,
  networkCreateSchema,
  type TunnelKey,
} from './network/network.ts';
export {
  DEFAULT_DATA_PATH_MTU,
  type EndpointRecord,
  endpointRecordKey,
  type NetworkRecord,
  type NodeDriver,
  type NodeInNetwork,
  type NodeNetworkAttachment,
  type PublishedPortRecord,
  type ServiceInNetwork,
  type TaskInNetwork,
} from './network/network-record.ts';
export {
  ADDRESS_COOLDOWN_MS,
  cooldownEnd,
  FIRST_VXLAN_ID,
  hasEncryptedOption,
  isClusterWide,
  isPredefinedNetwork,
  joinsIngress,
  LAST_VXLAN_ID,
  LOCAL_BRIDGE_ID,
  MTU_LIMITS,
  MTU_OPTION,
  predefinedNetworks,
  requestedVxlanIds,
  usesIngress,
  VXLAN_OPTION,
} from './network/rules.ts';
export {
  acceptNetworkSpec,
  canonicalNetworkSpec,
  checkAllocatable,
  checkEffective,
  ignoredOverlayOptions,
  requestedSubnets,
  scopeProblem,
  segmentCount,
} from './network/validate.ts';
export {
  type ConditionType,
  conditionTraits,
  conditionTypes,
  describeConditions,
  fixConditions,
  labelConditions,
  MAX_CONDITION_MESSAGE,
  type NodeCondition,
} from './node/condition-types.ts';
export {
  conditionsOf,
  isShuttingDown,
  MAX_UNREACHABLE_PEERS,
  type OwnHealth,
  recordingErrorOf,
  unreachablePeersOf,
  withOwnHealth,
} from './node/conditions.ts';
export { type Constraint, matchesConstraints, parseConstraints } from './node/constraint.ts';
export {
  dataPathAddressOf,
  isPublicAddress,
  MIN_DATA_PATH_MTU,
  tunnelKeyPrefix,
  unicastAddress,
} from './node/data-path.ts';
export {
  type HostNeeds,
  hostNeedsOf,
  isReportedDevice,
  MAX_CDI_NAMES,
  MAX_REPORTED_DEVICES,
  selectGpus,
  unmetNeeds,
} from './node/devices.ts';
export {
  CDI_RESOURCE_PREFIX,
  cdiDeviceNames,
  genericResourceEnv,
  parseGenericResources,
} from './node/generic-resources.ts';
export { inheritedLabels, REBOOT_LABEL, SSH_HOST_LABEL, SSH_LABEL, sshHostOf } from './node/machine-labels.ts';
export {
  type CdiAlias,
  type DataPath,
  type DiskGrowth,
  type DiskPressure,
  type DiskUser,
  MAX_DISK_USERS,
  MAX_LEASE_GRANTS,
  MAX_UNMET_REQUIREMENTS,
  type ManagerProbe,
  type Node,
  type NodeAttachment,
  type NodeCertificate,
  type NodeDescription,
  type NodeRange,
  type NodeRole,
  type NodeSpec,
  type NodeState,
  nodeDescriptionSchema,
  nodeSpecSchema,
  POOL_TIMEOUT_MS,
  type PoolHealth,
  type RecordingErrors,
  type UnreachablePeers,
} from './node/node.ts';
export {
  dockerRuncReport,
  isHardenedRunc,
  RUNC_VERSION_PATTERN,
  type RuncReport,
  runcReport,
  runcWarning,
} from './node/runc.ts';
export { acceptNodeSpec, canonicalNodeSpec } from './node/validate.ts';
export { featureLevelError, requireReadableState, rucheVersionOf } from './node/version.ts';
export {
  type ClusterProblem,
  coversStack,
  DESTINATION_NAME,
  type Destination,
  type DestinationFormat,
  destinationFormats,
  destinationId,
  isOutage,
  type Notification,
  type NotificationEvent,
} from './notification/destination.ts';
export { defaultFormat, maskUrl, parseWebhookUrl } from './notification/urls.ts';
export type { FileComparison, FileComparisonRequest, FileVersions } from './project/comparison.ts';
export {
  COMPOSE_PROJECT_LABEL,
  COMPOSE_SERVICE_LABEL,
  CONTAINER_NAME_LABEL,
  containerAliasOf,
  DERIVED_CONTAINER_LABELS,
  EXPOSED_PORTS_LABEL,
  exposedPortsOf,
  isContainerAlias,
  MAX_EXPOSED_PORTS,
  PRIVATE_FILES_LABEL,
  privateFilePaths,
  taskFilesCapacity,
  WRITABLE_FILES_LABEL,
  writableFilePaths,
} from './project/container-labels.ts';
export {
  type ConflictResolution,
  conflictResolutions,
  type ProjectFileSet,
  privateFilePrefix,
  projectDirectories,
  projectFileSets,
  projectFileVersions,
  projectImageName,
} from './project/directories.ts';
export {
  type FileOwner,
  isProjectManifest,
  MAX_MANIFEST_BYTES,
  MAX_PROJECT_BYTES,
  MAX_PROJECT_ENTRIES,
  type ProjectEntry,
  type ProjectManifest,
  projectEntrySchema,
} from './project/manifest.ts';
export {
  describeReadOnlyFiles,
  MOUNTED_FILES_LABEL,
  type MountedFile,
  mountedFilesOf,
  READ_ONLY_FILES_LABEL,
} from './project/mounted-files.ts';
export { type CronSchedule, cronType, nextOccurrence, parseCron, previousOccurrence } from './schedule/cron.ts';
export {
  activeRuns,
  type CronRun,
  type CronState,
  hasTasks,
  isScheduled,
  runOfSlot,
  runStates,
  scheduleOf,
} from './schedule/scheduled-job.ts';
export { unclearTimeZone } from './schedule/zone-choice.ts';
export {
  checkOnlyLabels,
  grantableNames,
  maxPayloadBytes,
  type Payload,
  type PayloadKind,
  payloadOf,
  payloadText,
  type Rotation,
  rotationRequestSchema,
} from './secret/payload.ts';
export {
  acceptSecretSpec,
  canonicalSecretSpec,
  type Secret,
  type SecretSpec,
  secretSpecSchema,
} from './secret/secret.ts';
export {
  type AffinityRule,
  affinityRules,
  affinityScope,
  affinityTargetNames,
  describeAffinityRule,
  hasGroupNode,
  pinnedHostname,
  requiresSameNode,
  runsOnAnyNode,
  withCompanions,
} from './service/affinity.ts';
export { MAX_AFFINITY_TARGETS } from './service/affinity-label.ts';
export {
  anonymousPaths,
  describeLostPaths,
  hasSeveralReplicas,
  isAnonymous,
  losesAnonymousData,
  scratchReason,
} from './service/anonymous-volumes.ts';
export {
  DOCKER_SOCKETS,
  hasViewerSocket,
  isApiSocket,
  mountsApiSocket,
  VIEWER_SOCKET_SOURCE,
} from './service/api-socket.ts';
export {
  AUTOSCALE_TOLERANCE,
  type AutoscaleMetric,
  type AutoscalePolicy,
  autoscalePolicy,
  isAutoscaled,
  withAutoscaledReplicas,
  withDecision,
  withScalingRecord,
} from './service/autoscale.ts';
export { maxUnavailable, requestsBudget } from './service/budget.ts';
export { canarySize, desiredSlots, specVersionOfSlot } from './service/canary.ts';
export { canonicalServiceSpec } from './service/canonical.ts';
export type {
  ContainerSpec,
  GenericResource,
  Healthcheck,
  Mount,
  ResourceRequirements,
  RestartPolicy,
} from './service/container-spec.ts';
export {
  checkedDatabaseOf,
  DATABASE_CHECK_LABEL,
  DATABASE_DIRECTORY_LABEL,
  DATABASE_SERVER_LABEL,
  databaseMountOf,
  databaseOf,
  dedicatedDatabaseMountOf,
  filesDataByHostname,
  findDataDirectory,
  findDataStore,
  findServer,
  type ImageProcess,
  type ImageSettings,
  isSoleDatabase,
  type RecognizedDatabase,
  startsDatabaseOf,
} from './service/database.ts';
export {
  type ChangedLogin,
  changedLogins,
  describeChangedLogins,
  type LoginAttempt,
  type LoginResult,
  type PayloadReader,
  payloadReader,
} from './service/database-logins.ts';
export {
  compareReleases,
  type DatabaseName,
  type DatabaseServer,
  findDataObstacle,
  findSkippedRelease,
  formatServer,
  parseServer,
  releaseOf,
  serverOfFile,
} from './service/database-server.ts';
export { findSharedDirectories } from './service/database-sharing.ts';
export {
  canKeepTask,
  haveSameTaskEffects,
  labelsKeepTasks,
  type TemplateDifference,
  templateDifference,
} from './service/dirty.ts';
export { haveSameContainers, isEquivalentSpec, normalService } from './service/equivalence.ts';
export {
  allowsOverlap,
  COMMIT_ALLOWANCE_MS,
  checkExclusiveSpec,
  declaresSoleWriter,
  declinesLease,
  expectsOneWriter,
  FENCING_DELAY_MS,
  isExclusive,
  MIN_MANAGERS_FOR_LEASES,
  TASK_LEASE_MS,
} from './service/exclusive.ts';
export {
  describeExposure,
  describePortRefusal,
  type ExposedPort,
  explicitPortLine,
  exposedPorts,
  exposureOf,
} from './service/exposed-ports.ts';
export { HOST_GATEWAY, isNamespacedSysctl, parseHostEntry } from './service/feasibility.ts';
export { hostnamePatternOf, MAX_HOSTNAME_LENGTH, matchesHostname } from './service/hostname-pattern.ts';
export {
  buildKey,
  buildTagOf,
  type ClusterImage,
  digestOfReference,
  downloadPinOf,
  hasBuildTag,
  type ImageOrigin,
  type ImagePin,
  imageReferenceOf,
  imageRequestOf,
  isFromRegistry,
  isMutableReference,
  isSameImage,
  isUploadPin,
  normalImageTag,
  ociArchitecture,
  originOf,
  type PullCredentials,
  pinDigest,
  pinnedImageId,
  pinnedReference,
  pinOf,
  registryOf,
  repositoryOfImage,
  type ServiceImage,
  tagOfReference,
} from './service/image.ts';
export { presentServiceSpec } from './service/kind.ts';
export {
  COPIED_VOLUME_LABEL,
  couldUseStandby,
  countsAsWritable,
  dataMounts,
  dataNameOf,
  declaredAffinityOf,
  hasBackupSchedule,
  hasOneReplica,
  hasRequiredData,
  hasSnapshots,
  hasStandby,
  isIgnoredMount,
  isNetworkStorage,
  isNodeLocal,
  isOverlappingData,
  isScratchPath,
  isWithinPath,
  localVolumeMounts,
  mountAbove,
  networkVolumeMounts,
  normalPath,
  potentialDataMounts,
  rebuildsVolumes,
  recordedMounts,
  snapshotMounts,
  standbyObstacle,
  targetsWithoutBackup,
  volumeAffinityOf,
  writtenDataNames,
} from './service/local-volumes.ts';
export {
  isShippingLogDriver,
  type LogAddress,
  parseLogAddress,
  parseSyslogFacility,
  type ShippingLogDriver,
} from './service/log-address.ts';
export {
  LOG_ATTRIBUTE_OPTIONS,
  LOG_DRIVERS,
  type LogDriver,
  logOptionsProblem,
  parseLogFlag,
  parseLogSize,
} from './service/log-options.ts';
export {
  blocksIpv6Clients,
  blocksMetadata,
  describeIpv6Choice,
  IPV6_LABEL,
  METADATA_ADDRESSES,
  METADATA_LABEL,
  portsOnAllAddresses,
} from './service/network-limits.ts';
export {
  mayHaveOverriddenOrder,
  mayReplaceTogether,
  ROLLOUT_BLOCKS,
  type RolloutBlock,
  STRATEGY_LABEL,
  sharedWritableMount,
} from './service/overlap.ts';
export { cleanPath, type PayloadFile, payloadFiles, payloadPath } from './service/payload-files.ts';
export { isPlaceholder, placeholderOf } from './service/placeholder.ts';
export {
  balancingAlgorithmOf,
  configuredDeadlineMs,
  desiredReplicas,
  drainPolicy,
  earlyCheckDelayMs,
  forwardsPackets,
  grantsNetAdmin,
  hasCompleted,
  hasComposeStartup,
  hasNetAdmin,
  hasNoEntryPoint,
  healthStartPeriodMs,
  isServerWithData,
  limits,
  maxConcurrent,
  maxReplicasPerNode,
  meshModeOf,
  ORPHAN_TIMEOUT_MS,
  OVERLAP_LABEL,
  overlapsOnlyIfListening,
  preStopTimeoutMs,
  publishesUnhealthyTasks,
  reservations,
  restartPolicy,
  rollbackPolicy,
  serviceModeKind,
  stopGraceMs,
  taskNetworks,
  taskSpecOf,
  taskStartPeriodMs,
  UNLIMITED_START_MS,
  unreachableTimeoutMs,
  updateDeadlineMs,
  updatePolicy,
  usesHostNetwork,
  withDefaults,
} from './service/policies.ts';
export { checkPortConflicts, fixedPorts, hasFixedHostPort, portKey } from './service/ports.ts';
export {
  MAX_MOVES,
  type Rebalance,
  type RebalanceState,
  rebalanceStates,
  type TaskMove,
} from './service/rebalance.ts';
export {
  checkReferencesExist,
  checkUnused,
  configReferences,
  secretReferences,
} from './service/references.ts';
export { RUN_LEASE_MS, type Run } from './service/run.ts';
export {
  type AutoscaleState,
  type Canary,
  currentPinOf,
  isJob,
  type Service,
  type UpdateState,
  type UpdateStatus,
  unlistedDigestOf,
  withNextJobIteration,
  withSkippedRun,
} from './service/service.ts';
export {
  type EndpointSpec,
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
export { describeSharedDatabase, spreadsReplicas, unsharedData } from './service/unshared-data.ts';
export { findUnsupportedField } from './service/unsupported.ts';
export type { UpdateReason } from './service/update-reason.ts';
export {
  chooseUserNamespace,
  findHostUserOption,
  hasUserNamespace,
  MAX_UNMAPPED_SERVICES,
  optOutTargets,
  predatesUserNamespaces,
  userNamespaceHint,
} from './service/user-namespace.ts';
export { acceptServiceSpec, acceptSpecBeforeImageVolumes, checkDataLabels, isImageName } from './service/validate.ts';
export {
  type BuildRecord,
  type CheckoutRecord,
  checkoutRecordSchema,
  coversPath,
  MAX_CHECKOUT_BYTES,
  payloadKey,
  withoutProject,
} from './stack/checkout.ts';
export {
  CLONE_LEASE_MS,
  type Clone,
  type CloneComparison,
  type CloneOutcome,
  type ClonePayload,
  type ClonePlan,
  type CloneResult,
  type CloneService,
  type CloneStage,
  type CloneState,
  type CloneStatus,
  cloneId,
  clonePurposes,
  cloneStageKinds,
  cloneStates,
  isCloneOutcome,
  MAX_CLONE_LIFETIME_MS,
  type RehearsedBuild,
} from './stack/clone.ts';
export { isSameJobVersion, type JobResult, jobVersionOf } from './stack/job-result.ts';
export {
  nextLoader,
  type OperationMember,
  type OperationSpec,
  operationKinds,
  type RotationSubject,
  type VolumeStep,
  type VolumeSteps,
} from './stack/operation.ts';
export {
  belongsToPreview,
  DEFAULT_PREVIEW_DISK_BYTES,
  DEFAULT_PREVIEW_LIMIT,
  DEFAULT_PREVIEW_MEMBERS,
  DEFAULT_PREVIEW_MEMORY_BYTES,
  DEFAULT_PREVIEW_NETWORKS,
  DEFAULT_PREVIEW_TASK_BYTES,
  DEFAULT_PREVIEW_TTL_SECONDS,
  hasDependentReplicas,
  maxPreviewReplicas,
  type PreviewSettings,
  previewMemoryLimit,
} from './stack/preview.ts';
export {
  findExcludedObjectLabels,
  findExcludedOptions,
  isLabelAllowedInPreviews,
  MAX_PREVIEW_STOP_GRACE_MS,
} from './stack/preview-allowlist.ts';
export {
  commonDomain,
  hostInPreview,
  hostInPreviewDomain,
  isDefaultHostOfPreview,
  isHostOfPreview,
} from './stack/preview-hosts.ts';
export {
  cloneStackName,
  isReservedForPreviews,
  MAX_PREVIEW_STACK_LENGTH,
  nameInCopy,
  nameInPreview,
  type PreviewName,
  parentStackOf,
  parsePreviewStack,
  previewOfObjectName,
  previewStackName,
  stackOfClone,
} from './stack/preview-name.ts';
export { effectiveTaskSpec } from './stack/preview-task.ts';
export {
  canBackUp,
  declinesGroup,
  describeLostProtection,
  describeProtectionGaps,
  findGroupObstacles,
  findUnprotectedData,
  type ProtectionKey,
  protectionLabels,
} from './stack/protection.ts';
export {
  BRIEF_LISTENER_WAIT_MS,
  COMPARE_LABEL,
  type EntryPoint,
  type EntryPointBaseline,
  MAX_COMPARED_PORTS,
  MAX_REMEMBERED_OUTCOMES,
  MAX_REMEMBERED_REQUESTS,
  type NodeExamination,
  type NodeQuery,
  type Regression,
  type ReleaseBaseline,
  type ReleaseCheck,
  type ReleaseVerdict,
  type RequestHistory,
  type RouteTraffic,
  type TaskExamination,
  type TaskQuery,
} from './stack/release-checks.ts';
export {
  type DataRollback,
  type DataUpgrade,
  isOfRelease,
  type PreReleaseSnapshot,
  type ReleaseSnapshot,
  type TakenSnapshot,
  volumesOfSnapshot,
} from './stack/release-data.ts';
export {
  type PullPolicy,
  pullPolicies,
  type StackProtection,
  type StackRequest,
  stackRequestSchema,
} from './stack/request.ts';
export {
  describeClosedPort,
  describeRegression,
  describeStatus,
  isRegression,
  REDIRECT_LOOP_STATUS,
  type SiteResponse,
  severityOf,
} from './stack/responses.ts';
export {
  dependencyConditions,
  type RevisionContent,
  type RevisionInputs,
  type RevisionNetwork,
  type RevisionPayload,
  type RevisionService,
  type ServiceDependency,
  type StackRevision,
  stackRevisionId,
  type VariableFields,
} from './stack/revision.ts';
export { COMMIT_ID, type RevisionSource, revisionSourceSchema } from './stack/source.ts';
export {
  type Deployment,
  type DeploymentFailure,
  type DeploymentState,
  deploymentStates,
  type FailureLog,
  isInProgress,
  isRelease,
  KEPT_REVISIONS,
  liveRevisionOf,
  progressStates,
  type RevisionOrigin,
  type RevisionRecord,
  revisionOrigins,
  type ServiceAction,
  type ServiceProgress,
  type StackOperation,
  type StackVolumeLocation,
  type StoredStack,
  serviceActions,
  stackId,
  stackOperationId,
  type UnprovenService,
} from './stack/stack.ts';
export {
  MAX_STORED_PROJECT_BYTES,
  type StoredFile,
  type StoredProject,
  type StoredService,
} from './stack/stored-project.ts';
export type { TrashedItem, TrashedObject, TrashedRevision } from './stack/trash.ts';
export {
  fallbackKey,
  MAX_VARIABLES_BYTES,
  type StackVariable,
  type StackVariables,
  stackVariablesId,
  TEMPLATE_TEXT,
  type VariableTemplate,
  withoutFallbacks,
} from './stack/variables.ts';
export { describeCaveat, MAX_CAVEAT_PATH, type UserNamespaceCaveat } from './task/caveats.ts';
export { commandFailure, withoutCommandOutput } from './task/command-output.ts';
export { describeKill } from './task/kill.ts';
export {
  closedPortProblem,
  describeProbes,
  failsReadiness,
  hasPrimaryProbe,
  isReady,
  MAX_PROBE_MESSAGE,
  type Probe,
  probeProblem,
  probesOf,
  readySince,
  reportedAt,
} from './task/probes.ts';
export {
  errorReasonOf,
  isExitReason,
  isFailedCheckReason,
  isHealthReason,
  type TaskErrorReason,
  type TaskReason,
} from './task/reasons.ts';
export { compareStates, type DesiredState, isTerminal, type TaskState, taskStateOrder } from './task/states.ts';
export {
  type ContainerStatus,
  creationTime,
  endedOnItsOwn,
  exitCodeOf,
  interruptionMessages,
  isAwaitedReplacement,
  isStopping,
  LOG_SIGNATURE_LABEL,
  MOVED_MESSAGE,
  NO_SERVICE,
  NODE_ID_LABEL,
  newVolumeNotice,
  observedAt,
  type PortCheckStatus,
  type Preparation,
  type ProbeKind,
  type ProbeStatus,
  type ProbeStatuses,
  preparationProblem,
  runningSince,
  SERVICE_ID_LABEL,
  SERVICE_NAME_LABEL,
  SLOW_STOP_MS,
  TASK_ID_LABEL,
  TASK_LABEL,
  TASK_NAME_LABEL,
  type Task,
  type TaskAttachment,
  type TaskInternal,
  type TaskStatus,
  taskIdOf,
  type VolumeNotice,
} from './task/task.ts';
export { taskTemplateContext } from './task/template-context.ts';
export { INGRESS } from './task-template/kind.ts';
export type { TaskTemplate } from './task-template/task-template.ts';
export {
  compareTimestamps,
  fixedTimestamp,
  fixedTimestampOf,
  parseInstant,
  parseTimestamp,
  parseUnixNanos,
  timestamp,
  timestampFromNanos,
  zeroTimestamp,
} from './timestamp.ts';
export {
  addUsage,
  countSamples,
  MAX_USAGE_SAMPLES,
  MAX_USAGE_WINDOW_MS,
  meanUsage,
  nodeUsageFields,
  taskUsageFields,
  USAGE_BUCKET_MS,
  USAGE_INTERVAL_MS,
  type UsagePoint,
  type UsageQuery,
  type UsageReport,
  usageSteps,
} from './usage.ts';
export {
  type Branch,
  discardingBranches,
  isAncestorAt,
  isBeforeLastUpgrade,
  type SavedState,
  withBranch,
} from './volume/branches.ts';
export {
  type CopyEvent,
  type CopyState,
  copiesAfter,
  copyHolderOf,
  copyStates,
  findCopyViolation,
  formerPrimariesOf,
  holdersOf,
  isForgottenGeneration,
  isSameCopy,
  nodesWithCopy,
  roleOfCopy,
  sortCopies,
  standbysOf,
  syncedStandbyOf,
  unmarkedNodesOf,
  type VolumeCopy,
} from './volume/copies.ts';
export {
  chooseFromTrash,
  compareCopies,
  copiesWithId,
  describeUnverified,
  listCandidates,
  newestCopy,
  replacingBranch,
  restoreCommand,
  restoreOf,
  writtenBefore,
} from './volume/copy-choice.ts';
export {
  isLocalSnapshotId,
  LOCAL_SNAPSHOT_PREFIX,
  type ReportedSnapshot,
  SNAPSHOT_REASONS,
  type SnapshotGroup,
  type SnapshotHolder,
  type SnapshotReason,
} from './volume/local-snapshot.ts';
export { asRemovedRecord, type RemovedRecord } from './volume/removed-record.ts';
export {
  COMPOSE_HOSTNAME_ADVICE,
  formatReplicaHostnames,
  GENERATED_HOSTNAME_LENGTH,
  isGeneratedHostname,
  MAX_REPLICA_HOSTNAMES,
  parseReplicaHostnames,
  type ReplicaHostname,
} from './volume/replica-hostname.ts';
export {
  type AncestryPosition,
  type AncestryProof,
  type FailoverDecision,
  findCompleteCopy,
  findCopy,
  type HandoverProgress,
  isStandbyHolder,
  type StandbyAssignment,
  type StandbyCopy,
  type StandbyDifference,
  type StandbyEntry,
  type StandbyInventory,
  type StandbyResponse,
  type StandbyResponses,
  type StandbyVolume,
  standbyHolder,
} from './volume/standby.ts';
export { type CopyReview, MIN_TRASH_MS, TRASH_MS, TRASH_VOLUME_PREFIX } from './volume/trash.ts';
export { type Volume, volumeCreateSchema } from './volume/volume.ts';
export type { VolumeHold } from './volume/volume-hold.ts';
export type { VolumeLocation } from './volume/volume-location.ts';
export {
  changesNode,
  type DumpSource,
  hasOperationEnded,
  isChangingData,
  isDumpPhase,
  isPromotion,
  isReadingSnapshots,
  keptCopyId,
  keptVolumeName,
  locksOf,
  MAX_OPERATION_VOLUMES,
  nameOfOperation,
  nodesOfOperation,
  type OldCopy,
  OPERATION_PHASES,
  type OperationPhase,
  oldCopiesOf,
  promotedRecordIds,
  removalsOf,
  sourceAs,
  stagedVolumeName,
  subjectOfOperation,
  undoCommandOf,
  undoSnapshotsOf,
  type VolumeOperation,
  type VolumeSource,
  volumeLock,
  volumesOfOperation,
} from './volume/volume-operation.ts';
export {
  type CopySource,
  checkedVolumeOf,
  claimKey,
  describeVolumeProblem,
  type ExpectedVolume,
  expectedVolumeOf,
  IMPLICIT_VOLUME_LABEL,
  type LastDump,
  MAX_ADOPTED_GENERATION,
  nextGenerationOf,
  type VolumeCheck,
  type VolumeClaim,
  type VolumeOrigin,
  type VolumeRecord,
  type VolumeRelease,
  volumeProblems,
  volumeRecordName,
} from './volume/volume-record.ts';
export { VOLUME_NAME, type VolumeReference } from './volume/volume-reference.ts';
export { describeCopyOrigin, describeVolumes, isHostPath, isSetAside, OPERATION_NOUNS } from './wording/index.ts';
export { parseUntilFilter, parseWrittenTime } from './written-time.ts';
