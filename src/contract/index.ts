/**
 * The contract of Ruche's own API, `/ruche/v1`. The file of each resource has its schemas, followed by its operations.
 * `request.ts` builds the requests of all clients, and `wording/` has the text that they share.
 */

export { COMMAND, commandOf, quoteCommand, type Remedy } from '../model/index.ts';
export {
  type CredentialInfo,
  type EndpointInfo,
  type EndpointUpdate,
  type LoginOptions,
  type LoginRequest,
  type SessionInfo,
  USER_NAME,
  type UserInfo,
} from './access.ts';
export { type AuditRecord, type AuditReport, auditLimit, auditReportSchema, auditResults } from './audit.ts';
export type { CloneInfo } from './clones.ts';
export {
  type CertificateStatus,
  type ChangeProgress,
  type ClusterStatus,
  type ClusterUsage,
  changeKinds,
  clusterUsageSchema,
  type DnsZoneStatus,
  type DomainForecast,
  type DrainEffect,
  type EntryPointResponse,
  type Explanation,
  errorSchema,
  explanationSchema,
  type FailoverProgress,
  type FeedKind,
  type FeedMessage,
  type FeedObject,
  feedKinds,
  feedMessageSchema,
  type IngressStatus,
  maxUsageWindowSeconds,
  type NodePlacement,
  type NodeSummary,
  type NodeUsage,
  nodeUsageSchema,
  type Problem,
  type RebalancePlan,
  type RebalanceStatus,
  type Resilience,
  type Risk,
  type RolloutStatus,
  rebalanceListSchema,
  rebalancePlanSchema,
  resilienceSchema,
  type ServiceForecast,
  type ServiceSummary,
  type SlowPath,
  type SlowPaths,
  statusSchema,
  type TaskSummary,
  type Traffic,
  type VolumeUsage,
  type WhatIf,
  type WorkloadUsage,
  whatIfSchema,
  workloadUsageSchema,
} from './cluster.ts';
export {
  type Autoscaling,
  type RunInfo,
  type ScheduledJobInfo,
  type StartedRun,
  scheduledJobSchema,
} from './cron.ts';
export { binary, JSON_LINES } from './fields.ts';
export {
  type Coverage,
  coverageSchema,
  type Gap,
  type HistoryEntry,
  type HistoryKind,
  type HistoryLog,
  type HistoryRecord,
  type HistoryReport,
  historyKinds,
  historyLimit,
  lastTimeOf,
  recordSchema,
} from './history.ts';
export type {
  CatalogImage,
  RegistryLoginInfo,
  RegistryLoginRequest,
  UploadProgress,
  UploadRequest,
  UploadResponse,
} from './images.ts';
export { type FoundLine, type LogMessage, MAX_PATTERN_CHARACTERS, MAX_TAIL_LINES } from './logs.ts';
export {
  type DestinationInfo,
  type DestinationRequest,
  type DestinationTest,
  destinationsSchema,
} from './notifications.ts';
export { type Operation, parseV1Endpoint, V1_PREFIX } from './operation.ts';
export {
  type Encodable,
  type OperationOf,
  operations,
  type RequestOf,
  type ResponseOf,
  type V1Endpoint,
} from './operations.ts';
export type {
  DataProtection,
  RecoveryPoint,
  StackProtection,
  StandbyStatus,
  StandbySummary,
  VolumeProtection,
} from './protection.ts';
export type { ClusterRestoreInfo, ClusterRestoreRequest, RecoveryPlan, RecoveryProgress } from './recovery.ts';
export { type QueryOf, type V1Request, v1 } from './request.ts';
export type { RotationResult } from './rotation.ts';
export type { RunRequestBody, RunStatus } from './runs.ts';
export { backupsOf, findStackData, localSnapshotsOf, recordsOf, type StackData } from './snapshot-owners.ts';
export {
  type PlanQuery,
  type StackChange,
  stackChangeRequest,
  withAccepted,
  withoutRehearsal,
} from './stack-change.ts';
export type { OperationStatus } from './stack-operations.ts';
export type { Omission } from './stacks.ts';
export {
  type DeployedCheckout,
  type DeploymentStatus,
  type FieldChange,
  type ListedVariable,
  MAX_DEPLOYMENT_WAIT_MS,
  type Plan,
  type Revision,
  type RevisionChanges,
  type RevisionInfo,
  type StackInfo,
  type StackRestorePlan,
  type StackSummary,
  type TrashedStackInfo,
} from './stacks.ts';
export type { TrashedPayload } from './trashed-payloads.ts';
export {
  type BackupStatus,
  type ClusterVolumes,
  type DataReplica,
  type DiscardPlan,
  type MovePlanInfo,
  type MoveRequest,
  type RepositoryInfo,
  type RepositoryRequest,
  type RestorePlanInfo,
  type RestoreRequest,
  type TransferPlan,
  type VolumeOperationInfo,
  type VolumeRecordInfo,
  type VolumeRemovalRequest,
  type VolumeResetRequest,
  volumeTransfer,
} from './volumes.ts';
export type { WarningDetail } from './warnings.ts';
export { describeCloneData, describeCloneResults, describeDrilledBackup, describeOutcome } from './wording/clones.ts';
export { describeCircumstances, describeIncomplete, describeLog } from './wording/history.ts';
export { LOG_FAILURE_ATTRIBUTE } from './wording/logs.ts';
export { describeDataLoss, describeStandby, formatCopyAge } from './wording/protection.ts';
export { describeReplacement, nodeAddCommand } from './wording/recovery.ts';
export { describeSplitRisk } from './wording/services.ts';
export {
  changedServices,
  describeEffects,
  describeFailure,
  describeObjectChange,
  describeOmission,
  describeRevisionDetails,
  describeRevisionState,
  describeRevisionUser,
  describeSource,
  OMISSION_CODES,
  openOmissions,
  type ProgressRow,
  planObstacle,
  planRisks,
  progressRow,
  questionPhrases,
  rollbackObstacle,
  shortenDigests,
  withOmissions,
  withoutRepeatedNotes,
} from './wording/stacks.ts';
export {
  describeCopies,
  describeVariableState,
  describeVariableUpdate,
  GENERATED_PASSWORD_BYTES,
  isPending,
  VARIABLE_SOURCES,
  writtenValues,
} from './wording/variables.ts';
export {
  describeMovePlan,
  describeMoveResult,
  describeOperationStep,
  describeRestorePlan,
  describeSavedSnapshots,
  describeSnapshot,
  lastStatesOf,
  parseReplica,
  usersOf,
  withoutSharedData,
} from './wording/volumes.ts';
