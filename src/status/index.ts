/**
 * Decides what is wrong with a cluster, for `ruche status`, `ruche explain`, the dashboard and notifications. It is pure.
 * - `cluster-status.ts` collects the warnings of all areas, and `status-problems.ts` decides which of them are problems.
 * - `services/` explains why tasks do not run.
 */

export { acceptedRemedies, isAccepted } from './accepted-remedies.ts';
export { describeObstacle } from './autoscale.ts';
export { backupAgeOf, backupStatuses, describeBackups, lastBackupOf } from './backups.ts';
export { describeClone } from './clones.ts';
export { assessCluster, type StatusOptions, type StatusSource } from './cluster-status.ts';
export { visibleJobs } from './cron.ts';
export { assessDataProtection } from './data-protection.ts';
export { dnsZoneStatus } from './dns-zone.ts';
export { evictionPauseWarnings } from './eviction-pause.ts';
export { failoverFindings, undoneJobs } from './failovers.ts';
export { findingsOf } from './findings.ts';
export { floatingReportOf } from './floating-address.ts';
export { catalogImages, describeUpload, visibleUses } from './images.ts';
export {
  certificateContext,
  type IngressEnvironment,
  ingressNetworkStatus,
  ingressStatus,
  routeNeedsTasks,
  routeStatuses,
  singleServerWarnings,
  urlStatuses,
} from './ingress.ts';
export { certificateStatus } from './ingress-certificates.ts';
export { describeNoLeader } from './no-leader.ts';
export type { ProtectionSource } from './protection-source.ts';
export { rebalancedServices } from './rebalance.ts';
export { describeRecoveries } from './recovery.ts';
export { describeLogin, registryLogins } from './registries.ts';
export { explainUserNamespace, userNamespaceCaveats } from './runtime-warnings.ts';
export { budgetProblems } from './services/budget.ts';
export { describeImage, imageProblems } from './services/image-problems.ts';
export { primaryProblems } from './services/primary.ts';
export { serviceProblems, taskProblems } from './services/problems.ts';
export { serviceStatus } from './services/task-counts.ts';
export { assessStandbys, HIDDEN_REASON, standbyStatus, standbysByRecord } from './standbys.ts';
export { summarize, summarizeRebalance, summarizeService, summarizeTask } from './summaries.ts';
